using JobNode.Forwarding;
using JobNode.Membership.Addresses;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>Answers another node's greeting with what it needs to bootstrap, to join, or to find the leader.</summary>
internal sealed class GreetingHandler(
    DuplicateDetector duplicates,
    SingleNodeJoiner singleNode,
    Bootstrap bootstrap,
    LeaderDiscovery discovery,
    LoopbackCheck loopback,
    QuorumWatch quorum,
    VoterSet voters,
    RaftLog log,
    AddressBook addresses,
    ClusterView view,
    ClusterIdentity identity,
    DataDirectory directory,
    OwnAddresses self,
    NodeConditions conditions)
{
    public async Task<GreetReply> HandleAsync(GreetRequest request, string callerClusterId = "")
    {
        loopback.OnGreeted(request);
        string? duplicate = await duplicates.CheckAsync(request);
        bool isAlone = voters.IsSoleVoter;
        string? leader = isAlone ? singleNode.FindLeaderToAnnounce(callerClusterId) : discovery.Current;
        if (!isAlone && view.SinceReport > 2 * ClusterView.ReportInterval)
        {
            // A voter that hears its leader but cannot call it suspects it all the time. The caller must still learn of it.
            leader ??= discovery.RaftLeaderAddress;
        }

        Condition condition = conditions.Current;
        (long lastIndex, long lastTerm) = quorum.EndOfLog;
        return new GreetReply
        {
            Node = directory.NodeId,
            Address = self.Cluster,
            VoterName = directory.VoterName!.ToString(),
            Peers = { self.Peers },
            BootstrapPeers = { bootstrap.Peers },
            BootstrapIds = { directory.BootstrapIds },
            IsMember = !voters.IsEmpty || !log.IsOpen,
            IsAlone = isAlone,
            ClusterId = identity.Id,
            Leader = leader is null || leader == request.Address ? "" : leader,
            Condition = condition.Name,
            NotReadyReason = condition.Traits.IsReady ? "" : condition.Reason,
            Duplicate = duplicate ?? "",
            Protocol = LogProtocol.Current,
            OldestProtocol = LogProtocol.Oldest,
            Voters = { addresses.KnownVoters },
            ConfigurationVersion = voters.Configuration.Version,
            CommitIndex = log.CommitIndex,
            LastIndex = lastIndex,
            LastTerm = lastTerm,
            IsHalted = condition.Traits.IsHalted,
            HoldsNothing = view.Report is { HasHoldings: true, Holdings: 0 },
            Holdings = view.Report?.Holdings ?? 0,
        };
    }
}
