using JobNode.Jobs;
using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>Decides which entries of this voter's log are committed. Not synchronized.</summary>
/// <remarks>
/// An entry is committed once a majority of the voters has stored it, or a later one of the same leader. There are two ways to
/// know:
/// <list type="bullet">
/// <item>DotNext counts the answers to its own messages (<see cref="SetQuorumIndex"/>). Those bring voters up to date that lack earlier
/// entries, and change the voters.</item>
/// <item>The leader counts who has stored the new entries of its own term, which it sends directly (<see cref="CountQuorum"/>). All
/// entries of a term come from its only leader. So if two voters have entries with the same index and term, they have the same
/// log up to there. A voter changes its term before it votes for somebody else, so no vote misses an entry that it has
/// confirmed.</item>
/// </list>
/// </remarks>
internal sealed class CommitTracker(LogTail entries)
{
    private long _quorumIndex;
    private long _lastConfigurationIndex;

    /// <summary>The last committed entry, which is also on this node's disk. It never changes any more, nor do those before
    /// it.</summary>
    public long CommitIndex { get; private set; }

    /// <summary>The last entry that is in the state.</summary>
    public long AppliedIndex { get; set; }

    /// <summary>Begins with what is on disk.</summary>
    /// <param name="snapshotIndex">The last entry in the state.</param>
    /// <param name="commitIndex">The last entry that was surely committed.</param>
    public void Open(long snapshotIndex, long commitIndex)
    {
        ResetTo(snapshotIndex);
        AppliedIndex = snapshotIndex;
        if (entries.FindConfiguration(entries.LastIndex) is { } last)
        {
            // Leaders commit each change of the voters before the next one.
            _lastConfigurationIndex = last.Index;
            SetQuorumIndex(entries.FindConfiguration(last.Index - 1)?.Index ?? 0);
        }

        SetQuorumIndex(commitIndex);
    }

    /// <summary>Goes on after a snapshot of the leader.</summary>
    public void ResetTo(long snapshotIndex) => _quorumIndex = CommitIndex = snapshotIndex;

    /// <summary>Notes a new entry. It may replace one that was not committed.</summary>
    public void Add(JournalEntry entry)
    {
        Invariant.That(entry.Index > CommitIndex, "a committed entry is never replaced");
        _quorumIndex = Math.Min(_quorumIndex, entry.Index - 1);
        _lastConfigurationIndex = entry.IsConfiguration ? entry.Index : _lastConfigurationIndex;
    }

    /// <summary>Notes that a majority has stored the entries up to this index.</summary>
    public void SetQuorumIndex(long index) => _quorumIndex = Math.Max(_quorumIndex, Math.Min(index, entries.LastIndex));

    /// <summary>Notes what a majority of the voters has stored.</summary>
    /// <param name="term">The term in which they stored it.</param>
    /// <param name="voters">Their names.</param>
    /// <param name="self">The name of this voter, the leader of that term.</param>
    /// <param name="matchIndexOf">Returns the last entry of a term that another voter has stored, or 0.</param>
    public void CountQuorum(long term, IReadOnlyList<string> voters, string self, Func<long, string, long> matchIndexOf)
    {
        // While the voters change, DotNext counts. Afterwards, it is certain which ones count.
        if (_lastConfigurationIndex > AppliedIndex || voters.Count == 0)
        {
            return;
        }

        Span<long> matchIndexes = stackalloc long[voters.Count];
        for (int i = 0; i < matchIndexes.Length; i++)
        {
            matchIndexes[i] = voters[i] == self ? entries.LastIndex : matchIndexOf(term, voters[i]);
        }

        matchIndexes.Sort();
        long index = matchIndexes[(matchIndexes.Length - 1) / 2];
        if (entries.Find(index)?.Term == term)
        {
            SetQuorumIndex(index);
        }
    }

    /// <summary>Commits what a majority has stored and is on this node's disk.</summary>
    /// <param name="syncedOffset">The place in the journal up to which everything is on disk.</param>
    /// <returns>How many entries are new.</returns>
    public long Advance(long syncedOffset)
    {
        Invariant.That(_quorumIndex <= entries.LastIndex, "quorumIndex <= lastIndex");
        Invariant.That(_quorumIndex >= CommitIndex, "commitIndex <= quorumIndex");
        long before = CommitIndex;
        long index = _quorumIndex;
        while (index > before && entries.Find(index)!.Offset > syncedOffset)
        {
            index--;
        }

        CommitIndex = Math.Max(before, index);
        return CommitIndex - before;
    }
}
