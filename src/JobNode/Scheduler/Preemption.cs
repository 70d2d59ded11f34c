using JobNode.Jobs;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// Gives the lanes of long jobs that have used up their time slice to better jobs. Each client's candidates stay sorted, and if
/// the worst may keep its lane, so may the others. So a tick without a preemption looks at one job per client and
/// <see cref="LaneKind"/>.
/// </summary>
/// <remarks>
/// Sorting a job again on every report would cost more than the report. Its key thus overstates the work left, and is
/// refreshed only when it calls for a preemption.
/// </remarks>
internal sealed class Preemption(FairShares shares)
{
    /// <summary>A new client may be owed a hundred thousand lanes, and results must not wait for all of them.</summary>
    private const int MaxStepsPerTick = 2_048;

    /// <summary>Jobs whose work left differs by less than this factor are equally good victims.</summary>
    private const double KeyTolerance = 1.05;

    /// <summary>The fast lanes come first, or a job might preempt a slow one on its way to them.</summary>
    private static readonly Comparer<Candidate> _worstFirst = Comparer<Candidate>.Create((one, other) =>
        (one.Kind.IsSlow, one.Rank, one.Priority, other.Key).CompareTo((other.Kind.IsSlow, other.Rank, other.Priority, one.Key)));

    /// <summary>No set is empty.</summary>
    private readonly Dictionary<(ClientQueues, LaneKind), SortedSet<Candidate>> _candidates = [];
    private readonly Dictionary<DispatchedJob, Candidate> _byJob = [];

    /// <summary>How often a running job was considered, which tests read.</summary>
    public long Visits { get; private set; }

    /// <summary>Makes a job a candidate, if it is running and has used up its time slice.</summary>
    public void Consider(DispatchedJob job)
    {
        if (_byJob.ContainsKey(job) || !MayLoseLane(job))
        {
            return;
        }

        var candidate = new Candidate(job, job.Runner!.LanesOf(job.Function).Kind, job.Rank, job.Priority, job.Key);
        if (!_candidates.TryGetValue(candidate.Set, out SortedSet<Candidate>? candidates))
        {
            candidates = new SortedSet<Candidate>(_worstFirst);
            _candidates.Add(candidate.Set, candidates);
        }

        _byJob.Add(job, candidate);
        bool isNew = candidates.Add(candidate);
        Invariant.That(isNew, "running jobs have distinct keys");
    }

    public void Remove(DispatchedJob job)
    {
        if (!_byJob.Remove(job, out Candidate? candidate))
        {
            return;
        }

        SortedSet<Candidate> candidates = _candidates[candidate.Set];
        candidates.Remove(candidate);
        if (candidates.Count == 0)
        {
            _candidates.Remove(candidate.Set);
        }
    }

    /// <summary>Sorts a job again, by its current priority and work left.</summary>
    public void Refresh(DispatchedJob job)
    {
        Remove(job);
        Consider(job);
    }

    /// <summary>Preempts jobs, the worst first. Free lanes must have been filled already.</summary>
    public void Run(Action<DispatchedJob> revoke)
    {
        if (shares.Peek(LaneKind.Fast) is null)
        {
            return;
        }

        var victims = new PriorityQueue<Candidate, Candidate>(_worstFirst);
        foreach ((ClientQueues, LaneKind) set in _candidates.Keys)
        {
            AddWorstOf(set, victims);
        }

        for (int step = 0; step < MaxStepsPerTick && victims.TryDequeue(out Candidate? victim, out _); step++)
        {
            DispatchedJob running = victim.Job;
            bool isKeyRecent = victim.Key.Left <= KeyTolerance * running.Left;
            if (isKeyRecent && MayLoseLane(running) && FindPreemptor(victim, running.Left) is { } next)
            {
                RunnerLanes lanes = running.Runner!.LanesOf(running.Function);
                revoke(running);

                // A job that an earlier leader has sent ahead may take the lane, and this one would then stand by forever.
                if (lanes.HasRoom(isShort: false))
                {
                    lanes.Runner.Assign(next);
                }
            }
            else
            {
                Refresh(running);
            }

            AddWorstOf(victim.Set, victims);
        }
    }

    private static bool MayLoseLane(DispatchedJob job) =>
        job is { Stage: Stage.Assigned, HasUsedSlice: true, Runner: { AcceptsJobs: true } runner }
        && runner.LanesOf(job.Function).Lookahead.HoldsLane(job);

    private void AddWorstOf((ClientQueues, LaneKind) set, PriorityQueue<Candidate, Candidate> victims)
    {
        Visits++;
        if (_candidates.GetValueOrDefault(set)?.Min is { } worst && FindPreemptor(worst, worst.Key.Left) is not null)
        {
            victims.Enqueue(worst, worst);
        }
    }

    /// <summary>
    /// Finds a ready job that should preempt a running one: a job of higher rank, a job of equal rank whose client would get
    /// the lane if it were free, or a job of the same client that has a higher priority, is overdue or has at least one time
    /// slice less work left.
    /// </summary>
    private DispatchedJob? FindPreemptor(Candidate victim, double left)
    {
        (DispatchedJob running, LaneKind kind, _, _, _) = victim;
        if (shares.Peek(kind) is not { } next)
        {
            return null;
        }

        bool isOwedLane = (next.ClientQueues.StandingIn(kind.IsSlow).Lanes + running.Passes, next.ClientQueues.ServedUntil)
            .CompareTo((running.ClientQueues.StandingIn(kind.IsSlow).Lanes, running.ClientQueues.ServedUntil)) <= 0;
        if (next.Rank > running.Rank || (next.Rank == running.Rank && isOwedLane))
        {
            return next;
        }

        if (running.ClientQueues.FirstFor(kind) is not { } own)
        {
            return null;
        }

        double slice = SchedulingPolicy.SliceOf(running.Function);
        bool isBetter =
            (-own.Priority, !own.IsOverdue, own.Left + slice).CompareTo((-running.Priority, !running.IsOverdue, left)) < 0;
        return isBetter ? own : null;
    }

    /// <summary>A copy of a job's sort key, which must not change while it is in a set.</summary>
    private sealed record Candidate(DispatchedJob Job, LaneKind Kind, int Rank, int Priority, SortKey Key)
    {
        public (ClientQueues, LaneKind) Set => (Job.ClientQueues, Kind);
    }
}
