using System.Threading.Channels;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Worker;

/// <summary>
/// The jobs assigned to this node, until their results are in the log. The connection to the leader and the hash threads exchange
/// them in batches, under a lock that is only held for microseconds.
/// </summary>
internal class LocalRunQueue(int threads)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<JobId, Chain> _chains = [];
    private readonly Dictionary<JobId, Job> _unacked = [];

    /// <summary>Includes dropped chains, which are skipped when their turn comes.</summary>
    private readonly Queue<Chain> _waiting = new();

    /// <summary>The short chains in <see cref="_waiting"/>. Whenever it is the turn of one, the earliest runs, so that they end
    /// in the leader's order instead of all at once.</summary>
    private readonly PriorityQueue<Chain, long> _waitingShort = new();

    /// <summary>Contains an item while there is something to send.</summary>
    private readonly Channel<bool> _outboxSignal = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>Number of chains in the lanes of each thread.</summary>
    private readonly int[] _active = new int[threads];

    /// <summary>Results, and the progress of dropped jobs.</summary>
    private FromWorker _outbox = new();
    private volatile int _waitingCount;
    private long _added;
    private (ulong Iterations, TimeSpan Time, double ExpectedSeconds) _work;

    public int LanesBusy => _active.Sum();

    /// <summary>Totals of all threads since the start: iterations, the time of all kernel calls that were long enough to show
    /// the speed, and how long those should have taken at the speed measured at start.</summary>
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

    /// <summary>One per thread, set if the thread is idle and a chain is waiting. A SemaphoreSlim would spin before it sleeps,
    /// which takes 3% of the CPU time of a job with few iterations.</summary>
    protected AutoResetEvent[] WakeUps { get; } = [.. Enumerable.Range(0, threads).Select(_ => new AutoResetEvent(false))];

    /// <summary>Adds jobs. If a job is already here, nothing changes; if it is already finished, its result is sent
    /// again.</summary>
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

    /// <summary>Stops computing jobs. Running ones leave their lane at their thread's next turn.</summary>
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

    /// <summary>Forgets results that are in the log.</summary>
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

    /// <summary>Waits for finished or dropped jobs, and returns them for the leader.</summary>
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

    /// <summary>Returns everything that a new leader must know: all jobs, and all results that are not settled yet.</summary>
    public FromWorker Snapshot()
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

    /// <summary>A thread's turn: it hands over finished chains, releases those that have had their slice, and takes new
    /// ones.</summary>
    public void Exchange(int thread, Lanes lanes)
    {
        lanes.Snapshot();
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

            // Distribute chains over all threads before sharing lanes, because a chain alone in a thread is fastest.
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

        // It may have been dropped at the last moment. The leader decides whether the result still counts.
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

    /// <summary>Reports the progress of a dropped chain to the leader, so that another worker can continue it.</summary>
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
                WakeUps[thread].Set();
            }
        }
    }
}
