using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Scheduler;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Raft;

/// <summary>Tests that raft goes on at once when there is a new leader, whatever has to end because of that.</summary>
public sealed class LeadershipTests : IDisposable
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(30);

    private readonly ManualResetEventSlim _mayEnd = new();

    [Fact]
    public async Task A_leader_that_resigns_answers_the_next_one_before_all_its_work_has_ended()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        CancellationToken leading = await cluster.Get<RaftNode>(leader).WaitForLeadershipAsync(default);
        leading.Register(_mayEnd.Wait);

        await cluster.Get<IRaftCluster>(leader).ResignAsync(default).AsTask().WaitAsync(Patience);
        Assert.True(leading.IsCancellationRequested);
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(leader);
        await cluster.AssertEqualAsync();
        _mayEnd.Set();
    }

    [Fact]
    public async Task A_node_that_missed_two_elections_leads_if_only_it_has_the_newest_entry()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.AssertEqualAsync();
        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1), cluster.StopAsync(2));
        await using (LogUnderTest cutOff = await LogUnderTest.OpenAsync(cluster.OptionsOf(0).DataDirectory))
        {
            await cutOff.Log.SyncAsync(cutOff.Log.Append(cutOff.Log.Term, new Entry().ToByteArray(), proposed: null));
        }

        await using (LogUnderTest voter = await LogUnderTest.OpenAsync(cluster.OptionsOf(1).DataDirectory))
        {
            await voter.Log.VoteAsync(voter.Log.Term + 2, []);
        }

        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        Assert.Equal(0, await cluster.WaitForLeaderAsync());
        await cluster.EnqueueAsync(1);
    }

    [Fact]
    public async Task A_leader_whose_log_has_failed_does_not_confirm_its_leadership()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        RaftNode leadership = cluster.Get<RaftNode>(0);

        cluster.Get<RaftLog>(0).Fail(new IOException("The disk has failed."));

        Assert.False(await leadership.ReadBarrierAsync(default));
    }

    [Fact]
    public async Task Reads_wait_for_the_next_leader()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();

        // On a busy machine, the nodes may need longer to form a cluster than a read waits.
        await cluster.WaitForLeaderAsync();
        using var end = new CancellationTokenSource();
        Task[] readers = [.. Enumerable.Range(0, 12).Select(caller => Task.Run(async () =>
        {
            while (!end.IsCancellationRequested)
            {
                using HttpResponseMessage answer = await cluster.Http.GetAsync(cluster.Api(caller % 3, "/jobs"));
                Assert.Equal(HttpStatusCode.OK, answer.StatusCode);
            }
        }))];
        for (int round = 0; round < 10; round++)
        {
            await cluster.Get<IRaftCluster>(await cluster.WaitForLeaderAsync()).ResignAsync(default);
        }

        await end.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    public async Task Closing_a_stream_to_the_last_leader_does_not_wait_for_the_end_of_its_call()
    {
        var stream = new CommandStreamClient(new Nodes.NodesClient(new SlowToEnd(_mayEnd)));
        await Task.Run(stream.Dispose).WaitAsync(Patience);
        Assert.True(stream.IsClosed);
        _mayEnd.Set();
    }

    public void Dispose()
    {
        _mayEnd.Set();
        _mayEnd.Dispose();
    }

    private sealed class SlowToEnd(ManualResetEventSlim mayEnd) : CallInvoker
    {
        public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options)
        {
            options.CancellationToken.Register(mayEnd.Wait);
            return new(
                new LocalStream<TRequest>(),
                new LocalStream<TResponse>(),
                Task.FromResult(Metadata.Empty),
                () => Status.DefaultSuccess,
                () => [],
                () => { });
        }

        public override AsyncClientStreamingCall<TRequest, TResponse> AsyncClientStreamingCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options) => throw new NotSupportedException();

        public override AsyncServerStreamingCall<TResponse> AsyncServerStreamingCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) =>
            throw new NotSupportedException();

        public override AsyncUnaryCall<TResponse> AsyncUnaryCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) =>
            throw new NotSupportedException();

        public override TResponse BlockingUnaryCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options, TRequest request) =>
            throw new NotSupportedException();
    }
}
