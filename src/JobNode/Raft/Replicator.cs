using JobNode.Raft.DotNext;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// On the leader, sends new log entries to the other voters (<see cref="PeerReplicator"/>), and commits what a majority has stored.
/// DotNext does everything else: its messages bring a voter up to date that lacks earlier entries (<see cref="CatchUpSender"/>).
/// </summary>
internal sealed class Replicator : ILeaderService
{
    private static readonly TimeSpan CheckInterval = TimeSpan.FromMilliseconds(200);

    private readonly RaftLog _log;
    private readonly VoterSet _voters;
    private readonly LogApplier _applier;
    private readonly TimeProvider _time;
    private readonly Func<string, long, PeerReplicator> _createPeer;
    private readonly Func<long, string, long> _matchIndexOf;
    private volatile PeerReplicator[] _peers = [];

    public Replicator(
        RaftNode raft,
        RaftLog log,
        VoterSet voters,
        LogApplier applier,
        PeerDialer dialer,
        TransferWatcher watcher,
        TimeProvider time,
        ILogger<Replicator> logger)
    {
        (_log, _voters, _applier, _time) = (log, voters, applier, time);
        _createPeer = (name, term) => new(name, term, log, dialer.Connect, watcher.WatchAsync, Commit, time, logger);
        _matchIndexOf = (term, voter) => Find(voter, term)?.MatchIndex ?? 0;
        raft.CoordinateWith(Find);
    }

    /// <summary>Whether enough voters get new entries from here. If not, DotNext must send them.</summary>
    public bool StreamsToQuorum => _peers.Count(peer => peer.IsStreaming) >= _voters.Count / 2;

    /// <summary>Sends all entries that are new. Does not wait for answers.</summary>
    public void Send()
    {
        foreach (PeerReplicator peer in _peers)
        {
            peer.Send();
        }

        if (_peers.Length == 0)
        {
            Commit(_log.Term);
        }
    }

    /// <summary>Stays connected with the other voters, as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        long term = _log.Term;
        try
        {
            for (; ; await Task.Delay(CheckInterval, _time, leading))
            {
                string[] voters = [.. _voters.Names.Where(name => name != _voters.Self)];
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
