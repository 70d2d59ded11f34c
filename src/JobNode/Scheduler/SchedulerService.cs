using DotNext.Net.Cluster.Consensus.Raft;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Scheduler.Eta;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Scheduler;

/// <summary>Connects the leader with all workers, and answers questions about running jobs.</summary>
internal sealed class SchedulerService
{
    private readonly RaftNode _leadership;
    private readonly ClusterMonitor _monitor;
    private readonly TimeProvider _time;
    private readonly Func<DispatchLoop> _createLoop;

    /// <summary>Null while this node is not the leader.</summary>
    private volatile DispatchLoop? _loop;

    public SchedulerService(
        IRaftCluster raft,
        RaftNode leadership,
        ReplicatedJobs jobs,
        Proposer proposer,
        LeaderDiscovery discovery,
        ClusterMonitor monitor,
        AddressBook addresses,
        NodeOptions options,
        TimeProvider time,
        ILogger<SchedulerService> logger)
    {
        (_leadership, _monitor, _time) = (leadership, monitor, time);
        _createLoop = () => new DispatchLoop(
            new Dispatcher(options.VerifyShare, Random.Shared),
            new LivenessTracker(raft, discovery, addresses, time),
            monitor,
            jobs,
            proposer,
            report => report.SetEstimates(Eta, time.GetElapsedTime(0), options.DrainTarget),
            time,
            logger);
        jobs.Changed += changes =>
        {
            if (!changes.All(change => change.Kind == JobEventKind.AddedCompleted))
            {
                _loop?.OnChanged(changes);
            }
        };
    }

    /// <summary>The last report, with all nodes, or null if this node is not the leader.</summary>
    public Report? Report => _loop?.Report;

    /// <summary>The source of all estimates, which the <see cref="EtaService"/> renews; null if there are none.</summary>
    public EtaSnapshot? Eta { get; set; }

    /// <summary>Lets workers join, and assigns jobs to them, as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        DispatchLoop loop = _createLoop();
        loop.Sessions.ExpectVoters(_monitor.Report);
        _loop = loop;
        await loop.RunAsync(leading);
        _loop = null;
    }

    /// <summary>Lets the dispatcher answer a question.</summary>
    /// <returns>The default if this node is no longer the leader.</returns>
    public async Task<T?> QueryAsync<T>(Func<Dispatcher, T> query, CancellationToken token)
    {
        try
        {
            return _loop is { } loop ? await loop.QueryAsync(query, token) : default;
        }
        catch (LeaderLostException)
        {
            return default;
        }
    }

    /// <summary>Forgets a node that will not come back, unless it is connected.</summary>
    /// <param name="name">See <see cref="VoterName"/>.</param>
    public void Forget(string name)
    {
        if (_loop is { } loop)
        {
            loop.Post(_ => loop.Sessions.Forget(name));
        }
    }

    /// <summary>Connects this node's own worker, without the detour over the network.</summary>
    public AsyncDuplexStreamingCall<FromWorker, FromLeader> Connect(CancellationToken token)
    {
        var toLeader = new LocalStream<FromWorker>();
        var toWorker = new LocalStream<FromLeader>();
        _ = RunAsync();
        return new(toLeader, toWorker, Task.FromResult(Metadata.Empty), () => Status.DefaultSuccess, () => [], () => { });

        async Task RunAsync()
        {
            using var ended = CancellationTokenSource.CreateLinkedTokenSource(token, _leadership.LeadershipToken);
            Exception? failure = null;
            try
            {
                await ServeAsync(toLeader, toWorker, ended.Token);
            }
            catch (Exception error)
            {
                // If this node has lost leadership, the stream simply ends.
                failure = error is OperationCanceledException ? null : error;
            }

            toLeader.Complete(failure);
            toWorker.Complete(failure);
        }
    }

    /// <summary>Serves a worker until it leaves or falls silent, or this node loses leadership.</summary>
    public async Task ServeAsync(
        IAsyncStreamReader<FromWorker> fromWorker, IServerStreamWriter<FromLeader> toWorker, CancellationToken token)
    {
        if (!await fromWorker.MoveNext(token))
        {
            return;
        }

        FromWorker hello = fromWorker.Current;
        for (FromWorker last = hello; last.Continues && await fromWorker.MoveNext(token);)
        {
            last = fromWorker.Current;
            hello.Held.Add(last.Held);
            hello.Finished.Add(last.Finished);
        }

        // An outdated leader must not turn away a voter.
        bool isLeader = !hello.Node.IsVoter || await _leadership.ReadBarrierAsync(token);
        DispatchLoop loop = (isLeader ? _loop : null)
            ?? throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));
        if (hello.Node.IsVoter && !loop.Sessions.IsVoter(VoterName.Of(hello.Node)))
        {
            await toWorker.WriteAsync(new FromLeader { WasRemoved = true }, token);
            return;
        }

        using var lease = new CancellationTokenSource(Timeout.InfiniteTimeSpan, _time);
        using var silence = CancellationTokenSource.CreateLinkedTokenSource(token, lease.Token);
        Session? session = null;
        Task writing = Task.CompletedTask;
        try
        {
            session = await loop.JoinAsync(hello);
            writing = WriteAsync(session, toWorker, silence.Token);
            bool isConnected = true;
            while (isConnected)
            {
                lease.CancelAfter(SchedulingPolicy.WorkerTimeout);
                isConnected = await fromWorker.MoveNext(silence.Token)
                    && await loop.ReceiveAsync(session, fromWorker.Current, token);
            }
        }
        catch (Exception error) when (error is OperationCanceledException or IOException or LeaderLostException)
        {
            // The worker is gone or silent, or this node has lost leadership.
        }
        finally
        {
            if (session is not null)
            {
                loop.Leave(session);
            }

            await writing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    private static async Task WriteAsync(Session session, IServerStreamWriter<FromLeader> toWorker, CancellationToken token)
    {
        await foreach (FromLeader message in session.ToWorker.Reader.ReadAllAsync(token))
        {
            await toWorker.WriteAsync(message, token);
        }
    }
}
