using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Raft.Replication;

/// <summary>The receiving end of replication: decides which raft messages this node accepts, and appends the entries that a
/// leader's <see cref="PeerReplicator"/> streams to it.</summary>
internal sealed class FollowerEndpoint(RaftLog log, VoterSet voters, ClusterIdentity identity) : IPeerHandler
{
    public TransferProgress Progress => log.Progress;

    /// <summary>
    /// Whether this node may handle a raft message. A node without a configuration stays out of raft until the leader prepares
    /// it: it may be a voter that lost its disk, and with it the record of its votes and acknowledgments. A message is also
    /// rejected if it is meant for a voter that had this address before, or comes from another cluster, whose entries have the
    /// same indexes and terms.
    /// </summary>
    /// <param name="receiver">The voter that the message is for.</param>
    /// <param name="clusterId">The sender's cluster ID; empty if unknown.</param>
    public bool Accepts(string receiver, string clusterId) =>
        log is { IsOpen: true, Failure: null } && voters is { IsEmpty: false, IsSoleVoter: false } && receiver == voters.Self
        && !identity.IsForeign(clusterId);

    /// <summary>One thread reads, syncs and replies, because every thread switch adds to the commit latency.</summary>
    public void Serve(FramedConnection connection)
    {
        while (true)
        {
            AppendRequest request = connection.Receive(AppendRequest.Parser);
            long matchIndex = log.HandleAppend(request);
            connection.Send(new AppendReply { MatchIndex = matchIndex });
        }
    }
}
