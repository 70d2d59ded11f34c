using JobNode.Forwarding;
using JobNode.Membership.Config;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Reports;

/// <summary>Acts on the leader's reports. Every node does so, including the leader itself.</summary>
internal sealed class ReportReceiver(
    ClusterView view,
    RaftLog log,
    VoterSet voters,
    AdmissionControl admission,
    DowngradeGuard downgrades,
    LeaderDiscovery discovery,
    AddressBook addresses,
    MoveVerifier moves,
    NameLookups names,
    OwnAddresses self,
    NodeLifetime lifetime,
    ConfigSync configSync) : IFaultSource
{
    private bool IsConnecting => voters.IsEmpty && view.Report is null && discovery.Current is null;

    public void DeclareFaults(NodeConditions conditions) =>
        conditions.Measure(ConditionKind.Connecting, () => IsConnecting ? "This node has not heard from a leader yet." : null);

    /// <summary>Handles a report from the leader at this cluster address.</summary>
    public void OnReport(string address, Report report)
    {
        if (report.Members.FirstOrDefault(member => member.IsLeader) is { } sender
            && LogProtocol.FindIncompatibility(sender) is { } reason)
        {
            lifetime.Fail($"This node cannot follow the leader {address}: {reason}");
            return;
        }

        voters.SetProtocol(report.Totals?.Protocol ?? 0);
        if (downgrades.IsMarkerDue)
        {
            // The loop that applies entries writes the version marker. Wake it, because an idle cluster may commit nothing soon.
            log.OnCommitted?.Invoke();
        }

        if (view.Tracker is null)
        {
            // A follower also tracks how large a queue the voters can hold, so that it enforces that limit at once if it is
            // elected.
            admission.Room = QueueRoom.Of(report) ?? admission.Room;
        }

        view.SetReport(report);
        discovery.OnReport(address);
        configSync.OnReport(report);

        Member[] reported = [.. report.Members.Where(member => member.IsVoter)];
        moves.MarkExplained([.. reported.Where(voter => !voter.IsUnreachable && HasAddressWarning(voter)).Select(VoterName.Of)]);
        foreach (Member voter in reported.Where(voter => !voter.IsUnreachable))
        {
            moves.Add(VoterName.Of(voter), voter.Address);
            if (self.IsLearned && voters.IsVoter && voter.Address != self.Cluster)
            {
                moves.Verify(VoterName.Of(voter), voter.Address);
            }
        }

        addresses.LearnVoters([.. reported.Select(VoterName.Of).Order(StringComparer.Ordinal)]);
        addresses.LearnProtocols(reported);
    }

    /// <summary>Whether a voter's warnings already have the reason why this node cannot call it.</summary>
    private bool HasAddressWarning(Member voter) =>
        voter.IsOnLoopback() || (voter.AddressProblem.Length > 0 && names.FindProblem(voter.Address) is { } problem
            && voter.AddressProblem.Contains(problem, StringComparison.Ordinal));
}
