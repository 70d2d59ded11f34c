using System.Security.Cryptography.X509Certificates;
using JobNode.Client.Security;

namespace JobNode.Client.Http;

/// <summary>Says what is wrong with a node's certificate, and what to do. .NET would only name its flags.</summary>
internal static class TlsErrors
{
    private const X509ChainStatusFlags Untrusted =
        X509ChainStatusFlags.PartialChain | X509ChainStatusFlags.UntrustedRoot | X509ChainStatusFlags.NotSignatureValid;

    public static string Explain(
        string host, X509Certificate? certificate, X509Chain? chain, SettingNames settings, DateTimeOffset now)
    {
        if (certificate is not X509Certificate2 leaf || chain is null)
        {
            return "it has no certificate. Start the node with --api-cert and --api-key.";
        }

        bool isEnrolled = EnrolledSubject.IsIn(leaf);
        X509Certificate2[] certificates = [.. chain.ChainElements.Select(element => element.Certificate)];
        if (Array.Exists(chain.ChainStatus, status => (status.Status & Untrusted) != X509ChainStatusFlags.NoError))
        {
            string issued = $"its certificate was issued by {leaf.Issuer}";
            if (isEnrolled)
            {
                return $"{issued}, which this client does not trust. If that is your cluster, run 'jobnode login' with an "
                    + $"invitation from it, or set {settings.Ca} to its ca.pem.";
            }

            bool hasOwnCa = chain.ChainPolicy.TrustMode == X509ChainTrustMode.CustomRootTrust;
            return hasOwnCa
                ? $"{issued}, which is not the CA in {settings.Ca}. Use the ca.pem of this cluster."
                : $"{issued}, which this machine does not trust. If that is your cluster's CA, add {settings.Ca} with its "
                    + "ca.pem.";
        }

        if (CertificateDates.FindNotYetValid(certificates, now) is { } early)
        {
            return $"its certificate {early}";
        }

        if (Array.FindLast(certificates, each => each.NotAfter.ToUniversalTime() < now.UtcDateTime) is { } expired)
        {
            string end = $"expired on {CertificateDates.Format(expired.NotAfter)} UTC, or the clock here is wrong";
            if (isEnrolled)
            {
                return $"its certificate {end}. The node renews it by itself, and its log says why it cannot.";
            }

            return expired.Equals(leaf)
                ? $"its certificate {end}. Replace the node's --api-cert; no restart is needed."
                : $"the CA of its certificate {end}. Replace the CA, and then the node's --api-cert.";
        }

        if (chain.ChainStatus is [var first, ..])
        {
            return $"its certificate is not valid for HTTPS ({first.StatusInformation.Trim()}). Replace the node's --api-cert "
                + "with one from 'jobnode certs node NAME'.";
        }

        string[] names = [.. leaf.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(extension => extension.EnumerateDnsNames().Concat(extension.EnumerateIPAddresses().Select(ip => $"{ip}")))
            .DefaultIfEmpty(leaf.GetNameInfo(X509NameType.SimpleName, forIssuer: false))];
        string remedy = isEnrolled
            ? $"restart the node with --allow-host {host}"
            : $"issue a new certificate with 'jobnode certs node NAME --address {host} --replace'";
        return $"its certificate is for {string.Join(", ", names)}, not for {host}. Use such a name in {settings.Node}, or "
            + $"{remedy}.";
    }
}
