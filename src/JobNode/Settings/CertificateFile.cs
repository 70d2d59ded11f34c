using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Client.Platform;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Settings;

/// <summary>
/// Loads certificates and private keys from PEM, DER or PKCS#12. PEM blocks may appear in any order, and surrounding text is
/// ignored.
/// </summary>
internal static class CertificateFile
{
    private const string EcPublicKeyOid = "1.2.840.10045.2.1";

    private static readonly string[] KeyLabels = ["PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"];

    /// <summary>The OID prime-field in DER. A key contains it only as part of explicit curve parameters.</summary>
    private static ReadOnlySpan<byte> PrimeField => [0x06, 0x07, 0x2A, 0x86, 0x48, 0xCE, 0x3D, 0x01, 0x01];

    /// <summary>Reads all certificates in a file. The result is never empty.</summary>
    /// <exception cref="IOException">The file is unusable. The message names the file and the remedy.</exception>
    public static X509Certificate2Collection Read(string path)
    {
        X509Certificate2Collection all = Import(path, ReadPem(path));
        // One unusable CA in a bundle is harmless until a chain needs it.
        if (all.All(HasExplicitCurve))
        {
            RequireNamedCurves(path, all);
        }

        return all;
    }

    /// <summary>Finds the certificate that matches the private key. Either file may contain both.</summary>
    /// <returns>The leaf certificate with its key, and all certificates found in the two files.</returns>
    /// <inheritdoc cref="Read"/>
    public static (X509Certificate2 Leaf, X509Certificate2Collection All) ReadPair(string certificate, string key)
    {
        string pem = $"{ReadPem(certificate)}\n{ReadPem(key)}";
        X509Certificate2Collection all = Import(certificate, pem);
        string[] keys = [.. FindBlocks(pem, "PRIVATE KEY")];
        X509Certificate2? leaf = keys.SelectMany(_ => all, TryAttachKey).OfType<X509Certificate2>().FirstOrDefault();
        RequireNamedCurves(certificate, leaf is null ? all : [leaf]);
        if (leaf is not null)
        {
            return (leaf, all);
        }

        if (pem.Contains("ENCRYPTED", StringComparison.Ordinal))
        {
            throw new IOException($"{key} has a passphrase, which a node cannot enter. Remove it with: openssl pkey "
                + $"-in {Shell.Quote(key)} -out {Shell.Quote($"{key}.plain")}");
        }

        if (keys.Length == 0)
        {
            throw new IOException($"{key} has no private key: it must contain a line such as -----BEGIN PRIVATE KEY-----");
        }

        if (keys.Any(HasExplicitCurve))
        {
            throw new IOException(
                $"{key} has explicit curve parameters instead of a curve name. Convert it with: openssl ec -param_enc "
                + $"named_curve -in {Shell.Quote(key)} -out {Shell.Quote($"{key}.named")}");
        }

        throw new IOException($"{key} is not the key of the certificate in {certificate}: use a matching certificate and key");
    }

    /// <summary>Rejects certificates that spell out their curve (RFC 5480, section 2.1.1), as OpenSSL does.</summary>
    /// <inheritdoc cref="Read"/>
    public static void RequireNamedCurves(string path, IEnumerable<X509Certificate2> certificates)
    {
        if (certificates.FirstOrDefault(HasExplicitCurve) is { } found)
        {
            throw new IOException(
                $"{path}: the certificate {found.Subject} has explicit curve parameters, which TLS does not allow. LibreSSL, the "
                + "openssl of macOS, writes them by default. Create the key and the certificate again, with 'jobnode certs' or "
                + "with openssl's option -pkeyopt ec_param_enc:named_curve");
        }
    }

    private static X509Certificate2Collection Import(string path, string pem)
    {
        var found = new X509Certificate2Collection();
        try
        {
            found.ImportFromPem(string.Join('\n', FindBlocks(pem, "CERTIFICATE")));
        }
        catch (CryptographicException error)
        {
            throw new IOException($"{path} has a corrupt certificate: copy the file again", error);
        }

        if (found.Count == 0)
        {
            throw new IOException(
                $"{path} has no certificate in PEM, DER or PKCS#12. 'openssl pkcs7 -print_certs' converts PKCS#7 to PEM");
        }

        return found;
    }

    private static bool HasExplicitCurve(X509Certificate2 certificate) =>
        certificate.GetKeyAlgorithm() == EcPublicKeyOid && certificate.GetKeyAlgorithmParameters() is [0x30, ..];

    private static bool HasExplicitCurve(string key) => PemEncoding.TryFind(key, out PemFields fields)
        && Convert.FromBase64String(key[fields.Base64Data]).AsSpan().IndexOf(PrimeField) >= 0;

    private static X509Certificate2? TryAttachKey(string key, X509Certificate2 certificate)
    {
        try
        {
            return X509Certificate2.CreateFromPem(certificate.ExportCertificatePem(), key);
        }
        catch (Exception error) when (error is CryptographicException or ArgumentException)
        {
            return null;
        }
    }

    private static string ReadPem(string path)
    {
        OpenSsl.Require();
        byte[] bytes = TextFile.ReadBytes(path, FileLimit.Certificates);

        // DER starts with a SEQUENCE that has a long-form length or begins with an INTEGER. Anything else is treated as PEM,
        // whose newlines may be escaped if it was copied from JSON.
        bool isDer = bytes is [0x30, > 0x80, ..] or [0x30, _, 0x02, ..];
        if (!isDer)
        {
            TextFile.RequireText(bytes, path, FileLimit.Certificates);
            return TextFile.Decode(bytes).Replace("\\n", "\n", StringComparison.Ordinal);
        }

        try
        {
            return X509Certificate2.GetCertContentType(bytes) switch
            {
                X509ContentType.Cert => PemEncoding.WriteString("CERTIFICATE", bytes),
                X509ContentType.Pkcs12 => ConvertPkcs12(path, bytes),
                _ => "",
            };
        }
        catch (CryptographicException)
        {
            // Assume a private key. DER does not label the key type, so try each; the wrong ones will not match the certificate.
            return string.Join('\n', KeyLabels.Select(label => PemEncoding.WriteString(label, bytes)));
        }
    }

    private static string ConvertPkcs12(string path, byte[] bytes)
    {
        try
        {
            return string.Join('\n', X509CertificateLoader
                .LoadPkcs12Collection(bytes, password: null, X509KeyStorageFlags.Exportable)
                .SelectMany(found => new[]
                {
                    found.ExportCertificatePem(),
                    ((AsymmetricAlgorithm?)found.GetECDsaPrivateKey() ?? found.GetRSAPrivateKey())?.ExportPkcs8PrivateKeyPem(),
                }));
        }
        catch (CryptographicException error)
        {
            const int InvalidPassword = unchecked((int)0x80070056);
            string problem = error.HResult == InvalidPassword
                ? $"{path} has a password, which a node cannot enter. Remove it"
                : $"{path} has a key that a node cannot load, such as one with explicit curve parameters. Convert it to PEM";
            throw new IOException(
                $"{problem} with: openssl pkcs12 -nodes -in {Shell.Quote(path)} -out {Shell.Quote($"{path}.pem")}", error);
        }
    }

    /// <summary>
    /// Extracts complete PEM blocks in a single pass. .NET's parser would rescan the file for every missing END line.
    /// </summary>
    private static IEnumerable<string> FindBlocks(string pem, string labelSuffix) => pem.Split("-----BEGIN ").Skip(1)
        .Select(text => text.Split("-----", 4))
        .Where(parts => parts is [var label, _, var end, _] && label.EndsWith(labelSuffix, StringComparison.Ordinal)
            && end == $"END {label}")
        .Select(parts => $"-----BEGIN {parts[0]}-----{parts[1]}-----{parts[2]}-----");
}
