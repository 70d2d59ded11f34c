using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's state for one pending job.</summary>
internal sealed class DispatchedJob
{
    private (Digest512 Digest, ulong Done) _origin;
    private string[] _computedBy = [];
    private RunnerState? _lastComputedBy;
    private ulong _doneWhenAssigned;
    private RunQueue? _readyQueue;

    public JobId Id { get; private set; }

    /// <summary>
    /// The ID that runners see. A restart assigns a new one, so late reports about the discarded chain are ignored.
    /// </summary>
    public JobId ChainId { get; private set; }

    public ulong Iterations { get; private set; }

    /// <summary>The queues of the job's client, for its function and length.</summary>
    public ClientQueues Owner { get; private set; } = null!;

    public HashFunction Function => Owner.Function;

    /// <summary>Priority within the client's own jobs.</summary>
    public int Priority { get; private set; }

    /// <summary>Priority across clients; 0 unless the job's priority is global.</summary>
    public int Rank { get; private set; }

    public bool IsPaused { get; private set; }

    public Digest512 Digest { get; private set; }

    public ulong Done { get; private set; }

    /// <summary>Iterations done at the last proposed checkpoint.</summary>
    public ulong Checkpointed { get; private set; }

    /// <summary>Iterations done since the last checkpoint.</summary>
    public ulong SinceCheckpoint => Done - Checkpointed;

    /// <summary>Maximum iterations between checkpoints, so that a proof has enough pieces to fill all lanes.</summary>
    public ulong CheckpointInterval { get; private set; }

    public bool HasProof { get; private set; }

    /// <summary>The job's position among those of its runner. <see cref="AssignedJobs"/> owns this.</summary>
    public int Slot { get; set; }

    /// <summary>Where the job is on its runner. <see cref="Lookahead"/> owns this.</summary>
    public LanePhase Phase { get; set; }

    /// <summary>The job's entry among those that may be preempted, or null. <see cref="Preemption"/> owns this.</summary>
    public Preemption.Candidate? Candidacy { get; set; }

    /// <summary>The node of the last recorded assignment, or null. <see cref="AssignmentHistory"/> owns this.</summary>
    public string? RecordedNode { get; set; }

    /// <summary>The assigned runner, or null.</summary>
    public RunnerState? Runner { get; private set; }

    /// <summary>While a revocation is pending, the runner that still owes its final progress; otherwise null.</summary>
    public RunnerState? RevokedFrom { get; private set; }

    /// <summary>Iterations done when this leader loaded the job.</summary>
    public ulong InitialDone => _origin.Done;

    /// <summary>Whether the assignment to <see cref="Runner"/> has yet to be sent.</summary>
    public bool IsUnsent { get; set; }

    /// <summary>The runner that computed the result, or null.</summary>
    public RunnerState? FinishedBy { get; private set; }

    public bool IsFinished => FinishedBy is not null;

    /// <summary>The result is valid only if the job is finished.</summary>
    public JobResult Result => new(Id, Digest, FinishedBy!);

    /// <summary>The piece that must pass a spot check before the result is proposed, or null.</summary>
    public ComputedPiece? Piece { get; set; }

    /// <summary>The number of pieces that <see cref="Piece"/> was sampled from.</summary>
    public int Pieces { get; set; }

    public bool IsShort => Owner.IsShort;

    public ulong Left => Iterations - Done;

    /// <summary>Whether the job has run for a full time slice since it was assigned, and so may be preempted.</summary>
    public bool HasUsedSlice => !IsShort && Done - _doneWhenAssigned >= SchedulingPolicy.SliceOf(Function);

    /// <summary>Sequence number in the replicated queue for its client and priority.</summary>
    public ulong Sequence { get; private set; }

    /// <summary>Whether <see cref="Aging"/> has moved the job to the front of its <see cref="RunQueue"/>.</summary>
    public bool IsOverdue { get; private set; }

    public SortKey Key => new(Left, Sequence, IsOverdue);

    /// <summary>
    /// The <see cref="Key"/> when the job became ready. A late report must not change the key of an item in a sorted set.
    /// </summary>
    public SortKey ReadyKey { get; private set; }

    public RunQueue Queue => Owner.QueueOf(Priority);

    /// <summary>Whether the job has no state beyond its replicated record, so that unloading it loses nothing.</summary>
    public bool IsUnstarted => Done == InitialDone && ChainId == Id && !IsOverdue;

    /// <summary>The tick of the last revocation.</summary>
    public long RevokedAt { get; private set; }

    /// <summary>The tick at which the migration cooldown ends.</summary>
    public long PinnedUntil { get; set; }

    /// <summary>Initializes a new object, or one whose job has been evicted (<see cref="LoadedJobs.Recycle"/>).</summary>
    public void Load(in JobRecord job, ClientQueues owner)
    {
        Owner = owner;
        Id = new(job.Id);
        ChainId = new(job.Id);
        Iterations = job.Iterations;
        Priority = job.Priority;
        Rank = job.GlobalPriority;
        IsPaused = job.IsPaused;
        CheckpointInterval = job.HasProof ? job.Iterations / (ulong)job.MaxProofPoints : ulong.MaxValue;
        HasProof = job.HasProof;
        Sequence = job.Sequence;
        IsOverdue = false;
        PinnedUntil = 0;
        RecordedNode = null;
        _origin = (job.Digest, job.Done);
        ResetProgress();
    }

    public void AssignTo(RunnerState? runner)
    {
        int before = Runner is null ? 0 : 1;
        int after = runner is null ? 0 : 1;
        Owner.UpdateAssigned(after - before);
        Owner.Shares.Preemption.Remove(this);
        Runner = runner;
        IsUnsent = false;
        _doneWhenAssigned = Done;
    }

    /// <summary>Applies a client's change: pause, resume or a new priority.</summary>
    public void Update(JobRecord pending)
    {
        Priority = pending.Priority;
        Rank = pending.GlobalPriority;
        IsPaused = pending.IsPaused;
        Sequence = pending.Sequence;
        Owner.Shares.Preemption.Refresh(this);
    }

    public void MakeOverdue()
    {
        IsOverdue = true;
        Owner.Shares.Preemption.Refresh(this);
        if (_readyQueue is not null)
        {
            MakeReady();
        }
    }

    /// <summary>Adds the job to its run queue, unless it is paused.</summary>
    public void MakeReady()
    {
        Invariant.That(!IsFinished && Runner is null, "a ready job is unfinished and unassigned");
        Withdraw();
        if (!IsPaused)
        {
            ReadyKey = Key;
            _readyQueue = Queue;
            _readyQueue.Add(this);
        }
    }

    /// <summary>Removes the job from its run queue and clears any pending revocation.</summary>
    public void Withdraw()
    {
        _readyQueue?.Remove(this);
        _readyQueue = null;
        RevokedFrom?.Revoked.Remove(this);
        RevokedFrom = null;
    }

    public void MarkRevoked(RunnerState runner, long tick)
    {
        RevokedFrom = runner;
        RevokedAt = tick;
        runner.Revoked.Add(this);
    }

    /// <returns>False if the report is stale or covers the whole chain.</returns>
    public bool Advance(ChainState message, RunnerState by)
    {
        if (message.Done <= Done || message.Done >= Iterations)
        {
            return false;
        }

        OnProgress(message.Done - Done);
        Digest = Digest512.From(message.Digest.Span);
        Done = message.Done;
        if (by != _lastComputedBy)
        {
            _lastComputedBy = by;
            _computedBy = _computedBy.Length == 0 ? [by.Member.Id] : [.. _computedBy.Union([by.Member.Id])];
        }

        return true;
    }

    public void Finish(Digest512 result, RunnerState by)
    {
        Withdraw();
        OnProgress(Left);
        Digest = result;
        Done = Iterations;
        FinishedBy = by;
    }

    /// <summary>Whether the runner holds the job or has computed any part of it.</summary>
    public bool DependsOn(RunnerState runner) =>
        Runner == runner || RevokedFrom == runner || FinishedBy == runner || _computedBy.Contains(runner.Member.Id);

    /// <summary>Rolls the job back to the state in which this leader loaded it.</summary>
    public void Restart()
    {
        ChainId = JobId.Create(DateTimeOffset.UnixEpoch);
        ResetProgress();
    }

    /// <summary>Marks the current progress as checkpointed and returns the command that replicates it.</summary>
    public Command Checkpoint()
    {
        Owner.RemoveUnsaved(this);
        Checkpointed = Done;
        return new Command { Checkpoint = ToMessage(Id) };
    }

    /// <summary>Returns the current progress as a message, under either <see cref="Id"/> or <see cref="ChainId"/>.</summary>
    public ChainState ToMessage(JobId id) => new ChainPiece(Digest, Done, Iterations, Function.Kind).ToMessage(id);

    private void ResetProgress()
    {
        Digest = _origin.Digest;
        Done = _origin.Done;
        Checkpointed = Done;
        FinishedBy = null;
        Piece = null;
        Pieces = 0;
        _computedBy = [];
        _lastComputedBy = null;
    }

    private void OnProgress(ulong iterations)
    {
        Queue.OnProgress(this, iterations);
        Owner.AddUnsaved(this, iterations);
    }
}
