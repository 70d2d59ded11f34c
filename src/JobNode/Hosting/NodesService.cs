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
    Leadership leadership,
    Proposer proposer,
    Formation formation,
    WorkDesk desk,
    Handover handover,
    Logbook logbook,
    ResultWaiters results,
    TimeProvider time,
    IHostApplicationLifetime node)
    : Nodes.NodesBase
{
    public override Task<GreetingReply> Greet(Greeting request, ServerCallContext context) =>
        formation.AnswerAsync(request);

    public override async Task<AdmissionReply> Admit(Admission request, ServerCallContext context) =>
        await formation.AdmitAsync(request.History, request.Voters, context.CancellationToken) is { } obstacle
            ? throw new RpcException(new Status(StatusCode.FailedPrecondition, obstacle))
            : new AdmissionReply();

    public override async Task Propose(
        IAsyncStreamReader<Proposals> requestStream,
        IServerStreamWriter<Outcomes> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await ProposalStream.ServeAsync(proposer.ProposeAsync, requestStream, responseStream, time, ended);
    }

    /// <summary>Serves a worker as long as it is connected and this node is the leader.</summary>
    public override async Task Work(
        IAsyncStreamReader<FromWorker> requestStream,
        IServerStreamWriter<FromLeader> responseStream,
        ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await desk.ServeAsync(requestStream, responseStream, ended.Token);
    }

    public override async Task<ResultsReply> AwaitResults(ResultsRequest request, ServerCallContext context)
    {
        using CancellationTokenSource ended = WhileLeading(context);
        await results.WaitHereAsync(
            [.. request.BatchKeys.Select(key => key.ToUInt128())], TimeSpan.FromMilliseconds(request.WaitMs), ended.Token);
        return new ResultsReply();
    }

    public override async Task<StandByReply> StandBy(StandByRequest request, ServerCallContext context)
    {
        await handover.StandByAsync();
        return new StandByReply();
    }

    public override Task<Report> ReadReport(ReportRequest request, ServerCallContext context) => Task.FromResult(
        desk.Report ?? throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader.")));

    public override Task<LogbookPages> ShareLogbook(LogbookPages request, ServerCallContext context)
    {
        logbook.Add(request);
        return Task.FromResult(logbook.Read(request.SinceMs));
    }

    private CancellationTokenSource WhileLeading(ServerCallContext context)
    {
        CancellationToken leading = leadership.Token;
        if (leading.IsCancellationRequested)
        {
            throw new RpcException(new Status(StatusCode.FailedPrecondition, "This node is not the leader."));
        }

        return CancellationTokenSource.CreateLinkedTokenSource(
            context.CancellationToken, leading, node.ApplicationStopping);
    }
}
