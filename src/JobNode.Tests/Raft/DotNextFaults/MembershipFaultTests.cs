using System.Diagnostics;
using DotNext.Net;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Connections;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>The faults in how DotNext keeps and uses the list of voters. See <see cref="BareCluster"/>.</summary>
public sealed class MembershipFaultTests
{
    [Fact]
    public async Task A_member_is_identified_by_its_address()
    {
        await using var cluster = new BareCluster(1);
        BareNode node = await cluster.StartAsync(0);

        Assert.Equal(ClusterMemberId.FromEndPoint(new UriEndPoint(cluster.AddressOf(0))), node.To(0).Id);
    }

    [Fact]
    public async Task A_node_accepts_the_entries_of_another_cluster()
    {
        await using var cluster = new BareCluster(2);
        BareNode stranger = await cluster.StartAsync(0);
        BareNode node = await cluster.StartAsync(1, voters: [1]);

        await stranger.SendEntriesAsync(1, [LogUnderTest.EntryOf(1)], commitIndex: 1);

        Assert.Equal(1, node.Log.LastCommittedEntryIndex);
    }

    [Fact]
    public async Task A_node_votes_only_for_the_voters_in_its_own_list()
    {
        await using var cluster = new BareCluster(3);
        await cluster.StartAsync(0, voters: [0, 1]);
        BareNode known = await cluster.StartAsync(1);
        BareNode promoted = await cluster.StartAsync(2);

        Assert.False((await promoted.To(0).VoteAsync(1, 0, 0, default)).Value);
        Assert.True((await known.To(0).VoteAsync(1, 0, 0, default)).Value);
    }

    [Fact]
    public async Task A_follower_can_fall_two_configurations_behind_its_log()
    {
        await using var cluster = new BareCluster(4);
        BareNode sender = await cluster.StartAsync(0);
        BareNode follower = await cluster.StartAsync(1, new BareLog(), voters: [0, 1]);
        IRaftLogEntry[] promotions = [cluster.ConfigurationOf(0, 1, 2), cluster.ConfigurationOf(0, 1, 2, 3)];

        await sender.SendEntriesAsync(1, promotions);
        await BareCluster.OutlastElectionTimeoutAsync();
        Assert.Equal(2, follower.Log.LastEntryIndex);
        Assert.Equal(2, follower.Members.Count);

        await sender.SendEntriesAsync(1, promotions, commitIndex: 2);
        await Wait.UntilAsync(() => follower.Members.Count == 4, "the committed configuration is used");
    }

    [Fact]
    public async Task An_interrupted_save_of_the_configuration_counts_as_done()
    {
        await using var cluster = new BareCluster(2);
        BareNode node = await cluster.StartAsync(0);
        int calls = 0;
        node.Storage.ConfigurationChanged += (_, _) =>
        {
            calls++;
            throw new OperationCanceledException();
        };

        await Assert.ThrowsAsync<OperationCanceledException>(SaveAsync);

        Assert.False(await SaveAsync());
        Assert.Equal(1, calls);

        Task<bool> SaveAsync() => node.Storage.SaveConfigurationAsync(cluster.ConfigurationOf(0), 1).AsTask();
    }

    [Fact]
    public async Task A_configuration_is_adopted_only_some_time_after_it_is_saved()
    {
        await using var cluster = new BareCluster(2);
        using var adoption = new Gate();
        BareNode node = await cluster.StartAsync(0, voters: [0]);
        ((IPeerMesh)node.Raft).PeerDiscovered += (_, _) => adoption.Pass();

        Assert.True(await node.Storage.SaveConfigurationAsync(cluster.ConfigurationOf(0, 1), 1));
        await adoption.Reached;

        Assert.Single(node.Members);
    }

    [Fact]
    public async Task A_leader_ignores_the_higher_term_of_a_learner()
    {
        await using var cluster = new BareCluster(2);
        BareNode leader = await cluster.StartAsync(0, new BareLog(), voters: [0]);
        BareNode learner = await cluster.StartAsync(1, voters: [0]);
        CancellationToken leading = await leader.LeadAsync();
        long term = leader.Raft.Term;
        await learner.Log.UpdateTermAsync(term + 1, resetLastVote: true);

        Assert.False(await leader.Raft.AddMemberAsync(cluster.AddressOf(1)));
        await leader.Raft.ForceReplicationAsync();

        Assert.Equal(term, leader.Raft.Term);
        Assert.False(leading.IsCancellationRequested);
    }

    [Fact]
    public async Task Raft_stops_for_good_if_a_pre_vote_races_with_a_removal()
    {
        await using var cluster = new BareCluster(3);
        using var firstPreVote = new Gate();
        BareNode candidate = await cluster.StartAsync(0);
        int asked = 0;
        cluster.OnSend = message =>
        {
            asked = message.To;
            firstPreVote.Pass();
            return message.FailAsync();
        };
        await candidate.CampaignAsync();
        await firstPreVote.Reached;

        await candidate.Storage.SaveConfigurationAsync(cluster.ConfigurationOf(0, asked), 1);
        await Wait.UntilAsync(() => cluster.HasClosedLink, "the voter that is yet to be asked is removed");
        firstPreVote.Open();

        var error = await Assert.ThrowsAsync<UnreachableException>(() => candidate.Raft.WaitForLeadershipAsync());
        Assert.IsType<ObjectDisposedException>(error.InnerException);
    }
}
