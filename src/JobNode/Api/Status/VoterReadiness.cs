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
    NodeConditions conditions, RaftNode raft, RaftLog log, VoterSet voters, ClusterMonitor monitor, NodeDescription description)
{
    /// <summary>This flag stays set, because under load a healthy follower is often a few entries behind.</summary>
    private volatile bool _hasCaughtUp;

    /// <returns>Null if this node is ready, and either votes and has caught up or is not needed as a voter.</returns>
    public string? FindNotReadyReason()
    {
        if (conditions.NotReadyReason is { } reason)
        {
            return reason;
        }

        Member[] members = [.. monitor.Report?.Members.Where(member => member.IsVoter) ?? []];
        if (members.FirstOrDefault(member => member.IsLeader) is not { } leader)
        {
            return "This node has not heard from the leader yet.";
        }

        Member? self = members.FirstOrDefault(member => VoterName.Of(member) == voters.Self);
        if (!voters.IsVoter || self is null)
        {
            return FindReasonOfWorker(members);
        }

        // Raft learns the leader only from a message that the leader has sent.
        if (raft.Leader != VoterName.Of(leader))
        {
            return $"The leader has not reached this voter yet: check that {self.Address} resolves to this node and is open.";
        }

        _hasCaughtUp |= log.LastIndex >= leader.LogIndex;
        return _hasCaughtUp && self.Lag == 0 ? null : "This voter is still catching up with the leader's log.";
    }

    /// <summary>A rolling update terminates a voter once its extra node passes, so that one must be able to take over.</summary>
    private string? FindReasonOfWorker(Member[] reportedVoters)
    {
        Member self = description.Create();
        if (self.ComputeOnly)
        {
            return null;
        }

        if (Candidates.FindDisqualification(self, monitor.Report!) is { } reason)
        {
            return $"This node cannot become a voter: {reason}";
        }

        bool isNeeded = reportedVoters.Length < RaftSettings.BootstrapVoters
            || reportedVoters.Any(voter => voter.IsUnreachable || voter.Draining);
        return isNeeded ? "A voter is missing, and this node has not been promoted yet." : null;
    }
}
