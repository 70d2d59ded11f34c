using JobNode.Protocol;
using JobNode.Transport;

namespace JobNode.Raft;

/// <summary>
/// Keeps voters below <see cref="LogProtocol.Oldest"/> and this version's log apart. While such voters may be the majority, their
/// cluster may still be running, and must remain able to read its log, so nothing is logged.
/// </summary>
internal sealed class ProtocolFloor(VoterSet voters, AddressBook addresses)
{
    /// <summary>Whether commands may be logged. The recorded protocols spare a restarted cluster the wait for a report.</summary>
    public bool IsReached => voters.Negotiated.IsCompleted || CountSupported() > voters.Count / 2;

    /// <summary>
    /// An old voter keeps replicating even if the leader rejects its session. It would ignore newer fields and diverge, but still
    /// count towards the quorum. So while there may be one, each entry begins with a command that does nothing, and stops it.
    /// </summary>
    public void StopOldVoters(Entry entry)
    {
        if (CountSupported() < voters.Count)
        {
            entry.Commands.Add(new Command { ExpireTombstones = new Expire { Max = 1 }, Protocol = LogProtocol.Oldest });
        }
    }

    private int CountSupported() =>
        voters.Names.Count(name => name == voters.Self || addresses.ProtocolOf(name) >= LogProtocol.Oldest);
}
