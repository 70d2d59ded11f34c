using System.Diagnostics;
using System.Reflection;
using DotNext.Net.Cluster.Consensus.Raft;
using static JobNode.Tests.Raft.LogUnderTest;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>The faults of DotNext's log, and of how it uses any log. See <see cref="BareCluster"/>.</summary>
public sealed class LogFaultTests
{
    [Fact]
    public async Task A_late_message_truncates_acknowledged_entries()
    {
        await using var cluster = new BareCluster(2);
        BareNode sender = await cluster.StartAsync(0);
        BareNode follower = await cluster.StartAsync(1, new BareLog());
        await sender.SendEntriesAsync(1, [EntryOf(1), EntryOf(1), EntryOf(1)]);
        Assert.Equal(3, follower.Log.LastEntryIndex);

        await sender.SendEntriesAsync(1, [EntryOf(1)]);

        Assert.Equal(1, follower.Log.LastEntryIndex);
    }

    [Fact]
    public void Only_the_library_can_implement_its_log_interface() => Assert.Contains(
        typeof(IPersistentState).GetMethods(BindingFlags.NonPublic | BindingFlags.Instance),
        method => method is { IsAbstract: true, IsAssembly: true });

    [Fact]
    public async Task A_leader_sends_no_heartbeats_while_its_log_commits()
    {
        await using var cluster = new BareCluster(2);
        using var commit = new Gate();
        BareNode leader = await cluster.StartAsync(0, new BareLog { OnCommit = commit.PassAsync });
        await cluster.StartAsync(1);
        await leader.CampaignAsync();
        await commit.Reached;

        int sent = cluster.CountSent(BareCluster.AppendEntries, to: 1);

        await commit.AssertHoldsUpAsync(cluster.UntilSentAsync(BareCluster.AppendEntries, to: 1, sent + 1));
    }

    [Fact]
    public async Task A_follower_does_not_reply_while_its_disk_hangs()
    {
        await using var cluster = new BareCluster(2);
        using var disk = new Gate();
        BareNode sender = await cluster.StartAsync(0);
        await cluster.StartAsync(1, new BareLog { OnCommit = disk.PassAsync });
        Task writing = sender.SendEntriesAsync(1, [EntryOf(1)], commitIndex: 1);
        await disk.Reached;

        // Rejecting a message of an old term would need no disk.
        await disk.AssertHoldsUpAsync(sender.SendEntriesAsync(1, [], term: 0));
        await writing;
    }

    [Fact]
    public async Task Raft_stops_for_good_if_a_pre_vote_races_with_a_truncation()
    {
        await using var cluster = new BareCluster(2);
        using var read = new Gate();
        var log = new BareLog();
        BareNode sender = await cluster.StartAsync(0);
        BareNode candidate = await cluster.StartAsync(1, log);
        await sender.SendEntriesAsync(1, [EntryOf(1), EntryOf(1)]);
        log.OnRead = read.PassAsync;
        await candidate.CampaignAsync();
        await read.Reached;

        await sender.SendEntriesAsync(1, [EntryOf(2)], term: 2);
        read.Open();

        var error = await Assert.ThrowsAsync<UnreachableException>(() => candidate.Raft.WaitForLeadershipAsync());
        Assert.IsType<ArgumentOutOfRangeException>(error.InnerException);
    }
}
