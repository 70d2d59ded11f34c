using System.Threading.Channels;
using Google.Protobuf;
using Google.Protobuf.Collections;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Runner;

/// <summary>
/// A runner's jobs as the leader sees them, from assignment until their results are acknowledged. A subclass computes them: with
/// hash threads in a node, and by merely keeping time in the benchmark of large clusters.
/// </summary>
internal abstract class HeldJobs
{
    private readonly Dictionary<JobId, Chain> _chains = [];
    private readonly Dictionary<JobId, Chain> _unacked = [];

    /// <summary>The chains that stand by, by <see cref="HashFunction.Index"/>.</summary>
    private readonly StandbyChains[] _standby;

    /// <summary>This is signaled while the outbox has something that must not wait.</summary>
    private readonly Channel<bool> _outboxSignal = Channel.CreateBounded<bool>(
        new BoundedChannelOptions(1) { FullMode = BoundedChannelFullMode.DropWrite });

    /// <summary>The finished and the dropped chains that have yet to be reported. They no longer change.</summary>
    private List<Chain> _outbox = [];
    private long _added;
    private long _heartbeats;

    /// <param name="lanesOf">Returns the node's lanes for a function.</param>
    protected HeldJobs(Func<HashFunction, int> lanesOf) =>
        _standby = [.. HashFunction.All.Select(function => new StandbyChains(lanesOf(function), Start))];

    /// <summary>Guards all state, also that of subclasses. Protected methods are called under it.</summary>
    protected Lock Gate { get; } = new();

    protected int OutboxCount => _outbox.Count;

    /// <summary>Adds jobs. Idempotent: an unfinished duplicate is ignored, and a finished one has its result resent.</summary>
    public void Add(IEnumerable<ChainState> jobs)
    {
        lock (Gate)
        {
            foreach (ChainState job in jobs)
            {
                JobId id = JobId.From(job.Id);
                if (_unacked.TryGetValue(id, out Chain? finished))
                {
                    _outbox.Add(finished);
                    Flush();
                }
                else if (!_chains.ContainsKey(id))
                {
                    var chain = Chain.Of(job, _added++);
                    _chains.Add(id, chain);
                    _standby[chain.Function.Index].Add(chain);
                }
            }

            WakeIdle();
        }
    }

    /// <summary>Drops jobs. A running one leaves its lane after its thread's current kernel call.</summary>
    public void Drop(IEnumerable<ByteString> jobs)
    {
        lock (Gate)
        {
            foreach (ByteString bytes in jobs)
            {
                JobId id = JobId.From(bytes);
                _unacked.Remove(id);
                if (!_chains.Remove(id, out Chain? chain))
                {
                    continue;
                }

                chain.IsDropped = true;
                if (chain.IsStandby)
                {
                    ReportDropped(chain);
                }
                else
                {
                    Stop(chain);
                    _standby[chain.Function.Index].OnLeft(chain);
                }
            }
        }
    }

    /// <summary>Sets each function's fraction of the CPU time. An empty list changes nothing.</summary>
    public abstract void SetShares(IReadOnlyList<double> shares);

    /// <summary>Replaces the jobs that should run at their full speed (<see cref="UrgentChains"/>).</summary>
    public abstract void SetUrgent(IEnumerable<ByteString> jobs);

    /// <summary>Discards results that the leader has committed.</summary>
    public void Acknowledge(IEnumerable<ByteString> jobs)
    {
        lock (Gate)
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
        return TakeFinished();
    }

    /// <summary>Like <see cref="TakeFinishedAsync"/>, but the message may be empty.</summary>
    public FromRunner TakeFinished()
    {
        List<Chain> ended;
        lock (Gate)
        {
            ended = _outbox;
            _outbox = [];
        }

        var message = new FromRunner();
        foreach (Chain chain in ended)
        {
            RepeatedField<ChainState> list = chain.Left == 0 ? message.Finished : message.Progress;
            list.Add(chain.ToMessage());
        }

        return message;
    }

    /// <summary>Returns the progress for one heartbeat. The jobs take turns, so that the leader's load is even.</summary>
    /// <param name="heartbeatsPerReport">See <see cref="Pace.HeartbeatsPerReport"/>.</param>
    public IReadOnlyList<ChainState> TakeProgress(uint heartbeatsPerReport = 1)
    {
        lock (Gate)
        {
            // A hash thread that other processes starve may not return to its collected results for seconds.
            Flush();
            List<ChainState> progress = [];
            long turn = _heartbeats % heartbeatsPerReport;
            _heartbeats++;
            foreach (Chain chain in _chains.Values)
            {
                // Count the heartbeats since each job's last report. When heartbeatsPerReport changes, so does the heartbeat at
                // which a job has its turn, and that must not make the job miss its report.
                chain.SilentHeartbeats++;
                bool isDue = chain.HasProof
                    || chain.SilentHeartbeats >= heartbeatsPerReport
                    || chain.Order % heartbeatsPerReport == turn;
                if (isDue && chain.HasProgress)
                {
                    progress.Add(chain.TakeProgress());
                }
            }

            return progress;
        }
    }

    /// <summary>Returns the initial message for a new session: all assigned jobs and all unacknowledged results.</summary>
    public FromRunner CreateHello(Member node)
    {
        lock (Gate)
        {
            _outbox.RemoveAll(chain => chain.Left == 0);
            return new FromRunner
            {
                Node = node,

                // From the order, the leader tells which chains stand by.
                Assigned = { _chains.Values.OrderBy(chain => chain.Order).Select(chain => chain.TakeProgress()) },
                Finished = { _unacked.Values.Select(chain => chain.ToMessage()) },
            };
        }
    }

    /// <summary>Returns null unless the node has the chain, and it does not stand by.</summary>
    protected Chain? FindStarted(JobId id) => _chains.GetValueOrDefault(id) is { IsStandby: false } chain ? chain : null;

    /// <summary>Lets a chain compete for the lanes.</summary>
    protected abstract void Start(Chain chain);

    /// <summary>Stops a started chain that was dropped, and calls <see cref="ReportDropped"/> now or later.</summary>
    protected abstract void Stop(Chain chain);

    /// <summary>Lets idle lanes take the chains that have been started.</summary>
    protected abstract void WakeIdle();

    /// <summary>Lets the session send what the outbox has collected.</summary>
    protected void Flush()
    {
        if (_outbox.Count > 0)
        {
            _outboxSignal.Writer.TryWrite(true);
        }
    }

    /// <summary>
    /// Reports a result with the next <see cref="Flush"/>. If the chain was dropped just as it finished, the leader decides
    /// whether it counts.
    /// </summary>
    protected void ReportFinished(Chain chain)
    {
        if (!chain.IsDropped)
        {
            _chains.Remove(chain.Id);
            _standby[chain.Function.Index].OnLeft(chain);
        }

        chain.Publish();
        _unacked[chain.Id] = chain;
        _outbox.Add(chain);
    }

    /// <summary>Reports a dropped chain's final progress, so that another runner can resume from there.</summary>
    protected void ReportDropped(Chain chain)
    {
        chain.Publish();
        _outbox.Add(chain);
        Flush();
    }
}
