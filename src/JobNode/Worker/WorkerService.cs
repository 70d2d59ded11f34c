using Google.Protobuf.Collections;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Membership.Legacy;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Scheduler;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Worker;

/// <summary>
/// Connects to the leader, which may be this node, and computes the jobs that it assigns. While there is no leader, the hash
/// threads continue with their jobs, and report them to the next one.
/// </summary>
internal sealed partial class WorkerService(
    ClusterMonitor monitor,
    AddressBook addresses,
    LeaderDiscovery discovery,
    ClusterNetwork network,
    SchedulerService scheduler,
    HashPool pool,
    ChainKernel kernel,
    NodeHealth health,
    ClusterJoiner joiner,
    NodeLifetime lifetime,
    ClusterIdentity identity,
    TimeProvider time,
    ILogger<WorkerService> logger) : BackgroundService
{
    private const int JobsPerMessage = 4_096;

    /// <summary>Below this share of its speed at start, a node is starved. Hyperthreads alone cost up to half.</summary>
    private const double StarvedFraction = 0.4;

    private static readonly TimeSpan ReconnectDelay = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan ReportTimeout = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan FailureTtl = TimeSpan.FromSeconds(2);

    private readonly TaskCompletionSource _leaving = new();
    private readonly RateMeter _rates = CreateMeter(kernel, health.Threads);
    private readonly float[] _laneShares = [.. kernel.CreateLanes().RelativeSpeeds];
    private string? _lostLeader;
    private long _lastReportAt = time.GetTimestamp();
    private (string Reason, long At)? _failure;

    /// <summary>The nodes without a vote, as of the last <see cref="ReadReportAsync"/>.</summary>
    private volatile IReadOnlyList<Member> _others = [];

    /// <summary>Why this node has had no word from the leader for a while, and so computes no new jobs; null if it has.</summary>
    public string? NotReadyReason =>
        _failure is { } failure && time.GetElapsedTime(_lastReportAt) > ReportTimeout && time.GetElapsedTime(failure.At) < FailureTtl
            ? $"This node gets no jobs, because its connection to the leader fails: {failure.Reason}"
            : null;

    /// <summary>Asks the leader for a report with all nodes. If it does not answer, the workers are those of its last
    /// answer.</summary>
    public async Task<Report?> ReadReportAsync(CancellationToken token)
    {
        if (discovery.Current is { } leader)
        {
            using TimeoutTokenSource limit = network.CreateCallTimeout(token);
            try
            {
                Report report = await network.ClientOf(leader).ReadReportAsync(
                    new ReportRequest(), cancellationToken: limit.Token);
                _others = [.. report.Members.Where(member => !member.IsVoter)];
                return report;
            }
            catch (RpcException) when (!token.IsCancellationRequested)
            {
                // It is busy, or has just lost its leadership.
            }
        }

        return monitor.Report is { } last
            ? new Report(last)
            {
                Members = { _others.ExceptBy(last.Members.Select(member => member.Address), member => member.Address) },
            }
            : null;
    }

    /// <summary>Reports the final progress of all jobs to the leader, and disconnects. Stop the hash threads first.</summary>
    public async Task LeaveAsync(TimeSpan timeout)
    {
        _leaving.TrySetResult();
        await ExecuteTask!.WaitAsync(timeout, time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (!stoppingToken.IsCancellationRequested)
        {
            string leader = await discovery.FindAsync(stoppingToken);
            try
            {
                await WorkForAsync(leader, stoppingToken);

                // A leader that shuts down must say so to the next one, too, which would otherwise take it for lost.
                if (_leaving.Task.IsCompleted && discovery.Current == leader)
                {
                    return;
                }
            }
            catch (Exception error) when (ClusterNetwork.IsTransportError(error))
            {
                string why = error is RpcException rpc ? rpc.Status.Detail : error.Message;
                _failure = (why, time.GetTimestamp());

                // A node that has just been elected may not know it yet, and one that resigns gives no reason. Neither is logged.
                if (monitor.Report is not null
                    && _lostLeader != leader
                    && error is not RpcException { Status: { StatusCode: StatusCode.FailedPrecondition } or { Detail: "" } }
                    && !stoppingToken.IsCancellationRequested)
                {
                    LogLeaderLost(logger, leader, why);
                    _lostLeader = leader;
                }
            }

            // Raft knows whether this node itself leads.
            if (!discovery.IsSelf)
            {
                discovery.Suspect(leader);
            }

            await Task.Delay(ReconnectDelay, time, stoppingToken);
        }
    }

    /// <summary>Splits a message with many jobs, because gRPC refuses messages of more than 4 MB.</summary>
    internal static IEnumerable<FromWorker> Split(FromWorker message)
    {
        var chunk = new FromWorker { Node = message.Node };
        int jobs = 0;
        foreach (Func<FromWorker, RepeatedField<Job>> list in
            (Func<FromWorker, RepeatedField<Job>>[])[part => part.Held, part => part.Progress, part => part.Finished])
        {
            foreach (Job job in list(message))
            {
                if (jobs++ == JobsPerMessage)
                {
                    chunk.Continues = true;
                    yield return chunk;
                    chunk = new FromWorker { Node = message.Node };
                    jobs = 1;
                }

                list(chunk).Add(job);
            }
        }

        yield return chunk;
    }

    private static RateMeter CreateMeter(ChainKernel kernel, int threads)
    {
        ChainLanes lanes = kernel.CreateLanes();
        return new RateMeter(lanes.FullIterationsPerSecond * threads, lanes.ChainIterationsPerSecond, Math.Max(1, threads));
    }

    private async Task WorkForAsync(string leader, CancellationToken token)
    {
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(token);
        using AsyncDuplexStreamingCall<FromWorker, FromLeader> call = discovery.IsSelf
            ? scheduler.Connect(ended.Token)
            : network.ClientOf(leader).Work(cancellationToken: ended.Token);
        FromWorker hello = pool.Snapshot();
        hello.Node = Describe();

        // A stream allows only one write at a time.
        using var writing = new SemaphoreSlim(1);
        await SendAsync(call.RequestStream, writing, hello, token);
        Task[] tasks =
        [
            ReadAsync(leader, call.ResponseStream, ended.Token),
            SendFinishedAsync(call.RequestStream, writing, ended.Token),
            SendProgressAsync(call.RequestStream, writing, ended.Token),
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
                await RejoinAsync(leader, token);
                return;
            }

            await LegacyAdmission.ApplyAsync(message, joiner, monitor, token);
            pool.Acknowledge(message.Acked);
            pool.Drop(message.Dropped);
            pool.Add(message.Assigned);
            if (message.Report is { } report)
            {
                monitor.Report = report;
                (_lostLeader, _failure, _lastReportAt) = (null, null, time.GetTimestamp());
                discovery.OnReport(leader);
                LearnVoters([.. report.Members.Where(member => member.IsVoter)]);
            }
        }
    }

    /// <summary>Sets the log aside, unless the leader is of another cluster. Up to version 0.9, a leader tells every voter that
    /// it does not know that it was removed.</summary>
    private async Task RejoinAsync(string leader, CancellationToken token)
    {
        if (identity.MayFollow && await discovery.GreetAsync(leader, token) is { } reply && await IsOwnAsync(reply))
        {
            lifetime.Restart("the cluster removed this voter while it was away, so it rejoins as a new one", archiveLog: true);
        }

        async Task<bool> IsOwnAsync(GreetReply node) => identity.IsOwn(node)
            || (!identity.IsForeign(node) && (await Task.WhenAll(discovery.GreetOthers(token)))
                .Any(other => other?.Leader == leader && identity.IsOwn(other)));
    }

    private void LearnVoters(Member[] voters)
    {
        foreach (Member voter in voters.Where(voter => !voter.IsUnreachable))
        {
            addresses.Learn(VoterName.Of(voter), voter.Address);
        }

        addresses.LearnVoters([.. voters.Select(VoterName.Of).Order()]);
        addresses.LearnProtocols(voters);
    }

    private async Task SendFinishedAsync(
        IClientStreamWriter<FromWorker> toLeader, SemaphoreSlim writing, CancellationToken token)
    {
        while (true)
        {
            await SendAsync(toLeader, writing, await pool.TakeFinishedAsync(token), token);
        }
    }

    private async Task SendProgressAsync(
        IClientStreamWriter<FromWorker> toLeader, SemaphoreSlim writing, CancellationToken token)
    {
        var last = new FromWorker();
        bool isQuiet = false;
        while (true)
        {
            bool isLast = _leaving.Task.IsCompleted;
            (ulong iterations, TimeSpan hashing, double expected) = pool.Work;
            _rates.Sample(time.GetElapsedTime(0), (iterations, hashing + pool.Stalled, expected));
            health.RelativeHashRate = _rates.RelativeRate;
            pool.IsProbing = _rates.RelativeRate < StarvedFraction;
            var message = new FromWorker { Node = Describe(), Progress = { pool.TakeProgress() } };

            // While nothing changes, every other message is enough to show that this node is alive.
            isQuiet = !isQuiet && !isLast && message.Equals(last);
            if (!isQuiet)
            {
                await SendAsync(toLeader, writing, message, token);
                last = message;
            }

            if (isLast)
            {
                // The leader ends the stream after it has taken back the jobs.
                await toLeader.CompleteAsync();
                await Task.Delay(Timeout.Infinite, token);
            }

            await Task.WhenAny(_leaving.Task, Task.Delay(SchedulingPolicy.HeartbeatInterval, time, token));
        }
    }

    private static async Task SendAsync(
        IClientStreamWriter<FromWorker> toLeader, SemaphoreSlim writing, FromWorker message, CancellationToken token)
    {
        await writing.WaitAsync(token);
        try
        {
            foreach (FromWorker chunk in Split(message))
            {
                await toLeader.WriteAsync(chunk, token);
            }
        }
        finally
        {
            writing.Release();
        }
    }

    private Member Describe()
    {
        Member me = health.Describe();
        me.Protocol = LogProtocol.Current;
        me.Isa = kernel.Best.Name;
        me.Lanes = (uint)(kernel.Best.Lanes * health.Threads);
        me.LanesBusy = (uint)pool.LanesBusy;
        me.FullRate = _rates.Full;
        me.ChainRate = _rates.Chain;
        me.LaneShares.Add(_laneShares);
        me.Rate = _rates.Now;
        me.IsStarved = pool.IsProbing;
        return me;
    }

    [LoggerMessage(1, LogLevel.Information, "Lost contact with the leader {Leader}: {Why}", EventName = "LogLeaderLost")]
    private static partial void LogLeaderLost(ILogger logger, string leader, string why);
}
