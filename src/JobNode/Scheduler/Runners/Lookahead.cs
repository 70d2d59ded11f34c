namespace JobNode.Scheduler.Runners;

/// <summary>
/// A runner's long jobs of one function. The leader sends successors ahead of the jobs that are about to end
/// (<see cref="Pacing"/>), and they stand by on the runner until a lane is free.
/// </summary>
/// <remarks>
/// <para>A lane must count only once, both for the runner's capacity and for a client's share. So each job has a claim on the
/// lanes. A started job claims one until it is about to end, when its successor takes over the claim. A successor that is shorter
/// than the wait for the leader claims that fraction of a lane, so enough of them stand by to cover the wait.</para>
/// <para>The last successor seldom fits exactly, so a single lane may be claimed almost twice. The successors' clients therefore
/// divide the lanes that the started jobs leave, in proportion to their claims.</para>
/// </remarks>
internal sealed class Lookahead(RunnerLanes lanes)
{
    /// <summary>Claims are multiples of a power of two, so that their sums are exact.</summary>
    private const double ClaimStep = 1.0 / 64;

    /// <summary>A change of the weight visits all successors. It is coarse enough to stay at 1 where there are many.</summary>
    private const double WeightStep = 1.0 / 32;

    private readonly Dictionary<DispatchedJob, Assignment> _assignments = [];

    /// <summary>The jobs that stand by, in the order in which the runner starts them.</summary>
    private readonly LinkedList<Assignment> _standby = new();

    /// <summary>By the tick at which they give up their claims. One that is removed before then has none left.</summary>
    private readonly PriorityQueue<Assignment, long> _watched = new();

    private long _tick;
    private double _standbyClaims;

    /// <summary>The fraction of a successor's claim that counts in its client's share.</summary>
    private double _standbyWeight = 1;

    public IReadOnlyCollection<DispatchedJob> Jobs => _assignments.Keys;

    public int Count => _assignments.Count;

    public int Started => Count - _standby.Count;

    /// <summary>The sum of the claims.</summary>
    public double ClaimedLanes { get; private set; }

    public bool IsStandby(DispatchedJob job) => _assignments.GetValueOrDefault(job)?.Standby is not null;

    /// <summary>Whether the job has started, and is not about to end.</summary>
    public bool HoldsLane(DispatchedJob job) => _assignments.GetValueOrDefault(job) is { Standby: null, Claim: > 0 };

    public void Add(DispatchedJob job)
    {
        var assignment = new Assignment(job);
        bool hasFreeLane = Started < lanes.Speed.Lanes;
        _assignments.Add(job, assignment);
        if (hasFreeLane)
        {
            Start(assignment);
        }
        else
        {
            assignment.Standby = _standby.AddLast(assignment);
            double wait = lanes.Runner.Pacing.LookaheadSeconds;
            double seconds = SecondsLeft(job);
            SetClaim(assignment, seconds < wait ? Math.Ceiling(seconds / wait / ClaimStep) * ClaimStep : 1);
        }

        WeighSuccessors();
    }

    public void Remove(DispatchedJob job)
    {
        _assignments.Remove(job, out Assignment? assignment);
        SetClaim(assignment!, 0);
        if (assignment!.Standby is { } position)
        {
            _standby.Remove(position);
        }

        while (Started < lanes.Speed.Lanes && _standby.First?.Value is { } next)
        {
            _standby.RemoveFirst();
            SetClaim(next, 0);
            next.Standby = null;
            Start(next);
        }

        WeighSuccessors();
    }

    /// <summary>Call this when a job's progress has been reported.</summary>
    public void OnAdvanced(DispatchedJob job)
    {
        if (_assignments.GetValueOrDefault(job) is { Standby: null, Claim: > 0 } assignment)
        {
            Watch(assignment);
            WeighSuccessors();
        }
    }

    /// <summary>Moves the clients' claims from their shares of one kind of lanes to those of another.</summary>
    public void MoveClaims(LaneKind from, LaneKind to)
    {
        foreach (Assignment assignment in _assignments.Values)
        {
            double claim = assignment.Claim * (assignment.Standby is null ? 1 : _standbyWeight) * assignment.Job.Passes;
            assignment.Job.ClientQueues.ClaimLanes(-claim, from.IsSlow);
            assignment.Job.ClientQueues.ClaimLanes(claim, to.IsSlow);
        }
    }

    public void OnTick()
    {
        _tick++;
        while (_watched.TryPeek(out _, out long due) && due <= _tick)
        {
            SetClaim(_watched.Dequeue(), 0);
        }

        WeighSuccessors();
    }

    private void Start(Assignment assignment)
    {
        SetClaim(assignment, 1);
        Watch(assignment);
    }

    /// <summary>Schedules the end of a job's claim, unless its next report will come early enough.</summary>
    private void Watch(Assignment assignment)
    {
        Pacing pacing = lanes.Runner.Pacing;
        if (!pacing.IsBatching)
        {
            return;
        }

        double seconds = SecondsLeft(assignment.Job) - pacing.LookaheadSeconds;
        if (seconds <= 0)
        {
            SetClaim(assignment, 0);
        }
        else if (seconds <= (pacing.ReportInterval + SchedulingPolicy.HeartbeatInterval).TotalSeconds)
        {
            _watched.Enqueue(assignment, _tick + (long)(seconds / SchedulingPolicy.Tick.TotalSeconds));
        }
    }

    private double SecondsLeft(DispatchedJob job) => job.Left / (lanes.Speed.LaneRate * lanes.CpuShare);

    private void SetClaim(Assignment assignment, double claim)
    {
        double change = claim - assignment.Claim;
        assignment.Claim = claim;
        ClaimedLanes += change;
        if (assignment.Standby is not null)
        {
            _standbyClaims += change;
            change *= _standbyWeight;
        }

        assignment.Job.ClientQueues.ClaimLanes(change * assignment.Job.Passes, lanes.Kind.IsSlow);
    }

    private void WeighSuccessors()
    {
        double excess = Math.Clamp(ClaimedLanes - lanes.Speed.Lanes, 0, _standbyClaims);
        double weight = excess > 0 ? 1 - (Math.Round(excess / _standbyClaims / WeightStep) * WeightStep) : 1;
        if (weight.Equals(_standbyWeight))
        {
            return;
        }

        foreach (Assignment successor in _standby)
        {
            double change = successor.Claim * (weight - _standbyWeight);
            successor.Job.ClientQueues.ClaimLanes(change * successor.Job.Passes, lanes.Kind.IsSlow);
        }

        _standbyWeight = weight;
    }

    /// <summary>A job that returns to the runner gets a new one, so an old entry of <see cref="_watched"/> is harmless.</summary>
    private sealed class Assignment(DispatchedJob job)
    {
        public DispatchedJob Job => job;

        public double Claim { get; set; }

        /// <summary>The position in <see cref="_standby"/>, or null once the job has started.</summary>
        public LinkedListNode<Assignment>? Standby { get; set; }
    }
}
