using System.Net;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Health;
using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Health;

/// <summary>A node that cannot commit reports it, and a leader that causes the stall steps down.</summary>
[SystemTest]
public sealed class StallTests
{
    [Fact]
    public async Task A_leader_whose_disk_hangs_steps_down_and_forwards_requests_to_its_successor()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        int hung = await cluster.WaitForLeaderAsync();
        int other = (hung + 1) % 3;

        cluster.UseRealTimeouts();
        cluster.DiskOf(hung).Hang();
        await cluster.EnqueueAsync(other);
        await cluster.EnqueueAsync(hung);
        await Wait.UntilAsync(
            async () => (await cluster.StatusAsync(other)).Verdict.ToString()
                .Contains("does not complete writes", StringComparison.Ordinal),
            () => "the others name the disk");

        cluster.DiskOf(hung).Release();
        await cluster.AssertConvergedAsync();
    }

    [Fact]
    public async Task An_idle_node_whose_disk_hangs_is_not_ready_until_it_can_commit_again()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        cluster.UseRealTimeouts();
        cluster.DiskOf(0).Hang();
        await UntilReadyzAsync(cluster, 0, HttpStatusCode.ServiceUnavailable);
        ClusterStatus status = await cluster.StatusAsync(0);
        Assert.Equal(("stalled", ClusterHealth.Down), (status.Node.State, status.Verdict.Health));

        cluster.DiskOf(0).Release();
        await UntilReadyzAsync(cluster, 0, HttpStatusCode.OK);
    }

    [Fact]
    public async Task Followers_see_the_commits_of_others_so_they_need_not_probe_themselves()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(leader);
        long committed = cluster.Get<RaftLog>(leader).CommitIndex;

        await Wait.UntilAsync(
            () => cluster.Get<ClusterView>((leader + 1) % 3).Report is { } report
                && CommitProber.LeaderIndexIn(report) >= committed,
            "a follower has seen the commit");
    }

    [Fact]
    public async Task A_node_whose_own_commands_get_lost_is_not_ready_although_the_cluster_commits()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Propose";
        await cluster.StartAsync();
        int follower = (await cluster.WaitForLeaderAsync() + 1) % 3;

        cluster.UseRealTimeouts();
        Task<string> sending = cluster.EnqueueAsync(follower);
        await Wait.UntilAsync(
            async () => sending.IsCompleted || (await cluster.StatusAsync(follower)).Node.State == "stalled",
            () => "it stalls, unless it has become the leader");

        cluster.Network.BrokenPath = null;
        await sending;
        await UntilReadyzAsync(cluster, follower, HttpStatusCode.OK);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_stalled_node_reports_it_with_or_without_a_leader(bool hasLeader)
    {
        ClusterStatus status = TestStatus.StatusOf(TestStatus.Node("a", "leader"), TestStatus.Node("b"), TestStatus.Node("c"));
        status = status with { Node = status.Node with { Stalled = true }, Leader = hasLeader ? "a" : null };
        Assert.Equal((ClusterHealth.Down, "Stalled"), (status.Verdict.Health, status.Verdict.Headline));
    }

    private static Task UntilReadyzAsync(ClusterUnderTest cluster, int node, HttpStatusCode expected) =>
        Wait.UntilAsync(
            async () =>
            {
                using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(node, "/readyz"));
                return response.StatusCode == expected;
            },
            () => $"/readyz returns {expected}");
}
