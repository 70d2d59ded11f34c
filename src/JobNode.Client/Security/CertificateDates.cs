using System.Globalization;
using System.Security.Cryptography.X509Certificates;

namespace JobNode.Client.Security;

/// <summary>Describes the validity periods of certificates, for the messages of nodes and clients.</summary>
internal static class CertificateDates
{
    /// <summary>
    /// Returns a message fragment if any certificate is not yet valid, which usually means that a clock is behind.
    /// </summary>
    public static string? FindNotYetValid(IEnumerable<X509Certificate2> certificates, DateTimeOffset now)
    {
        X509Certificate2? early = certificates.FirstOrDefault(each => now.UtcDateTime < each.NotBefore.ToUniversalTime());
        if (early is null)
        {
            return null;
        }

        return $"is not valid before {Format(early.NotBefore)} UTC, but the clock of {Environment.MachineName} says "
            + $"{Format(now.UtcDateTime)}. Correct that clock, or the one where the certificate was issued.";
    }

    /// <summary>Formats a time in UTC, to the minute.</summary>
    public static string Format(DateTime time) =>
        time.ToUniversalTime().ToString("yyyy-MM-dd HH:mm", CultureInfo.InvariantCulture);
}
