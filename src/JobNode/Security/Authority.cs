using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Settings;

namespace JobNode.Security;

/// <summary>Creates a cluster's CA, and signs the certificates of its nodes (ECDSA P-256).</summary>
internal static class Authority
{
    public const int DefaultDays = 3650;

    /// <summary>The most names that an enrolled node gets in its certificate.</summary>
    public const int MaxHosts = 64;

    /// <summary>Certificates are backdated by this much so that hosts with slow clocks accept them immediately.</summary>
    public static readonly TimeSpan ClockSkew = TimeSpan.FromMinutes(5);

    public static ECDsa CreateKey() => ECDsa.Create(ECCurve.NamedCurves.nistP256);

    /// <returns>The CA's certificate, with its private key.</returns>
    public static X509Certificate2 Create(ECDsa key, DateTimeOffset now, int days)
    {
        // A unique subject lets the log show which cluster a rejected certificate belongs to.
        var request = new CertificateRequest(
            $"CN=jobnode cluster CA {Convert.ToHexStringLower(RandomNumberGenerator.GetBytes(4))}",
            key,
            HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, true, 0, critical: true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign, critical: true));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        return request.CreateSelfSigned(now - ClockSkew, now.AddDays(days));
    }

    /// <summary>Signs a certificate for both ends of a connection. Its validity is cut to the CA's.</summary>
    /// <param name="ca">The CA, with its private key.</param>
    /// <param name="subject">A distinguished name.</param>
    /// <param name="key">The node's key. Only its public part is used.</param>
    /// <param name="hosts">The host names and IP addresses at which clients reach the node.</param>
    /// <param name="start">When it becomes valid.</param>
    /// <param name="end">The last second in which it is valid.</param>
    public static X509Certificate2 Issue(
        X509Certificate2 ca, string subject, ECDsa key, IEnumerable<string> hosts, DateTimeOffset start, DateTimeOffset end)
    {
        var request = new CertificateRequest(new X500DistinguishedName(subject), new PublicKey(key), HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, critical: true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, critical: true));
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(
            [new Oid(TlsFiles.ServerAuthOid), new Oid(TlsFiles.ClientAuthOid)], critical: false));
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, critical: false));
        request.CertificateExtensions.Add(X509AuthorityKeyIdentifierExtension.CreateFromCertificate(ca, true, false));
        request.CertificateExtensions.Add(SubjectAltNames(hosts));

        DateTimeOffset caStart = new(ca.NotBefore);
        DateTimeOffset caEnd = new(ca.NotAfter);
        return request.Create(
            ca, caStart > start ? caStart : start, caEnd < end ? caEnd : end, RandomNumberGenerator.GetBytes(16));
    }

    public static bool IsHost(string name) => Uri.CheckHostName(name) != UriHostNameType.Unknown;

    /// <summary>
    /// Whether a certificate has all these hosts, and no other host name. It may have more IP addresses, since a machine that
    /// boots lacks some of its own for a while.
    /// </summary>
    public static bool IsIssuedFor(X509Certificate2 certificate, IEnumerable<string> hosts)
    {
        var wanted = new X509SubjectAlternativeNameExtension(SubjectAltNames(hosts).RawData);
        return certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>().Any(issued =>
            issued.EnumerateDnsNames().ToHashSet(StringComparer.OrdinalIgnoreCase).SetEquals(wanted.EnumerateDnsNames())
            && issued.EnumerateIPAddresses().ToHashSet().IsSupersetOf(wanted.EnumerateIPAddresses()));
    }

    private static X509Extension SubjectAltNames(IEnumerable<string> hosts)
    {
        var builder = new SubjectAlternativeNameBuilder();
        foreach (string host in hosts.Distinct(StringComparer.OrdinalIgnoreCase))
        {
            if (IPAddress.TryParse(host, out IPAddress? address))
            {
                builder.AddIpAddress(address);
            }
            else
            {
                builder.AddDnsName(host);
            }
        }

        return builder.Build();
    }
}
