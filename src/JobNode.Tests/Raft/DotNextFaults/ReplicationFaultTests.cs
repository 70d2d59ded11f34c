using DotNext.IO;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Raft;
using JobNode.Tests.Support;
using static JobNode.Tests.Raft.LogUnderTest;

namespace JobNode.Tests.Raft.DotNextFaults;

/// <summary>The faults in how DotNext sends entries and snapshots. See <see cref="BareCluster"/>.</summary>
[SystemTest]
public sealed class ReplicationFaultTests
{
    [Fact]
    public async Task Two_of_four_voters_commit_an_entry_if_a_third_installs_a_snapshot()
    {
        await using var cluster = new BareCluster(4);
        using var firstCommit = new Gate();
        var log = new BareLog { OnCommit = firstCommit.PassAsync };
        BareNode leader = await cluster.StartAsync(0, log);
        BareNode[] nodes = [leader, await cluster.StartAsync(1), await cluster.StartAsync(2), await cluster.StartAsync(3)];

        // Node 3 rejects the leader's first message, and misses the second, which has entry 1.
        cluster.OnSend = message => message is { To: 3, Bytes: > 0 } ? message.FailAsync() : Task.CompletedTask;
        await leader.CampaignAsync();
        await firstCommit.Reached;
        await cluster.UntilSentAsync(BareCluster.AppendEntries, to: 3, count: 2);

        // In the next round, node 1 gets entry 2, node 2 gets nothing, and node 3 gets a snapshot of entry 1.
        log.Snapshot = new EmptySnapshot(Index: 1, leader.Raft.Term);
        await log.AppendAsync(EntryOf(leader.Raft.Term));
        cluster.OnSend = message =>
            message is { Type: BareCluster.AppendEntries, To: 2 or 3 } ? message.HoldAsync() : Task.CompletedTask;
        firstCommit.Open();

        await Wait.UntilAsync(() => log.LastCommittedEntryIndex == 2, "entry 2 is committed");
        Assert.Equal([2, 2, 1, 1], nodes.Select(node => node.Log.LastEntryIndex));
    }

    [Fact]
    public async Task A_slow_voter_stops_the_heartbeats_to_one_that_lags()
    {
        await using var cluster = new BareCluster(3);
        using var slowLink = new Gate();
        BareNode leader = await cluster.StartAsync(0);
        await cluster.StartAsync(1);
        await cluster.StartAsync(2);
        cluster.OnSend = message =>
            message is { Type: BareCluster.AppendEntries, To: 2 } ? slowLink.PassAsync(message.Token) : Task.CompletedTask;

        // Node 1 rejects the first message, because it lacks the entry with which the term begins.
        await leader.CampaignAsync();
        await slowLink.Reached;

        await slowLink.AssertHoldsUpAsync(cluster.UntilSentAsync(BareCluster.AppendEntries, to: 1, count: 2));
    }

    [Fact]
    public async Task A_leader_does_not_check_its_quorum_while_a_message_is_in_flight()
    {
        await using var cluster = new BareCluster(2);
        using var link = new Gate();
        BareNode leader = await cluster.StartAsync(0);
        await cluster.StartAsync(1);
        CancellationToken leading = await leader.LeadAsync();

        cluster.OnSend = message => link.PassAsync(message.Token);
        await link.Reached;
        await BareCluster.OutlastElectionTimeoutAsync();

        Assert.False(leading.IsCancellationRequested);
    }

    [Fact]
    public async Task An_entry_is_sent_although_the_voter_got_it_another_way()
    {
        const int EntryBytes = 10_000;
        await using var cluster = new BareCluster(2);
        using var firstCommit = new Gate();
        BareNode leader = await cluster.StartAsync(0, new BareLog { OnCommit = firstCommit.PassAsync });
        BareNode follower = await cluster.StartAsync(1, new BareLog());
        await leader.CampaignAsync();
        await firstCommit.Reached;

        BinaryLogEntry entry = EntryOf(leader.Raft.Term, EntryBytes);
        await follower.Log.AppendAsync(entry);
        long index = await leader.Log.AppendAsync(entry);
        firstCommit.Open();

        await leader.Log.WaitForApplyAsync(index);
        Assert.Contains(cluster.Sent, message => message.Bytes >= EntryBytes);
    }

    [Fact]
    public async Task Votes_and_snapshots_have_the_same_timeout()
    {
        await using var cluster = new BareCluster(2) { OnSend = message => message.HoldAsync() };
        BareNode sender = await cluster.StartAsync(0, configure: raft => raft.RpcTimeout = TimeSpan.FromMilliseconds(10));
        var snapshot = new EmptySnapshot(Index: 1, Term: 1);
        using var testTimeout = new CancellationTokenSource(TimeSpan.FromMinutes(2));

        await Assert.ThrowsAsync<MemberUnavailableException>(() => sender.To(1).VoteAsync(1, 0, 0, testTimeout.Token));
        await Assert.ThrowsAsync<MemberUnavailableException>(
            () => sender.To(1).InstallSnapshotAsync(1, snapshot, 1, IDataTransferObject.Empty, 0, testTimeout.Token));
    }

    [Fact]
    public async Task Half_a_message_blocks_its_receiver_without_a_timeout()
    {
        await using var cluster = new BareCluster(2);
        using var secondHalf = new Gate();
        BareNode sender = await cluster.StartAsync(0);
        BareNode receiver = await cluster.StartAsync(1, new BareLog(), configure: raft =>
        {
            raft.RequestTimeout = TimeSpan.FromMilliseconds(RaftSettings.MinElectionMs);
            raft.RpcTimeout = raft.RequestTimeout;
        });
        Task sending = sender.SendEntriesAsync(1, [new StalledEntry(secondHalf)]);
        await Wait.UntilAsync(() => receiver.Raft.Term == 1, "the first half arrives");

        await secondHalf.AssertHoldsUpAsync(sender.SendEntriesAsync(1, [], term: 2));
        await sending;
    }

    private sealed record EmptySnapshot(long Index, long Term) : ISnapshot
    {
        public long? Length => 0;

        public bool IsReusable => true;

        public ValueTask WriteToAsync<TWriter>(TWriter writer, CancellationToken token)
            where TWriter : IAsyncBinaryWriter => ValueTask.CompletedTask;
    }

    /// <summary>An entry whose sender stops halfway. Each half is too large for the sender's buffer.</summary>
    private sealed class StalledEntry(Gate secondHalf) : IRaftLogEntry
    {
        private readonly byte[] _half = new byte[100_000];

        public long Term => 1;

        public long? Length => 2 * _half.Length;

        public bool IsReusable => true;

        public async ValueTask WriteToAsync<TWriter>(TWriter writer, CancellationToken token)
            where TWriter : IAsyncBinaryWriter
        {
            await writer.Invoke(_half, token);
            await secondHalf.PassAsync(token);
            await writer.Invoke(_half, token);
        }
    }
}
