using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Reports;

/// <summary>
/// A node's stream to this leader, or its last one. Heartbeats come in; reports and jobs go out. Its name is the node's
/// <see cref="VoterName"/>, which workers have too.
/// </summary>
internal sealed class NodeSession(Member member, MoveVerifier moves, TimeProvider time) : RunnerLink(VoterName.Of(member))
{
    private long _heartbeatAt = time.GetTimestamp();

    /// <summary>How the node last described itself.</summary>
    public Member Member { get; private set; } = member;

    /// <summary>The time since the last heartbeat, or zero while the session is open. The stream's own timeout closes a silent
    /// session, and nothing else should decide that a heartbeat is too late.</summary>
    public TimeSpan Downtime => IsConnected ? TimeSpan.Zero : time.GetElapsedTime(Volatile.Read(ref _heartbeatAt));

    /// <summary>Every message counts as a heartbeat, even if it does not describe the node.</summary>
    public void OnHeartbeat(Member? description)
    {
        Volatile.Write(ref _heartbeatAt, time.GetTimestamp());
        if (description is not null)
        {
            Member = description;

            // Every heartbeat repeats this, because the address may have been attributed to another node meanwhile.
            moves.Add(Name, description.Address);
        }
    }
}
