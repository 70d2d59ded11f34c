using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>Refuses new jobs while the cluster has no room for them, before reading their bodies.</summary>
internal sealed class Backpressure(
    NodeOptions options,
    NodeLifetime lifetime,
    ClusterJoiner joiner,
    NodeHealth health,
    ClusterMonitor monitor,
    TimeProvider time)
{
    /// <summary>The timestamp of one second after the last single job.</summary>
    private long _singleJobsUntil = long.MinValue;

    /// <summary>True while clients send jobs one by one to this node. Batches make room for them.</summary>
    public bool HasSingleJobs => time.GetTimestamp() < Volatile.Read(ref _singleJobsUntil);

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

    /// <summary>Returns the answer to new jobs, or null if they are accepted.</summary>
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

                // All voters keep all jobs, so the smallest machine is the limit.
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
