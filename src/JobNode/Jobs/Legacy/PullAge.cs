// Needed for pulls at nodes of versions up to 0.9, during an upgrade.
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// These versions leave it to the leader whether a call may pass the empty answer of its key: it may if it is younger than that
/// answer. This is unsafe if a delay is not counted, but without it, their clients could not poll with one key.
/// </summary>
internal static class PullAge
{
    /// <summary>Counts a delay on the way to the log.</summary>
    public static void AddDelay(Command command, TimeSpan delay)
    {
        if (command.Pull is { HasOpenMs: true } pull)
        {
            pull.OpenMs += (uint)delay.TotalMilliseconds;
        }
    }

    /// <summary>Lets a younger call pass the empty answer of its key.</summary>
    /// <returns>False if the call is older.</returns>
    public static bool TryPassFence(Command command, in PullRecord existing, long nowMs)
    {
        if (command.Pull is not { HasOpenMs: true } pull || existing.EmptyPullId == 0)
        {
            return true;
        }

        pull.Again = existing.EmptyPullId;
        return pull.OpenMs <= nowMs - existing.TimeMs;
    }

    /// <summary>A leader of these versions lets the key of an expired lease take other results only if the call has an
    /// age.</summary>
    public static void Initialize(Lease lease) => lease.Pull.OpenMs = 0;
}
