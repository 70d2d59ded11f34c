using JobNode.Hashing;
using JobNode.Settings;

namespace JobNode.Scheduler.Runners;

/// <summary>
/// Each job that a runner holds takes the leader's memory outside the queue's room. A runner may have more lanes than that
/// affords, so the lanes share an allowance, the fastest first.
/// </summary>
internal static class JobAllowances
{
    private const int BytesPerJob = 1024;

    /// <summary>The jobs that the lanes may hold beyond <see cref="Pacing.JobsPerRunner"/>, by <c>--max-memory</c>.</summary>
    public static long TotalFor(MemoryShares memory) => memory.AssignmentAllowance / BytesPerJob;

    public static void Divide(IReadOnlyCollection<RunnerState> runners, long total)
    {
        bool isScarce = runners.Sum(runner => runner.WantedAllowance) > total;
        long left = isScarce ? total : long.MaxValue;
        foreach (RunnerState runner in isScarce ? runners.OrderByDescending(LaneRateOf) : runners.AsEnumerable())
        {
            runner.Allowance = left;
            left -= runner.AcceptsJobs ? Math.Min(left, runner.WantedAllowance) : 0;
        }
    }

    /// <summary>Counts the lanes that have no job because their runner holds about as many as it may.</summary>
    public static long CountIdleLanes(IEnumerable<RunnerState> runners) => runners
        .Where(runner => runner.Allowance < runner.WantedAllowance && runner.JobCount + runner.Unacked >= 0.9 * runner.MaxJobs)
        .Sum(runner => Math.Max(0, runner.Member.Lanes - runner.JobCount));

    private static double LaneRateOf(RunnerState runner) => runner.LanesOf(HashFunction.Baseline).Speed.LaneRate;
}
