using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Membership;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// On the leader, sends new log entries to the other voters (<see cref="Follower"/>), and commits what a majority has stored.
/// DotNext does everything else: its messages bring a voter up to date that lacks earlier entries (<see cref="RaftPeer"/>).
/// </summary>
internal sealed class Replicator
{
    private static readonly TimeSpan PauseBetweenChecks = TimeSpan.FromMilliseconds(200);

    private readonly IRaftCluster _raft;
    private readonly VoterLog _log;
    private readonly LogApplier _applier;
    private readonly TimeProvider _time;
    private readonly RaftRounds _rounds;
    private readonly Func<string, long, Follower> _createFollower;
    private readonly Func<long, string, long> _storedBy;
    private volatile Follower[] _followers = [];

    public Replicator(
        IRaftCluster raft,
        VoterLog log,
        ReplicatedJobs jobs,
        LogApplier applier,
        ClusterNetwork network,
        EntryConnector connect,
        TimeProvider time,
        ILogger<Replicator> logger)
    {
        (_raft, _log, _applier, _time) = (raft, log, applier, time);
        _createFollower = (name, term) => new Follower(name, term, log, connect, network.WatchAsync, Commit, time, logger);
        _storedBy = (term, voter) => Find(voter, term)?.Stored ?? 0;

        // Raft is created from its log, so the log cannot ask for raft.
        ((RaftLog)raft.AuditTrail).Rounds = _rounds = new RaftRounds(raft, log, jobs, network, Find, time);
    }

    /// <summary>Whether a node has answered with a higher term than this one's.</summary>
    public bool IsTermBehind => _rounds.HighestTerm > _log.Term;

    /// <summary>Whether enough voters get new entries from here. If not, DotNext must send them.</summary>
    public bool ReachesMajority => _followers.Count(follower => follower.IsCurrent) >= _raft.Members.Count / 2;

    /// <summary>Sends all entries that are new. Does not wait for answers.</summary>
    public void Send()
    {
        foreach (Follower follower in _followers)
        {
            follower.Send();
        }

        if (_followers.Length == 0)
        {
            Commit(_raft.Term);
        }
    }

    /// <summary>Stays connected with the other voters, as long as this node leads.</summary>
    public async Task SendAsync(CancellationToken leading)
    {
        long term = _raft.Term;
        try
        {
            for (; ; await Task.Delay(PauseBetweenChecks, _time, leading))
            {
                string[] voters = [.. _raft.Members.Where(member => member.IsRemote).Select(VoterName.Of)];
                Follower[] gone = [.. _followers.Where(follower => !voters.Contains(follower.Name))];
                Follower[] added = [.. voters.Except(_followers.Select(follower => follower.Name))
                    .Select(name => _createFollower(name, term))];
                _followers = [.. _followers.Except(gone), .. added];
                Array.ForEach(gone, follower => follower.Dispose());
                Array.ForEach(added, follower => follower.Start());
                Array.ForEach(_followers, follower => follower.CheckAnswer());
            }
        }
        finally
        {
            Array.ForEach(_followers, follower => follower.Dispose());
            _followers = [];
        }
    }

    /// <summary>Commits what a majority has stored, and applies it at once on this thread.</summary>
    private void Commit(long term)
    {
        if (_log.CommitStored(term, _storedBy))
        {
            _ = _applier.ApplyAsync();
        }
    }

    private Follower? Find(string voter, long term)
    {
        foreach (Follower follower in _followers)
        {
            if (follower.Name == voter && follower.Term == term)
            {
                return follower;
            }
        }

        return null;
    }
}
