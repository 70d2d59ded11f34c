using System.Globalization;

namespace JobNode.Jobs;

/// <summary>
/// A job that continues a longer chain, whose earlier part only a proof file holds (<c>jobnode extend</c>). The job's name says
/// how many iterations precede it. No rule of the log reads that.
/// </summary>
internal static class Continuation
{
    private const string Prefix = "extend-from-";

    /// <param name="offset">The iterations of the chain before the job's first.</param>
    public static string NameOf(ulong offset) => $"{Prefix}{offset}";

    /// <returns>Null unless the name is one of <see cref="NameOf"/>.</returns>
    public static ulong? ParseOffset(string name) => name.StartsWith(Prefix, StringComparison.Ordinal)
        && ulong.TryParse(name.AsSpan(Prefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out ulong offset)
            ? offset
            : null;

    /// <summary>The iterations of the whole chain, up to the job's end.</summary>
    public static UInt128 ChainLengthOf(JobTables tables, in JobRecord job) =>
        (UInt128)job.Iterations + (job.HasProof ? ParseOffset(tables.Labels.NameOf(job.Id)) ?? 0 : 0);
}
