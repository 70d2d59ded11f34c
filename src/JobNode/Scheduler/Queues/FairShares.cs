using JobNode.Hashing;

namespace JobNode.Scheduler.Queues;

/// <summary>
/// Shares the capacity for one function and length among the clients. Runners have separate capacity for short and long jobs, so
/// a client's use of one does not count against it in the other, where it could never catch up.
/// </summary>
/// <remarks>
/// <para>Clients are ordered by the rank of their next job, then by the fewest lanes (long jobs only), then by start-time fair
/// queuing: the least work received while waiting. A decision costs O(log clients), because only those that changed are sorted
/// again.</para>
/// <para>Shares count work rather than turns, since equal turns would favor large jobs.</para>
/// </remarks>
internal sealed class FairShares(HashFunction function, bool isShort)
{
    /// <summary>The most time slices that count against a client, which may have had the lanes to itself for weeks.</summary>
    private const ulong MaxLeadSlices = 16;

    private readonly SortedSet<Turn> _order = [];
    private readonly List<ClientQueues> _changed = [];

    /// <summary>This counts iterations per client. A client that was idle resumes from here, so it cannot save up.</summary>
    private long _virtualTime;

    public HashFunction Function => function;

    public bool IsShort => isShort;

    /// <summary>The sum of <see cref="DispatchedJob.SinceCheckpoint"/> over the loaded jobs of all its clients.</summary>
    public UInt128 UnsavedIterations { get; set; }

    /// <summary>The preemption has candidates only if the jobs are long.</summary>
    public Preemption Preemption => field ??= new Preemption(this);

    public void OnChanged(ClientQueues queues)
    {
        if (!queues.HasChanged)
        {
            queues.HasChanged = true;
            _changed.Add(queues);
        }
    }

    /// <summary>Returns the next job of the client whose turn it is, or null.</summary>
    public DispatchedJob? Peek()
    {
        // A client without competitors needs no place in the order until one appears.
        if (_changed is [var only] && _order.Count == (only.Turn is null ? 0 : 1))
        {
            return only.First;
        }

        foreach (ClientQueues queues in _changed)
        {
            Update(queues);
        }

        _changed.Clear();
        return _order.Count == 0 ? null : _order.Min.ClientQueues.First;
    }

    /// <summary>Charges a client for a job's assignment. A long job is preemptible, so it is charged as it runs.</summary>
    public void OnAssigning(DispatchedJob job)
    {
        _virtualTime = Math.Max(_virtualTime, job.ClientQueues.ServedUntil);
        job.ClientQueues.ServedUntil = _virtualTime;
        ulong work = isShort ? job.Left * job.Passes : 0;
        Charge(job.ClientQueues, (SchedulingPolicy.JobCostIterations * function.IterationsPerUnit) + work);
    }

    /// <summary>Records iterations that were done on a client's job.</summary>
    public void OnProgress(DispatchedJob job, ulong iterations)
    {
        if (!isShort)
        {
            Charge(job.ClientQueues, (UInt128)iterations * job.Passes);
        }
    }

    private void Charge(ClientQueues queues, UInt128 iterations)
    {
        ulong maxLead = MaxLeadSlices * SchedulingPolicy.SliceOf(function);
        queues.ServedUntil = Math.Min(queues.ServedUntil + (long)UInt128.Min(iterations, maxLead), _virtualTime + (long)maxLead);
        OnChanged(queues);
    }

    private void Update(ClientQueues queues)
    {
        Turn? turn = queues.First is { } next ? new Turn(next.Rank, queues.Lanes, queues.ServedUntil, queues) : null;
        if (queues.Turn is { } previous && previous != turn)
        {
            _order.Remove(previous);
        }

        if (turn is { } current && current != queues.Turn)
        {
            _order.Add(current);
        }

        queues.Turn = turn;
        queues.HasChanged = false;
    }

    /// <summary>A copy of a client's sort key, which must not change while it is in the set.</summary>
    internal readonly record struct Turn(int Rank, double Lanes, long ServedUntil, ClientQueues ClientQueues) : IComparable<Turn>
    {
        public int CompareTo(Turn other) => (other.Rank, Lanes, ServedUntil, ClientQueues.Number)
            .CompareTo((Rank, other.Lanes, other.ServedUntil, other.ClientQueues.Number));
    }
}
