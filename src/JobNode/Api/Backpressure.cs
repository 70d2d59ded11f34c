using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>Rejects new jobs, before their bodies are read, while the cluster is out of capacity.</summary>
internal sealed class Backpressure(
    NodeOptions options,
    NodeLifetime lifetime,
    ClusterJoiner joiner,
    NodeHealth health,
    ClusterMonitor monitor,
    TimeProvider time)
{
    /// <summary>Timestamp of the last single enqueue, plus one second.</summary>
    private long _singleJobsUntil = long.MinValue;

    /// <summary>True while this node is receiving single enqueues. Bulk enqueues back off in their favor.</summary>
    public bool HasSingleJobs => time.GetTimestamp() < Volatile.Read(ref _singleJobsUntil);

    public bool IsOnlyNode => monitor.Report is { Members.Count: 1 };

    public void CheckSingleJob()
    {
        Volatile.Write(ref _singleJobsUntil, time.GetTimestamp() + time.TimestampFrequency);
        Check();
    }

    public void Check()
    {
        if (FindRejection() is { } problem)
        {
            throw new ProblemException(problem);
        }
    }

    /// <summary>Returns the problem to reject new jobs with, or null if they are accepted.</summary>
    public Problem? FindRejection()
    {
        if (lifetime.IsDraining)
        {
            return Problems.Stopping();
        }

        if (joiner is { MustDrainToJoin: true, NotReadyReason: { } reason })
        {
            return Problems.NotReady(reason);
        }

        Report? cluster = monitor.Report;
        (int voters, int withLowDisk) = (0, 0);
        bool isMemoryLow = health.IsMemoryLow;
        for (int i = 0; i < cluster?.Members.Count; i++)
        {
            if (cluster.Members[i] is { IsVoter: true } voter)
            {
                voters++;
                withLowDisk += voter.DiskLow ? 1 : 0;

                // Every voter holds every job in memory, so the smallest machine sets the limit.
                isMemoryLow |= voter.MemoryLow;
            }
        }

        if (voters == 0 ? health.IsDiskLow : withLowDisk > (voters - 1) / 2)
        {
            return Problems.DiskLow();
        }

        if (isMemoryLow)
        {
            return Problems.MemoryLow();
        }

        return cluster is not null && cluster.Pending + cluster.Running + cluster.Completed >= (ulong)options.MaxJobs
            ? Problems.TooManyJobs(options.MaxJobs, isPerClient: false)
            : null;
    }
}
