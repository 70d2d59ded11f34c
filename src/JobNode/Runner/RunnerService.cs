using Google.Protobuf.Collections;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Scheduler;
using JobNode.Transport;

namespace JobNode.Runner;

/// <summary>
/// Connects to the leader, which may be this node, and computes the jobs that it assigns. During an election, the hash threads
/// keep running, and their progress is reported to the next leader.
/// </summary>
internal sealed partial class RunnerService(
    ClusterMonitor monitor,
    LeaderClient leaderClient,
    SchedulerService scheduler,
    HashPool pool,
    KernelCatalog kernel,
    NodeHealth health,
    ClusterJoiner joiner,
    TimeProvider time,
    ILogger<RunnerService> logger) : BackgroundService
{
    private const int JobsPerMessage = 4_096;

    /// <summary>A node is starved below this fraction of its startup speed. Hyperthreading alone can cost up to half.</summary>
    private const double StarvedFraction = 0.4;

    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan FailureTtl = TimeSpan.FromSeconds(2);

    private readonly TaskCompletionSource _leaving = new();
    private readonly RateMeter _rates = CreateMeter(kernel, health.Threads);
    private readonly float[] _laneShares = [.. kernel.CreateLanes(HashFunction.Baseline).RelativeSpeeds];

    /// <summary>The kernels of the functions other than <see cref="HashFunction.Baseline"/>.</summary>
    private readonly Dictionary<int, ChainLanes> _otherKernels =
        HashFunction.All.Except([HashFunction.Baseline]).ToDictionary(function => function.Index, kernel.CreateLanes);

    private string? _lostLeader;
    private (string Reason, long At)? _failure;

    /// <summary>
    /// Why this node gets no jobs, if the leader connection keeps failing and reports have stopped; otherwise null.
    /// </summary>
    public string? NotReadyReason =>
        _failure is { } failure && monitor.SinceReport > ReportTimeout && time.GetElapsedTime(failure.At) < FailureTtl
            ? $"This node gets no jobs because its connection to the leader is failing: {failure.Reason}"
            : null;

    /// <summary>Reports the final progress of all jobs to the leader, and disconnects. Stop the hash threads first.</summary>
    public async Task LeaveAsync(TimeSpan timeout)
    {
        _leaving.TrySetResult();
        await ExecuteTask!.WaitAsync(timeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        leaderClient.CallAsync(RunSessionAsync, stoppingToken).AsTask();

    /// <summary>Splits a large message into chunks, because gRPC rejects messages over 4 MB.</summary>
    internal static IEnumerable<FromRunner> Split(FromRunner message)
    {
        var chunk = new FromRunner { Node = message.Node };
        int jobs = 0;
        foreach (Func<FromRunner, RepeatedField<Job>> list in
            (Func<FromRunner, RepeatedField<Job>>[])[part => part.Assigned, part => part.Progress, part => part.Finished])
        {
            foreach (Job job in list(message))
            {
                if (jobs++ == JobsPerMessage)
                {
                    chunk.Continues = true;
                    yield return chunk;
                    chunk = new FromRunner { Node = message.Node };
                    jobs = 1;
                }

                list(chunk).Add(job);
            }
        }

        yield return chunk;
    }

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
            string reason = error is RpcException rpc ? rpc.Status.Detail : error.Message;
            _failure = (reason, time.GetTimestamp());

            // Two cases are not worth logging: a new leader that is not ready yet, and one that steps down (empty detail).
            if (monitor.Report is not null
                && _lostLeader != leader.Address
                && error is not RpcException { Status: { StatusCode: StatusCode.FailedPrecondition } or { Detail: "" } }
                && !token.IsCancellationRequested)
            {
                LogLeaderLost(logger, leader.Address, reason);
                _lostLeader = leader.Address;
            }
        }

        throw new LeaderLostException(mayBeLogged: false);
    }

    private async Task WorkForAsync(Leader leader, CancellationToken token)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(token);
        using AsyncDuplexStreamingCall<FromRunner, FromLeader> call = leader.IsSelf
            ? scheduler.Connect(ended.Token)
            : leader.Rpc.Work(cancellationToken: ended.Token);
        FromRunner hello = pool.CreateHello();
        hello.Node = Describe();

        // A stream allows only one write at a time.
        using var writeLock = new SemaphoreSlim(1);
        await SendAsync(call.RequestStream, writeLock, hello, token);
        Task[] tasks =
        [
            ReadAsync(leader.Address, call.ResponseStream, ended.Token),
            SendFinishedAsync(call.RequestStream, writeLock, ended.Token),
            SendProgressAsync(call.RequestStream, writeLock, ended.Token),
        ];
        Task first = await Task.WhenAny(tasks);
        await ended.CancelAsync();
        await Task.WhenAll(tasks).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await first;
    }

    private async Task ReadAsync(string leader, IAsyncStreamReader<FromLeader> fromLeader, CancellationToken token)
    {
        await foreach (FromLeader message in fromLeader.ReadAllAsync(token))
        {
            if (message.WasRemoved)
            {
                await joiner.RejoinAsync(leader, token);
                return;
            }

            pool.Acknowledge(message.Acked);
            pool.Drop(message.Dropped);
            pool.SetShares(message.FunctionShares);
            pool.Add(message.Assigned);
            if (message.Report is { } report)
            {
                monitor.OnReport(leader, report);
                (_lostLeader, _failure) = (null, null);
            }
        }
    }

    private async Task SendFinishedAsync(
        IClientStreamWriter<FromRunner> toLeader, SemaphoreSlim writeLock, CancellationToken token)
    {
        while (true)
        {
            await SendAsync(toLeader, writeLock, await pool.TakeFinishedAsync(token), token);
        }
    }

    private async Task SendProgressAsync(
        IClientStreamWriter<FromRunner> toLeader, SemaphoreSlim writeLock, CancellationToken token)
    {
        var last = new FromRunner();
        bool isSkipped = false;
        while (true)
        {
            bool isLast = _leaving.Task.IsCompleted;
            (ulong iterations, TimeSpan hashing, double expected) = pool.Work;
            _rates.Sample(time.GetElapsedTime(0), (iterations, hashing + pool.Stalled, expected));
            health.RelativeHashRate = _rates.RelativeRate;
            pool.IsProbing = _rates.RelativeRate < StarvedFraction;
            var message = new FromRunner { Node = Describe(), Progress = { pool.TakeProgress() } };

            // While nothing changes, skip every other heartbeat; that still proves liveness.
            isSkipped = !isSkipped && !isLast && message.Equals(last);
            if (!isSkipped)
            {
                await SendAsync(toLeader, writeLock, message, token);
                last = message;
            }

            if (isLast)
            {
                // The leader closes the stream once it has processed this final report.
                await toLeader.CompleteAsync();
                await Task.Delay(Timeout.InfiniteTimeSpan, time, token);
            }

            await Task.WhenAny(_leaving.Task, Task.Delay(SchedulingPolicy.HeartbeatInterval, time, token));
        }
    }

    private static async Task SendAsync(
        IClientStreamWriter<FromRunner> toLeader, SemaphoreSlim writeLock, FromRunner message, CancellationToken token)
    {
        await writeLock.WaitAsync(token);
        try
        {
            foreach (FromRunner chunk in Split(message))
            {
                await toLeader.WriteAsync(chunk, token);
            }
        }
        finally
        {
            writeLock.Release();
        }
    }

    private Member Describe()
    {
        Member me = health.Describe();
        me.Isa = kernel.Baseline.Name;
        me.Lanes = (uint)(kernel.Baseline.Lanes * health.Threads);
        me.LanesBusy = (uint)pool.LanesBusy;
        me.FullRate = _rates.FullRate;
        me.ChainRate = _rates.ChainRate;
        me.LaneShares.Add(_laneShares);
        foreach ((int function, ChainLanes lanes) in _otherKernels)
        {
            me.Speeds[function] = new Speed
            {
                Lanes = (uint)(lanes.Lanes * health.Threads),
                FullRate = lanes.FullIterationsPerSecond * health.Threads * _rates.RelativeRate,
                ChainRate = lanes.ChainIterationsPerSecond * _rates.RelativeRate,
                LaneShares = { lanes.RelativeSpeeds },
            };
        }

        me.Rate = _rates.Throughput;
        me.IsStarved = pool.IsProbing;
        return me;
    }

    [LoggerMessage(1, LogLevel.Information, "Lost contact with the leader {Leader}: {Why}", EventName = "LogLeaderLost")]
    private static partial void LogLeaderLost(ILogger logger, string leader, string why);
}
