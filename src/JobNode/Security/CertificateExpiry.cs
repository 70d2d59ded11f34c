using System.Security.Cryptography.X509Certificates;
using JobNode.Settings;

namespace JobNode.Security;

/// <summary>Warns before a certificate expires.</summary>
internal static class CertificateExpiry
{
    private const string Deployments = "On EC2, run deploy/renew.sh. On Kubernetes, follow docs/kubernetes.md.";

    private static readonly TimeSpan MaxWarningPeriod = TimeSpan.FromDays(30);

    /// <summary>
    /// Returns a warning that names the expiring file and the remedy, or null. The API certificate has no authorities.
    /// </summary>
    public static string? FindWarning(
        X509Certificate2 own, X509Certificate2Collection authorities, TlsFiles files, DateTimeOffset now)
    {
        if (CertificateDates.FindNotYetValid([own], now) is { } early)
        {
            return $"The certificate {files.Certificate} {early}";
        }

        // A certificate from 'jobnode certs' never outlives its CA, so reissuing it would not help.
        X509Certificate2? expiringCa = authorities.FirstOrDefault(
            authority => authority.Subject == own.Issuer && authority.NotAfter <= own.NotAfter.AddDays(1));
        if (expiringCa is not null && Describe(expiringCa, now) is { } end)
        {
            return $"The cluster's CA in {files.Ca} {end}. Replace it, and then the certificates of all nodes, as "
                + $"docs/security.md describes. {Deployments}";
        }

        if (Describe(own, now) is { } ownEnd)
        {
            return $"The certificate {files.Certificate} {ownEnd}. Renew it, for example with "
                + $"'jobnode certs node NAME --replace'; no restart is needed. {Deployments}";
        }

        return null;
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
