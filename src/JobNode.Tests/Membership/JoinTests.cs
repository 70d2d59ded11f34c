using JobNode.Client.Settings;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Membership;

/// <summary>A joining node is eventually promoted, despite its own failures or those of other candidates.</summary>
public sealed class JoinTests
{
    [Fact]
    public async Task A_wiped_node_whose_leader_is_lost_before_its_first_report_learns_of_the_lost_quorum()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int wiped = (leader + 1) % 3;
        await cluster.StopAsync(wiped);
        cluster.Wipe(wiped);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Work";
        await cluster.StartAsync(wiped);
        await Wait.UntilAsync(() => cluster.Get<ClusterIdentity>(wiped).Id.Length > 0, "the wiped node has found the leader");

        await cluster.StopAsync(leader);
        cluster.Wipe(leader);
        await cluster.StartAsync(leader);

        await cluster.UntilSaysAsync(wiped, "jobnode recover --data-dir");
    }

    [Fact]
    public async Task A_node_whose_only_peer_is_lost_before_its_first_report_says_so_and_joins_when_that_returns()
    {
        await using var cluster = new ClusterUnderTest(
            2, adapt: (options, node) => options with { Peers = [.. options.Peers.Take(node)] });
        await cluster.StartAsync(0);
        await cluster.EnqueueAsync(0);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Work";
        await cluster.StartAsync(1);
        await Wait.UntilAsync(() => cluster.Get<ClusterIdentity>(1).Id.Length > 0, "the new node has found the leader");

        await cluster.StopAsync(0);
        await cluster.UntilSaysAsync(1, "lost contact with its cluster while joining");
        cluster.Network.BrokenPath = null;
        await cluster.StartAsync(0);

        await cluster.UntilVotersAsync(0, 1);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(3)] // Version 0.8.2 raised the term of such a node with each start.
    public async Task A_node_that_restarts_while_it_joins_a_single_voter_keeps_its_term_and_is_promoted(long term)
    {
        HostPort? first = null;
        await using var cluster = new ClusterUnderTest(2, adapt: (options, node) =>
        {
            first ??= options.ClusterListen;
            return options with { Peers = node == 0 ? [] : [first.Value] };
        });
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        (string clusterId, string name) = (cluster.Get<RaftLog>(0).ClusterId, $"{cluster.Get<DataDirectory>(0).VoterName}");
        await cluster.StopAsync(0);
        await cluster.StartAsync(1);
        Assert.Null(await cluster.Get<VoterSeeder>(1)
            .PrepareForPromotionAsync(new() { ClusterId = clusterId, Voters = { name } }));
        await cluster.Get<RaftLog>(1).VoteAsync(term, []);

        await cluster.StopAsync(1);
        await cluster.StartAsync(1);

        Assert.Equal(term, cluster.Get<RaftLog>(1).Term);
        await cluster.StartAsync(0);
        await cluster.UntilVotersAsync(0, 1);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public async Task A_new_cluster_applies_no_command_under_the_rules_of_older_versions(int nodes)
    {
        await using var cluster = new ClusterUnderTest(nodes);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        RaftLog log = cluster.Get<RaftLog>(await cluster.WaitForLeaderAsync());
        Assert.Equal(
            [Command.KindOneofCase.NameClients, Command.KindOneofCase.UseFairLimits],
            log.Read(1, log.LastIndex)!.SelectMany(entry => entry.Commands.Commands).Take(2).Select(command => command.KindCase));
    }

    [Fact]
    public void An_empty_node_is_not_prepared_while_the_voter_at_its_address_still_looks_alive()
    {
        NodeInfo[] nodes = [Node("a", "1"), Node("b", "2"), Node("c", "2", awaitsPreparation: true)];

        Assert.Null(new VoterPlanner(["node-a", "node-b"], nodes, "node-a", TimeSpan.FromMinutes(5)).Plan());

        static NodeInfo Node(string id, string address, bool awaitsPreparation = false) => new(
            new Member { Id = id, Address = address, VoterName = $"{VoterName.Of(id)}", AwaitsPreparation = awaitsPreparation },
            TimeSpan.Zero);
    }

    [Theory]
    [InlineData(0, 0, "b")]
    [InlineData(2, 0, "b")]
    [InlineData(3, 0, "c")]
    [InlineData(3, 3, "b")]
    public void A_node_that_fails_to_catch_up_does_not_block_other_candidates(int failuresOfB, int failuresOfC, string next)
    {
        NodeInfo[] nodes = [.. ((string[])["a", "b", "c"]).Select(id => new NodeInfo(
            new Member { Id = id, Address = id, VoterName = $"{VoterName.Of(id)}" }, TimeSpan.Zero))];
        var failures = new Dictionary<string, FailedPromotion> { ["b"] = new(failuresOfB, ""), ["c"] = new(failuresOfC, "") };

        var planner = new VoterPlanner(["node-a"], nodes, "node-a", TimeSpan.FromMinutes(5)) { Failures = failures };
        Assert.Equal(next, planner.Plan()?.Node.Id);
    }
}
