using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Runner.Devices;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Runner;

/// <summary>
/// Connects to the leader, which may be this node, and computes the jobs that it assigns. During an election, the hash threads
/// keep running, and their progress is reported to the next leader.
/// </summary>
internal sealed partial class RunnerService(
    ClusterView view,
    ReportReceiver reports,
    LeaderClient leaderClient,
    LeaderWatch leaderWatch,
    SchedulerService scheduler,
    HashPool pool,
    DeviceService devices,
    DeviceSessions deviceSessions,
    KernelCatalog kernel,
    NodeHealth health,
    NodeDescription description,
    Rejoiner rejoiner,
    NameLookups names,
    TimeProvider time,
    ILogger<RunnerService> logger) : BackgroundService, IFaultSource
{
    /// <summary>A node is starved below this fraction of its startup speed. Hyperthreading alone can cost up to half.</summary>
    private const double StarvedFraction = 0.4;

    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan FailureTtl = TimeSpan.FromSeconds(2);

    private readonly TaskCompletionSource _leaving = new();
    private readonly RateMeter _rates = CreateMeter(kernel, pool.Threads);
    private readonly ChainLanes _baseline = kernel.CreateLanes(HashFunction.Baseline);

    /// <summary>The kernels of the functions other than <see cref="HashFunction.Baseline"/>.</summary>
    private readonly Dictionary<int, ChainLanes> _otherKernels =
        HashFunction.All.Except([HashFunction.Baseline]).ToDictionary(function => function.Index, kernel.CreateLanes);

    private string? _lostLeader;
    private (string Reason, long At)? _failure;

    /// <summary>
    /// Why this node gets no jobs, if the leader connection keeps failing and reports have stopped; otherwise null.
    /// </summary>
    private string? ConnectionProblem =>
        _failure is { } failure && view.SinceReport > ReportTimeout && time.GetElapsedTime(failure.At) < FailureTtl
            ? $"This node gets no jobs because its connection to the leader is failing: {failure.Reason}"
            : null;

    public void DeclareFaults(NodeConditions conditions) =>
        conditions.Measure(ConditionKind.Disconnected, () => ConnectionProblem);

    /// <summary>Reports the final progress of all jobs to the leader, and disconnects. Stop the hash threads first.</summary>
    public async Task LeaveAsync(TimeSpan timeout)
    {
        _leaving.TrySetResult();
        await ExecuteTask!.WaitAsync(timeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        leaderClient.CallAsync(RunSessionAsync, stoppingToken).AsTask();

    private static RateMeter CreateMeter(KernelCatalog kernel, int threads)
    {
        ChainLanes lanes = kernel.CreateLanes(HashFunction.Baseline);
        return new RateMeter(lanes.FullIterationsPerSecond * threads, lanes.ChainIterationsPerSecond, Math.Max(1, threads));
    }

    /// <summary>
    /// Runs one session. Returns once this node has left; otherwise throws <see cref="LeaderLostException"/> to reconnect.
    /// </summary>
    private async ValueTask<bool> RunSessionAsync(Leader leader, CancellationToken token)
    {
        try
        {
            await WorkForAsync(leader, token);

            // A leader that shuts down must tell its successor, too, which would otherwise report it as lost.
            if (_leaving.Task.IsCompleted && leaderClient.Address == leader.Address)
            {
                return true;
            }
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            string reason = ClusterNetwork.ReasonOf(error);
            string remedy = error is RpcException { StatusCode: StatusCode.Unavailable, Status.DebugException: not null }
                ? $" If the leader is running, open {leader.Address} to this node, or give the leader another --advertise. "
                    + Remedies.KeepPortsOpen
                : "";
            _failure = (names.FindProblem(leader.Address) ?? reason + remedy, time.GetTimestamp());

            // Two cases are not worth logging: a new leader that is not ready yet, and one that steps down (empty detail).
            bool isExpected = error is RpcException { Status: { StatusCode: StatusCode.FailedPrecondition } or { Detail: "" } };
            bool isNewLoss = view.Report is not null && _lostLeader != leader.Address;
            if (isNewLoss && !isExpected && !token.IsCancellationRequested)
            {
                LogLeaderLost(logger, leader.Address, reason);
                _lostLeader = leader.Address;
            }
        }

        throw new LeaderLostException(mayBeLogged: false);
    }

    private async Task WorkForAsync(Leader leader, CancellationToken token)
    {
        var welcomesDevices = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        if (leader.IsSelf)
        {
            devices.IsLeaderTooOld = false;
            welcomesDevices.SetResult();
        }

        using var session = new RunnerSession(pool, MeasureAndDescribe, OnReport, time);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(token);

        // The end of the node's stream aborts those of its devices, so they leave first.
        Task onDevices = deviceSessions.RunAsync(Connect, welcomesDevices.Task, _leaving.Task, stop.Token);
        Task working = session.RunAsync(Connect, Task.WhenAll(_leaving.Task, onDevices), stop.Token);
        Task watching = leaderWatch.WaitForSuccessorAsync(leader, stop.Token);
        Task first = await Task.WhenAny(working, watching, onDevices);
        if (first == onDevices && first.IsCompletedSuccessfully)
        {
            first = await Task.WhenAny(working, watching);
        }

        await stop.CancelAsync();
        await Task.WhenAll(working, watching, onDevices).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await first;
        if (first == watching)
        {
            LogLeaderLost(logger, leader.Address, "it is silent, and another node leads.");
        }

        if (session.WasRemoved)
        {
            await rejoiner.OnRemovedAsync(leader.Address, token);
        }

        AsyncDuplexStreamingCall<FromRunner, FromLeader> Connect(CancellationToken ended)
        {
            if (leader.IsSelf)
            {
                return scheduler.Connect(ended);
            }

            return leader.Rpc.Work(cancellationToken: ended);
        }

        void OnReport(Report report)
        {
            reports.OnReport(leader.Address, report);
            _lostLeader = null;
            _failure = null;

            // A new leader's first reports may have only a placeholder for it, without a protocol.
            uint protocol = report.Members.FirstOrDefault(member => member.IsLeader)?.Protocol ?? 0;
            devices.IsLeaderTooOld = protocol is > 0 and < LogProtocol.Devices;
            if (protocol >= LogProtocol.Devices)
            {
                welcomesDevices.TrySetResult();
            }
        }
    }

    private Member MeasureAndDescribe()
    {
        (ulong iterations, TimeSpan hashing, double expected) = pool.Work;
        _rates.Sample(time.GetElapsedTime(0), (iterations, hashing + pool.Stalled, expected));
        health.RelativeHashRate = _rates.RelativeRate;
        pool.IsProbing = _rates.RelativeRate < StarvedFraction;

        Member me = description.Create();
        me.Isa = kernel.Baseline.Name;
        me.Lanes = (uint)(kernel.Baseline.Lanes * pool.Threads);
        me.LanesBusy = (uint)pool.LanesBusy;
        me.FullRate = _rates.FullRate;
        me.ChainRate = _rates.ChainRate;
        me.LaneShares.Add(_baseline.RelativeSpeeds);
        me.NarrowLanes = NarrowLanesOf(_baseline);
        foreach ((int function, ChainLanes lanes) in _otherKernels)
        {
            me.Speeds[function] = new Speed
            {
                Lanes = (uint)(lanes.Lanes * pool.Threads),
                FullRate = lanes.FullIterationsPerSecond * pool.Threads * _rates.RelativeRate,
                ChainRate = lanes.ChainIterationsPerSecond * _rates.RelativeRate,
                LaneShares = { lanes.RelativeSpeeds },
                NarrowLanes = NarrowLanesOf(lanes),
            };
        }

        me.Devices.Add(devices.Describe());
        me.Rate = _rates.Throughput;
        me.IsStarved = pool.IsProbing;
        return me;
    }

    private uint NarrowLanesOf(ChainLanes lanes) => pool.Threads > 1 ? (uint)lanes.NarrowLanes : 0;

    [LoggerMessage(1, LogLevel.Information, "Lost contact with the leader {Leader}: {Why}", EventName = "LogLeaderLost")]
    private static partial void LogLeaderLost(ILogger logger, string leader, string why);
}
