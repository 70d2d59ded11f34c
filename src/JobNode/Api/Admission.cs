using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Api;

/// <summary>Refuses new jobs while the cluster has no room for them, before reading their bodies.</summary>
internal sealed class Admission(
    NodeOptions options, Formation formation, NodeCondition condition, Roster roster, TimeProvider time)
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
        if (FindRefusal() is { } problem)
        {
            throw new ProblemException(problem);
        }
    }

    /// <summary>Returns the answer to new jobs, or null if they are accepted.</summary>
    public Problem? FindRefusal()
    {
        if (condition.IsDraining)
        {
            return Problems.Stopping();
        }

        if (formation is { MustGiveUpJobs: true, Obstacle: { } obstacle })
        {
            return Problems.NotReady(obstacle);
        }

        Report? cluster = roster.Report;
        (int voters, int withLowDisk) = (0, 0);
        bool isMemoryLow = condition.IsMemoryLow;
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

        if (voters == 0 ? condition.IsDiskLow : withLowDisk > (voters - 1) / 2)
        {
            return Problems.DiskLow();
        }

        if (isMemoryLow)
        {
            return Problems.MemoryLow();
        }

        return cluster is not null && cluster.Pending + cluster.Running + cluster.Completed >= (ulong)options.JobsMax
            ? Problems.TooManyJobs(options.JobsMax, isOfClient: false)
            : null;
    }
}
