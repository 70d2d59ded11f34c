using JobNode.Raft.Applying;
using JobNode.Raft.DotNext;
using JobNode.Transport;

namespace JobNode.Raft.Replication;

/// <summary>
/// The fast path of replication: streams new entries to each voter (<see cref="PeerReplicator"/>), and advances the commit index
/// from their match indexes. DotNext would make an HTTP request per voter and entry. It still runs elections, catches up lagging
/// voters (<see cref="CatchUpSender"/>), and commits configuration entries.
/// </summary>
/// <remarks>A single client gets 1.4 times the throughput that DotNext's requests would give it.</remarks>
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
        MessageProgressTimeout watcher,
        TimeProvider time,
        ILogger<Replicator> logger)
    {
        _log = log;
        _voters = voters;
        _applier = applier;
        _time = time;
        _createPeer = (name, term) => new(name, term, log, dialer.Connect, watcher.WatchAsync, Commit, time, logger);
        _matchIndexOf = (term, voter) => Find(voter, term)?.MatchIndex ?? 0;
        raft.CoordinateWith(Find);
    }

    /// <summary>Whether the streaming voters and the leader form a quorum. If not, entries must be replicated through
    /// DotNext.</summary>
    public bool StreamsToQuorum => _peers.Count(peer => peer.IsStreaming) >= _voters.Count / 2;

    /// <summary>Sends new entries to all voters without waiting for replies.</summary>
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

    /// <summary>Maintains one stream per voter for as long as this node leads.</summary>
    public async Task RunAsync(CancellationToken leading)
    {
        long term = _log.Term;
        try
        {
            while (true)
            {
                string[] voters = [.. _voters.Names.Where(name => name != _voters.Self)];
                PeerReplicator[] removed = [.. _peers.Where(peer => !voters.Contains(peer.Name))];
                PeerReplicator[] added = [.. voters.Except(_peers.Select(peer => peer.Name))
                    .Select(name => _createPeer(name, term))];
                _peers = [.. _peers.Except(removed), .. added];
                Array.ForEach(removed, peer => peer.Dispose());
                Array.ForEach(added, peer => peer.Start());
                Array.ForEach(_peers, peer => peer.CheckInFlight());
                await Task.Delay(CheckInterval, _time, leading);
            }
        }
        finally
        {
            Array.ForEach(_peers, peer => peer.Dispose());
            _peers = [];
        }
    }

    /// <summary>Advances the commit index, and applies the new entries inline to save a thread switch.</summary>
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
