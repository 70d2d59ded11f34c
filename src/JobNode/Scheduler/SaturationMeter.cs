namespace JobNode.Scheduler;

/// <summary>
/// Notices when the leader limits the cluster: lanes stay idle although jobs are waiting. It measures that effect, because the
/// cause may be the leader's CPU, the voters' disks or the network.
/// </summary>
internal sealed class SaturationMeter
{
    /// <summary>The leader is saturated below the first share, and until the second is reached (hysteresis).</summary>
    private const double SaturatedBelow = 0.75;
    private const double RecoveredAt = 0.85;

    /// <summary>The window is long enough to ignore the start of a burst, or the pause of an election.</summary>
    private static readonly TimeSpan Window = TimeSpan.FromSeconds(8);

    /// <summary>Lane-seconds in the current window: those that existed, were reported as busy, and have yielded work.</summary>
    private double _available;
    private double _busy;
    private double _worked;
    private TimeSpan _length;

    /// <summary>If the leader is the limit, the fraction of the lanes that it keeps busy; otherwise 0.</summary>
    public double FedShare { get; private set; }

    /// <summary>Counts work that a runner has reported.</summary>
    public void OnWork(RunnerLanes lanes, ulong iterations)
    {
        if (lanes.Speed.FullRate > 0)
        {
            _worked += iterations / lanes.Speed.FullRate * lanes.Runner.Member.Lanes;
        }
    }

    /// <param name="elapsed">The time since the last sample.</param>
    /// <param name="runners">All runners.</param>
    /// <param name="runnableJobs">The unfinished jobs that are not paused.</param>
    public void Sample(TimeSpan elapsed, IEnumerable<RunnerState> runners, int runnableJobs)
    {
        RunnerState[] working = [.. runners.Where(runner => runner.AcceptsJobs)];
        long lanes = working.Sum(runner => runner.Member.Lanes);
        bool hasBacklog = runnableJobs > Math.Max(lanes, working.Sum(runner => runner.JobCount));

        // A node that works alone is limited by its one machine, whichever part of it is the busiest.
        if (!hasBacklog || Array.TrueForAll(working, runner => runner.IsLocal))
        {
            FedShare = 0;
            BeginWindow();
            return;
        }

        _length += elapsed;
        _available += lanes * elapsed.TotalSeconds;
        _busy += working.Sum(runner => runner.Member.LanesBusy) * elapsed.TotalSeconds;
        if (_length >= Window)
        {
            // Heartbeats miss short bursts of work, and a runner that other processes slow down yields little although it is fed.
            double share = Math.Max(_busy, _worked) / _available;
            double limit = FedShare > 0 ? RecoveredAt : SaturatedBelow;
            FedShare = share < limit ? share : 0;
            BeginWindow();
        }
    }

    private void BeginWindow()
    {
        _length = TimeSpan.Zero;
        _available = 0;
        _busy = 0;
        _worked = 0;
    }
}
