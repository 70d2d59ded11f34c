using Google.Protobuf;
using Grpc.Core;
using JobNode.Api.Enqueuing;
using JobNode.Api.LongPolling;
using JobNode.Api.Status;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Membership.Config;
using JobNode.Protocol;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Scheduler;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>
/// The node-to-node gRPC service. gRPC requires a single class, so each method delegates to the component that owns it.
/// </summary>
internal sealed class NodesService(
    RaftNode raft,
    Proposer proposer,
    ClusterJoiner joiner,
    RivalClusters rivals,
    ClusterMonitor monitor,
    SchedulerService scheduler,
    LeadershipTransfer transfer,
    EventHistory history,
    ResultWaiters results,
    CheapChains cheapChains,
    LeaderConfig config,
    Registrar registrar,
    NodeOptions options,
    ClusterIdentity identity,
    IHostApplicationLifetime lifetime)
    : Nodes.NodesBase
{
    public override Task<GreetReply> Greet(GreetRequest request, ServerCallContext context)
    {
        string clusterId = context.GetHttpContext().Request.Headers[ClusterHeaders.ClusterId].ToString();
        rivals.OnGreeted(request, clusterId, calledAddress: context.Host);
        return joiner.HandleGreetAsync(request);
    }

    public override async Task<AdmitReply> Admit(AdmitRequest request, ServerCallContext context)
    {
        if (await joiner.PrepareForPromotionAsync(request) is { } reason)
        {
            throw new RpcException(new Status(StatusCode.FailedPrecondition, reason));
        }

        return new AdmitReply();
    }

    public override async Task Propose(
        IAsyncStreamReader<Proposals> requestStream,
        IServerStreamWriter<Outcomes> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        await CommandStreamServer.ServeAsync(ProposeAsync, requestStream, responseStream, linked);

        // Only the leader changes the config, for a caller whose token it has checked.
        Task<IReadOnlyList<Outcome>> ProposeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
            commands.Any(command => command.ChangeRules is not null)
                ? throw new RpcException(new Status(StatusCode.PermissionDenied, "Only the leader changes the config."))
                : proposer.ProposeAsync(commands, token);
    }

    /// <summary>Serves a runner's stream until it disconnects or this node loses leadership.</summary>
    public override async Task Work(
        IAsyncStreamReader<FromRunner> requestStream,
        IServerStreamWriter<FromLeader> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        await scheduler.ServeAsync(requestStream, responseStream, linked.Token);
    }

    public override async Task<ResultsReply> AwaitResults(ResultsRequest request, ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        await results.WaitLocallyAsync(
            [.. request.BatchKeys.Select(key => key.ToUInt128())],
            request.Owner,
            TimeSpan.FromMilliseconds(request.WaitMs),
            linked.Token);
        return new ResultsReply();
    }

    public override async Task<StandByReply> StandBy(StandByRequest request, ServerCallContext context)
    {
        await transfer.StandByAsync();
        return new StandByReply();
    }

    public override Task<Report> ReadReport(ReportRequest request, ServerCallContext context) =>
        Task.FromResult(monitor.ReadFullReport() ?? throw NotLeader());

    public override Task<EventHistoryData> ShareLogbook(EventHistoryData request, ServerCallContext context)
    {
        history.Add(request);
        return Task.FromResult(history.Read(request.SinceMs));
    }

    public override Task<RecomputeReply> Recompute(RecomputeRequest request, ServerCallContext context) =>
        Task.FromResult(cheapChains.Recompute(request));

    public override Task<RulesReply> ReadRules(RulesRequest request, ServerCallContext context) =>
        AsLeaderAsync(context, async token =>
        {
            ConfigView view = await config.ReadViewAsync(token);
            return new RulesReply { Config = view.Digest == request.KnownDigest ? null : view.Config };
        });

    public override Task<EnrollReply> Renew(EnrollRequest request, ServerCallContext context) =>
        AsLeaderAsync(context, async token => new EnrollReply
        {
            Certificate = await registrar.EnrollAsync(CallerOf(context), request, ByteString.Empty, token),
        });

    public override Task<SigningKeyReply> ReadSigningKey(SigningKeyRequest request, ServerCallContext context) =>
        Task.FromResult(new SigningKeyReply
        {
            Pem = CallerOf(context).IsComputeOnly ? "" : NodeCredentials.Of(options)!.ReadSigningKey(),
        });

    private static NodeIdentity CallerOf(ServerCallContext context) => context.GetHttpContext().Features.Get<NodeIdentity>()
        ?? throw new RpcException(new Status(StatusCode.PermissionDenied, "The nodes of this cluster are not enrolled."));

    private static RpcException NotLeader() => new(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));

    private async Task<T> AsLeaderAsync<T>(ServerCallContext context, Func<CancellationToken, Task<T>> serve)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        try
        {
            return await serve(linked.Token);
        }
        catch (Exception error) when (error is LeaderLostException or OperationCanceledException)
        {
            throw NotLeader();
        }
        catch (EnrollmentException refusal)
        {
            throw new RpcException(new Status(StatusCode.PermissionDenied, refusal.Message));
        }
    }

    private CancellationTokenSource LinkToLeadership(ServerCallContext context)
    {
        CancellationToken leading = raft.LeadershipToken;
        if (leading.IsCancellationRequested || identity.IsForeign(context.GetHttpContext().Request))
        {
            throw NotLeader();
        }

        return CancellationTokenSource.CreateLinkedTokenSource(
            context.CancellationToken, leading, lifetime.ApplicationStopping);
    }
}
