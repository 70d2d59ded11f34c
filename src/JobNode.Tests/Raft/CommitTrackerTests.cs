using JobNode.Jobs;
using JobNode.Raft;
using JobNode.Storage;

namespace JobNode.Tests.Raft;

public sealed class CommitTrackerTests
{
    private readonly LogTail _entries = new();
    private readonly CommitTracker _commitment;

    public CommitTrackerTests()
    {
        _commitment = new CommitTracker(_entries);
        _commitment.Open(snapshotIndex: 0, commitIndex: 0);
    }

    [Fact]
    public void A_majority_commits_what_the_third_of_five_voters_has_stored()
    {
        Add(1, 1, 1, 1);

        Count(term: 1, ("b", 4), ("c", 2), ("d", 1));

        Assert.Equal(2, _commitment.CommitIndex);
    }

    [Fact]
    public void Entries_of_earlier_terms_are_only_committed_with_one_of_this_term()
    {
        Add(1, 1, 2);

        Count(term: 2, ("b", 2), ("c", 2));
        Assert.Equal(0, _commitment.CommitIndex);

        Count(term: 2, ("b", 3), ("c", 3));
        Assert.Equal(3, _commitment.CommitIndex);
    }

    [Fact]
    public void What_this_node_has_not_on_disk_yet_is_not_committed()
    {
        Add(1, 1, 1);
        _commitment.SetQuorumIndex(3);

        Assert.Equal(2, _commitment.Advance(syncedOffset: 2));
        Assert.Equal(1, _commitment.Advance(syncedOffset: 3));
    }

    [Fact]
    public void While_the_voters_change_the_leader_does_not_count()
    {
        Add(1);
        Add(new JournalEntry(2, 1, isConfiguration: true, []));

        Count(term: 1, ("b", 2), ("c", 2), ("d", 2), ("e", 2));
        Assert.Equal(0, _commitment.CommitIndex);

        _commitment.SetQuorumIndex(2);
        _commitment.Advance(syncedOffset: 2);
        _commitment.AppliedIndex = 2;
        Add(1);
        Count(term: 1, ("b", 3), ("c", 3));
        Assert.Equal(3, _commitment.CommitIndex);
    }

    [Fact]
    public void A_committed_entry_is_never_replaced()
    {
        Add(1, 1);
        _commitment.SetQuorumIndex(2);
        _commitment.Advance(syncedOffset: 2);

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
        _commitment.Add(entry);
        _entries.Add(entry);
    }

    private void Count(long term, params (string Voter, long Index)[] stored)
    {
        _commitment.CountQuorum(
            term, ["a", "b", "c", "d", "e"], "a", (_, voter) => stored.FirstOrDefault(other => other.Voter == voter).Index);
        _commitment.Advance(syncedOffset: long.MaxValue);
    }
}
