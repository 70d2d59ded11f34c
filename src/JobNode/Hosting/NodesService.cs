using Google.Protobuf;
using Grpc.Core;
using JobNode.Api.Enqueuing;
using JobNode.Api.LongPolling;
using JobNode.Api.Status;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership.Config;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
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
    VoterSet voters,
    Proposer proposer,
    GreetingHandler greetings,
    VoterSeeder seeder,
    RivalClusters rivals,
    ClusterMonitor monitor,
    SchedulerService scheduler,
    LeadershipTransfer transfer,
    EventHistory history,
    ResultWaiters results,
    CheapChains cheapChains,
    LeaderConfig config,
    Registrar registrar,
    ComputeOnlyClaims computeOnly,
    NodeOptions options,
    ClusterIdentity identity,
    IHostApplicationLifetime lifetime)
    : Nodes.NodesBase
{
    [Allow(Audience.NodeOfAnyCluster)]
    public override Task<GreetReply> Greet(GreetRequest request, ServerCallContext context)
    {
        request = IsComputeOnly(context) ? computeOnly.Limit(request) : request;
        string clusterId = context.GetHttpContext().Request.Headers[ClusterHeaders.ClusterId].ToString();
        rivals.OnGreeted(request, clusterId, calledAddress: context.Host);
        return greetings.HandleAsync(request, clusterId);
    }

    [Allow(Audience.Voter)]
    public override async Task<AdmitReply> Admit(AdmitRequest request, ServerCallContext context)
    {
        if (await seeder.PrepareForPromotionAsync(request) is { } reason)
        {
            throw new RpcException(new Status(StatusCode.FailedPrecondition, reason));
        }

        return new AdmitReply();
    }

    [Allow(Audience.Node)]
    public override async Task Propose(
        IAsyncStreamReader<Proposals> requestStream,
        IServerStreamWriter<Outcomes> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        bool isComputeOnly = IsComputeOnly(context);
        await CommandStreamServer.ServeAsync(ProposeAsync, requestStream, responseStream, linked);

        Task<IReadOnlyList<Outcome>> ProposeAsync(IReadOnlyList<Command> commands, CancellationToken token) =>
            commands.Any(IsRefused)
                ? throw new RpcException(new Status(StatusCode.PermissionDenied, "This node may not propose such a command."))
                : proposer.ProposeAsync(commands, token);

        // Only the leader changes the config, for a caller whose token it has checked.
        bool IsRefused(Command command) =>
            command.ChangeRules is not null || (isComputeOnly && !ComputeOnlyCommands.Allows(command, voters.Protocol));
    }

    /// <summary>Serves a runner's stream until it disconnects or this node loses leadership.</summary>
    [Allow(Audience.Node)]
    public override async Task Work(
        IAsyncStreamReader<FromRunner> requestStream,
        IServerStreamWriter<FromLeader> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        IAsyncStreamReader<FromRunner> fromRunner = IsComputeOnly(context) ? computeOnly.Limit(requestStream) : requestStream;
        await scheduler.ServeAsync(fromRunner, responseStream, linked.Token);
    }

    [Allow(Audience.Node)]
    public override async Task<ResultsReply> AwaitResults(ResultsRequest request, ServerCallContext context)
    {
        using CancellationTokenSource linked = LinkToLeadership(context);
        await results.WaitLocallyAsync(
            [.. request.BatchKeys.Select(key => key.ToUInt128())],
            request.Owner,
            TimeSpan.FromMilliseconds(request.WaitMs),
            linked.Token);
        return results.CountLocally(request.Pull);
    }

    [Allow(Audience.Voter)]
    public override async Task<StandByReply> StandBy(StandByRequest request, ServerCallContext context)
    {
        await transfer.StandByAsync();
        return new StandByReply();
    }

    [Allow(Audience.Node)]
    public override Task<Report> ReadReport(ReportRequest request, ServerCallContext context) =>
        Task.FromResult(monitor.ReadFullReport() ?? throw NotLeader());

    [Allow(Audience.Node)]
    public override Task<EventHistoryData> ShareLogbook(EventHistoryData request, ServerCallContext context)
    {
        history.Add(request);
        return Task.FromResult(history.Read(request.SinceMs));
    }

    [Allow(Audience.Node)]
    public override Task<RecomputeReply> Recompute(RecomputeRequest request, ServerCallContext context) =>
        Task.FromResult(cheapChains.Recompute(request));

    [Allow(Audience.Node)]
    public override Task<RulesReply> ReadRules(RulesRequest request, ServerCallContext context) =>
        AsLeaderAsync(context, async token =>
        {
            ConfigView view = await config.ReadViewAsync(token);
            return new RulesReply { Config = view.Digest == request.KnownDigest ? null : view.Config };
        });

    [Allow(Audience.Node)]
    public override Task<EnrollReply> Renew(EnrollRequest request, ServerCallContext context) =>
        AsLeaderAsync(context, async token =>
        {
            EnrollRequest allowed = IsComputeOnly(context) ? computeOnly.Limit(request) : request;
            string certificate = await registrar.EnrollAsync(CallerOf(context), allowed, ByteString.Empty, token);
            return new EnrollReply { Certificate = certificate };
        });

    /// <summary>Every <c>jobnode join</c> asks, so a compute-only node gets an empty key instead of a refusal.</summary>
    [Allow(Audience.Node)]
    public override Task<SigningKeyReply> ReadSigningKey(SigningKeyRequest request, ServerCallContext context) =>
        Task.FromResult(new SigningKeyReply
        {
            Pem = CallerOf(context).IsComputeOnly ? "" : NodeCredentials.Of(options)!.ReadSigningKey(),
        });

    private static bool IsComputeOnly(ServerCallContext context) =>
        context.GetHttpContext().Features.Get<NodeIdentity>() is { IsComputeOnly: true };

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
