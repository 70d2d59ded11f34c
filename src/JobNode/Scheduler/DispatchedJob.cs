using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's state for one pending job.</summary>
internal sealed class DispatchedJob(JobRecord job, ClientQueues client)
{
    private readonly (Digest512 Digest, ulong Done) _origin = (job.Digest, job.Done);
    private string[] _computedBy = [];
    private RunnerState? _lastComputedBy;
    private ulong _doneWhenAssigned;
    private RunQueue? _readyQueue;

    public JobId Id { get; } = new(job.Id);

    /// <summary>
    /// The ID that runners see. A restart assigns a new one, so late reports about the discarded chain are ignored.
    /// </summary>
    public JobId ChainId { get; private set; } = new(job.Id);

    public ulong Iterations { get; } = job.Iterations;

    public ClientQueues Client => client;

    public HashFunction Function => client.Function;

    /// <summary>Priority within the client's own jobs.</summary>
    public int Priority { get; private set; } = job.Priority;

    /// <summary>Priority across clients; 0 unless the job's priority is global.</summary>
    public int Rank { get; private set; } = job.GlobalPriority;

    public bool IsPaused { get; private set; } = job.IsPaused;

    public Digest512 Digest { get; private set; } = job.Digest;

    public ulong Done { get; private set; } = job.Done;

    /// <summary>Iterations done at the last proposed checkpoint.</summary>
    public ulong Checkpointed { get; private set; } = job.Done;

    /// <summary>Iterations done since the last checkpoint.</summary>
    public double SinceCheckpoint => (double)(IsFinished ? Iterations : Done) - Checkpointed;

    /// <summary>Maximum iterations between checkpoints, so that a proof has enough pieces to fill all lanes.</summary>
    public ulong CheckpointInterval { get; } = job.HasProof ? job.Iterations / (ulong)job.MaxProofPoints : ulong.MaxValue;

    public bool HasProof { get; } = job.HasProof;

    /// <summary>Owned by <see cref="Lookahead"/>.</summary>
    public LanePhase Phase { get; set; }

    /// <summary>Owned by <see cref="Preemption"/>.</summary>
    public Preemption.Candidate? Candidacy { get; set; }

    /// <summary>Owned by <see cref="AssignmentHistory"/>.</summary>
    public string? RecordedNode { get; set; }

    /// <summary>The assigned runner, or null.</summary>
    public RunnerState? Runner { get; private set; }

    /// <summary>While a revocation is pending, the runner that still owes its final progress; otherwise null.</summary>
    public RunnerState? RevokedFrom { get; private set; }

    /// <summary>Iterations done when this leader loaded the job.</summary>
    public ulong InitialDone => _origin.Done;

    /// <summary>The result and the runner that computed it, or null.</summary>
    public (ChainState Message, RunnerState By)? Result { get; set; }

    public bool IsFinished => Result is not null;

    /// <summary>The piece that must pass a spot check before the result is proposed, or null.</summary>
    public ComputedPiece? Piece { get; set; }

    /// <summary>The number of pieces that <see cref="Piece"/> was sampled from.</summary>
    public int Pieces { get; set; }

    public bool IsShort => client.IsShort;

    public ulong Left => Iterations - Done;

    /// <summary>Whether the job has run for a full time slice since it was assigned, and so may be preempted.</summary>
    public bool HasUsedSlice => !IsShort && Done - _doneWhenAssigned >= SchedulingPolicy.SliceOf(Function);

    /// <summary>Sequence number in the replicated queue for its client and priority.</summary>
    public ulong Sequence { get; private set; } = job.Sequence;

    /// <summary>Whether <see cref="Aging"/> has moved the job to the front of its <see cref="RunQueue"/>.</summary>
    public bool IsOverdue { get; private set; }

    public SortKey Key => new(Left, Sequence, IsOverdue);

    /// <summary>
    /// The <see cref="Key"/> when the job became ready. A late report must not change the key of an item in a sorted set.
    /// </summary>
    public SortKey ReadyKey { get; private set; }

    public RunQueue Queue => client.QueueOf(Priority);

    /// <summary>Whether the job has no state beyond its replicated record, so that unloading it loses nothing.</summary>
    public bool IsUnstarted => Done == InitialDone && ChainId == Id && !IsOverdue && !IsFinished;

    /// <summary>The tick of the last revocation.</summary>
    public long RevokedAt { get; private set; }

    /// <summary>The tick at which the migration cooldown ends.</summary>
    public long PinnedUntil { get; set; }

    public void AssignTo(RunnerState? runner)
    {
        client.UpdateAssigned((runner is null ? 0 : 1) - (Runner is null ? 0 : 1));
        client.Shares.Preemption.Remove(this);
        Runner = runner;
        _doneWhenAssigned = Done;
    }

    /// <summary>Applies a client's change: pause, resume or a new priority.</summary>
    public void Update(JobRecord pending)
    {
        Priority = pending.Priority;
        Rank = pending.GlobalPriority;
        IsPaused = pending.IsPaused;
        Sequence = pending.Sequence;
        client.Shares.Preemption.Refresh(this);
    }

    public void MakeOverdue()
    {
        IsOverdue = true;
        client.Shares.Preemption.Refresh(this);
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
            (ReadyKey, _readyQueue) = (Key, Queue);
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
        (RevokedFrom, RevokedAt) = (runner, tick);
        runner.Revoked.Add(this);
    }

    /// <returns>False if the report is stale or covers the whole chain.</returns>
    public bool Advance(ChainState message, RunnerState by)
    {
        if (message.Done <= Done || message.Done >= Iterations)
        {
            return false;
        }

        Queue.OnProgress(this, message.Done - Done);
        (Digest, Done) = (Digest512.From(message.Digest.Span), message.Done);
        if (by != _lastComputedBy)
        {
            _lastComputedBy = by;
            _computedBy = _computedBy.Length == 0 ? [by.Member.Id] : [.. _computedBy.Union([by.Member.Id])];
        }

        return true;
    }

    /// <summary>Whether the runner holds the job or has computed any part of it.</summary>
    public bool DependsOn(RunnerState runner) =>
        Runner == runner || RevokedFrom == runner || Result?.By == runner || _computedBy.Contains(runner.Member.Id);

    /// <summary>Rolls the job back to the state in which this leader loaded it.</summary>
    public void Restart()
    {
        ChainId = JobId.Create(DateTimeOffset.UnixEpoch);
        (Digest, Done) = _origin;
        Checkpointed = Done;
        Result = null;
        Piece = null;
        Pieces = 0;
        _computedBy = [];
        _lastComputedBy = null;
    }

    /// <summary>Marks the current progress as checkpointed and returns the command that replicates it.</summary>
    public Command Checkpoint()
    {
        Checkpointed = Done;
        return new Command { Checkpoint = ToMessage(Id) };
    }

    /// <summary>Returns the current progress as a message, under either <see cref="Id"/> or <see cref="ChainId"/>.</summary>
    public ChainState ToMessage(JobId id) => new ChainPiece(Digest, Done, Iterations, Function.Kind).ToMessage(id);
}
