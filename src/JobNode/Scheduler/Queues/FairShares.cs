using JobNode.Hashing;
using JobNode.Scheduler.Runners;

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

    private readonly ClientOrder _forFastLanes = new(LaneKind.Fast);
    private readonly ClientOrder _forSlowLanes = new(LaneKind.Slow);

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
        _forFastLanes.OnChanged(queues);
        _forSlowLanes.OnChanged(queues);
    }

    /// <summary>Returns the next job of the client whose turn it is for a lane of this kind, or null.</summary>
    public DispatchedJob? Peek(LaneKind kind) => (kind.IsSlow ? _forSlowLanes : _forFastLanes).Peek(kind);

    /// <summary>Returns the clients that have a job without a lane.</summary>
    public IEnumerable<ClientQueues> ListWaiting() => _forSlowLanes.Sort().Select(turn => turn.ClientQueues);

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

    /// <summary>The clients that wait for the fast lanes, or for the slow ones. They are sorted on demand.</summary>
    private sealed class ClientOrder(LaneKind lanes)
    {
        private readonly SortedSet<Turn> _order = [];
        private readonly List<ClientQueues> _changed = [];

        public void OnChanged(ClientQueues queues)
        {
            Standing standing = queues.StandingIn(lanes.IsSlow);
            if (!standing.HasChanged)
            {
                standing.HasChanged = true;
                _changed.Add(queues);
            }
        }

        public DispatchedJob? Peek(LaneKind kind)
        {
            // A client without competitors needs no place in the order until one appears.
            if (_changed is [var only] && _order.Count == (only.StandingIn(lanes.IsSlow).Turn is null ? 0 : 1))
            {
                return only.FirstFor(kind);
            }

            if (Sort().Count == 0)
            {
                return null;
            }

            return _order.Min.ClientQueues.FirstFor(kind) ?? FindAmongAll(kind);
        }

        public SortedSet<Turn> Sort()
        {
            foreach (ClientQueues queues in _changed)
            {
                Update(queues);
            }

            _changed.Clear();
            return _order;
        }

        /// <summary>Passes over the clients that have only rechecked jobs.</summary>
        private DispatchedJob? FindAmongAll(LaneKind kind) =>
            _order.Select(turn => turn.ClientQueues.FirstFor(kind)).FirstOrDefault(job => job is not null);

        private void Update(ClientQueues queues)
        {
            Standing standing = queues.StandingIn(lanes.IsSlow);
            DispatchedJob? next = queues.FirstFor(lanes);
            Turn? turn = next is null ? null : new Turn(next.Rank, standing.Lanes, queues.ServedUntil, queues);
            if (standing.Turn is { } previous && previous != turn)
            {
                _order.Remove(previous);
            }

            if (turn is { } current && current != standing.Turn)
            {
                _order.Add(current);
            }

            standing.Turn = turn;
            standing.HasChanged = false;
        }
    }

    /// <summary>A copy of a client's sort key, which must not change while it is in the set.</summary>
    internal readonly record struct Turn(int Rank, double Lanes, long ServedUntil, ClientQueues ClientQueues) : IComparable<Turn>
    {
        public int CompareTo(Turn other) => (other.Rank, Lanes, ServedUntil, ClientQueues.Number)
            .CompareTo((Rank, other.Lanes, other.ServedUntil, other.ClientQueues.Number));
    }
}
