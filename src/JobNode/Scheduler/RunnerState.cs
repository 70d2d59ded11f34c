using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's view of a connected runner: its assigned jobs and its outbox.</summary>
internal sealed class RunnerState
{
    private const int JobsPerMessage = 4_096;

    private readonly Dictionary<JobId, Job> _unsent = [];
    private readonly RunnerLanes[] _lanes;
    private double[] _shares = [];

    public RunnerState(Member member) =>
        (Member, _lanes) = (member, [.. HashFunction.All.Select(function => new RunnerLanes(this, function))]);

    /// <summary>The runner's description from its last heartbeat.</summary>
    public Member Member { get; set; }

    public HashSet<DispatchedJob> Jobs { get; } = [];

    public IEnumerable<DispatchedJob> LongJobs => _lanes.SelectMany(lanes => lanes.LongJobs);

    /// <summary>Revoked jobs for which the runner still owes its final progress.</summary>
    public HashSet<DispatchedJob> Revoked { get; } = [];

    /// <summary>The number of its results that are proposed but not yet committed.</summary>
    public int Unacked { get; set; }

    /// <summary>Spot checks of other runners' pieces, each under an ID of its own.</summary>
    public Dictionary<JobId, ComputedPiece> SpotChecks { get; } = [];

    /// <summary>Whether the runner is excluded from scheduling for computing a wrong result.</summary>
    public bool IsQuarantined { get; set; }

    /// <summary>Whether this is the leader's own runner, which is reached without a network hop.</summary>
    public bool IsLocal { get; init; }

    public bool CanWork => Member is { Threads: > 0, Draining: false } && !IsQuarantined;

    /// <summary>Whether other processes slow the runner so much that a job is better off waiting for another one.</summary>
    public bool IsStraggler { get; set; }

    public bool AcceptsJobs => CanWork && !IsStraggler;

    /// <summary>The next message to the runner. <see cref="TakeOutbox"/> adds the new assignments.</summary>
    public FromLeader Outbox { get; private set; } = new();

    public RunnerLanes LanesOf(HashFunction function) => _lanes[function.Index];

    /// <summary>Tells the runner how to divide its CPU time, if it has several functions and does not know yet.</summary>
    public void SetShares(double[] shares)
    {
        if (Member.Speeds.Count > 0 && !shares.SequenceEqual(_shares))
        {
            _shares = shares;
            Outbox.FunctionShares.Clear();
            Outbox.FunctionShares.Add(shares);
        }
    }

    /// <summary>Records a job that the runner already holds, without sending it.</summary>
    public void Add(DispatchedJob job)
    {
        job.AssignTo(this);
        Jobs.Add(job);
        LanesOf(job.Function).Update(job, 1);
    }

    public void Assign(DispatchedJob job)
    {
        Add(job);
        _unsent.Add(job.ChainId, job.ToJob(job.ChainId));
    }

    /// <summary>Removes a job without notifying the runner.</summary>
    public void Remove(DispatchedJob job)
    {
        bool wasAssigned = Jobs.Remove(job);
        Invariant.That(wasAssigned, "the job is assigned to this runner");
        job.AssignTo(null);
        LanesOf(job.Function).Update(job, -1);
    }

    /// <returns>False if the assignment had not been sent yet.</returns>
    public bool Revoke(DispatchedJob job)
    {
        Remove(job);
        return Drop(job.ChainId);
    }

    /// <summary>Assigns a spot check of another runner's piece.</summary>
    public void Assign(ComputedPiece check)
    {
        JobId id = JobId.Create(DateTimeOffset.UnixEpoch);
        SpotChecks.Add(id, check);
        _unsent.Add(id, new ChainPiece(check.Start, check.StartDone, check.EndDone, check.Job.Function.Kind).ToJob(id));
    }

    /// <summary>Revokes all spot checks and returns those that are still needed.</summary>
    public ComputedPiece[] TakeSpotChecks()
    {
        ComputedPiece[] wanted = [.. SpotChecks.Values.Where(check => check.IsCurrent)];
        foreach (JobId id in SpotChecks.Keys)
        {
            Drop(id);
        }

        SpotChecks.Clear();
        return wanted;
    }

    /// <summary>
    /// Returns the next message, or null if it would be empty. The runner processes drops before assignments. Assignments may
    /// span several messages, so call this until it returns null.
    /// </summary>
    /// <param name="urgentOnly">If true, acknowledgments alone do not trigger a message.</param>
    public FromLeader? TakeOutbox(bool urgentOnly = false)
    {
        FromLeader message = Outbox;
        if (_unsent.Count + message.Dropped.Count + message.FunctionShares.Count == 0
            && (urgentOnly || message.Acked.Count == 0))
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

    /// <returns>False if the assignment had not been sent yet.</returns>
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
