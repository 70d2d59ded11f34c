using System.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>The faults of DotNext's elections and changes of leadership. See <see cref="BareCluster"/>.</summary>
public sealed class ElectionFaultTests
{
    private const int HourMs = 3_600_000;

    [Fact]
    public async Task A_sole_voter_leads_in_its_old_term()
    {
        await using var cluster = new BareCluster(1);
        IPersistentState log = new ConsensusOnlyState();
        await log.UpdateTermAsync(7, resetLastVote: true);

        BareNode node = await cluster.StartAsync(0, log, configure: raft => raft.Standby = false);

        await node.Raft.WaitForLeadershipAsync();
        Assert.Equal(7, node.Raft.Term);
    }

    [Fact]
    public async Task A_sole_voter_that_gains_a_member_as_it_starts_never_leads()
    {
        await using var cluster = new BareCluster(2);
        await cluster.StartAsync(1);
        using var becomingLeader = new Gate();
        BareNode? sole = null;
        Task starting = Task.Run(
            () => cluster.StartAsync(0, voters: [0], configure: raft => raft.Standby = false, beforeStart: Hold));
        await becomingLeader.Reached;

        await sole!.Storage.SaveConfigurationAsync(cluster.ConfigurationOf(0, 1), configurationVersion: 1);
        await Wait.UntilAsync(() => sole.Members.Count == 2, "it has adopted the second member");
        becomingLeader.Open();
        await starting;
        await BareCluster.OutlastElectionTimeoutAsync();

        Assert.Empty(cluster.Sent);

        void Hold(BareNode node)
        {
            sole = node;
            node.Raft.LeaderChanged += (_, _) => becomingLeader.Pass();
        }
    }

    [Fact]
    public async Task A_candidate_two_terms_behind_never_learns_the_term()
    {
        await using var cluster = new BareCluster(2);
        BareNode candidate = await cluster.StartAsync(0);
        BareNode voter = await cluster.StartAsync(1);
        await voter.Log.UpdateTermAsync(2, resetLastVote: true);

        await candidate.CampaignAsync();
        await cluster.UntilSentAsync(RaftHeaders.PreVote, to: 1, count: 3);
        Assert.Equal(0, candidate.Raft.Term);

        // One term behind, it wins.
        await candidate.Log.UpdateTermAsync(1, resetLastVote: true);
        await candidate.Raft.WaitForLeadershipAsync();
    }

    [Fact]
    public async Task The_leadership_token_throws_after_a_failed_step_down()
    {
        await using var cluster = new BareCluster(2);
        BareNode leader = await cluster.StartAsync(0, new LogWithoutNewTerms());
        BareNode voter = await cluster.StartAsync(1);
        await leader.LeadAsync();

        await voter.Log.UpdateTermAsync(leader.Raft.Term + 1, resetLastVote: true);

        await Wait.UntilAsync(
            () => Record.Exception(() => leader.Raft.LeadershipToken) is UnreachableException { InnerException: IOException },
            "the token throws");
    }

    [Fact]
    public async Task The_election_timeout_is_read_only_at_startup()
    {
        await using var cluster = new BareCluster(1);
        int timeoutMs = 1000;
        BareNode node = await cluster.StartAsync(0, configure: raft =>
        {
            raft.LowerElectionTimeout = timeoutMs;
            raft.UpperElectionTimeout = timeoutMs;
            raft.Metadata["timeout"] = $"{timeoutMs}";
        });

        timeoutMs = 2000;
        node.ReloadOptions();

        Assert.Equal("2000", (await node.To(0).GetMetadataAsync())["timeout"]);
        Assert.Equal(1000, node.Raft.ElectionTimeout.TotalMilliseconds);
    }

    [Fact]
    public async Task A_follower_keeps_the_election_timeout_that_it_began_with()
    {
        await using var cluster = new BareCluster(2);
        BareNode follower = await cluster.StartAsync(0, configure: raft =>
        {
            raft.LowerElectionTimeout = HourMs;
            raft.UpperElectionTimeout = HourMs;
        });
        BareNode sender = await cluster.StartAsync(1);
        await follower.CampaignAsync();

        // The two bounds fall one after the other.
        var timeout = new AdaptiveElectionTimeout();
        timeout.Adapt(follower.Raft, writeLatency: TimeSpan.Zero);
        timeout.Adapt(follower.Raft, writeLatency: TimeSpan.Zero);
        Assert.InRange(follower.Raft.ElectionTimeout.TotalMilliseconds, 0, RaftSettings.MaxElectionMs);
        await sender.SendEntriesAsync(0, []);
        await BareCluster.OutlastElectionTimeoutAsync();

        Assert.Equal(0, cluster.CountSent(RaftHeaders.PreVote, to: 1));
    }

    [Fact]
    public async Task Cancellation_callbacks_run_under_the_lock()
    {
        await using var cluster = new BareCluster(2);
        using var callback = new Gate();
        BareNode leader = await cluster.StartAsync(0);
        BareNode successor = await cluster.StartAsync(1);
        CancellationToken leading = await leader.LeadAsync();
        leading.Register(callback.Pass);

        Task resigning = Task.Run(async () => await leader.Raft.ResignAsync());
        await callback.Reached;

        await callback.AssertHoldsUpAsync(successor.SendEntriesAsync(0, [], leader.Raft.Term + 1));
        await resigning;
    }

    [Fact]
    public async Task A_follower_that_resigns_deposes_the_leader()
    {
        await using var cluster = new BareCluster(2);
        BareNode leader = await cluster.StartAsync(0);
        BareNode follower = await cluster.StartAsync(1);
        CancellationToken leading = await leader.LeadAsync();

        // On a busy machine, a follower forgets its leader between two heartbeats.
        await Wait.UntilAsync(async () => await follower.Raft.ResignAsync(), () => "a node resigns");

        Assert.True(leading.IsCancellationRequested);
    }

    [Fact]
    public async Task A_leader_on_standby_is_still_reported_as_the_leader()
    {
        await using var cluster = new BareCluster(1);
        BareNode node = await cluster.StartAsync(0);
        CancellationToken leading = await node.LeadAsync();

        await node.Raft.EnableStandbyModeAsync();

        Assert.True(leading.IsCancellationRequested);
        Assert.True(node.To(0).IsLeader);
    }

    [Fact]
    public async Task The_read_barrier_spins_once_leadership_is_lost()
    {
        await using var cluster = new BareCluster(1);
        BareNode node = await cluster.StartAsync(0);
        await node.LeadAsync();
        await node.Raft.EnableStandbyModeAsync();
        using var timeout = new CancellationTokenSource(millisecondsDelay: 100);

        Task barrier = node.Raft.ApplyReadBarrierAsync(ReadBarrierType.Strong, timeout.Token).AsTask();

        // A barrier that waited would have returned its task before the timeout.
        Assert.True(barrier.IsCanceled);
    }

    /// <summary>It can begin a term of its own, but cannot store another node's.</summary>
    private sealed class LogWithoutNewTerms : BareLog, IPersistentState
    {
        ValueTask IPersistentState.UpdateTermAsync(long term, bool resetLastVote, CancellationToken token) =>
            ValueTask.FromException(new IOException("the disk has failed"));
    }
}
