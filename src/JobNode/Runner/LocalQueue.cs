using System.Threading.Channels;
using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Scheduler;
using JobNode.Scheduler.Queues;

namespace JobNode.Runner;

/// <summary>
/// Divides this node's jobs among its hash threads, which exchange them in batches, under a lock that is held for microseconds.
/// </summary>
internal class LocalQueue : HeldJobs
{
    /// <summary>The virtual time per thread that a function can save up while it cannot use its share.</summary>
    private const double MaxCreditSeconds = 2;

    /// <summary>The thread that is narrowed while there are <see cref="UrgentChains"/>.</summary>
    private const int NarrowThread = 0;

    private readonly UrgentChains _urgent = new();

    /// <summary>The waiting chains that are not urgent, by <see cref="HashFunction.Index"/>.</summary>
    private readonly WaitingChains[] _waiting = [.. FunctionShares.Equal.Select(share => new WaitingChains { Share = share })];

    /// <summary>Each thread's <see cref="Lanes"/>, as of its last exchange.</summary>
    private readonly (HashFunction? Function, int Active, int Busy)[] _threads;

    private readonly Checks _checks;

    /// <summary>The time that all threads together have hashed since they last flushed their results.</summary>
    private TimeSpan _sinceFlush;
    private volatile int _waitingCount;
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _work;

    public LocalQueue(int threads, Func<HashFunction, int> lanesOf)
        : base(lanesOf)
    {
        _threads = new (HashFunction?, int, int)[threads];
        _checks = new Checks(threads, isIdle: thread => _threads[thread].Active == 0, IsNarrow);
        WakeEvents = [.. Enumerable.Range(0, threads).Select(_ => new AutoResetEvent(false))];
    }

    public int LanesBusy => _threads.Sum(thread => thread.Busy);

    /// <summary>
    /// Cumulative totals over all threads: iterations, the duration of the kernel calls that were long enough to sample, and
    /// their expected duration at the speed measured at startup.
    /// </summary>
    public (ulong Iterations, TimeSpan Time, double ExpectedSeconds) Work
    {
        get
        {
            lock (Gate)
            {
                return _work;
            }
        }
    }

    /// <inheritdoc cref="Checks.Miscalculations"/>
    public ChannelReader<bool> Miscalculations => _checks.Miscalculations;

    protected bool HasWaiting => _waitingCount > 0;

    /// <summary>
    /// Each thread has an event, which is signaled when it is idle and a chain is waiting. SemaphoreSlim spins before it blocks,
    /// which would cost 3% of the CPU time of a tiny job.
    /// </summary>
    protected AutoResetEvent[] WakeEvents { get; }

    public override void SetShares(IReadOnlyList<double> shares)
    {
        lock (Gate)
        {
            for (int i = 0; i < Math.Min(shares.Count, _waiting.Length); i++)
            {
                _waiting[i].Share = shares[i];
            }
        }
    }

    public override void SetUrgent(IEnumerable<ByteString> jobs)
    {
        lock (Gate)
        {
            foreach (Chain chain in _urgent.Started.ToArray())
            {
                if (_urgent.Remove(chain))
                {
                    Enqueue(chain, isNew: false);
                }
            }

            // A node's only thread is never narrowed.
            _urgent.Ids = _threads.Length > 1 ? jobs.Select(JobId.From).ToHashSet() : [];
            foreach (JobId id in _urgent.Ids)
            {
                if (FindStarted(id) is { } chain && _urgent.TryAdd(chain) && chain.IsWaiting)
                {
                    _waiting[chain.Function.Index].Remove(chain);
                    _waitingCount--;
                    Enqueue(chain, isNew: false);
                }
            }

            WakeIdle();
        }
    }

    /// <summary>
    /// A hash thread calls this between kernel calls. It returns the thread's finished chains, preempts those that have used up
    /// their time slice, and refills its lanes, possibly with another function or with checks.
    /// </summary>
    public void Exchange(int thread, Lanes lanes)
    {
        lanes.StoreDigests();
        lock (Gate)
        {
            _work = (
                _work.Iterations + lanes.Work.Iterations,
                _work.Time + lanes.Work.Time,
                _work.ExpectedSeconds + lanes.Work.ExpectedSeconds);
            lanes.Work = default;
            if (lanes.IsChecking)
            {
                _checks.CompareEnded(lanes).ForEach(Settle);
                Flush();
            }
            else
            {
                ReportEnded(thread, lanes);
                PublishRunning(thread, lanes);
            }

            Charge(lanes);
            if (_checks.FindDue(thread, lanes, HasWaiting) is { } function)
            {
                TakeChecks(thread, lanes, function);
            }
            else if (!lanes.IsChecking || lanes.Active == 0)
            {
                TakeChains(thread, lanes);
            }

            _threads[thread] = (lanes.Function, lanes.Active, lanes.Busy);
            WakeIdle();
        }
    }

    /// <summary>Whether more short chains of a thread's function wait than the node has lanes. It needs no lock.</summary>
    protected bool HasBacklog(Lanes lanes) => _waiting[lanes.Function.Index].ShortCount > _threads.Length * lanes.Kernel.Lanes;

    protected override void Start(Chain chain)
    {
        _waiting[chain.Function.Index].Assigned++;
        chain.Unconfirmed = chain.IsRechecked ? new UnconfirmedWork(chain) : null;
        _urgent.TryAdd(chain);
        Enqueue(chain, isNew: true);
    }

    protected override void Stop(Chain chain)
    {
        _waiting[chain.Function.Index].Assigned--;
        if (_urgent.Remove(chain))
        {
            Settle(chain);
        }
        else if (chain.IsWaiting)
        {
            _waiting[chain.Function.Index].Remove(chain);
            _waitingCount--;
            Settle(chain);
        }

        if (chain.IsRechecked)
        {
            WakeIdle();
        }
    }

    protected override void WakeIdle()
    {
        if (_urgent.Waiting.Count > 0)
        {
            WakeEvents[NarrowThread].Set();
        }

        for (int thread = 0; thread < _threads.Length && _waitingCount > 0; thread++)
        {
            if (_threads[thread].Active == 0)
            {
                WakeEvents[thread].Set();
            }
        }

        if (_checks.FindIdleThread() is { } checker)
        {
            WakeEvents[checker].Set();
        }
    }

    private bool IsNarrow(int thread) => thread == NarrowThread && _urgent.Function is not null;

    /// <summary>The thread's own chains take turns on the other threads meanwhile, so all chains share the cost.</summary>
    private void TakeChecks(int thread, Lanes lanes, HashFunction function)
    {
        if (!lanes.IsChecking || lanes.Active == 0)
        {
            Release(thread, lanes, lanes.Active, TimeSpan.Zero, isUrgent: true);
            Release(thread, lanes, lanes.Active, TimeSpan.Zero);
            lanes.SwitchTo(function, isChecking: true);
        }

        _checks.Fill(thread, lanes);
    }

    private void PublishRunning(int thread, Lanes lanes)
    {
        for (int lane = lanes.Active - 1; lane >= 0; lane--)
        {
            Chain chain = lanes.Chains[lane];
            chain.Publish();
            if (chain.Unconfirmed is { IsBlocking: true })
            {
                OnLeftLane(thread, lanes, lanes.Vacate(lane));
            }
            else if (chain.Unconfirmed is { HasWholePiece: true })
            {
                _checks.Cut(thread, lanes, chain);
            }
        }
    }

    private void TakeChains(int thread, Lanes lanes)
    {
        bool isNarrow = IsNarrow(thread);
        if (_urgent.Function is not null && !isNarrow)
        {
            Release(thread, lanes, lanes.Active, TimeSpan.Zero, isUrgent: true);
        }

        HashFunction function = isNarrow ? _urgent.Function! : FindNextFunction(lanes);
        if (function != lanes.Function || lanes.IsChecking)
        {
            Release(thread, lanes, lanes.Active, TimeSpan.Zero);
            lanes.SwitchTo(function);
        }

        if (isNarrow)
        {
            TakeUrgent(lanes);
        }

        Refill(thread, lanes, isNarrow);
    }

    /// <summary>
    /// Reports a thread's ended chains, at the pace of the backlog. A message and its log entry cost far more than a short
    /// job, so such results are collected while even more short jobs wait, and the leader need not send others yet.
    /// </summary>
    private void ReportEnded(int thread, Lanes lanes)
    {
        bool mayWait = true;
        foreach (Chain chain in lanes.Ended)
        {
            OnLeftLane(thread, lanes, chain);
            mayWait &= chain.IsShort && HasBacklog(lanes) && OutboxCount < _waiting[lanes.Function.Index].ShortCount;
        }

        lanes.Ended.Clear();
        _sinceFlush += lanes.Elapsed;
        bool isOverdue = OutboxCount > 0 && _sinceFlush >= _threads.Length * SchedulingPolicy.MaxResultDelay;
        if (!mayWait || isOverdue)
        {
            _sinceFlush = TimeSpan.Zero;
            Flush();
        }
    }

    /// <summary>Adds a thread's hashing time to the virtual time of its function.</summary>
    private void Charge(Lanes lanes)
    {
        WaitingChains own = _waiting[lanes.Function.Index];
        own.VirtualTime += lanes.Elapsed.TotalSeconds / own.Share;
        lanes.Elapsed = TimeSpan.Zero;
        foreach (WaitingChains other in _waiting)
        {
            if (other.Assigned == 0)
            {
                other.VirtualTime = own.VirtualTime;
            }
            else
            {
                other.VirtualTime = Math.Max(other.VirtualTime, own.VirtualTime - (MaxCreditSeconds * _threads.Length));
            }
        }
    }

    /// <summary>Returns the function that a thread should compute next.</summary>
    private HashFunction FindNextFunction(Lanes lanes)
    {
        HashFunction best = lanes.Function;
        bool hasWork = lanes.Active + _waiting[best.Index].Count > 0;
        bool areOthersWaiting = _waitingCount != _waiting[best.Index].Count;
        bool hasSliceLeft = hasWork && !lanes.IsChecking && lanes.Slice < SchedulingPolicy.LaneSlice;
        if (!areOthersWaiting || hasSliceLeft)
        {
            return best;
        }

        // A busy thread leaves the waiting chains to an idle one.
        if (lanes.Active > 0 && Array.Exists(_threads, other => other.Active == 0))
        {
            return best;
        }

        foreach (HashFunction function in HashFunction.All)
        {
            WaitingChains waiting = _waiting[function.Index];
            if (waiting.Count > 0 && (!hasWork || waiting.VirtualTime <= _waiting[best.Index].VirtualTime))
            {
                best = function;
                hasWork = true;
            }
        }

        return best;
    }

    /// <summary>Gives the waiting urgent chains lanes of the narrow thread, and evicts the chains that no longer fit.</summary>
    private void TakeUrgent(Lanes lanes)
    {
        int excess = lanes.Active + _urgent.Waiting.Count - lanes.Kernel.NarrowLanes;
        if (excess > 0)
        {
            Release(NarrowThread, lanes, excess, TimeSpan.Zero);
        }

        _urgent.Waiting.ForEach(lanes.Take);
        _urgent.Waiting.Clear();
    }

    /// <summary>Spreads a function's chains over its threads before filling lanes, because a chain runs fastest alone.</summary>
    private void Refill(int thread, Lanes lanes, bool isNarrow)
    {
        WaitingChains waiting = _waiting[lanes.Function.Index];
        _threads[thread] = (lanes.Function, lanes.Active, lanes.Busy);
        int available = 0;
        int fewest = int.MaxValue;
        foreach ((HashFunction? function, int active, _) in _threads)
        {
            if (active == 0 || function == lanes.Function)
            {
                available++;
                fewest = Math.Min(fewest, active);
            }
        }

        int share = (waiting.Assigned + available - 1) / available;
        int free = lanes.Free;
        if (isNarrow)
        {
            share = Math.Min(share, lanes.Kernel.NarrowLanes);
            free = lanes.Kernel.NarrowLanes - lanes.Active;
        }
        else if (_urgent.Function == lanes.Function)
        {
            // The other threads share whatever the narrow one does not hold.
            int others = Math.Max(1, available - 1);
            share = (waiting.Assigned - Math.Min(_threads[NarrowThread].Active, lanes.Kernel.NarrowLanes) + others - 1) / others;
        }

        if (lanes.Active > share && fewest < share)
        {
            Release(thread, lanes, lanes.Active - share, TimeSpan.Zero);
        }
        else if (waiting.Count > free)
        {
            Release(thread, lanes, waiting.Count - free, SchedulingPolicy.LaneSlice);
        }

        ulong minLeft = isNarrow ? SchedulingPolicy.MinIterationsBesideUrgent : 0;
        while (lanes.Free > 0 && lanes.Active < share && waiting.Dequeue(minLeft) is { } chain)
        {
            _waitingCount--;
            lanes.Take(chain);
        }
    }

    /// <summary>Takes up to the given number of chains out of their lanes, if they have run for at least a slice.</summary>
    private void Release(int thread, Lanes lanes, int max, TimeSpan slice, bool isUrgent = false)
    {
        var released = new List<Chain>();
        lanes.Release(max, slice, isUrgent, released);
        foreach (Chain chain in released)
        {
            OnLeftLane(thread, lanes, chain);
        }
    }

    private void OnLeftLane(int thread, Lanes lanes, Chain chain)
    {
        _checks.Cut(thread, lanes, chain);
        Settle(chain);
    }

    /// <summary>Decides what becomes of a chain that neither has a lane nor waits for one.</summary>
    private void Settle(Chain chain)
    {
        if (chain.Unconfirmed is { } work && (work.IsBlocking || chain.Left == 0 || chain.IsDropped))
        {
            if (work.HasChecks)
            {
                _checks.Park(chain);
                return;
            }

            work.DiscardIfSpoiled();
        }

        if (chain.Left == 0 || chain.IsDropped)
        {
            Complete(chain);
            return;
        }

        chain.Publish();
        Enqueue(chain, isNew: false);
    }

    private void Enqueue(Chain chain, bool isNew)
    {
        if (chain.IsUrgent)
        {
            _urgent.Waiting.Add(chain);
            return;
        }

        _waiting[chain.Function.Index].Enqueue(chain, isNew);
        _waitingCount++;
    }

    private void Complete(Chain chain)
    {
        if (chain.Left > 0)
        {
            ReportDropped(chain);
            return;
        }

        if (!chain.IsDropped)
        {
            _waiting[chain.Function.Index].Assigned--;
            _urgent.Remove(chain);
        }

        ReportFinished(chain);
    }
}
