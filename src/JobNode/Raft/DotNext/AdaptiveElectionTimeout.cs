using System.Runtime.CompilerServices;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Transport;

namespace JobNode.Raft.DotNext;

/// <summary>
/// Makes raft's time-outs follow the disks. A voter writes its vote before it answers, so on a slow disk, no election would ever
/// end within the usual time-outs. While there are no jobs, the probes of <see cref="CommitProbe"/> keep measuring the disks.
/// </summary>
internal sealed class AdaptiveElectionTimeout(
    IRaftCluster raft, StallTracker progress, ClusterMonitor monitor, ClusterNetwork network, TimeProvider time) : BackgroundService
{
    private const int MaxLowerBoundMs = 10_000;

    /// <summary>An election must leave time for this many writes.</summary>
    private const int WritesPerElection = 4;

    private static readonly TimeSpan Pause = TimeSpan.FromMilliseconds(200);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        for (; ; await Task.Delay(Pause, time, stoppingToken))
        {
            double slowest = monitor.Report?.Members.Where(member => member is { IsVoter: true, IsUnreachable: false })
                .Max(member => (double?)member.WriteSeconds) ?? 0;
            Adapt(TimeSpan.FromSeconds(Math.Max(slowest, progress.WriteLatency.TotalSeconds)));
        }
    }

    /// <summary>Moves the time-outs towards those for a disk that needs this long for a write. Heartbeats stay as frequent as
    /// ever.</summary>
    internal void Adapt(TimeSpan writeLatency)
    {
        ref ElectionTimeout range = ref LibraryFields.Range(raft);
        int min = (int)Math.Clamp(WritesPerElection * writeLatency.TotalMilliseconds, RaftSettings.MinElectionMs, MaxLowerBoundMs);
        int max = min * RaftSettings.MaxElectionMs / RaftSettings.MinElectionMs;

        // The library reads one limit after the other, perhaps in the middle of this. So the new range overlaps with the old one.
        min = Math.Min(min, range.UpperValue);
        max = Math.Max(max, range.LowerValue);
        range = new ElectionTimeout { LowerValue = min, UpperValue = max };
        LibraryFields.HeartbeatShare(raft) = RaftSettings.HeartbeatMs / (double)min;
        network.MaxElectionMs = max;
        ref int current = ref LibraryFields.Current(raft);
        if (current < min || current > max)
        {
            current = Random.Shared.Next(min, max);
        }
    }

    /// <summary>DotNext reads its time-outs only once, when it is created.</summary>
    private static class LibraryFields
    {
        private const string Cluster = "DotNext.Net.Cluster.Consensus.Raft.RaftCluster`1[["
            + "DotNext.Net.Cluster.Consensus.Raft.Http.RaftClusterMember, DotNext.AspNetCore.Cluster]], DotNext.Net.Cluster";

        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeoutProvider")]
        public static extern ref ElectionTimeout Range([UnsafeAccessorType(Cluster)] object raft);

        /// <summary>The time between heartbeats, as a share of the lower limit.</summary>
        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "heartbeatThreshold")]
        public static extern ref double HeartbeatShare([UnsafeAccessorType(Cluster)] object raft);

        /// <summary>This node's own time-out, in milliseconds.</summary>
        [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "electionTimeout")]
        public static extern ref int Current([UnsafeAccessorType(Cluster)] object raft);
    }
}
