using JobNode.Raft.DotNext;

namespace JobNode.Raft;

internal static class RaftSettings
{
    public const int HeartbeatMs = 100;

    /// <summary>The election timeout is randomized between this and <see cref="MaxElectionMs"/>. Slow disks raise both bounds
    /// (<see cref="AdaptiveElectionTimeout"/>).</summary>
    public const int MinElectionMs = 200;

    public const int MaxElectionMs = 400;

    /// <summary>This many nodes at the start of <c>--peers</c> bootstrap the cluster together.</summary>
    public const int BootstrapVoters = 3;

    /// <summary>The number of voters once enough nodes are eligible, which tolerates two failures. Smaller clusters have up to
    /// three.</summary>
    public const int MaxVoters = 5;

    /// <summary>How many more voters may fail. Negative if the live ones are no majority.</summary>
    public static int ToleranceOf(int voters, int live) => live - ((voters / 2) + 1);

    /// <summary>The number of voters that a cluster should have if this many nodes are eligible.</summary>
    public static int VotersFor(int eligible) => eligible >= MaxVoters ? MaxVoters : Math.Min(eligible, BootstrapVoters);
}
