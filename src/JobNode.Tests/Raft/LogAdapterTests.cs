using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Raft;

/// <summary>Tests what raft requires of a log.</summary>
public sealed class LogAdapterTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;

    private string Folder => Path.Combine(_root, "node");

    [Fact]
    public async Task Entries_acknowledged_to_the_leader_survive_a_power_failure()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        for (int index = 1; index <= 20; index++)
        {
            await log.AppendAsync(index, 1);

            string copy = Path.Combine(_root, $"copy{index}");
            ClusterUnderTest.CopyFolder(Folder, copy);
            await using LogUnderTest afterwards = await LogUnderTest.OpenAsync(copy);
            Assert.Equal(index, afterwards.Log.LastIndex);
        }
    }

    [Fact]
    public async Task After_a_restart_the_jobs_are_known_without_a_leader_but_not_what_may_be_replaced()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(Folder))
        {
            await log.AppendAsync(1, 1, 1, 1);
            await log.CommitAsync(2);
            await log.AppendAsync(4, 1);
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(Folder);
        Assert.Equal((4, 2), (reopened.Log.LastIndex, reopened.Jobs.AppliedIndex));
    }

    [Fact]
    public async Task A_late_message_does_not_truncate_later_entries()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.AppendAsync(1, 1, 1, 1, 1);

        await log.AppendAsync(1, 1, 1);

        Assert.Equal(4, log.Log.LastIndex);
    }

    [Fact]
    public async Task A_new_leader_replaces_what_an_old_one_left()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(Folder))
        {
            await log.AppendAsync(1, 1, 1, 1, 1);
            await log.AppendAsync(2, 1, 2);
            Assert.Equal([1, 1, 2], await log.ReadTermsAsync());
        }

        await using LogUnderTest afterwards = await LogUnderTest.OpenAsync(Folder);
        Assert.Equal([1, 1, 2], await afterwards.ReadTermsAsync());
    }

    [Fact]
    public async Task An_entry_that_contradicts_a_committed_one_stops_the_node()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.AppendAsync(1, 1, 1);
        await log.CommitAsync(2);

        LogFailedException error = await Assert.ThrowsAsync<LogFailedException>(() => log.AppendAsync(2, 2));

        Assert.Equal("a leader sent entry 2 of term 2, but the one of term 1 is committed here", error.Message);
        Assert.NotNull(log.Log.Failure);
    }

    /// <summary>A later DotNext may ask the log for something new, and would get it from the unused log of the base.</summary>
    [Fact]
    public void The_unused_log_of_the_base_only_answers_what_is_listed_here()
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
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.AppendAsync(1, 1, 1, 2);
        await log.CommitAsync(2);

        await log.AppendAsync(1, 1);

        Assert.Equal([1, 1, 2], await log.ReadTermsAsync());
    }

    [Fact]
    public async Task A_replaced_leader_writes_nothing_in_the_new_term()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.Raft.IncrementTermAsync(LogUnderTest.Node(1));
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = 1 });
        await log.Raft.AppendAsync(LogUnderTest.EntryOf(term: 1));

        // The new leader's first message announces its term, while this node's last proposal is still pending.
        await log.Raft.UpdateTermAsync(2, resetLastVote: true);
        foreach (long term in (long[])[1, 2])
        {
            await Assert.ThrowsAsync<LeaderLostException>(async () => await log.Raft.AppendAsync(LogUnderTest.EntryOf(term)));
        }

        Assert.Equal(2, log.Log.LastIndex);
    }

    [Fact]
    public async Task A_snapshot_makes_old_files_unnecessary_but_the_vote_is_remembered()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(Folder, bytesPerFile: 2000, entriesPerSnapshot: 80))
        {
            Assert.True(log.Raft.IsVotedFor(LogUnderTest.Node(2)));
            Assert.Equal(1, await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)));
            for (int index = 1; index <= 100; index++)
            {
                await log.AppendAsync(index, 1);
            }

            await log.CommitAsync(90);
            await ClusterUnderTest.UntilAsync(() => log.Jobs.Snapshot is not null, "there is a snapshot");
            await log.CommitAsync(91);
            await ClusterUnderTest.UntilAsync(
                () => Directory.GetFiles(log.Folder.Journal, "*.journal").Length < 5, "old files are deleted");
        }

        await using LogUnderTest afterwards = await LogUnderTest.OpenAsync(Folder);
        Assert.Equal((100, 91), (afterwards.Log.LastIndex, afterwards.Log.CommitIndex));
        Assert.Equal(1, afterwards.Raft.Term);
        Assert.True(afterwards.Raft.IsVotedFor(LogUnderTest.Node(1)));
        Assert.False(afterwards.Raft.IsVotedFor(LogUnderTest.Node(2)));
    }

    [Fact]
    public async Task A_snapshot_from_the_leader_replaces_a_log_that_does_not_belong_to_it()
    {
        await using LogUnderTest leader = await LogUnderTest.OpenAsync(Path.Combine(_root, "leader"), entriesPerSnapshot: 5);
        await leader.AppendAsync(1, 1, 1, 3, 3, 3);
        await leader.CommitAsync(5);
        await ClusterUnderTest.UntilAsync(() => leader.Jobs.Snapshot is not null, "there is a snapshot");
        SnapshotFile snapshot = leader.Jobs.Snapshot!;

        await using (LogUnderTest log = await LogUnderTest.OpenAsync(Folder))
        {
            await log.AppendAsync(1, 1, 1, 2, 2, 2, 2, 2);
            await log.Raft.AppendAsync(snapshot, snapshot.Index);
            Assert.Equal((5, 5), (log.Log.LastIndex, log.Log.CommitIndex));
            await log.AppendAsync(6, 3, 3);
        }

        await using LogUnderTest afterwards = await LogUnderTest.OpenAsync(Folder);
        Assert.Equal((7, 5), (afterwards.Log.LastIndex, afterwards.Log.CommitIndex));
    }

    [Theory]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, true, false, HeartbeatResult.ReplicatedWithLeaderTerm)]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, false, false, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.ReplicatedWithLeaderTerm, true, true, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.Rejected, false, true, HeartbeatResult.Replicated)]
    [InlineData(HeartbeatResult.Rejected, true, false, HeartbeatResult.Rejected)]
    public void A_voter_that_got_only_a_part_of_the_entries_does_not_count_for_the_majority(
        HeartbeatResult answer, bool isComplete, bool isSnapshot, HeartbeatResult counted)
    {
        var sent = new Result<ReplicationStatus> { Term = 1, Value = new() { Result = answer, LastIndex = 3 } };
        Assert.Equal(counted, CatchUpSender.Correct(sent, isComplete, isSnapshot, term: 1).Value.Result);
    }

    [Fact]
    public async Task A_change_of_the_voters_is_refused_until_the_last_one_is_committed()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.Raft.AppendAsync(new EmptyLogEntry { Term = await log.Raft.IncrementTermAsync(LogUnderTest.Node(1)) });
        long first = log.Log.Append(1, [], proposed: null, isConfiguration: true);

        Assert.Throws<InvalidOperationException>(() => log.Log.Append(1, [], proposed: null, isConfiguration: true));

        await log.CommitAsync(first);
        Assert.Equal(first + 1, log.Log.Append(1, [], proposed: null, isConfiguration: true));
    }

    [Fact]
    public async Task An_entry_that_was_just_removed_has_no_term()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        await log.AppendAsync(1, 1, 1, 1);
        await log.AppendAsync(2, 2);
        Assert.Equal([0], await log.Raft.ReadAsync(new LogUnderTest.Terms(), 3, 3));
    }

    [Fact]
    public async Task What_waits_for_an_entry_never_goes_on_within_the_call_that_cancels_it()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
        using var end = new CancellationTokenSource();
        Task<Thread> waiting = WaitAsync();
        var canceller = new Thread(end.Cancel);
        canceller.Start();
        Assert.NotSame(canceller, await waiting);

        async Task<Thread> WaitAsync()
        {
            var error = await Assert.ThrowsAnyAsync<OperationCanceledException>(
                async () => await log.Raft.WaitForApplyAsync(1, end.Token));
            Assert.Equal(end.Token, error.CancellationToken);
            return Thread.CurrentThread;
        }
    }

    [Fact]
    public async Task Data_of_another_node_is_refused()
    {
        await using (await LogUnderTest.OpenAsync(Folder))
        {
            // Creates the journal.
        }

        File.Delete(Path.Combine(Folder, "node-id"));
        var error = await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(Folder));
        Assert.Contains("belongs to another node", error.Message, StringComparison.Ordinal);
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);
}
