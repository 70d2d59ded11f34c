using JobNode.Jobs;
using JobNode.Storage;

namespace JobNode.Raft.Replication;

/// <summary>Computes this voter's commit index. Not thread-safe.</summary>
/// <remarks>
/// Invariants: commitIndex ≤ quorumIndex ≤ lastIndex, and every entry up to commitIndex is durable locally. The quorum index is
/// the last entry known to be committed in raft's sense. It has two sources:
/// <list type="bullet">
/// <item>DotNext counts the replies to its own messages (<see cref="SetQuorumIndex"/>), which catch up lagging voters and carry
/// configuration entries.</item>
/// <item>The leader counts the match indexes of its streams (<see cref="CountQuorum"/>), which carry only entries of its own
/// term. A term has one leader, so two logs with an entry of the same index and term are identical up to that entry (log
/// matching). A voter advances its term before it votes for another node, so its vote takes every entry that it has acknowledged
/// into account.</item>
/// </list>
/// </remarks>
internal sealed class CommitTracker(LogTail entries)
{
    private long _quorumIndex;
    private long _lastConfigurationIndex;

    /// <summary>The last entry that is both committed and durable locally. Entries up to it are never replaced.</summary>
    public long CommitIndex { get; private set; }

    /// <summary>The index of the last entry applied to the state machine.</summary>
    public long AppliedIndex { get; set; }

    /// <summary>Initializes the indexes from the persisted state.</summary>
    /// <param name="snapshotIndex">The last entry included in the snapshot.</param>
    /// <param name="commitIndex">The persisted commit index, which is a lower bound.</param>
    public void Open(long snapshotIndex, long commitIndex)
    {
        ResetTo(snapshotIndex);
        AppliedIndex = snapshotIndex;
        if (entries.FindConfiguration(entries.LastIndex) is { } last)
        {
            // A leader commits each configuration entry before it appends the next, so all but the last are committed.
            _lastConfigurationIndex = last.Index;
            SetQuorumIndex(entries.FindConfiguration(last.Index - 1)?.Index ?? 0);
        }

        SetQuorumIndex(commitIndex);
    }

    /// <summary>Restarts from the last entry of a snapshot.</summary>
    public void ResetTo(long snapshotIndex)
    {
        CommitIndex = snapshotIndex;
        _quorumIndex = snapshotIndex;
    }

    /// <summary>Records an appended entry, which may replace an uncommitted suffix.</summary>
    public void Add(JournalEntry entry)
    {
        Invariant.That(entry.Index > CommitIndex, "a committed entry is never replaced");
        _quorumIndex = Math.Min(_quorumIndex, entry.Index - 1);
        if (entry.IsConfiguration)
        {
            _lastConfigurationIndex = entry.Index;
        }
    }

    /// <summary>Records that a quorum has the entries up to this index.</summary>
    public void SetQuorumIndex(long index) => _quorumIndex = Math.Max(_quorumIndex, Math.Min(index, entries.LastIndex));

    /// <summary>Raises the quorum index to the highest N such that matchIndex ≥ N for a majority and term(N) = term. Entries of
    /// earlier terms are never committed by counting replicas (raft paper, section 5.4.2).</summary>
    /// <param name="term">The leader's current term.</param>
    /// <param name="voters">The names of all voters, including the leader.</param>
    /// <param name="self">The leader's name.</param>
    /// <param name="matchIndexOf">Returns another voter's match index in a term, or 0.</param>
    public void CountQuorum(long term, IReadOnlyList<string> voters, string self, Func<long, string, long> matchIndexOf)
    {
        // Until a configuration entry is applied, the voter set is ambiguous, and only DotNext counts.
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

    /// <summary>Raises the commit index to min(quorumIndex, last locally durable index).</summary>
    /// <param name="syncedOffset">The offset up to which the journal is durable.</param>
    /// <returns>The number of newly committed entries.</returns>
    public long Advance(long syncedOffset)
    {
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
