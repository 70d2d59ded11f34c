using JobNode.Jobs;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// Gives the lanes of long jobs that have used up their time slice to better jobs. Each client's candidates stay sorted, and if
/// the worst may keep its lane, so may the others. So a tick without a preemption looks at one job per client.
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

    private static readonly Comparer<Candidate> _worstFirst = Comparer<Candidate>.Create((one, other) =>
        (one.Rank, one.Priority, other.Key).CompareTo((other.Rank, other.Priority, one.Key)));

    /// <summary>No set is empty.</summary>
    private readonly Dictionary<ClientQueues, SortedSet<Candidate>> _candidates = [];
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

        if (!_candidates.TryGetValue(job.ClientQueues, out SortedSet<Candidate>? candidates))
        {
            candidates = new SortedSet<Candidate>(_worstFirst);
            _candidates.Add(job.ClientQueues, candidates);
        }

        var candidate = new Candidate(job, job.Rank, job.Priority, job.Key);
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

        SortedSet<Candidate> candidates = _candidates[job.ClientQueues];
        candidates.Remove(candidate);
        if (candidates.Count == 0)
        {
            _candidates.Remove(job.ClientQueues);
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
        if (shares.Peek() is null)
        {
            return;
        }

        var victims = new PriorityQueue<Candidate, Candidate>(_worstFirst);
        foreach (ClientQueues queues in _candidates.Keys)
        {
            AddWorstOf(queues, victims);
        }

        for (int step = 0; step < MaxStepsPerTick && victims.TryDequeue(out Candidate? victim, out _); step++)
        {
            DispatchedJob running = victim.Job;
            bool isKeyRecent = victim.Key.Left <= KeyTolerance * running.Left;
            if (isKeyRecent && MayLoseLane(running) && FindPreemptor(running, running.Left) is { } next)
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

            AddWorstOf(running.ClientQueues, victims);
        }
    }

    private static bool MayLoseLane(DispatchedJob job) =>
        job is { Stage: Stage.Assigned, HasUsedSlice: true, Runner: { AcceptsJobs: true } runner }
        && runner.LanesOf(job.Function).Lookahead.HoldsLane(job);

    private void AddWorstOf(ClientQueues queues, PriorityQueue<Candidate, Candidate> victims)
    {
        Visits++;
        if (_candidates.GetValueOrDefault(queues)?.Min is { } worst && FindPreemptor(worst.Job, worst.Key.Left) is not null)
        {
            victims.Enqueue(worst, worst);
        }
    }

    /// <summary>
    /// Finds a ready job that should preempt a running one: a job of higher rank, a job of equal rank whose client would get
    /// the lane if it were free, or a job of the same client that has a higher priority, is overdue or has at least one time
    /// slice less work left.
    /// </summary>
    private DispatchedJob? FindPreemptor(DispatchedJob running, double left)
    {
        if (shares.Peek() is not { } next)
        {
            return null;
        }

        bool isOwedLane = (next.ClientQueues.Lanes + running.Passes, next.ClientQueues.ServedUntil)
            .CompareTo((running.ClientQueues.Lanes, running.ClientQueues.ServedUntil)) <= 0;
        if (next.Rank > running.Rank || (next.Rank == running.Rank && isOwedLane))
        {
            return next;
        }

        if (running.ClientQueues.First is not { } own)
        {
            return null;
        }

        double slice = SchedulingPolicy.SliceOf(running.Function);
        bool isBetter =
            (-own.Priority, !own.IsOverdue, own.Left + slice).CompareTo((-running.Priority, !running.IsOverdue, left)) < 0;
        return isBetter ? own : null;
    }

    /// <summary>A copy of a job's sort key, which must not change while it is in a set.</summary>
    private sealed record Candidate(DispatchedJob Job, int Rank, int Priority, SortKey Key);
}
