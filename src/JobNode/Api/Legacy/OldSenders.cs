// Needed for 'jobnode enqueue --again' of versions 0.18 to 0.21.
namespace JobNode.Api.Legacy;

/// <summary>These commands give every file a random key, but do not say so with ownKeys=false.</summary>
internal static class OldSenders
{
    /// <summary>Their --idempotency-key takes only one file, so the keys of several files can only come from --again.</summary>
    public static bool HasRandomKeys(string run, ulong files) => run.StartsWith("cli-", StringComparison.Ordinal) && files > 1;
}
