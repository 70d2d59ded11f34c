using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;

namespace JobNode.Raft.DotNext;

/// <summary>Scales the election timeout with disk latency. A voter syncs its vote before it replies, so with the default timeout,
/// no election would complete on slow disks.</summary>
/// <remarks>Works around: DotNext reads its timeouts only at construction, so this writes three of its private fields.</remarks>
internal sealed class AdaptiveElectionTimeout
{
    private const int MaxLowerBoundMs = 10_000;

    /// <summary>An election must leave time for this many writes.</summary>
    private const int WritesPerElection = 4;

    /// <summary>The highest <see cref="MaxMs"/> since the election timer was renewed.</summary>
    private volatile int _peakMs;

    /// <summary>The current upper bound of the randomized election timeout.</summary>
    public int MaxMs { get; private set; } = RaftSettings.MaxElectionMs;

    /// <summary>Whether the running election timer may be longer than it should be, by more than a quarter.</summary>
    public bool HasFallen => _peakMs > MaxMs * 5 / 4;

    public void OnTimerRenewed() => _peakMs = MaxMs;

    /// <summary>Moves the timeout one step toward the range for this write latency. The heartbeat interval stays the same.
    /// </summary>
    public void Adapt(IRaftCluster raft, TimeSpan writeLatency)
    {
        ref ElectionTimeout range = ref PrivateFields.Range(raft);
        int min = (int)Math.Clamp(
            WritesPerElection * writeLatency.TotalMilliseconds, RaftSettings.MinElectionMs, MaxLowerBoundMs);
        int max = min * RaftSettings.MaxElectionMs / RaftSettings.MinElectionMs;

        // DotNext may read the two bounds during this write, so the new range must overlap the old one.
        min = Math.Min(min, range.UpperValue);
        max = Math.Max(max, range.LowerValue);
        range = new ElectionTimeout { LowerValue = min, UpperValue = max };
        PrivateFields.HeartbeatFraction(raft) = RaftSettings.HeartbeatMs / (double)min;
        MaxMs = max;
        _peakMs = Math.Max(_peakMs, max);
        ref int current = ref PrivateFields.Current(raft);
        if (current < min || current > max)
        {
            current = Random.Shared.Next(min, max);
        }
    }

    private static class PrivateFields
    {
        private const string Cluster = "DotNext.Net.Cluster.Consensus.Raft.RaftCluster`1[["
            + "DotNext.Net.Cluster.Consensus.Raft.Http.RaftClusterMember, DotNext.AspNetCore.Cluster]], DotNext.Net.Cluster";

        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeoutProvider")]
        public static extern ref ElectionTimeout Range([UnsafeAccessorType(Cluster)] object raft);

        /// <summary>The heartbeat interval, as a fraction of the lower bound.</summary>
        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "heartbeatThreshold")]
        public static extern ref double HeartbeatFraction([UnsafeAccessorType(Cluster)] object raft);

        /// <summary>This node's randomized timeout, in milliseconds.</summary>
        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeout")]
        public static extern ref int Current([UnsafeAccessorType(Cluster)] object raft);
    }
}
