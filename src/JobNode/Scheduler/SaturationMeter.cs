using JobNode.Hashing;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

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

    /// <summary>Lane-seconds in the current window: usable, reported as busy, and turned into work.</summary>
    private double _available;
    private double _busy;
    private double _worked;
    private TimeSpan _length;

    /// <summary>If the leader is the limit, the fraction of the lanes that it keeps busy; otherwise 0.</summary>
    public double FedShare { get; private set; }

    /// <summary>Counts work that a runner has reported.</summary>
    public void OnWork(RunnerLanes lanes, double iterations)
    {
        if (lanes.Speed.FullRate > 0 && IsMeasured(lanes.Runner))
        {
            _worked += iterations / lanes.Speed.FullRate * lanes.Runner.Member.Lanes;
        }
    }

    /// <param name="elapsed">The time since the last sample.</param>
    /// <param name="runners">All runners.</param>
    /// <param name="jobs">The jobs, after a scheduling pass.</param>
    public void Sample(TimeSpan elapsed, IEnumerable<RunnerState> runners, LoadedJobs jobs)
    {
        RunnerState[] working = [.. runners.Where(runner => runner.AcceptsJobs && IsMeasured(runner))];
        HashFunction[] waiting = [.. HashFunction.All.Where(jobs.HasWaiting)];
        double lanes = working.Sum(runner => CountUsableLanes(runner, waiting));

        // A node that works alone is limited by its one machine, whichever part of it is the busiest.
        if (lanes == 0 || Array.TrueForAll(working, runner => runner.IsLocal))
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

    /// <summary>Slow lanes are left idle on purpose if short jobs had better wait.</summary>
    private static bool IsMeasured(RunnerState runner) => !runner.LanesOf(HashFunction.Baseline).TakesOnlyOverflow;

    /// <summary>
    /// The lanes on which a waiting job could run. A thread computes one function at a time, so a single chain of another
    /// function may take all lanes of a thread. So may an urgent one.
    /// </summary>
    private static double CountUsableLanes(RunnerState runner, HashFunction[] waiting)
    {
        if (!Array.Exists(waiting, function => runner.LanesOf(function).Speed.Lanes > 0))
        {
            return 0;
        }

        double otherJobs = runner.JobCount - waiting.Sum(function => runner.LanesOf(function).JobCount);
        double takenThreads = otherJobs + Math.Min(1, runner.Urgent.Count);
        return runner.Member.Lanes * Math.Max(0, 1 - (takenThreads / runner.Member.Threads));
    }

    private void BeginWindow()
    {
        _length = TimeSpan.Zero;
        _available = 0;
        _busy = 0;
        _worked = 0;
    }
}
