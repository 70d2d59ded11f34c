using System.Runtime.CompilerServices;
using DotNext.IO.Log;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft.Applying;
using JobNode.Raft.Replication;
using JobNode.Storage;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Keeps a slow voter from stalling DotNext's replication rounds. Once the others form a quorum, it is reported as unavailable
/// while its message continues in the background; a canceled message would be resent forever. A late reply never counts toward a
/// round, because it does not prove that this node still leads.
/// </summary>
/// <remarks>
/// Works around: unless a quorum has all entries, a DotNext round waits for every voter, and sends no heartbeats meanwhile.
/// DotNext also ignores a higher term in a learner's reply (<see cref="HighestTerm"/>).
/// </remarks>
internal sealed class ReplicationRounds(
    IRaftCluster raft,
    RaftLog log,
    VoterSet voters,
    ReplicatedJobs jobs,
    AdaptiveElectionTimeout electionTimeout,
    TimeProvider time)
{
    /// <summary>A round waits for a voter for at least this fraction of the election timeout.</summary>
    private const double WaitFraction = 0.25;

    private readonly ConditionalWeakTable<object, Voter> _byReader = [];

    /// <summary>Guards <see cref="_byName"/> and the voters' flags. Only the log may be called under it.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Voter> _byName = [];
    private long _highestTerm;

    /// <summary>Returns the replication stream to a voter in a term, or null.</summary>
    public Func<string, long, PeerReplicator?> FindStream { get; set; } = (_, _) => null;

    /// <summary>The highest term seen in any reply.</summary>
    public long HighestTerm => Volatile.Read(ref _highestTerm);

    /// <summary>Returns the outcomes of the messages to a voter in the current term.</summary>
    public ReplicationCounts CountsOf(string name)
    {
        lock (_lock)
        {
            return _byName.TryGetValue(name, out Voter? voter) && voter.Term == log.Term ? voter.Sender.Counts : default;
        }
    }

    /// <summary>Replicates to one node as part of a round.</summary>
    /// <exception cref="MemberUnavailableException">The node is left out of this round.</exception>
    public async ValueTask<Result<ReplicationStatus>> SendAsync(
        ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> reader, long first, long last, CancellationToken token)
    {
        if (!_byReader.TryGetValue(reader, out Voter? voter))
        {
            voter = Add(reader, first - 1);
        }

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
                voter.IsAwaited = false;
                voter.RepliedAt = hasReplied ? time.GetTimestamp() : null;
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
                foreach (string removed in _byName.Keys.Except(voters.Names).ToArray())
                {
                    _byName.Remove(removed);
                }

                _byName[MemberNames.NameOf(member)] = voter;
            }
        }

        return voter;
    }

    /// <summary>Waits for the voter's message to complete, for as long as the round needs its reply.</summary>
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

    /// <summary>Leaves the voter out of this round if the others form a quorum. Another voter counts if it replied in its last
    /// round and, if it is being awaited too, that reply came at or after the given timestamp.</summary>
    private void ThrowIfNotNeeded(Voter voter, long since)
    {
        lock (_lock)
        {
            IReadOnlyList<string> names = voters.Names;
            int others = names.Count(CountsTowardQuorum);
            if (voter.Member is not null && others + 1 > names.Count / 2)
            {
                voter.RepliedAt = null;
                throw new MemberUnavailableException(voter.Member);
            }
        }

        bool CountsTowardQuorum(string name)
        {
            if (!_byName.TryGetValue(name, out Voter? other) || other == voter || other.Term != voter.Term)
            {
                return false;
            }

            return other.RepliedAt is { } at && (!other.IsAwaited || at >= since);
        }
    }

    /// <summary>Keeps the voters that have replied from starting an election while the round waits for one that it needs. A new
    /// leader would have to restart the transfer.</summary>
    private void SendHeartbeats(long term, CancellationToken token)
    {
        Voter[] idle;
        lock (_lock)
        {
            idle = [.. _byName.Values.Where(other => other is { IsAwaited: false, RepliedAt: not null } && other.Term == term)];
        }

        foreach (Voter other in idle)
        {
            // prevLogIndex = 0 matches every log. The reply is ignored: the next round detects a failed voter.
            _ = other.Member!.AppendEntriesAsync<JournalEntry, JournalEntry[]>(term, [], 0, 0, 0, token);
        }
    }

    private sealed class Voter(IRaftClusterMember? member, long term, CatchUpSender sender)
    {
        /// <summary>The voter's member; null for a learner, which no round waits for.</summary>
        public IRaftClusterMember? Member => member;

        public long Term => term;

        public CatchUpSender Sender => sender;

        /// <summary>The latest message, which may outlive its round.</summary>
        public Task Message { get; set; } = Task.CompletedTask;

        public bool IsAwaited { get; set; }

        /// <summary>When the voter replied in its last round; null if it did not.</summary>
        public long? RepliedAt { get; set; }
    }
}
