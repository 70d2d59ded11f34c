using System.Security.Cryptography.X509Certificates;

namespace JobNode.Security;

/// <summary>The organizational units in the certificates of a cluster from <c>jobnode init</c>.</summary>
internal static class EnrolledSubject
{
    public const string MayVoteUnit = "may-vote";
    public const string ComputeOnlyUnit = "compute-only";

    /// <summary>Anybody can claim such a subject, so this may only choose the advice in an error.</summary>
    public static bool IsIn(X509Certificate2 certificate) =>
        Array.Exists(certificate.Subject.Split(", "), part => part is $"OU={MayVoteUnit}" or $"OU={ComputeOnlyUnit}");
}
