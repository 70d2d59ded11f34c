using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler.Runners;

/// <summary>
/// What the leader has yet to send to a runner. Jobs and IDs become messages only when they are sent, so that those are garbage
/// before the next collection.
/// </summary>
internal sealed class RunnerOutbox(RunnerState runner)
{
    private const int JobsPerMessage = 4_096;

    /// <summary>The assignments to send. Jobs that have left the runner meanwhile are skipped.</summary>
    private readonly Queue<DispatchedJob> _assigned = new();
    private readonly List<JobId> _acked = [];

    /// <summary>All else for the next message, or null.</summary>
    private FromLeader? _next;
    private bool _isUrgent;

    /// <summary>When the last message was sent, in monotonic time.</summary>
    public TimeSpan SentAt { get; set; }

    private FromLeader Next => _next ??= new FromLeader();

    public void Assign(DispatchedJob job)
    {
        job.IsUnsent = true;
        _assigned.Enqueue(job);
        _isUrgent = true;
    }

    /// <summary>Tells the runner to drop an assigned job, unless it has not been sent yet.</summary>
    /// <returns>Whether the runner will report the job's final progress.</returns>
    public bool Revoke(DispatchedJob job)
    {
        bool wasSent = !job.IsUnsent;
        job.IsUnsent = false;
        if (wasSent)
        {
            Drop(job.ChainId);
        }

        return wasSent;
    }

    public void AssignSpotCheck(ChainState piece)
    {
        Next.Assigned.Add(piece);
        _isUrgent = true;
    }

    public void RemoveSpotChecks() => _next?.Assigned.Clear();

    /// <summary>Tells the runner to discard a job or a result, if it holds one with this ID.</summary>
    public void Drop(JobId id)
    {
        Next.Dropped.Add(id.ToBytes());
        _isUrgent = true;
    }

    /// <summary>Tells the runner that it may forget a result.</summary>
    public void Acknowledge(JobId id) => _acked.Add(id);

    public void SetPace(Pace pace) => Next.Pace = pace;

    public void SetUrgent(JobId[] chains) => Next.Urgent = new Urgent { Jobs = { chains.Select(id => id.ToBytes()) } };

    public void SetShares(double[] shares)
    {
        Next.FunctionShares.Clear();
        Next.FunctionShares.Add(shares);
    }

    /// <summary>
    /// Returns the next message, or null if it would be empty. The runner processes drops before assignments. Assignments may
    /// span several messages, so call this until it returns null.
    /// </summary>
    /// <param name="urgentOnly">If true, only assignments and drops trigger a message.</param>
    /// <param name="onAssigned">Receives each job in the message.</param>
    public FromLeader? Take(bool urgentOnly = false, Action<DispatchedJob>? onAssigned = null)
    {
        if (urgentOnly && !_isUrgent)
        {
            return null;
        }

        int jobs = 0;
        while (jobs < JobsPerMessage && _assigned.TryDequeue(out DispatchedJob? job))
        {
            if (job.IsUnsent && job.Runner == runner)
            {
                job.IsUnsent = false;
                Next.Assigned.Add(ToAssignment(job));
                onAssigned?.Invoke(job);
                jobs++;
            }
        }

        foreach (JobId id in _acked)
        {
            Next.Acked.Add(id.ToBytes());
        }

        FromLeader? message = _next;
        _next = null;
        _acked.Clear();
        _isUrgent = _assigned.Count > 0;
        return message;
    }

    private ChainState ToAssignment(DispatchedJob job)
    {
        ChainState message = job.ToMessage(job.ChainId);
        message.HasProof = job.HasProof;
        message.IsRechecked = job.IsRechecked;
        message.IsStandby = !job.IsShort && runner.LanesOf(job.Function).Lookahead.IsStandby(job);
        return message;
    }
}
