using System.Globalization;
using JobNode.Hashing;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>The identity of a file's job. Runs that last for days depend on it, so it must never change.</summary>
/// <remarks>
/// The node derives it, because four clients would each need the rule, and a browser without WebCrypto cannot compute it.
/// </remarks>
internal static class FileKey
{
    /// <summary>Returns the idempotency key for a job's client, batch, settings, path and content.</summary>
    public static string Of(Job job)
    {
        string identity = string.Create(
            CultureInfo.InvariantCulture,
            $"{job.ClientName}\0{job.Batch}\0{(int)job.Hash} {job.Iterations} {job.Priority} {(job.HasProof ? 1 : 0)}\0"
            + $"{job.Path}\0{Convert.ToBase64String(job.Digest.Span)}");
        return $"file-{TextKey.Of(identity):x32}";
    }
}
