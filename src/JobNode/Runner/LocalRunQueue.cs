using System.Threading.Channels;
using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Runner;

/// <summary>
/// This node's jobs, from assignment until their results are acknowledged. The leader connection and the hash threads exchange
/// them in batches, under a lock that is held for microseconds.
/// </summary>
internal class LocalRunQueue(int threads)
{
    /// <summary>The virtual time per thread that a function can save up while it cannot use its share.</summary>
    private const double MaxCreditSeconds = 2;

    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, Chain> _chains = [];
    private readonly Dictionary<JobId, Job> _unacked = [];

    /// <summary>By <see cref="HashFunction.Index"/>.</summary>
    private readonly WaitingChains[] _waiting = [.. FunctionShares.Equal.Select(share => new WaitingChains { Share = share })];

    /// <summary>Signaled while the outbox has something to send.</summary>
    private readonly Channel<bool> _outboxSignal = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Each thread's <see cref="Lanes"/>, as of its last exchange.</summary>
    private readonly (HashFunction? Function, int Active, int Busy)[] _threads = new (HashFunction?, int, int)[threads];

    /// <summary>Results, and the final progress of dropped jobs.</summary>
    private FromRunner _outbox = new();
    private volatile int _waitingCount;
    private long _added;
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _work;

    public int LanesBusy => _threads.Sum(thread => thread.Busy);

    /// <summary>
    /// Cumulative totals over all threads: iterations, the duration of the kernel calls that were long enough to sample, and
    /// their expected duration at the speed measured at startup.
    /// </summary>
    public (ulong Iterations, TimeSpan Time, double ExpectedSeconds) Work
    {
        get
        {
            lock (_lock)
            {
                return _work;
            }
        }
    }

    protected bool HasWaiting => _waitingCount > 0;

    /// <summary>
    /// One per thread, signaled when the thread is idle and a chain is waiting. SemaphoreSlim spins before it blocks, which would
    /// cost 3% of the CPU time of a tiny job.
    /// </summary>
    protected AutoResetEvent[] WakeEvents { get; } = [.. Enumerable.Range(0, threads).Select(_ => new AutoResetEvent(false))];

    /// <summary>Adds jobs. Idempotent: an unfinished duplicate is ignored, and a finished one has its result resent.</summary>
    public void Add(IEnumerable<Job> jobs)
    {
        lock (_lock)
        {
            foreach (Job job in jobs)
            {
                JobId id = JobId.From(job.Id);
                if (_unacked.TryGetValue(id, out Job? result))
                {
                    _outbox.Finished.Add(result);
                    _outboxSignal.Writer.TryWrite(true);
                }
                else if (!_chains.ContainsKey(id))
                {
                    var chain = new Chain(job, _added++);
                    _chains.Add(id, chain);
                    _waiting[chain.Function.Index].Assigned++;
                    Enqueue(chain);
                }
            }

            WakeIdle();
        }
    }

    /// <summary>Drops jobs. A running one leaves its lane after its thread's current kernel call.</summary>
    public void Drop(IEnumerable<ByteString> jobs)
    {
        lock (_lock)
        {
            foreach (ByteString bytes in jobs)
            {
                JobId id = JobId.From(bytes);
                _unacked.Remove(id);
                if (!_chains.Remove(id, out Chain? chain))
                {
                    continue;
                }

                _waiting[chain.Function.Index].Assigned--;
                if (chain.IsWaiting)
                {
                    _waiting[chain.Function.Index].Remove(chain);
                    _waitingCount--;
                    ReportDropped(chain);
                }
                else
                {
                    chain.IsDropped = true;
                }
            }
        }
    }

    /// <summary>Sets each function's fraction of the CPU time. An empty list changes nothing.</summary>
    public void SetShares(IReadOnlyList<double> shares)
    {
        lock (_lock)
        {
            for (int i = 0; i < Math.Min(shares.Count, _waiting.Length); i++)
            {
                _waiting[i].Share = shares[i];
            }
        }
    }

    /// <summary>Discards results that the leader has committed.</summary>
    public void Acknowledge(IEnumerable<ByteString> jobs)
    {
        lock (_lock)
        {
            foreach (ByteString id in jobs)
            {
                _unacked.Remove(JobId.From(id));
            }
        }
    }

    /// <summary>Waits for finished or dropped jobs and returns the message that reports them.</summary>
    public async Task<FromRunner> TakeFinishedAsync(CancellationToken token)
    {
        await _outboxSignal.Reader.ReadAsync(token);
        lock (_lock)
        {
            FromRunner message = _outbox;
            _outbox = new FromRunner();
            return message;
        }
    }

    /// <summary>Returns the jobs that have made progress since the last call.</summary>
    public IReadOnlyList<Job> TakeProgress()
    {
        lock (_lock)
        {
            return [.. _chains.Values.Where(chain => chain.HasProgress).Select(chain => chain.TakeProgress())];
        }
    }

    /// <summary>Returns the initial message for a new session: all assigned jobs and all unacknowledged results.</summary>
    public FromRunner CreateHello()
    {
        lock (_lock)
        {
            _outbox.Finished.Clear();
            return new FromRunner
            {
                Assigned = { _chains.Values.Select(chain => chain.TakeProgress()) },
                Finished = { _unacked.Values },
            };
        }
    }

    /// <summary>
    /// Called by a hash thread between kernel calls: returns its finished chains, preempts those that have used up their time
    /// slice, and refills its lanes, possibly with another function.
    /// </summary>
    public void Exchange(int thread, Lanes lanes)
    {
        lanes.StoreDigests();
        lock (_lock)
        {
            _work = (
                _work.Iterations + lanes.Work.Iterations,
                _work.Time + lanes.Work.Time,
                _work.ExpectedSeconds + lanes.Work.ExpectedSeconds);
            lanes.Work = default;
            lanes.Ended.ForEach(Complete);
            lanes.Ended.Clear();
            foreach (Chain chain in lanes.Chains)
            {
                chain.Publish();
            }

            Charge(lanes);
            if (FindNextFunction(lanes) is { } function)
            {
                Release(lanes, lanes.Active, TimeSpan.Zero);
                lanes.SwitchTo(function);
            }

            Refill(thread, lanes);
            _threads[thread] = (lanes.Function, lanes.Active, lanes.Busy);
            WakeIdle();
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
            other.VirtualTime = other.Assigned == 0 ? own.VirtualTime
                : Math.Max(other.VirtualTime, own.VirtualTime - (MaxCreditSeconds * _threads.Length));
        }
    }

    /// <summary>Returns the function that a thread should switch to, or null if it keeps its own.</summary>
    private HashFunction? FindNextFunction(Lanes lanes)
    {
        HashFunction best = lanes.Function;
        bool hasWork = lanes.Active + _waiting[best.Index].Count > 0;
        if (_waitingCount == _waiting[best.Index].Count
            || (hasWork && lanes.Slice < SchedulingPolicy.LaneSlice)
            || (lanes.Active > 0 && Array.Exists(_threads, other => other.Active == 0)))
        {
            return null;
        }

        foreach (HashFunction function in HashFunction.All)
        {
            WaitingChains waiting = _waiting[function.Index];
            if (waiting.Count > 0 && (!hasWork || waiting.VirtualTime <= _waiting[best.Index].VirtualTime))
            {
                (best, hasWork) = (function, true);
            }
        }

        return best == lanes.Function ? null : best;
    }

    /// <summary>Spreads a function's chains over its threads before filling lanes, because a chain runs fastest alone.</summary>
    private void Refill(int thread, Lanes lanes)
    {
        WaitingChains waiting = _waiting[lanes.Function.Index];
        _threads[thread] = (lanes.Function, lanes.Active, lanes.Busy);
        (int available, int fewest) = (0, int.MaxValue);
        foreach ((HashFunction? function, int active, _) in _threads)
        {
            if (active == 0 || function == lanes.Function)
            {
                (available, fewest) = (available + 1, Math.Min(fewest, active));
            }
        }

        int share = (waiting.Assigned + available - 1) / available;
        if (lanes.Active > share && fewest < share)
        {
            Release(lanes, lanes.Active - share, TimeSpan.Zero);
        }
        else if (waiting.Count > lanes.Free)
        {
            Release(lanes, waiting.Count - lanes.Free, SchedulingPolicy.LaneSlice);
        }

        while (lanes.Free > 0 && lanes.Active < share && waiting.Dequeue() is { } chain)
        {
            _waitingCount--;
            lanes.Take(chain);
        }
    }

    /// <summary>Takes up to the given number of chains out of their lanes, if they have run for at least a slice.</summary>
    private void Release(Lanes lanes, int max, TimeSpan slice)
    {
        var released = new List<Chain>();
        lanes.Release(max, slice, released);
        foreach (Chain chain in released)
        {
            if (chain.IsDropped)
            {
                ReportDropped(chain);
                continue;
            }

            chain.Publish();
            Enqueue(chain);
        }
    }

    private void Enqueue(Chain chain)
    {
        _waiting[chain.Function.Index].Enqueue(chain);
        _waitingCount++;
    }

    private void Complete(Chain chain)
    {
        if (chain.Left > 0)
        {
            ReportDropped(chain);
            return;
        }

        // The chain may have been dropped just as it finished. The leader decides whether the result still counts.
        chain.Publish();
        if (!chain.IsDropped)
        {
            _chains.Remove(chain.Id);
            _waiting[chain.Function.Index].Assigned--;
        }

        Job result = chain.TakeProgress();
        _unacked[chain.Id] = result;
        _outbox.Finished.Add(result);
        _outboxSignal.Writer.TryWrite(true);
    }

    /// <summary>Reports a dropped chain's final progress, so that another runner can resume from there.</summary>
    private void ReportDropped(Chain chain)
    {
        chain.Publish();
        _outbox.Progress.Add(chain.TakeProgress());
        _outboxSignal.Writer.TryWrite(true);
    }

    private void WakeIdle()
    {
        for (int thread = 0; thread < _threads.Length && _waitingCount > 0; thread++)
        {
            if (_threads[thread].Active == 0)
            {
                WakeEvents[thread].Set();
            }
        }
    }
}
