using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Membership;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// On the leader, sends new log entries to the other voters (<see cref="PeerReplicator"/>), and commits what a majority has stored.
/// DotNext does everything else: its messages bring a voter up to date that lacks earlier entries (<see cref="CatchUpSender"/>).
/// </summary>
internal sealed class Replicator
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(200);

    private readonly IRaftCluster _raft;
    private readonly RaftLog _log;
    private readonly LogApplier _applier;
    private readonly TimeProvider _time;
    private readonly ReplicationRounds _rounds;
    private readonly Func<string, long, PeerReplicator> _createPeer;
    private readonly Func<long, string, long> _matchIndexOf;
    private volatile PeerReplicator[] _peers = [];

    public Replicator(
        IRaftCluster raft,
        RaftLog log,
        ReplicatedJobs jobs,
        LogApplier applier,
        ClusterNetwork network,
        EntryConnector connect,
        TimeProvider time,
        ILogger<Replicator> logger)
    {
        (_raft, _log, _applier, _time) = (raft, log, applier, time);
        _createPeer = (name, term) => new PeerReplicator(name, term, log, connect, network.WatchAsync, Commit, time, logger);
        _matchIndexOf = (term, voter) => Find(voter, term)?.MatchIndex ?? 0;

        // Raft is created from its log, so the log cannot ask for raft.
        ((LogAdapter)raft.AuditTrail).Rounds = _rounds = new ReplicationRounds(raft, log, jobs, network, Find, time);
    }

    /// <summary>Whether a node has answered with a higher term than this one's.</summary>
    public bool IsTermBehind => _rounds.HighestTerm > _log.Term;

    /// <summary>Whether enough voters get new entries from here. If not, DotNext must send them.</summary>
    public bool StreamsToQuorum => _peers.Count(peer => peer.IsStreaming) >= _raft.Members.Count / 2;

    /// <summary>Sends all entries that are new. Does not wait for answers.</summary>
    public void Send()
    {
        foreach (PeerReplicator peer in _peers)
        {
            peer.Send();
        }

        if (_peers.Length == 0)
        {
            Commit(_raft.Term);
        }
    }

    /// <summary>Stays connected with the other voters, as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        long term = _raft.Term;
        try
        {
            for (; ; await Task.Delay(CheckInterval, _time, leading))
            {
                string[] voters = [.. _raft.Members.Where(member => member.IsRemote).Select(VoterName.Of)];
                PeerReplicator[] gone = [.. _peers.Where(peer => !voters.Contains(peer.Name))];
                PeerReplicator[] added = [.. voters.Except(_peers.Select(peer => peer.Name))
                    .Select(name => _createPeer(name, term))];
                _peers = [.. _peers.Except(gone), .. added];
                Array.ForEach(gone, peer => peer.Dispose());
                Array.ForEach(added, peer => peer.Start());
                Array.ForEach(_peers, peer => peer.CheckInFlight());
            }
        }
        finally
        {
            Array.ForEach(_peers, peer => peer.Dispose());
            _peers = [];
        }
    }

    /// <summary>Commits what a majority has stored, and applies it at once on this thread.</summary>
    private void Commit(long term)
    {
        if (_log.CommitByQuorum(term, _matchIndexOf))
        {
            _ = _applier.ApplyAsync();
        }
    }

    private PeerReplicator? Find(string voter, long term)
    {
        foreach (PeerReplicator peer in _peers)
        {
            if (peer.Name == voter && peer.Term == term)
            {
                return peer;
            }
        }

        return null;
    }
}
