// Needed for 'jobnode enqueue --again' of versions 0.18 to 0.21.
namespace JobNode.Api.Legacy;

/// <summary>
/// Recognizes runs of <c>jobnode enqueue --again</c> from CLI versions 0.18 to 0.21. These force new jobs by giving every file a
/// random idempotency key, but do not declare that with ownKeys=false.
/// </summary>
internal static class OldSenders
{
    /// <summary>
    /// Whether any keys in a run must be random. The old CLI accepts --idempotency-key for only one file, so the keys of several
    /// files can only come from --again.
    /// </summary>
    public static bool HasRandomKeys(string run, ulong files) => run.StartsWith("cli-", StringComparison.Ordinal) && files > 1;

    /// <summary>
    /// Whether a key is the one that --again gives the first file. A run of one file reveals that only now, so the job is logged
    /// with its source, which makes it join the run as any file does.
    /// </summary>
    public static bool IsRandomKey(string key) =>
        key.Split('-') is ["cli", var id, "0"] && Guid.TryParseExact(id, "N", out _);
}
