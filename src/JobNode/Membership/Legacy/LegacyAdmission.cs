// Needed for leaders and new voters of version 0.5 and earlier.
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Membership.Legacy;

/// <summary>Without the call <c>Admit</c>, the leader admits a node over the stream that assigns its jobs, until the node reports
/// that it takes part in raft.</summary>
/// <param name="Name">The node's name as a voter.</param>
/// <param name="ClusterId">The cluster that it joins.</param>
internal sealed record LegacyAdmission(string Name, string ClusterId)
{
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);

    /// <summary>On the leader: waits until the node takes part.</summary>
    public async Task WaitAsync(ClusterMonitor monitor, TimeProvider time, CancellationToken token)
    {
        monitor.OldAdmission = this;
        try
        {
            while (monitor.Nodes.Any(node => VoterName.Of(node.Member) == Name && node.Member.AwaitsAdmission))
            {
                await Task.Delay(PollInterval, time, token);
            }
        }
        finally
        {
            monitor.OldAdmission = null;
        }
    }

    /// <summary>On the leader: adds the admission to what the node gets next.</summary>
    public void AddTo(FromLeader message, Member node)
    {
        if (node.AwaitsAdmission && VoterName.Of(node) == Name)
        {
            (message.IsAdmitted, message.ClusterId) = (true, ClusterId);
        }
    }

    /// <summary>On the node.</summary>
    public static async Task ApplyAsync(FromLeader message, ClusterJoiner joiner, ClusterMonitor monitor, CancellationToken token)
    {
        if (message.IsAdmitted && joiner.AwaitsAdmission)
        {
            // Voters of version 0.3 and older have no names.
            await joiner.AdmitAsync(
                message.ClusterId,
                from member in monitor.Report?.Members ?? []
                where member.IsVoter && member.VoterName.Length > 0
                select member.VoterName,
                token);
        }
    }
}
