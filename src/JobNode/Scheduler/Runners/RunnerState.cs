using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler.Runners;

/// <summary>The dispatcher's view of a connected runner: its assigned jobs and its outbox.</summary>
internal sealed class RunnerState
{
    private readonly RunnerLanes[] _lanes;
    private double[] _shares = [];
    private JobId[] _urgentChains = [];
    private bool _hasChanged;

    public RunnerState(Member member)
    {
        _lanes = [.. HashFunction.All.Select(function => new RunnerLanes(this, function))];
        Member = member;
        Outbox = new RunnerOutbox(this);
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
    public long MaxJobs => Pacing.JobsPerRunner + Math.Min(WantedAllowance, Allowance);

    public long WantedAllowance => SchedulingPolicy.JobsPerLane * (long)Member.Lanes;

    /// <summary>What the leader's memory leaves for this runner's lanes (<see cref="JobAllowances"/>).</summary>
    public long Allowance { get; set; } = long.MaxValue;

    /// <summary>See <see cref="Member.TurnSeconds"/>.</summary>
    public bool WorksInTurns => Member.TurnSeconds > 0;

    /// <summary>Whether its lanes are slow for <see cref="HashFunction.Baseline"/>.</summary>
    public bool IsSlow => LanesOf(HashFunction.Baseline).Kind.IsSlow;

    /// <summary>Identifies the load by which <see cref="Placement"/> has ranked the runner.</summary>
    public int Version { get; private set; }

    public IEnumerable<DispatchedJob> Jobs => _lanes.SelectMany(lanes => lanes.LongJobs.Concat(lanes.ShortJobs));

    public int JobCount
    {
        get
        {
            int count = 0;
            foreach (RunnerLanes lanes in _lanes)
            {
                count += lanes.JobCount;
            }

            return count;
        }
    }

    public IEnumerable<DispatchedJob> LongJobs => _lanes.SelectMany(lanes => lanes.LongJobs);

    public IReadOnlyList<RunnerLanes> Lanes => _lanes;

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

    public RunnerOutbox Outbox { get; }

    /// <summary>The jobs for which the runner narrows a thread (<see cref="Urgency"/>). Some may have left it since.</summary>
    public IReadOnlyList<DispatchedJob> Urgent { get; private set; } = [];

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
            Outbox.SetPace(pacing.ToMessage());
        }

        Pacing = pacing;
    }

    public void OnResultProposed() => Unacked++;

    public void OnResultCommitted(JobId id)
    {
        Unacked--;
        _hasChanged = true;
        Outbox.Acknowledge(id);
    }

    /// <summary>Tells the runner how to divide its CPU time, if it has several functions and does not know yet.</summary>
    public void SetShares(double[] shares)
    {
        if (Member.Speeds.Count > 0 && !shares.SequenceEqual(_shares))
        {
            _shares = shares;
            Outbox.SetShares(shares);
        }
    }

    /// <summary>Tells the runner which jobs are urgent, if that has changed.</summary>
    public void SetUrgent(DispatchedJob[] jobs)
    {
        Urgent = jobs;
        JobId[] chains = Array.ConvertAll(jobs, job => job.ChainId);
        if (!chains.SequenceEqual(_urgentChains))
        {
            _urgentChains = chains;
            Outbox.SetUrgent(chains);
        }
    }

    /// <summary>The fraction of the CPU time that a function gets while others compete with it.</summary>
    public double ShareOf(HashFunction function) => _shares.Length == 0 ? 1.0 / _lanes.Length : _shares[function.Index];

    /// <summary>Gives the runner a job that waits for it, and charges its client.</summary>
    public void Assign(DispatchedJob job)
    {
        if (job.IsInSlowLane)
        {
            // It would cost more to wait for the slow lane's final progress than to repeat that.
            job.Runner!.Outbox.Revoke(job);
        }

        job.ClientQueues.Shares.OnAssigning(job);
        job.AssignTo(this);
        Outbox.Assign(job);
    }

    /// <summary>Only the job calls this, as it enters <see cref="Stage.Assigned"/>.</summary>
    public void Add(DispatchedJob job)
    {
        LanesOf(job.Function).Add(job);
        _hasChanged = true;
    }

    /// <summary>Only the job calls this, as it leaves <see cref="Stage.Assigned"/>.</summary>
    public void Remove(DispatchedJob job)
    {
        LanesOf(job.Function).Remove(job);
        _hasChanged = true;
    }

    public void AssignSpotCheck(ComputedPiece piece)
    {
        JobId id = JobId.Create(DateTimeOffset.UnixEpoch);
        SpotChecks.Add(id, piece);
        Outbox.AssignSpotCheck(piece.Chain.ToMessage(id));
    }

    /// <summary>Revokes all spot checks, and returns their pieces.</summary>
    public ComputedPiece[] TakeSpotChecks()
    {
        ComputedPiece[] pieces = [.. SpotChecks.Values];
        foreach (JobId id in SpotChecks.Keys)
        {
            Outbox.Drop(id);
        }

        Outbox.RemoveSpotChecks();
        SpotChecks.Clear();
        return pieces;
    }
}
