using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Scheduler.Runners;

namespace JobNode.Tests.Forwarding;

public sealed class CommandStreamClientTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_stream_reports_a_bug_but_not_a_lost_connection(bool isBug)
    {
        var replies = new LocalStream<Outcomes>();
        List<Exception> bugs = [];
        using var stream = new CommandStreamClient(new LocalLeader(replies), bugs.Add);
        Task sending = stream.SendAsync([new Command()], default);

        replies.Complete(isBug ? new InvariantException("a bug") : new RpcException(Status.DefaultCancelled));

        await Assert.ThrowsAsync<LeaderLostException>(() => sending);
        Assert.Equal(isBug ? 1 : 0, bugs.Count);
    }

    private sealed class LocalLeader(LocalStream<Outcomes> replies) : Nodes.NodesClient
    {
        public override AsyncDuplexStreamingCall<Proposals, Outcomes> Propose(CallOptions options) => new(
            new LocalStream<Proposals>(), replies, Task.FromResult(Metadata.Empty), () => default, () => [], () => { });
    }
}
