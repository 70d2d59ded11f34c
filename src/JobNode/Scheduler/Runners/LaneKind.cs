using JobNode.Hashing;

namespace JobNode.Scheduler.Runners;

/// <summary>Which jobs a runner's lanes may take.</summary>
/// <remarks>
/// Slow lanes must not make anybody wait longer. So a long job in a slow lane still waits for a fast one, and the fast lanes are
/// scheduled as if the slow ones did not exist. The slow lanes are shared among the jobs that have no lane at all.
/// </remarks>
/// <param name="IsSlow">Whether the fastest lanes are over <see cref="SlowFactor"/> times as fast, both fully loaded.</param>
/// <param name="TakesRechecked">False for a runner that avoids rechecked jobs, unless all do.</param>
internal readonly record struct LaneKind(bool IsSlow, bool TakesRechecked)
{
    private const double SlowFactor = 4;

    /// <summary>Measured speeds vary, so slow lanes stay slow until the factor falls to this (hysteresis).</summary>
    private const double RecoveredFactor = 3.6;

    public static LaneKind Fast => new(IsSlow: false, TakesRechecked: true);

    public static LaneKind Slow => new(IsSlow: true, TakesRechecked: true);

    /// <summary>Sets the kind of all lanes, and revokes the jobs that may no longer be in theirs.</summary>
    public static void Classify(IReadOnlyCollection<RunnerState> runners, HashFunction function, Action<DispatchedJob> revoke)
    {
        double fastest = 0;
        double fastestPrompt = 0;
        bool canRecheck = false;
        foreach (RunnerState runner in runners.Where(runner => runner.AcceptsJobs && runner.LanesOf(function).Speed.Lanes > 0))
        {
            double rate = runner.LanesOf(function).Speed.LaneRate;
            fastest = Math.Max(fastest, rate);
            fastestPrompt = Math.Max(fastestPrompt, runner.WorksInTurns ? 0 : rate);
            canRecheck |= !runner.Member.AvoidsRechecks;
        }

        foreach (RunnerLanes lanes in runners.Select(runner => runner.LanesOf(function)))
        {
            double factor = lanes.Kind.IsSlow ? RecoveredFactor : SlowFactor;
            var kind = new LaneKind(
                IsSlow: lanes.Speed.Lanes > 0 && fastest > factor * lanes.Speed.LaneRate,
                TakesRechecked: !lanes.Runner.Member.AvoidsRechecks || !canRecheck);
            lanes.TakesOnlyOverflow = kind.IsSlow || (lanes.Runner.WorksInTurns && fastest <= RecoveredFactor * fastestPrompt);
            if (kind != lanes.Kind)
            {
                lanes.ChangeKind(kind);
                Array.ForEach([.. lanes.LongJobs.Where(job => !kind.Takes(job))], revoke);
            }
        }
    }

    public bool Takes(DispatchedJob job) => TakesRechecked || !job.IsRechecked;
}
