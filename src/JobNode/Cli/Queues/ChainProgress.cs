using JobNode.Client.Api;
using JobNode.Jobs.Sharing;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>Describes how far a job has come. The dashboard's rows.js does the same.</summary>
internal static class ChainProgress
{
    /// <summary>For a table: a percentage, or the iterations of an endless chain.</summary>
    public static string Abbreviate(JobView job) =>
        IsEndless(job) ? HumanFormat.Compact((double)ChainDone(job)) : HumanFormat.Percent(job.Progress);

    /// <inheritdoc cref="Abbreviate(JobView)"/>
    public static string Abbreviate(BatchView batch) =>
        batch.EndlessIterationsDone is { } done ? $"{HumanFormat.Compact(done)} iterations" : HumanFormat.Percent(batch.Progress);

    public static string Describe(JobView job)
    {
        if (IsEndless(job))
        {
            return $"{HumanFormat.Count(ChainDone(job), "iteration")} of an endless chain";
        }

        string timeLeft = job.EtaSeconds is { } left ? $", {HumanFormat.Estimate(left)} left" : "";
        return $"{HumanFormat.Percent(job.Progress)} of {HumanFormat.Count(job.Iterations, "iteration")}{timeLeft}";
    }

    /// <summary>Says what the job's proof shows so far; null if it has none.</summary>
    public static string? DescribeProof(JobView job) => job.ProvenSeconds is { } seconds
        ? $"{HumanFormat.DurationFloor(seconds)} of a fast core, by {HumanFormat.Count(ChainDone(job), "iteration")}"
        : null;

    public static bool IsEndless(JobView job) => job.Iterations >= Limits.MinEndlessIterations;

    private static UInt128 ChainDone(JobView job) => (UInt128)job.EarlierIterations + job.IterationsDone;
}
