using JobNode.Health;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Api;

/// <summary>Rejects new jobs, before their bodies are read, while the cluster is out of capacity.</summary>
internal sealed class Backpressure(
    NodeOptions options,
    NodeLifetime lifetime,
    ClusterJoiner joiner,
    RivalClusters rivals,
    NodeHealth health,
    MemoryBudget memory,
    VoterSet voterSet,
    NodeAddress self,
    ClusterMonitor monitor,
    TimeProvider time)
{
    /// <summary>The timestamp of the last single enqueue, plus one second.</summary>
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

        string? mustDrain = joiner.MustDrainToJoin ? joiner.NotReadyReason : null;
        if ((lifetime.HaltReason ?? mustDrain ?? rivals.Conflict) is { } reason)
        {
            return Problems.NotReady(reason);
        }

        Report? cluster = monitor.Report;
        int voters = 0;
        int withLowDisk = 0;
        Member? fullVoter = null;
        for (int i = 0; i < cluster?.Members.Count; i++)
        {
            Member node = cluster.Members[i];
            if (node.IsVoter)
            {
                voters++;
            }

            if (!QueueMemory.IsLiveVoter(node))
            {
                continue;
            }

            if (node.DiskLow)
            {
                withLowDisk++;
            }

            if (node.MemoryLow)
            {
                fullVoter ??= node;
            }
        }

        bool isDiskLow = voters == 0 ? health.IsDiskLow : withLowDisk > (voters - 1) / 2;
        if (isDiskLow)
        {
            return Problems.DiskLow();
        }

        if (fullVoter is not null)
        {
            return Problems.MemoryLow(fullVoter.ApiAddress, QueueMemory.Explain(cluster!, fullVoter.MemoryLimit));
        }

        // This node knows of its own shortage a second or two before the report does.
        if (memory.IsLow)
        {
            string advice = voterSet.IsVoter && cluster is not null
                ? QueueMemory.Explain(cluster, memory.Limit)
                : "Send them to another node, or give this one more memory.";
            return Problems.MemoryLow(self.Api, advice);
        }

        bool isFull = cluster is not null && cluster.Pending + cluster.Running + cluster.Completed >= (ulong)options.MaxJobs;
        return isFull ? Problems.TooManyJobs(options.MaxJobs, isPerClient: false) : null;
    }
}
