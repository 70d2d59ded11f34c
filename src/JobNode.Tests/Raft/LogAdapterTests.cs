using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Proposing;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft;

/// <summary>Tests what raft requires of a log.</summary>
public sealed class LogAdapterTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    private string DataPath => Path.Combine(_root, "node");

    [Fact]
    public async Task Entries_are_in_the_files_before_they_are_acknowledged_to_the_leader()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        for (int index = 1; index <= 20; index++)
        {
            await log.AppendAsync(index, 1);

            string copy = Path.Combine(_root, $"copy{index}");
            ClusterUnderTest.CopyDirectory(DataPath, copy);
            await using LogUnderTest reopened = await LogUnderTest.OpenAsync(copy);
            Assert.Equal(index, reopened.Log.LastIndex);
        }
    }

    [Fact]
    public async Task A_restart_applies_only_the_committed_entries_without_waiting_for_a_leader()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath))
        {
            await log.AppendAsync(1, 1, 1, 1);
            await log.CommitAsync(2);
            await log.AppendAsync(4, 1);
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal((4, 2), (reopened.Log.LastIndex, reopened.Jobs.AppliedIndex));
    }

    [Fact]
    public async Task A_late_message_does_not_truncate_later_entries()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.AppendAsync(1, 1, 1, 1, 1);

        await log.AppendAsync(1, 1, 1);

        Assert.Equal(4, log.Log.LastIndex);
    }

    [Fact]
    public async Task A_new_leader_truncates_conflicting_entries()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath))
        {
            await log.AppendAsync(1, 1, 1, 1, 1);
            await log.AppendAsync(2, 1, 2);
            Assert.Equal([1, 1, 2], await log.ReadTermsAsync());
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal([1, 1, 2], await reopened.ReadTermsAsync());
    }

    [Fact]
    public async Task An_entry_that_conflicts_with_a_committed_one_fails_the_log()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.AppendAsync(1, 1, 1);
        await log.CommitAsync(2);

        LogFailedException error = await Assert.ThrowsAsync<LogFailedException>(() => log.AppendAsync(2, 2));

        Assert.StartsWith("a leader sent entry 2 of term 2, but the one of term 1 is committed here", error.Message);
        Assert.IsType<ForkedLogException>(log.Log.Failure);
    }

    /// <summary>If a DotNext upgrade adds an interface member, the unused base log would silently implement it.</summary>
    [Fact]
    public void The_unused_base_log_implements_only_the_listed_members()
    {
        IEnumerable<string> inherited =
            from type in typeof(LogAdapter).GetInterfaces()
            where type.IsAssignableTo(typeof(IAuditTrail)) || type == typeof(IPersistentState)
            from method in typeof(LogAdapter).GetInterfaceMap(type).TargetMethods
            where method.DeclaringType == typeof(WriteAheadLog)
            select method.Name.Split('.')[^1];

        Assert.Equal(
            ["get_ConfigurationStorage", "get_Version", "set_ConfigurationStorage"], inherited.Distinct().Order());
    }

    [Fact]
    public async Task A_late_message_from_before_a_commit_changes_nothing()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.AppendAsync(1, 1, 1, 2);
        await log.CommitAsync(2);

        await log.AppendAsync(1, 1);

        Assert.Equal([1, 1, 2], await log.ReadTermsAsync());
    }

    [Fact]
    public async Task A_deposed_leader_appends_nothing_in_the_new_term()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.Raft.IncrementTermAsync(LogUnderTest.Node(1));
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = 1 });
        await log.Raft.AppendAsync(LogUnderTest.EntryOf(term: 1));

        // The new leader's first message raises the term while this node still has a proposal pending.
        await log.Raft.UpdateTermAsync(2, resetLastVote: true);
        foreach (long term in (long[])[1, 2])
        {
            await Assert.ThrowsAsync<LeaderLostException>(async () => await log.Raft.AppendAsync(LogUnderTest.EntryOf(term)));
        }

        Assert.Equal(2, log.Log.LastIndex);
    }

    [Fact]
    public async Task Compaction_deletes_old_segments_but_keeps_the_vote()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath, bytesPerFile: 2000, entriesPerSnapshot: 80))
        {
            Assert.True(log.Raft.IsVotedFor(LogUnderTest.Node(2)));
            Assert.Equal(1, await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)));
            for (int index = 1; index <= 100; index++)
            {
                await log.AppendAsync(index, 1);
            }

            await log.CommitAsync(90);
            await Wait.UntilAsync(() => log.Jobs.Snapshot is not null, "there is a snapshot");
            await log.CommitAsync(91);
            await Wait.UntilAsync(
                () => Directory.GetFiles(log.Folder.Journal, "*.journal").Length < 5, "old segments are deleted");
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal((100, 91), (reopened.Log.LastIndex, reopened.Log.CommitIndex));
        Assert.Equal(1, reopened.Raft.Term);
        Assert.True(reopened.Raft.IsVotedFor(LogUnderTest.Node(1)));
        Assert.False(reopened.Raft.IsVotedFor(LogUnderTest.Node(2)));
    }

    [Fact]
    public async Task A_snapshot_from_the_leader_replaces_a_conflicting_log()
    {
        await using LogUnderTest leader = await LogUnderTest.OpenAsync(Path.Combine(_root, "leader"), entriesPerSnapshot: 5);
        await leader.AppendAsync(1, 1, 1, 3, 3, 3);
        await leader.CommitAsync(5);
        await Wait.UntilAsync(() => leader.Jobs.Snapshot is not null, "there is a snapshot");
        SnapshotFile snapshot = leader.Jobs.Snapshot!;

        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath))
        {
            await log.AppendAsync(1, 1, 1, 2, 2, 2, 2, 2);
            await log.Raft.AppendAsync(snapshot, snapshot.Index);
            Assert.Equal((5, 5), (log.Log.LastIndex, log.Log.CommitIndex));
            await log.AppendAsync(6, 3, 3);
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal((7, 5), (reopened.Log.LastIndex, reopened.Log.CommitIndex));
    }

    [Theory]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, true, false, HeartbeatResult.ReplicatedWithLeaderTerm)]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, false, false, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, true, true, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.Rejected, false, true, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.Rejected, true, false, HeartbeatResult.Rejected)]
    public void A_partially_replicated_voter_does_not_count_toward_the_quorum(
        HeartbeatResult reply, bool isComplete, bool isSnapshot, HeartbeatResult counted)
    {
        var sent = new Result<ReplicationStatus> { Term = 1, Value = new() { Result = reply, LastIndex = 3 } };
        Assert.Equal(counted, CatchUpSender.Correct(sent, isComplete, isSnapshot, term: 1).Value.Result);
    }

    [Fact]
    public async Task A_configuration_entry_is_rejected_until_the_previous_one_is_committed()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)) });
        long first = log.Log.Append(1, [], proposed: null, isConfiguration: true);

        Assert.Throws<InvalidOperationException>(() => log.Log.Append(1, [], proposed: null, isConfiguration: true));

        await log.CommitAsync(first);
        Assert.Equal(first + 1, log.Log.Append(1, [], proposed: null, isConfiguration: true));
    }

    [Fact]
    public async Task A_follower_applies_a_configuration_entry_before_it_accepts_the_next()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        var change = new JournalEntry(index: 0, term: 1, isConfiguration: true, []);

        await log.Raft.AppendAsync(new LogEntryProducer<JournalEntry>([change, change]), startIndex: 1, skipCommitted: true);

        Assert.Equal((2, 1), (log.Log.LastIndex, log.Log.AppliedIndex));
    }

    [Fact]
    public async Task A_truncated_entry_reads_as_term_zero()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        await log.AppendAsync(1, 1, 1, 1);
        await log.AppendAsync(2, 2);
        Assert.Equal([0], await log.Raft.ReadAsync(new LogUnderTest.Terms(), 3, 3));
    }

    [Fact]
    public async Task A_canceled_wait_never_resumes_on_the_canceling_thread()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        using var cancellation = new CancellationTokenSource();
        Task<Thread> waiting = WaitAsync();
        var canceller = new Thread(cancellation.Cancel);
        canceller.Start();
        Assert.NotSame(canceller, await waiting);

        async Task<Thread> WaitAsync()
        {
            var error = await Assert.ThrowsAnyAsync<OperationCanceledException>(
                async () => await log.Raft.WaitForApplyAsync(1, cancellation.Token));
            Assert.Equal(cancellation.Token, error.CancellationToken);
            return Thread.CurrentThread;
        }
    }

    [Fact]
    public async Task Data_of_another_node_is_rejected()
    {
        await using (await LogUnderTest.OpenAsync(DataPath))
        {
            // Creates the journal.
        }

        File.Delete(Path.Combine(DataPath, "node-id"));
        var error = await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(DataPath));
        Assert.Contains("belongs to another node", error.Message, StringComparison.Ordinal);
    }

    public void Dispose() => _root.Dispose();
}
