using JobNode.Health;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Transport;

namespace JobNode.Api;

/// <summary>
/// Explains the leader's refusals (<see cref="AdmissionControl"/>). While its report shows that it would refuse a job, this node
/// does so itself, before the job's body is read.
/// </summary>
internal sealed class Backpressure(
    EffectiveSettings settings,
    NodeConditions conditions,
    DiskBudget disk,
    MemoryBudget memory,
    VoterSet voterSet,
    OwnAddresses self,
    ClusterView view,
    SingleNodeJoiner singleNode,
    TimeProvider time)
{
    /// <summary>A silent peer takes a second.</summary>
    private static readonly TimeSpan MaxGreetingWait = TimeSpan.FromSeconds(3);

    /// <summary>The timestamp of the last single enqueue, plus one second.</summary>
    private long _singleJobsUntil = long.MinValue;

    /// <summary>True while this node is receiving single enqueues. Bulk enqueues back off in their favor.</summary>
    public bool HasSingleJobs => time.GetTimestamp() < Volatile.Read(ref _singleJobsUntil);

    public bool IsOnlyNode => view.Report is { Members.Count: 1 };

    public ValueTask CheckSingleJobAsync(CancellationToken token)
    {
        Volatile.Write(ref _singleJobsUntil, time.GetTimestamp() + time.TimestampFrequency);
        return CheckAsync(token);
    }

    /// <summary>Waits for a sole voter's first round of greetings, during which its status already succeeds.</summary>
    /// <exception cref="ProblemException">New jobs are refused.</exception>
    public async ValueTask CheckAsync(CancellationToken token)
    {
        if (!singleNode.FirstRound.IsCompleted && conditions.Refusal is { Kind: ConditionKind.AwaitsPeers })
        {
            await singleNode.FirstRound.WaitAsync(MaxGreetingWait, time, token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        if (FindRejection() is { } problem)
        {
            throw new ProblemException(problem);
        }
    }

    /// <summary>Returns the problem to reject new jobs with, or null if they are accepted.</summary>
    public Problem? FindRejection() => conditions.Refusal switch
    {
        null => Explain(FindShortage()),
        { Kind: ConditionKind.Draining } => Problems.Stopping(),
        var condition => Problems.NotReady(condition.Reason),
    };

    /// <summary>Returns the problem for a shortage, or null if there is none.</summary>
    public Problem? Explain(Shortage shortage)
    {
        Report? cluster = view.Report;
        return shortage switch
        {
            Shortage.None => null,
            Shortage.Memory => ExplainMemory(cluster),
            Shortage.Disk => Problems.DiskLow(failedVoter: null),
            Shortage.Snapshot =>
                Problems.DiskLow(cluster?.Members.FirstOrDefault(QueueRoom.HasFailedSnapshot)?.Name ?? "A voter"),
            Shortage.JobsMax => Problems.TooManyJobs(settings.Current.MaxJobs, isPerClient: false),
            _ => Problems.QueueFull(),
        };
    }

    private static Member? FindFullVoter(Report? cluster)
    {
        for (int i = 0; i < cluster?.Members.Count; i++)
        {
            if (cluster.Members[i].MemoryLow && QueueRoom.IsLiveVoter(cluster.Members[i]))
            {
                return cluster.Members[i];
            }
        }

        return null;
    }

    private Shortage FindShortage()
    {
        Report? cluster = view.Report;
        if (cluster is null && disk.IsLow)
        {
            return Shortage.Disk;
        }

        if (cluster is not null && QueueRoom.FindBlocker(cluster) is not Shortage.None and var blocker)
        {
            return blocker;
        }

        bool isDecidedByLeader = cluster is not null && voterSet.IsVoter;
        if ((memory.IsLow && !isDecidedByLeader) || FindFullVoter(cluster) is not null)
        {
            return Shortage.Memory;
        }

        bool isFull =
            cluster is not null && cluster.Pending + cluster.Running + cluster.Completed >= (ulong)settings.Current.MaxJobs;
        return isFull ? Shortage.JobsMax : Shortage.None;
    }

    private Problem ExplainMemory(Report? cluster)
    {
        if (FindFullVoter(cluster) is { } full)
        {
            return Problems.MemoryLow(full.Name, QueueMemory.Explain(cluster!, full.MemoryLimit));
        }

        if (memory.IsLow && !voterSet.IsVoter)
        {
            return Problems.MemoryLow(self.Name, "Send them to another node, or give this one more memory.");
        }

        // The leader has refused a job, but its last report shows no full voter yet. Name the voter with the least room, and
        // leave out the report's job counts, which are stale.
        Member? smallest =
            cluster?.Members.Where(node => QueueRoom.IsLiveVoter(node) && node.HasQueueRoom).MinBy(node => node.QueueRoom);
        return Problems.MemoryLow(smallest?.Name ?? self.Name, "Pull results, cancel jobs, or give the voters more memory.");
    }
}
