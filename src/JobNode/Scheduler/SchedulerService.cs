using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Runtime;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Scheduler;

/// <summary>Runs the <see cref="DispatchLoop"/> while this node leads, connects the runners to it, and answers queries about
/// running jobs.</summary>
internal sealed class SchedulerService : ILeaderService, IWorkload
{
    /// <summary>A runner's stream is not read while this many of its messages and jobs may be waiting for the loop.</summary>
    private const int MaxBacklog = 512;

    private readonly RaftNode _raft;
    private readonly VoterSet _voters;
    private readonly ClusterMonitor _monitor;
    private readonly EffectiveSettings _settings;
    private readonly TimeProvider _time;
    private readonly TimeProvider _failureClock;
    private readonly Func<DispatchLoop> _createLoop;

    /// <summary>The loop of the current term; null unless this node leads.</summary>
    private volatile DispatchLoop? _loop;

    public SchedulerService(
        RaftNode raft,
        VoterSet voters,
        ReplicatedJobs jobs,
        Proposer proposer,
        ClusterView view,
        ClusterMonitor monitor,
        EffectiveSettings settings,
        NodeOptions options,
        TimeProvider time,
        [FailureClock] TimeProvider failureClock,
        ILogger<SchedulerService> logger)
    {
        _raft = raft;
        _voters = voters;
        _monitor = monitor;
        _settings = settings;
        _time = time;
        _failureClock = failureClock;
        _createLoop = () => new DispatchLoop(
            new Dispatcher(() => settings.Current.VerifyShare, Random.Shared)
            {
                Jobs = new() { ReadChainLength = job => jobs.Read(tables => Continuation.ChainLengthOf(tables, job)) },
                JobAllowance = JobAllowances.TotalFor(MemoryShares.Of(options)),
            },
            () => new RecheckRule(settings.Current.RecheckFrom),
            new ExpectedRunners(view.Report, raft.IsUnavailable),
            jobs,
            proposer,
            time,
            failureClock,
            logger);
        monitor.ReportOn(this);
        jobs.Changed += changes =>
        {
            if (!changes.All(change => change.Kind == JobEventKind.AddedCompleted))
            {
                _loop?.OnChanged(changes);
            }
        };
    }

    /// <summary>The source of all estimates, refreshed by <see cref="EtaService"/>; null if there are none.</summary>
    public EtaSnapshot? Eta { get; set; }

    public double UnsavedIterations => _loop?.UnsavedIterations ?? 0;

    public async Task RunAsync(CancellationToken leading)
    {
        _loop = _createLoop();
        await _loop.RunAsync(leading);
        _loop = null;
    }

    /// <summary>Runs a query on the dispatcher's loop.</summary>
    /// <returns>The default if this node is not the leader.</returns>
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

    /// <inheritdoc cref="DispatchLoop.ListRunningAsync"/>
    public Task<JobId[]> ListRunningAsync(CancellationToken token)
    {
        DispatchLoop loop = _loop ?? throw new LeaderLostException(mayBeLogged: false);
        return loop.ListRunningAsync(token);
    }

    public Task<AssignedWork?> ReadAssignedAsync(CancellationToken token) => QueryAsync(
        dispatcher => new AssignedWork(
            dispatcher.Runners.AggregateBy(runner => VoterName.Of(runner.Member), 0, (jobs, runner) => jobs + runner.JobCount)
                .ToDictionary(),
            dispatcher.Saturation.FedShare,
            JobAllowances.CountIdleLanes(dispatcher.Runners)),
        token);

    public void AddEstimates(Report report)
    {
        EtaSnapshot? eta = Eta;
        bool isIdle = report.Pending + report.Running <= report.Paused;
        if (isIdle)
        {
            report.SecondsLeft = 0;
        }
        else
        {
            report.SecondsLeft = eta?.OfQueue(_time.GetElapsedTime(0)).SecondsToEnd ?? -1;
        }

        report.IterationsDue = 0;
        eta?.AddDemand(report, _settings.Current.DrainTarget);
    }

    /// <summary>Connects this node's own runner, bypassing the network.</summary>
    public AsyncDuplexStreamingCall<FromRunner, FromLeader> Connect(CancellationToken token)
    {
        var toLeader = new LocalStream<FromRunner>();
        var toRunner = new LocalStream<FromLeader>();
        _ = ServeLocalAsync();
        return new(toLeader, toRunner, Task.FromResult(Metadata.Empty), () => Status.DefaultSuccess, () => [], () => { });

        async Task ServeLocalAsync()
        {
            using var linked = CancellationTokenSource.CreateLinkedTokenSource(token, _raft.LeadershipToken);
            Exception? failure = null;
            try
            {
                await ServeAsync(toLeader, toRunner, linked.Token);
            }
            catch (Exception error)
            {
                // Losing leadership ends the stream without an error.
                failure = error is OperationCanceledException ? null : error;
            }

            toLeader.Complete(failure);
            toRunner.Complete(failure);
        }
    }

    /// <summary>Serves a runner until it leaves or times out, or this node loses leadership.</summary>
    public async Task ServeAsync(
        IAsyncStreamReader<FromRunner> fromRunner, IServerStreamWriter<FromLeader> toRunner, CancellationToken token)
    {
        if (await ReadHelloAsync(fromRunner, token) is not { } hello)
        {
            return;
        }

        DispatchLoop loop = _loop
            ?? throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));
        using RunnerLink? link = hello.Node.Device > 0
            ? _monitor.ConnectDevice(hello.Node)
            : await _monitor.ConnectAsync(hello.Node, token);
        if (link is null)
        {
            await toRunner.WriteAsync(new FromLeader { WasRemoved = true }, token);
            return;
        }

        using var timeout = new TimeoutTokenSource(Timeout.InfiniteTimeSpan, _failureClock, token);
        Task writing = WriteAsync(link, toRunner, timeout.Token);
        try
        {
            var runner = new RunnerState(hello.Node) { IsLocal = VoterName.Of(hello.Node) == _voters.Self };
            await loop.JoinAsync(link, runner, hello);
            await ReadAsync(link, fromRunner, loop, timeout);
        }
        catch (Exception error) when (error is OperationCanceledException or IOException or LeaderLostException)
        {
            // The runner is gone or has timed out, or this node has lost leadership.
        }
        finally
        {
            loop.Leave(link);
            link.Dispose();
            await writing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Reassembles a runner's first message, which may arrive in chunks.</summary>
    private static async Task<FromRunner?> ReadHelloAsync(IAsyncStreamReader<FromRunner> fromRunner, CancellationToken token)
    {
        if (!await fromRunner.MoveNext(token))
        {
            return null;
        }

        FromRunner hello = fromRunner.Current;
        FromRunner last = hello;
        while (last.Continues && await fromRunner.MoveNext(token))
        {
            last = fromRunner.Current;
            hello.Assigned.Add(last.Assigned);
            hello.Finished.Add(last.Finished);
        }

        return hello;
    }

    private static async Task ReadAsync(
        RunnerLink link, IAsyncStreamReader<FromRunner> fromRunner, DispatchLoop loop, TimeoutTokenSource timeout)
    {
        int backlog = 0;
        while (link.IsConnected)
        {
            timeout.Restart(SchedulingPolicy.RunnerTimeout);
            if (!await fromRunner.MoveNext(timeout.Token))
            {
                return;
            }

            FromRunner message = fromRunner.Current;
            (link as NodeSession)?.OnHeartbeat(message.Node);
            loop.Receive(link, message);
            backlog += 1 + message.Progress.Count + message.Finished.Count;

            // A draining runner takes the end of the stream to mean that its last report has been handled.
            if (backlog >= MaxBacklog || message.Node is { Draining: true })
            {
                // If the loop is slow, that is no fault of the runner.
                timeout.Restart(Timeout.InfiniteTimeSpan);
                await loop.FlushAsync(timeout.Token);
                backlog = 0;
            }
        }
    }

    private static async Task WriteAsync(RunnerLink link, IServerStreamWriter<FromLeader> toRunner, CancellationToken token)
    {
        await foreach (FromLeader message in link.Outbox.ReadAllAsync(token))
        {
            await toRunner.WriteAsync(message, token);
        }
    }
}
