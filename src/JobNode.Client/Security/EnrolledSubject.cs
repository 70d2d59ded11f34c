using System.Security.Cryptography.X509Certificates;

namespace JobNode.Client.Security;

/// <summary>The organizational units in the certificates of a cluster from <c>jobnode init</c>.</summary>
internal static class EnrolledSubject
{
    public const string MayVoteUnit = "may-vote";
    public const string ComputeOnlyUnit = "compute-only";

    /// <summary>Anybody can claim such a subject, so this may only choose the advice in an error.</summary>
    public static bool IsIn(X509Certificate certificate) => HasUnit(certificate, MayVoteUnit) || IsComputeOnly(certificate);

    public static bool IsComputeOnly(X509Certificate certificate) => HasUnit(certificate, ComputeOnlyUnit);

    private static bool HasUnit(X509Certificate certificate, string unit) =>
        certificate.Subject.Split(", ").Contains($"OU={unit}");
}
