using Google.Protobuf;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's view of a connected runner: its assigned jobs and its outbox.</summary>
internal sealed class RunnerState
{
    private const int JobsPerMessage = 4_096;

    private readonly Dictionary<JobId, ChainState> _unsent = [];
    private readonly RunnerLanes[] _lanes;
    private double[] _shares = [];

    /// <summary>The next message, without its assignments; null if there is nothing else to send.</summary>
    private FromLeader? _outbox;
    private bool _isOutboxUrgent;
    private bool _hasChanged;

    public RunnerState(Member member)
    {
        _lanes = [.. HashFunction.All.Select(function => new RunnerLanes(this, function))];
        Member = member;
    }

    /// <summary>The runner's description from its last heartbeat.</summary>
    public Member Member
    {
        get;
        set
        {
            field = value;
            Array.ForEach(_lanes, lanes => lanes.UpdateSpeed());
        }
    }

    public Pacing Pacing { get; private set; } = Pacing.None;

    /// <summary>Bounds its assigned jobs plus its uncommitted results.</summary>
    public long MaxJobs =>
        Math.Min(SchedulingPolicy.MaxJobsPerRunner, Pacing.JobsPerRunner + (SchedulingPolicy.JobsPerLane * Member.Lanes));

    /// <summary>Identifies the load by which <see cref="Placement"/> has ranked the runner.</summary>
    public int Version { get; private set; }

    /// <summary>When the last message was sent to the runner, in monotonic time.</summary>
    public TimeSpan SentAt { get; set; }

    public HashSet<DispatchedJob> Jobs { get; } = [];

    public IEnumerable<DispatchedJob> LongJobs => _lanes.SelectMany(lanes => lanes.LongJobs);

    public int LongJobCount => _lanes.Sum(lanes => lanes.LongJobs.Count);

    /// <summary>Revoked jobs for which the runner still owes its final progress.</summary>
    public HashSet<DispatchedJob> Revoked { get; } = [];

    /// <summary>The number of its results that are proposed but not yet committed.</summary>
    public int Unacked { get; private set; }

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

    private FromLeader Outbox => _outbox ??= new FromLeader();

    public RunnerLanes LanesOf(HashFunction function) => _lanes[function.Index];

    /// <summary>Starts a new <see cref="Version"/>, if the load has changed since the last call.</summary>
    public bool TryAdvanceVersion()
    {
        if (!_hasChanged)
        {
            return false;
        }

        _hasChanged = false;
        Version++;
        return true;
    }

    public void OnTick() => Array.ForEach(_lanes, lanes => lanes.Lookahead.OnTick());

    public void SetPacing(Pacing pacing)
    {
        if (pacing.MessageInterval != Pacing.MessageInterval || pacing.HeartbeatsPerReport != Pacing.HeartbeatsPerReport)
        {
            Outbox.Pace = pacing.ToMessage();
        }

        Pacing = pacing;
    }

    public void OnResultProposed() => Unacked++;

    public void OnResultCommitted(ChainState result)
    {
        Unacked--;
        _hasChanged = true;
        Acknowledge(result.Id);
    }

    /// <summary>Tells the runner that it may forget a result.</summary>
    public void Acknowledge(ByteString id) => Outbox.Acked.Add(id);

    /// <summary>Tells the runner to discard a job or a result that it holds.</summary>
    public void Reject(ByteString id)
    {
        Outbox.Dropped.Add(id);
        _isOutboxUrgent = true;
    }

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
        LanesOf(job.Function).Add(job);
        _hasChanged = true;
    }

    public void Assign(DispatchedJob job)
    {
        Add(job);
        ChainState message = job.ToMessage(job.ChainId);
        message.HasProof = job.HasProof;
        message.IsStandby = job.Phase == LanePhase.Standby;
        Send(job.ChainId, message);
    }

    /// <summary>Removes a job without notifying the runner.</summary>
    public void Remove(DispatchedJob job)
    {
        bool wasAssigned = Jobs.Remove(job);
        Invariant.That(wasAssigned, "the job is assigned to this runner");
        job.AssignTo(null);
        LanesOf(job.Function).Remove(job);
        _hasChanged = true;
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
        Send(id, new ChainPiece(check.Start, check.StartDone, check.EndDone, check.Job.Function.Kind).ToMessage(id));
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
    /// <param name="urgentOnly">If true, only assignments and drops trigger a message.</param>
    public FromLeader? TakeOutbox(bool urgentOnly = false)
    {
        if (!_isOutboxUrgent && (urgentOnly || _outbox is null))
        {
            return null;
        }

        if (_outbox is null && _unsent.Count == 0)
        {
            // The assignments were revoked before they were sent.
            _isOutboxUrgent = false;
            return null;
        }

        FromLeader message = Outbox;
        message.Assigned.Add(_unsent.Values.Take(JobsPerMessage));
        if (message.Assigned.Count == _unsent.Count)
        {
            // Unlike removing each job, this makes the dictionary list the next ones in the order of their assignment.
            _unsent.Clear();
        }
        else
        {
            foreach (ChainState job in message.Assigned)
            {
                _unsent.Remove(JobId.From(job.Id));
            }
        }

        _outbox = null;
        _isOutboxUrgent = _unsent.Count > 0;
        return message;
    }

    /// <returns>False if the assignment had not been sent yet.</returns>
    public bool Drop(JobId id)
    {
        if (_unsent.Remove(id))
        {
            return false;
        }

        Reject(id.ToBytes());
        return true;
    }

    private void Send(JobId id, ChainState assignment)
    {
        _unsent.Add(id, assignment);
        _isOutboxUrgent = true;
    }
}
