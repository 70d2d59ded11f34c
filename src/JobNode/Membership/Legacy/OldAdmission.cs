// Needed for leaders and new voters of version 0.5 and earlier.
using JobNode.Protocol;
using JobNode.Storage;

namespace JobNode.Membership.Legacy;

/// <summary>Without the call <c>Admit</c>, the leader admits a node over the stream that assigns its jobs, until the node reports
/// that it takes part in raft.</summary>
/// <param name="Name">The node's name as a voter.</param>
/// <param name="History">The cluster that it joins.</param>
internal sealed record OldAdmission(string Name, string History)
{
    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(100);

    /// <summary>On the leader: waits until the node takes part.</summary>
    public async Task WaitAsync(Roster roster, TimeProvider time, CancellationToken token)
    {
        roster.OldAdmission = this;
        try
        {
            while (roster.Nodes.Any(node => VoterName.Of(node.Member) == Name && node.Member.AwaitsAdmission))
            {
                await Task.Delay(Pause, time, token);
            }
        }
        finally
        {
            roster.OldAdmission = null;
        }
    }

    /// <summary>On the leader: adds the admission to what the node gets next.</summary>
    public void AddTo(FromLeader message, Member node)
    {
        if (node.AwaitsAdmission && VoterName.Of(node) == Name)
        {
            (message.IsAdmitted, message.History) = (true, History);
        }
    }

    /// <summary>On the node.</summary>
    public static async Task ObeyAsync(FromLeader message, Formation formation, Roster roster, CancellationToken token)
    {
        if (message.IsAdmitted && formation.AwaitsAdmission)
        {
            // Voters of version 0.3 and older have no names.
            await formation.AdmitAsync(
                message.History,
                from member in roster.Report?.Members ?? []
                where member.IsVoter && member.VoterName.Length > 0
                select member.VoterName,
                token);
        }
    }
}
