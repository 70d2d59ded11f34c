using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Queues;

/// <summary>A client's ready queues for one function and length (short or long), and its use of that capacity.</summary>
/// <param name="number">The client's number.</param>
/// <param name="shares">Where the client competes with others.</param>
/// <param name="stale">The queues that may need a refill.</param>
internal sealed class ClientQueues(int number, FairShares shares, Queue<ReadyQueue> stale)
{
    private readonly HashSet<DispatchedJob> _unsaved = [];
    private readonly Standing _inFastLanes = new();
    private readonly Standing _inSlowLanes = new();

    /// <summary>The queues by priority. Most clients use only the lowest.</summary>
    private ReadyQueue?[] _queues = [];

    public int Number => number;

    public FairShares Shares => shares;

    public HashFunction Function => shares.Function;

    public bool IsShort => shares.IsShort;

    /// <summary>The number of the client's assigned jobs.</summary>
    public int Assigned { get; set; }

    /// <summary>The client's loaded jobs that have made progress since their last checkpoint.</summary>
    public IReadOnlyCollection<DispatchedJob> Unsaved => _unsaved;

    /// <summary>The <see cref="FairShares"/> virtual time up to which the client has been served.</summary>
    public long ServedUntil { get; set; }

    /// <summary>The queues, from the highest priority down.</summary>
    public IEnumerable<ReadyQueue> ByPriority => Enumerable.Reverse(_queues).OfType<ReadyQueue>();

    /// <summary>Clients share the fast lanes and the slow ones separately.</summary>
    public Standing StandingIn(bool isSlow) => isSlow ? _inSlowLanes : _inFastLanes;

    /// <summary>The next job for a lane of this kind, by priority, or null.</summary>
    public DispatchedJob? FirstFor(LaneKind kind)
    {
        for (int priority = _queues.Length - 1; priority >= 0; priority--)
        {
            if (_queues[priority]?.FirstFor(kind) is { } job)
            {
                return job;
            }
        }

        return null;
    }

    /// <summary>Whether one of the client's jobs has this function and length.</summary>
    public bool Holds(in JobRecord job) =>
        job.Function == Function.Kind && SchedulingPolicy.IsShort(job.Iterations, job.Function) == IsShort;

    public void OnChanged() => shares.OnChanged(this);

    /// <param name="lanes">Negative to give lanes up.</param>
    /// <param name="isSlow">Whether the lanes are slow.</param>
    public void ClaimLanes(double lanes, bool isSlow)
    {
        StandingIn(isSlow).Lanes += lanes;
        OnChanged();
    }

    public ReadyQueue QueueOf(int priority)
    {
        if (priority >= _queues.Length)
        {
            Array.Resize(ref _queues, priority + 1);
        }

        return _queues[priority] ??= new ReadyQueue(this, priority, stale);
    }

    /// <summary>Records progress that a runner has reported, but that is not in the log yet.</summary>
    public void AddUnsaved(DispatchedJob job, ulong iterations)
    {
        shares.UnsavedIterations += iterations;
        _unsaved.Add(job);
    }

    /// <summary>Stops counting a job's unsaved progress. Call this before the job is checkpointed or removed.</summary>
    public void RemoveUnsaved(DispatchedJob job)
    {
        if (job.SinceCheckpoint > 0)
        {
            shares.UnsavedIterations -= job.SinceCheckpoint;
            _unsaved.Remove(job);
        }
    }
}

/// <summary>A client's place in the competition for the fast lanes, or for the slow ones.</summary>
internal sealed class Standing
{
    /// <summary>The lanes that the client's long jobs claim (<see cref="Lookahead"/>). A rechecked one counts twice.</summary>
    public double Lanes { get; set; }

    /// <summary>The client's entry in its <see cref="FairShares"/>; null if it had no ready job.</summary>
    public FairShares.Turn? Turn { get; set; }

    /// <summary>Whether <see cref="Turn"/> may be out of date.</summary>
    public bool HasChanged { get; set; }
}
