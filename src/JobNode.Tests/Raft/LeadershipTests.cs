using System.Net;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using Grpc.Core;
using JobNode.Forwarding;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft;

/// <summary>A leader change must never wait for the previous term's work to be canceled.</summary>
[SystemTest]
public sealed class LeadershipTests : IDisposable
{
    private static readonly TimeSpan TestTimeout = TimeSpan.FromSeconds(30);

    private readonly ManualResetEventSlim _release = new();

    [Fact]
    public async Task A_resigning_leader_follows_its_successor_before_its_cancellation_callbacks_finish()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        CancellationToken leading = await cluster.Get<RaftNode>(leader).WaitForLeadershipAsync(default);
        leading.Register(_release.Wait);

        await cluster.Get<IRaftCluster>(leader).ResignAsync(default).AsTask().WaitAsync(TestTimeout);
        Assert.True(leading.IsCancellationRequested);
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(leader);
        await cluster.AssertConvergedAsync();
        _release.Set();
    }

    [Fact]
    public async Task A_node_that_resigns_when_it_no_longer_leads_leaves_the_leader_in_office()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int leader = await cluster.WaitForLeaderAsync();
        await cluster.AssertConvergedAsync();
        CancellationToken leading = await cluster.Get<RaftNode>(leader).WaitForLeadershipAsync(default);

        await cluster.Get<RaftNode>((leader + 1) % 3).ResignAsync(default);

        Assert.False(leading.IsCancellationRequested);
    }

    [Fact]
    public async Task A_node_that_resigns_when_it_no_longer_leads_does_not_fail_if_the_leader_is_unavailable()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int leader = await cluster.WaitForLeaderAsync();
        await cluster.AssertConvergedAsync();
        RaftNode follower = cluster.Get<RaftNode>((leader + 1) % 3);

        await cluster.CrashAsync(leader);

        Assert.Null(await Record.ExceptionAsync(() => follower.ResignAsync(default)));
    }

    [Fact]
    public async Task Removing_a_voter_after_losing_leadership_asks_for_a_retry_on_the_next_leader()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int leader = await cluster.WaitForLeaderAsync();
        await cluster.AssertConvergedAsync();

        await Assert.ThrowsAsync<LeaderLostException>(
            () => cluster.Get<VoterReconciler>((leader + 1) % 3).RemoveAsync(cluster.Get<VoterSet>(leader).Self, default));
    }

    [Fact]
    public async Task A_node_that_missed_two_elections_leads_if_only_it_has_the_newest_entry()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.AssertConvergedAsync();

        // The leader may append entries until it stops, so only its own log is sure to have them all.
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        await Task.WhenAll(cluster.StopAsync(follower), cluster.StopAsync((leader + 2) % 3));
        await cluster.StopAsync(leader);
        await using (LogUnderTest partitioned = await LogUnderTest.OpenAsync(cluster.OptionsOf(leader).DataDirectory))
        {
            await partitioned.Log.SyncAsync(
                partitioned.Log.Append(partitioned.Log.Term, new Entry().ToByteArray(), proposed: null));
        }

        await using (LogUnderTest voter = await LogUnderTest.OpenAsync(cluster.OptionsOf(follower).DataDirectory))
        {
            await voter.Log.VoteAsync(voter.Log.Term + 2, []);
        }

        await Task.WhenAll(cluster.StartAsync(leader), cluster.StartAsync(follower));
        Assert.Equal(leader, await cluster.WaitForLeaderAsync());
        await cluster.EnqueueAsync(follower);
    }

    [Fact]
    public async Task The_read_barrier_fails_on_a_leader_whose_log_has_failed()
    {
        await using var cluster = new ClusterUnderTest(1);
        cluster.Incidents.Allow("The disk has failed.");
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        RaftNode raft = cluster.Get<RaftNode>(0);

        cluster.Get<RaftLog>(0).Fail(new IOException("The disk has failed."));

        Assert.False(await raft.ReadBarrierAsync(default));
    }

    [Fact]
    public async Task Reads_wait_for_the_next_leader()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();

        // On a busy machine, forming the cluster can take longer than a read's timeout.
        await cluster.WaitForLeaderAsync();
        using var stop = new CancellationTokenSource();
        Task[] readers = [.. Enumerable.Range(0, 12).Select(caller => Task.Run(async () =>
        {
            while (!stop.IsCancellationRequested)
            {
                using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(caller % 3, "/jobs"));
                Assert.Equal(HttpStatusCode.OK, response.StatusCode);
            }
        }))];
        for (int round = 0; round < 10; round++)
        {
            await cluster.Get<IRaftCluster>(await cluster.WaitForLeaderAsync()).ResignAsync(default);
        }

        await stop.CancelAsync();
        await Task.WhenAll(readers);
    }

    [Fact]
    public async Task Closing_the_stream_to_the_previous_leader_does_not_block_on_cancellation()
    {
        var stream = new CommandStreamClient(new Nodes.NodesClient(new SlowToCancel(_release)), onBug: _ => { });
        await Task.Run(stream.Dispose).WaitAsync(TestTimeout);
        Assert.True(stream.IsClosed);
        _release.Set();
    }

    public void Dispose()
    {
        _release.Set();
        _release.Dispose();
    }

    private sealed class SlowToCancel(ManualResetEventSlim release) : CallInvoker
    {
        public override AsyncDuplexStreamingCall<TRequest, TResponse> AsyncDuplexStreamingCall<TRequest, TResponse>(
            Method<TRequest, TResponse> method, string? host, CallOptions options)
        {
            options.CancellationToken.Register(release.Wait);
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
