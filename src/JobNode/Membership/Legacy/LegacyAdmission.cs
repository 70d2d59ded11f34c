// Needed for leaders and new voters of version 0.6, which lacks the Admit RPC.
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Membership.Legacy;

/// <summary>Admits a node to raft over its session with the leader.</summary>
internal static class LegacyAdmission
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(100);

    /// <summary>On the leader: repeats the admission until the node's heartbeat confirms it.</summary>
    public static async Task SendAsync(
        ClusterMonitor monitor, string name, string clusterId, TimeProvider time, CancellationToken token)
    {
        while (monitor.Nodes.Any(node => VoterName.Of(node.Member) == name && node.Member.AwaitsAdmission))
        {
            monitor.Send(name, new FromLeader { IsAdmitted = true, ClusterId = clusterId });
            await Task.Delay(RetryDelay, time, token);
        }
    }

    /// <summary>On the node. The message lacks the voters, so it only takes effect once a report has named them.</summary>
    public static async Task ApplyAsync(FromLeader message, ClusterJoiner joiner, ClusterMonitor monitor, CancellationToken token)
    {
        if (message.IsAdmitted && monitor.Report is { } report)
        {
            await joiner.AdmitAsync(
                message.ClusterId, report.Members.Where(member => member.IsVoter).Select(member => member.VoterName), token);
        }
    }
}
