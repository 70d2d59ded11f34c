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

namespace JobNode.Hosting;

/// <summary>The calls between nodes. gRPC needs one class for all of them; the parts of the node that they are for answer them.
/// </summary>
internal sealed class NodesService(
    RaftNode leadership,
    Proposer proposer,
    ClusterJoiner joiner,
    ClusterMonitor monitor,
    SchedulerService scheduler,
    LeadershipTransfer transfer,
    EventHistory history,
    ResultWaiters results,
    TimeProvider time,
    IHostApplicationLifetime node)
    : Nodes.NodesBase
{
    public override Task<GreetReply> Greet(GreetRequest request, ServerCallContext context) =>
        joiner.HandleGreetAsync(request);

    public override async Task<AdmitReply> Admit(AdmitRequest request, ServerCallContext context) =>
        await joiner.AdmitAsync(request.ClusterId, request.Voters, context.CancellationToken) is { } reason
            ? throw new RpcException(new Status(StatusCode.FailedPrecondition, reason))
            : new AdmitReply();

    public override async Task Propose(
        IAsyncStreamReader<Proposals> requestStream,
        IServerStreamWriter<Outcomes> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await CommandStreamServer.ServeAsync(proposer.ProposeAsync, requestStream, responseStream, time, ended);
    }

    /// <summary>Serves a worker as long as it is connected and this node is the leader.</summary>
    public override async Task Work(
        IAsyncStreamReader<FromWorker> requestStream,
        IServerStreamWriter<FromLeader> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await scheduler.ServeAsync(requestStream, responseStream, ended.Token);
    }

    public override async Task<ResultsReply> AwaitResults(ResultsRequest request, ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await results.WaitLocallyAsync(
            [.. request.BatchKeys.Select(key => key.ToUInt128())], TimeSpan.FromMilliseconds(request.WaitMs), ended.Token);
        return new ResultsReply();
    }

    public override async Task<StandByReply> StandBy(StandByRequest request, ServerCallContext context)
    {
        await transfer.StandByAsync();
        return new StandByReply();
    }

    public override Task<Report> ReadReport(ReportRequest request, ServerCallContext context) => Task.FromResult(
        monitor.ReadFullReport() ?? throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader.")));

    public override Task<EventHistoryData> ShareLogbook(EventHistoryData request, ServerCallContext context)
    {
        history.Add(request);
        return Task.FromResult(history.Read(request.SinceMs));
    }

    private CancellationTokenSource WhileLeading(ServerCallContext context)
    {
        CancellationToken leading = leadership.LeadershipToken;
        if (leading.IsCancellationRequested)
        {
            throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));
        }

        return CancellationTokenSource.CreateLinkedTokenSource(
            context.CancellationToken, leading, node.ApplicationStopping);
    }
}
