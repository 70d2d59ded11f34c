using System.Security.Cryptography.X509Certificates;
using JobNode.Client.Security;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Security;

/// <summary>Warns before a certificate or one of its issuers expires.</summary>
internal static class CertificateExpiry
{
    private static readonly TimeSpan MaxWarningPeriod = TimeSpan.FromDays(30);

    /// <summary>
    /// Returns a warning that names the expiring file and the remedy, or null. The API certificate has no authorities.
    /// </summary>
    public static string? FindWarning(
        CertificateChain chain, X509Certificate2Collection authorities, TlsFiles files, Remedies remedies, DateTimeOffset now)
    {
        if (CertificateDates.FindNotYetValid(chain.Certificates, now) is { } early)
        {
            return $"The certificate {files.Certificate} {early}";
        }

        // A certificate from 'jobnode certs' never outlives its CA. If they end together, reissuing it would not help.
        X509Certificate2 own = chain.Certificates[0];
        X509Certificate2? first = chain.Certificates
            .OrderBy(certificate => certificate.NotAfter - TimeSpan.FromDays(certificate == own ? 0 : 1))
            .ThenBy(certificate => certificate == own)
            .FirstOrDefault(certificate => Describe(certificate, now) is not null);
        if (first is null)
        {
            return null;
        }

        string? end = Describe(first, now);
        if (first == own)
        {
            return $"The certificate {files.Certificate} {end}. {remedies.RenewCertificate}";
        }

        bool isInCaFile = authorities.Any(authority => authority.Thumbprint == first.Thumbprint);
        if (isInCaFile && first == chain.Certificates[^1])
        {
            return $"The cluster's CA in {files.Ca} {end}. {remedies.ReplaceCa}";
        }

        return $"The issuing CA {Printable.Of(first.Subject)} in {(isInCaFile ? files.Ca : files.Certificate)} {end}. Replace it "
            + "there with its renewed certificate, or get this node's from another CA; no restart is needed.";
    }

    /// <summary>
    /// Returns null until less than min(30 days, lifetime / 5) remains. Automated renewal normally happens before then.
    /// </summary>
    private static string? Describe(X509Certificate2 certificate, DateTimeOffset now)
    {
        var start = new DateTimeOffset(certificate.NotBefore);
        var end = new DateTimeOffset(certificate.NotAfter);
        TimeSpan left = end - now;
        string date = $"{end.UtcDateTime:yyyy-MM-dd HH:mm} UTC";
        if (left < TimeSpan.Zero)
        {
            return $"expired on {date}, according to the local clock, so others refuse to connect to this node";
        }

        bool isSoon = left < MaxWarningPeriod && left < (end - start) / 5;
        return isSoon ? $"expires in {HumanFormat.Duration(left.TotalSeconds)}, on {date}" : null;
    }
}
