using JobNode.Raft.DotNext;

namespace JobNode.Raft;

/// <summary>Settings for raft.</summary>
internal static class RaftSettings
{
    public const int HeartbeatMs = 100;

    /// <summary>A follower stands for election after a random time without a message, between this and
    /// <see cref="MaxElectionMs"/>, or longer if disks are slow (<see cref="AdaptiveElectionTimeout"/>).</summary>
    public const int MinElectionMs = 200;

    public const int MaxElectionMs = 400;

    /// <summary>The first nodes in <c>--peers</c> form a cluster together.</summary>
    public const int BootstrapVoters = 3;

    /// <summary>With at least this many nodes, there are as many voters, and two may fail at once. Otherwise there are
    /// three.</summary>
    public const int MaxVoters = 5;
}
