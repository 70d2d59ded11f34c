using JobNode.Health;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;

namespace JobNode.Api.Status;

/// <summary>
/// Decides whether a rolling restart may move on to the next voter. Plain readiness only shows that this node can reach the
/// leader. If the opposite direction fails, as it does with stale DNS, this node adds nothing to the quorum.
/// </summary>
internal sealed class VoterReadiness(
    NodeConditions conditions, RaftNode raft, RaftLog log, VoterSet voters, ClusterView view, NodeDescription description)
{
    /// <summary>Whether this voter's log has ever reached the leader's reported index. It stays set, because under load a healthy
    /// follower is often a few entries behind, and its readiness would flap.</summary>
    private volatile bool _hasCaughtUp;

    /// <returns>Null if this node is ready, and either votes and has caught up or is not needed as a voter.</returns>
    public string? FindNotReadyReason()
    {
        if (conditions.NotReadyReason is { } reason)
        {
            return reason;
        }

        Member[] members = [.. view.Report?.Members.Where(member => member.IsVoter) ?? []];
        if (members.FirstOrDefault(member => member.IsLeader) is not { } leader)
        {
            return "This node has not heard from the leader yet.";
        }

        Member? self = members.FirstOrDefault(member => VoterName.Of(member) == voters.Self);
        if (!voters.IsVoter || self is null)
        {
            return FindReasonOfWorker(members);
        }

        // Check that the leader can call this node. Raft learns who leads only from the leader's own messages, whereas the report
        // arrives on a connection that this node has opened.
        if (raft.Leader != VoterName.Of(leader))
        {
            return $"The leader has not reached this voter yet: check that {self.Address} resolves to this node and is open.";
        }

        _hasCaughtUp |= log.LastIndex >= leader.LogIndex;
        return _hasCaughtUp && self.Lag == 0 ? null : "This voter is still catching up with the leader's log.";
    }

    /// <summary>
    /// Returns why a node that does not vote is not ready, or null. A rolling update launches an extra node, and terminates a
    /// voter as soon as that node is ready. So unless it is compute-only, a worker must be fit for promotion, and no voter may be
    /// missing.
    /// </summary>
    private string? FindReasonOfWorker(Member[] reportedVoters)
    {
        Member self = description.Create();
        if (self.ComputeOnly)
        {
            return null;
        }

        if (Candidates.FindDisqualification(self, view.Report!) is { } reason)
        {
            return $"This node cannot become a voter: {reason}";
        }

        bool isNeeded = reportedVoters.Length < RaftSettings.BootstrapVoters
            || reportedVoters.Any(voter => voter.IsUnreachable || voter.Draining);
        return isNeeded ? "A voter is missing, and this node has not been promoted yet." : null;
    }
}
