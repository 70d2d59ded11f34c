// Needed for pulls served by versions up to 0.9 during a rolling upgrade.
using JobNode.Jobs.Delivery;
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// These versions let the leader decide whether a request may pass its key's fence (an earlier empty pull): it may if it started
/// after that pull. This is unsafe if some delay goes unmeasured, but their clients could not otherwise poll with a single key.
/// </summary>
internal static class PullAge
{
    /// <summary>Adds time spent on the way to the log to the request's age.</summary>
    public static void AddDelay(Command command, TimeSpan delay)
    {
        if (command.Pull is { HasOpenMs: true } pull)
        {
            pull.OpenMs += (uint)delay.TotalMilliseconds;
        }
    }

    /// <summary>Lets a request pass its key's fence if it started after the empty pull.</summary>
    /// <returns>False if the request predates the fence.</returns>
    public static bool TryPassFence(Command command, in PullRecord existing, long nowMs)
    {
        if (command.Pull is not { HasOpenMs: true } pull || existing.EmptyPullId == 0)
        {
            return true;
        }

        pull.Fence = existing.EmptyPullId;
        return pull.OpenMs <= nowMs - existing.TimeMs;
    }

    /// <summary>Sets an age, without which a legacy leader does not let the key of an expired lease take new results.</summary>
    public static void Initialize(Lease lease) => lease.Pull.OpenMs = 0;
}
