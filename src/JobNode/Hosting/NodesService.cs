using Grpc.Core;
using JobNode.Api.Endpoints;
using JobNode.Api.Status;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Scheduler;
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
        if (await joiner.AdmitAsync(request) is { } reason)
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
        await CommandStreamServer.ServeAsync(proposer.ProposeAsync, requestStream, responseStream, linked);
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

    public override Task<Report> ReadReport(ReportRequest request, ServerCallContext context) => Task.FromResult(
        monitor.ReadFullReport()
        ?? throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader.")));

    public override Task<EventHistoryData> ShareLogbook(EventHistoryData request, ServerCallContext context)
    {
        history.Add(request);
        return Task.FromResult(history.Read(request.SinceMs));
    }

    public override Task<RecomputeReply> Recompute(RecomputeRequest request, ServerCallContext context) =>
        Task.FromResult(cheapChains.Recompute(request));

    private CancellationTokenSource LinkToLeadership(ServerCallContext context)
    {
        CancellationToken leading = raft.LeadershipToken;
        if (leading.IsCancellationRequested || identity.IsForeign(context.GetHttpContext().Request))
        {
            throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));
        }

        return CancellationTokenSource.CreateLinkedTokenSource(
            context.CancellationToken, leading, lifetime.ApplicationStopping);
    }
}
