using System.Threading.Channels;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Worker;

/// <summary>
/// This node's jobs, from assignment until their results are acknowledged. The leader connection and the hash threads exchange
/// them in batches, under a lock that is held for microseconds.
/// </summary>
internal class LocalRunQueue(int threads)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, Chain> _chains = [];
    private readonly Dictionary<JobId, Job> _unacked = [];

    /// <summary>Round-robin order. Dropped chains are removed lazily, on dequeue.</summary>
    private readonly Queue<Chain> _waiting = new();

    /// <summary>
    /// The short chains in <see cref="_waiting"/>. Whenever one reaches the front, the earliest assigned runs in its place, so
    /// that short jobs finish in the leader's order instead of all at once.
    /// </summary>
    private readonly PriorityQueue<Chain, long> _waitingShort = new();

    /// <summary>Signaled while the outbox has something to send.</summary>
    private readonly Channel<bool> _outboxSignal = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Number of chains in the lanes of each thread.</summary>
    private readonly int[] _active = new int[threads];

    /// <summary>Results, and the final progress of dropped jobs.</summary>
    private FromWorker _outbox = new();
    private volatile int _waitingCount;
    private long _added;
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _work;

    public int LanesBusy => _active.Sum();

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

    /// <summary>Adds jobs. Idempotent: a job that is already held is ignored, and a finished one has its result resent.</summary>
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

                if (chain.IsWaiting)
                {
                    chain.IsWaiting = false;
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
    public async Task<FromWorker> TakeFinishedAsync(CancellationToken token)
    {
        await _outboxSignal.Reader.ReadAsync(token);
        lock (_lock)
        {
            FromWorker message = _outbox;
            _outbox = new FromWorker();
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

    /// <summary>Returns the initial message for a new session: all held jobs and all unacknowledged results.</summary>
    public FromWorker CreateHello()
    {
        lock (_lock)
        {
            _outbox.Finished.Clear();
            return new FromWorker
            {
                Held = { _chains.Values.Select(chain => chain.TakeProgress()) },
                Finished = { _unacked.Values },
            };
        }
    }

    /// <summary>
    /// Called by a hash thread between kernel calls: returns its finished chains, preempts those that have used up their time
    /// slice, and refills its lanes.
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

            // Spread chains over all threads before filling lanes, because a chain runs fastest alone on its thread.
            int share = (_chains.Count + _active.Length - 1) / _active.Length;
            var released = new List<Chain>();
            if (lanes.Active > share && Array.Exists(_active, active => active < share))
            {
                lanes.Release(lanes.Active - share, TimeSpan.Zero, released);
            }
            else if (_waitingCount > lanes.Free)
            {
                lanes.Release(_waitingCount - lanes.Free, SchedulingPolicy.LaneSlice, released);
            }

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

            while (lanes.Free > 0 && lanes.Active < share && _waiting.TryDequeue(out Chain? chain))
            {
                chain = SchedulingPolicy.IsShort(chain.Iterations) ? _waitingShort.Dequeue() : chain;
                if (chain.IsWaiting)
                {
                    chain.IsWaiting = false;
                    _waitingCount--;
                    lanes.Take(chain);
                }
            }

            _active[thread] = lanes.Active;
            WakeIdle();
        }
    }

    private void Enqueue(Chain chain)
    {
        chain.IsWaiting = true;
        _waiting.Enqueue(chain);
        _waitingCount++;
        if (SchedulingPolicy.IsShort(chain.Iterations))
        {
            _waitingShort.Enqueue(chain, chain.Order);
        }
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
        }

        Job result = chain.TakeProgress();
        _unacked[chain.Id] = result;
        _outbox.Finished.Add(result);
        _outboxSignal.Writer.TryWrite(true);
    }

    /// <summary>Reports a dropped chain's final progress, so that another worker can resume from there.</summary>
    private void ReportDropped(Chain chain)
    {
        chain.Publish();
        _outbox.Progress.Add(chain.TakeProgress());
        _outboxSignal.Writer.TryWrite(true);
    }

    private void WakeIdle()
    {
        for (int thread = 0; thread < _active.Length && _waitingCount > 0; thread++)
        {
            if (_active[thread] == 0)
            {
                WakeEvents[thread].Set();
            }
        }
    }
}
