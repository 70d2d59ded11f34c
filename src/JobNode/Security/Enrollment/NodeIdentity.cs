using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace JobNode.Security.Enrollment;

/// <summary>
/// The subject of an enrolled node's certificate. It outlasts renewals and the node's ID, so it is what a revocation names. On
/// the cluster port, it is a feature of the connection.
/// </summary>
/// <param name="Name">16 random hex digits.</param>
/// <param name="IsComputeOnly">Whether the node may never vote.</param>
internal sealed record NodeIdentity(string Name, bool IsComputeOnly)
{
    /// <summary>Nodes renew daily, so this is how long a compute-only node may stay away without a new invitation.</summary>
    public static readonly TimeSpan Lifetime = TimeSpan.FromDays(90);

    private const string CommonNameOid = "2.5.4.3";
    private const string UnitOid = "2.5.4.11";

    public static NodeIdentity Create(bool isComputeOnly) =>
        new(RandomNumberGenerator.GetHexString(16, lowercase: true), isComputeOnly);

    /// <summary>Reads a certificate of the cluster's CA. One that does not say that its node may vote counts as compute-only.
    /// </summary>
    public static NodeIdentity Of(X509Certificate2 certificate)
    {
        X500RelativeDistinguishedName[] parts = [.. certificate.SubjectName.EnumerateRelativeDistinguishedNames()];
        return new NodeIdentity(Find(CommonNameOid) ?? "", IsComputeOnly: Find(UnitOid) != EnrolledSubject.MayVoteUnit);

        string? Find(string oid) =>
            Array.Find(parts, part => !part.HasMultipleElements && part.GetSingleElementType().Value == oid)
                ?.GetSingleElementValue();
    }

    /// <summary>
    /// Returns a new certificate in PEM format. It is valid from the start of the CA on, so that no peer with a slow clock
    /// rejects a node that has just renewed.
    /// </summary>
    public string Issue(X509Certificate2 ca, ECDsa key, IEnumerable<string> hosts, DateTimeOffset now)
    {
        string unit = IsComputeOnly ? EnrolledSubject.ComputeOnlyUnit : EnrolledSubject.MayVoteUnit;
        string subject = $"CN={Name}, OU={unit}, O=jobnode";
        using X509Certificate2 certificate = Authority.Issue(ca, subject, key, hosts, DateTimeOffset.MinValue, now + Lifetime);
        return certificate.ExportCertificatePem();
    }
}
