using System.Runtime.CompilerServices;
using DotNext.IO.Log;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Keeps a slow voter from holding up DotNext's rounds of replication. Unless a majority has all entries, a round waits for every
/// voter, and the others get no heartbeats meanwhile. So once the others suffice, a slow voter counts as unavailable, while its
/// message continues in the background. A late answer never counts for a round: it does not show that this node still leads.
/// </summary>
internal sealed class ReplicationRounds(
    IRaftCluster raft,
    RaftLog log,
    VoterSet voters,
    ReplicatedJobs jobs,
    AdaptiveElectionTimeout electionTimeout,
    TimeProvider time)
{
    /// <summary>A round waits for a voter at least this share of the election timeout.</summary>
    private const double WaitFraction = 0.25;

    private readonly ConditionalWeakTable<object, Voter> _byReader = [];

    /// <summary>Guards <see cref="_byName"/> and the voters' flags. Only the log may be called under it.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Voter> _byName = [];
    private long _highestTerm;

    /// <summary>Returns the stream of entries to a voter in a term, or null.</summary>
    public Func<string, long, PeerReplicator?> FindStream { get; set; } = (_, _) => null;

    /// <summary>The highest term in the answer of any node.</summary>
    public long HighestTerm => Volatile.Read(ref _highestTerm);

    /// <summary>Does one node's part of a round.</summary>
    /// <exception cref="MemberUnavailableException">It does not count for this round.</exception>
    public async ValueTask<Result<ReplicationStatus>> SendAsync(
        ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> reader, long first, long last, CancellationToken token)
    {
        Voter voter = _byReader.TryGetValue(reader, out Voter? known) ? known : Add(reader, first - 1);
        long startedAt = time.GetTimestamp();
        bool hasReplied = false;
        lock (_lock)
        {
            voter.IsAwaited = true;
        }

        try
        {
            if (!voter.Message.IsCompleted)
            {
                ThrowIfNotNeeded(voter, since: long.MinValue);
                await WaitAsync(voter, startedAt, token);
            }

            PeerReplicator? stream = voter.Member is null ? null : FindStream(MemberNames.NameOf(voter.Member), voter.Term);
            Task<Result<ReplicationStatus>> message = await voter.Sender.BeginAsync(last, stream, token);
            voter.Message = message;
            await WaitAsync(voter, startedAt, token);
            Result<ReplicationStatus> result = await message;
            hasReplied = true;
            lock (_lock)
            {
                _highestTerm = Math.Max(_highestTerm, result.Term);
            }

            return result;
        }
        finally
        {
            lock (_lock)
            {
                (voter.IsAwaited, voter.RepliedAt) = (false, hasReplied ? time.GetTimestamp() : null);
            }
        }
    }

    private Voter Add(ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> reader, long matchIndex)
    {
        var process = new ReplicationProcess(reader);
        IRaftClusterMember? member = raft.Members.FirstOrDefault(member => member.EndPoint.ToString() == process.EndPoint);
        var voter = new Voter(member, process.Term, new CatchUpSender(process, matchIndex, log, jobs));
        _byReader.Add(reader, voter);
        if (member is not null)
        {
            lock (_lock)
            {
                foreach (string gone in _byName.Keys.Except(voters.Names).ToArray())
                {
                    _byName.Remove(gone);
                }

                _byName[MemberNames.NameOf(member)] = voter;
            }
        }

        return voter;
    }

    /// <summary>Waits for the end of the voter's message, as long as the round needs it.</summary>
    private async Task WaitAsync(Voter voter, long startedAt, CancellationToken token)
    {
        while (true)
        {
            await voter.Message.WaitAsync(TimeSpan.FromMilliseconds(WaitFraction * electionTimeout.MaxMs), time, token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (voter.Message.IsCompleted)
            {
                return;
            }

            token.ThrowIfCancellationRequested();
            if (voter.Member is not null)
            {
                ThrowIfNotNeeded(voter, startedAt);
                SendHeartbeats(voter.Term, token);
            }
        }
    }

    /// <summary>Leaves the voter out of this round if a majority answers without it. Another voter counts if its last round was
    /// answered and, if it is late itself, only if that was since this time.</summary>
    private void ThrowIfNotNeeded(Voter voter, long since)
    {
        lock (_lock)
        {
            IReadOnlyList<string> names = voters.Names;
            int others = names.Count(name => _byName.TryGetValue(name, out Voter? other)
                && other != voter && other.Term == voter.Term
                && other.RepliedAt is { } at && (!other.IsAwaited || at >= since));
            if (voter.Member is not null && others + 1 > names.Count / 2)
            {
                voter.RepliedAt = null;
                throw new MemberUnavailableException(voter.Member);
            }
        }
    }

    /// <summary>While a round waits for a voter that it needs, those that have answered must not stand for election: the next
    /// leader would have to begin the transfer again.</summary>
    private void SendHeartbeats(long term, CancellationToken token)
    {
        Voter[] idle;
        lock (_lock)
        {
            idle = [.. _byName.Values.Where(other => other is { IsAwaited: false, RepliedAt: not null } && other.Term == term)];
        }

        foreach (Voter other in idle)
        {
            // Every log has the entry 0. The next round finds out whether the voter is still there.
            _ = other.Member!.AppendEntriesAsync<JournalEntry, JournalEntry[]>(term, [], 0, 0, 0, token);
        }
    }

    private sealed class Voter(IRaftClusterMember? member, long term, CatchUpSender sender)
    {
        /// <summary>Null for a node that catches up before it gets a vote. No round waits for it.</summary>
        public IRaftClusterMember? Member => member;

        public long Term => term;

        public CatchUpSender Sender => sender;

        /// <summary>The last message, which may outlast its round.</summary>
        public Task Message { get; set; } = Task.CompletedTask;

        public bool IsAwaited { get; set; }

        /// <summary>When it answered its last round; null if it did not.</summary>
        public long? RepliedAt { get; set; }
    }
}
