using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The jobs assigned to a connected worker, and the next message to it.</summary>
internal sealed class WorkerState(Member member)
{
    private const int JobsPerMessage = 4_096;

    private readonly Dictionary<JobId, Job> _unsent = [];
    private double _shortIterations;

    /// <summary>The worker's last report about itself.</summary>
    public Member Member { get; set; } = member;

    public HashSet<DispatchedJob> Jobs { get; } = [];

    public HashSet<DispatchedJob> LongJobs { get; } = [];

    /// <summary>Jobs taken from it that it must still report about.</summary>
    public HashSet<DispatchedJob> Revoked { get; } = [];

    /// <summary>Number of its results that are on their way into the log.</summary>
    public int Unacked { get; set; }

    /// <summary>Pieces of other workers' chains that it recomputes, each with its own id.</summary>
    public Dictionary<JobId, ChainSegment> Checks { get; } = [];

    /// <summary>Whether it gets no work, because it has computed a wrong result.</summary>
    public bool IsQuarantined { get; set; }

    /// <summary>Whether this is the leader's own worker, which gets its jobs without delay.</summary>
    public bool IsLocal { get; init; }

    public bool CanWork => Member is { Threads: > 0, Draining: false } && !IsQuarantined;

    /// <summary>Whether other programs slow it down so much that a job is better off waiting for another worker.</summary>
    public bool IsStraggler { get; set; }

    public bool AcceptsJobs => CanWork && !IsStraggler;

    /// <summary>The next message to it, without the newly assigned jobs.</summary>
    public FromLeader Outbox { get; private set; } = new();

    /// <summary>
    /// Of equally fast workers, the one with the lowest load gets the next job: first those with an idle thread,
    /// then those with a free lane, then, for short jobs only, those with room in their queue. Infinite if the worker
    /// has enough. A short job goes to the leader's own worker if that is idle.
    /// </summary>
    public double Load(bool isShort)
    {
        if (!AcceptsJobs || Jobs.Count + Unacked >= SchedulingPolicy.MaxJobsPerWorker)
        {
            return double.PositiveInfinity;
        }

        int jobs = isShort ? Jobs.Count : LongJobs.Count;
        if (jobs < Member.Threads)
        {
            return isShort && IsLocal && jobs == 0 ? -1 : (double)jobs / Member.Threads;
        }

        if (jobs < Member.Lanes)
        {
            return 1 + ((double)jobs / Member.Lanes);
        }

        double fill = !isShort ? 1 : _shortIterations / Math.Max(
            Member.FullRate * SchedulingPolicy.ShortPrefetchSeconds, SchedulingPolicy.MinShortIterationsPerLane * Member.Lanes);
        return fill < 1 ? 2 + fill : double.PositiveInfinity;
    }

    /// <summary>Iterations per second of each chain if it had this many, according to its own measurements.</summary>
    public double ChainRate(int chains) => ClusterThroughput.ChainRateOf(Member, chains);

    /// <summary>Adds a job that the worker already has.</summary>
    public void Add(DispatchedJob job)
    {
        job.AssignTo(this);
        Jobs.Add(job);
        if (job.IsShort)
        {
            // Ignore its progress, which hardly matters for a fifth of a second.
            _shortIterations += job.Iterations;
        }
        else
        {
            LongJobs.Add(job);
        }
    }

    public void Assign(DispatchedJob job)
    {
        Add(job);
        _unsent.Add(job.ChainId, job.ToJob(job.ChainId));
    }

    /// <summary>Removes a job that the worker no longer has.</summary>
    public void Remove(DispatchedJob job)
    {
        bool had = Jobs.Remove(job);
        Invariant.That(had, "the job is in this hand");
        job.AssignTo(null);
        if (job.IsShort)
        {
            _shortIterations -= job.Iterations;
        }
        else
        {
            LongJobs.Remove(job);
        }
    }

    /// <returns>False if the worker has never heard of the job.</returns>
    public bool Revoke(DispatchedJob job)
    {
        Remove(job);
        return Drop(job.ChainId);
    }

    /// <summary>Lets it recompute a piece of another worker's chain.</summary>
    public void Assign(ChainSegment check)
    {
        JobId id = JobId.Create(DateTimeOffset.UnixEpoch);
        Checks.Add(id, check);
        _unsent.Add(id, new ChainPart(check.Start, check.StartDone, check.EndDone).ToJob(id));
    }

    /// <summary>Takes back its checks, and returns those that are still needed.</summary>
    public ChainSegment[] TakeChecks()
    {
        ChainSegment[] wanted = [.. Checks.Values.Where(check => check.IsCurrent)];
        foreach (JobId id in Checks.Keys)
        {
            Drop(id);
        }

        Checks.Clear();
        return wanted;
    }

    /// <summary>
    /// Returns the next message, or null if it would be empty. The worker drops old jobs before it adds new ones. Many jobs take
    /// several messages, so call this until nothing is left.
    /// </summary>
    /// <param name="urgentOnly">Whether news that can wait is no reason for a message.</param>
    public FromLeader? TakeOutbox(bool urgentOnly = false)
    {
        FromLeader message = Outbox;
        if (_unsent.Count + message.Dropped.Count == 0 && (urgentOnly || message.Acked.Count == 0))
        {
            return null;
        }

        message.Assigned.Add(_unsent.Values.Take(JobsPerMessage));
        foreach (Job job in message.Assigned)
        {
            _unsent.Remove(JobId.From(job.Id));
        }

        Outbox = new FromLeader();
        return message;
    }

    /// <returns>False if the worker has never heard of the job.</returns>
    public bool Drop(JobId id)
    {
        if (_unsent.Remove(id))
        {
            return false;
        }

        Outbox.Dropped.Add(id.ToBytes());
        return true;
    }
}
