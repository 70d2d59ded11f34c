using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Settings;
using JobNode.Tests.Support;

namespace JobNode.Tests.Security;

/// <summary>A temporary directory with a cluster's CA and certificates signed by it.</summary>
internal sealed class CertificateFolder : IDisposable
{
    private readonly TempPath _path = TempPath.CreateDirectory();
    private readonly X509Certificate2 _authority;
    private readonly X509Certificate2 _intermediate;

    public CertificateFolder(string authority = "test CA")
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        CertificateRequest request = Request($"CN={authority}", key, isAuthority: true);
        _authority = request.CreateSelfSigned(DateTimeOffset.UtcNow.AddDays(-100), DateTimeOffset.UtcNow.AddDays(100));
        File.WriteAllText(PathOf("ca.pem"), _authority.ExportCertificatePem());
        using var intermediateKey = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        _intermediate = Sign(Request("CN=between", intermediateKey, isAuthority: true), _authority, endsInDays: 50)
            .CopyWithPrivateKey(intermediateKey);
    }

    public string PathOf(string name) => Path.Combine(_path, name);

    /// <summary>Writes a node's certificate and key, replacing any existing ones.</summary>
    /// <param name="name">The node's name.</param>
    /// <param name="endsInDays">Days until it expires; negative if it has already expired.</param>
    /// <param name="isBelowIntermediate">Whether it is signed by an intermediate CA.</param>
    /// <param name="startsInDays">Days until it is valid; negative if it already is.</param>
    public TlsFiles Make(string name, int endsInDays = 30, bool isBelowIntermediate = false, int startsInDays = -60)
    {
        X509Certificate2 signer = isBelowIntermediate ? _intermediate : _authority;
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        X509Certificate2 certificate = Sign(Request($"CN={name}", key, isAuthority: false), signer, endsInDays, startsInDays);
        var files = new TlsFiles(PathOf("ca.pem"), PathOf($"{name}.pem"), PathOf($"{name}-key.pem"));
        string chain = isBelowIntermediate ? signer.ExportCertificatePem() : "";
        File.WriteAllText(files.Certificate, $"{certificate.ExportCertificatePem()}\n{chain}\n");
        File.WriteAllText(files.Key, key.ExportPkcs8PrivateKeyPem());
        return files;
    }

    public void Dispose() => _path.Dispose();

    private static CertificateRequest Request(string name, ECDsa key, bool isAuthority)
    {
        var request = new CertificateRequest(name, key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(isAuthority, false, 0, true));

        // From 3.13, Python requires key identifiers, and a CA's key usage.
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        if (isAuthority)
        {
            request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, critical: true));
        }
        else
        {
            var names = new SubjectAlternativeNameBuilder();
            names.AddIpAddress(System.Net.IPAddress.Loopback);
            request.CertificateExtensions.Add(names.Build());
        }

        return request;
    }

    private static X509Certificate2 Sign(
        CertificateRequest request, X509Certificate2 signer, int endsInDays, int startsInDays = -60)
    {
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(signer, true, false));
        return request.Create(
            signer, DateTimeOffset.UtcNow.AddDays(startsInDays), DateTimeOffset.UtcNow.AddDays(endsInDays),
            RandomNumberGenerator.GetBytes(8));
    }
}
