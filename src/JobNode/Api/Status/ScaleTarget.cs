using JobNode.Protocol;

namespace JobNode.Api.Status;

/// <summary>The cluster size that is recommended to autoscalers: enough nodes to finish each job within <c>--drain-target</c>. A
/// job that is too long for that asks only for a SIMD lane of its own, since more nodes cannot speed up one chain.</summary>
/// <remarks>It depends only on the leader's report, so all nodes agree on it.</remarks>
/// <param name="Nodes">Voters and workers together, at least 1.</param>
/// <param name="Workers">The workers needed for what the voters cannot do.</param>
internal readonly record struct ScaleTarget(int Nodes, int Workers)
{
    /// <summary>
    /// The fraction of busy lanes to aim for while the leader is saturated, that is, cannot hand out jobs fast enough for all
    /// lanes. The cluster shrinks until this is reached. It must be below the threshold at which the scheduler's
    /// <c>SaturationMeter</c> reports saturation, or the cluster would grow again.
    /// </summary>
    public const double SaturatedShare = 0.7;

    /// <summary>
    /// Computes the target from the leader's report. The speeds of voters and workers are averaged separately, since they often
    /// run on different kinds of machine.
    /// </summary>
    public static ScaleTarget Of(Report report, TimeSpan drainTarget)
    {
        Totals totals = report.Totals ?? new Totals();
        Member[] alive = [.. report.Members.Where(member => member is { IsVoter: true, IsUnreachable: false })];
        var voters = new Group(alive.Length, alive.Sum(voter => voter.Threads), alive.Sum(voter => voter.FullRate));
        var workers = new Group(totals.Workers, totals.Threads - voters.Threads, totals.FullRate - voters.Rate);
        double rate = report.IterationsDue / drainTarget.TotalSeconds;
        double jobs = (double)report.Pending + report.Running - report.Paused;

        // Until a worker has been measured, assume that it is like a voter.
        Group model = workers.Computes ? workers : voters;
        int WorkersFor(double total) => model.CountFor(total - voters.Rate, jobs - voters.Threads);

        int kept = Math.Min((int)totals.Workers, WorkersFor(report.RateToKeep));
        int needed = Math.Max(kept, WorkersFor(rate));
        if (report.FedRate > 0)
        {
            needed = Math.Min(needed, WorkersFor(report.FedRate / SaturatedShare));
        }

        if (report.FedShare > 0)
        {
            needed = Math.Min(needed, (int)totals.Workers);
        }

        if (jobs > 0 && !voters.Computes)
        {
            needed = Math.Max(needed, 1);
        }

        int votersNeeded = needed > 0 ? alive.Length : Math.Min(alive.Length, voters.CountFor(rate, jobs));
        return new(Math.Max(1, votersNeeded + needed), needed);
    }

    /// <summary>A number of nodes, with their total hash threads and iterations per second.</summary>
    private readonly record struct Group(double Nodes, double Threads, double Rate)
    {
        public bool Computes => Threads > 0 && Rate > 0;

        /// <summary>How many such nodes reach the rate, but at most a thread per job, since a chain cannot use more.</summary>
        public int CountFor(double rate, double jobs) =>
            Computes && rate > 0 && jobs > 0 ? (int)Math.Ceiling(Nodes * Math.Min(rate / Rate, jobs / Threads)) : 0;
    }
}
