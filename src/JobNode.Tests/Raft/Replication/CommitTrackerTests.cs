using JobNode.Jobs;
using JobNode.Raft.Replication;
using JobNode.Storage;

namespace JobNode.Tests.Raft.Replication;

public sealed class CommitTrackerTests
{
    private readonly LogTail _entries = new();
    private readonly CommitTracker _tracker;

    public CommitTrackerTests()
    {
        _tracker = new CommitTracker(_entries);
        _tracker.Open(snapshotIndex: 0, commitIndex: 0);
    }

    [Fact]
    public void The_commit_index_is_the_median_of_five_match_indexes()
    {
        Add(1, 1, 1, 1);

        Count(term: 1, ("b", 4), ("c", 2), ("d", 1));

        Assert.Equal(2, _tracker.CommitIndex);
    }

    [Fact]
    public void Entries_of_earlier_terms_are_only_committed_with_one_of_this_term()
    {
        Add(1, 1, 2);

        Count(term: 2, ("b", 2), ("c", 2));
        Assert.Equal(0, _tracker.CommitIndex);

        Count(term: 2, ("b", 3), ("c", 3));
        Assert.Equal(3, _tracker.CommitIndex);
    }

    [Fact]
    public void An_entry_is_not_committed_until_it_is_durable_locally()
    {
        Add(1, 1, 1);
        _tracker.SetQuorumIndex(3);

        Assert.Equal(2, _tracker.Advance(syncedOffset: 2));
        Assert.Equal(1, _tracker.Advance(syncedOffset: 3));
    }

    [Fact]
    public void Match_indexes_are_ignored_while_a_configuration_entry_is_pending()
    {
        Add(1);
        Add(new JournalEntry(2, 1, isConfiguration: true, []));

        Count(term: 1, ("b", 2), ("c", 2), ("d", 2), ("e", 2));
        Assert.Equal(0, _tracker.CommitIndex);

        _tracker.SetQuorumIndex(2);
        _tracker.Advance(syncedOffset: 2);
        _tracker.AppliedIndex = 2;
        Add(1);
        Count(term: 1, ("b", 3), ("c", 3));
        Assert.Equal(3, _tracker.CommitIndex);
    }

    [Fact]
    public void A_committed_entry_is_never_replaced()
    {
        Add(1, 1);
        _tracker.SetQuorumIndex(2);
        _tracker.Advance(syncedOffset: 2);

        Assert.Throws<InvariantException>(() => Add(new JournalEntry(2, 2, isConfiguration: false, [])));
    }

    private void Add(params long[] terms)
    {
        foreach (long term in terms)
        {
            Add(new JournalEntry(_entries.LastIndex + 1, term, isConfiguration: false, []));
        }
    }

    private void Add(JournalEntry entry)
    {
        entry.Offset = entry.Index;
        _tracker.Add(entry);
        _entries.Add(entry);
    }

    private void Count(long term, params (string Voter, long Index)[] matchIndexes)
    {
        _tracker.CountQuorum(
            term, ["a", "b", "c", "d", "e"], "a",
            (_, voter) => matchIndexes.FirstOrDefault(other => other.Voter == voter).Index);
        _tracker.Advance(syncedOffset: long.MaxValue);
    }
}
