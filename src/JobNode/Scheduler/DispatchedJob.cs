using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>The dispatcher's state for one pending job.</summary>
internal sealed class DispatchedJob(in JobRecord pending, ClientQueues queues)
{
    private readonly (Digest512 Digest, ulong Done) _origin = (pending.Digest, pending.Done);
    private Contributor? _lastContributor;

    /// <summary>The latest progress that a runner has computed twice, or null. A quarantine spares it.</summary>
    private Point? _confirmed;
    private ulong _doneWhenAssigned;

    /// <summary>Where the job waits for a lane, or for a faster one; null if it does not.</summary>
    private (ReadyQueue Queue, SortedJobs Place)? _waitsIn;

    public JobId Id { get; } = new(pending.Id);

    /// <summary>
    /// The ID that runners see. A restart assigns a new one, so late reports about the discarded chain are ignored.
    /// </summary>
    public JobId ChainId { get; private set; } = new(pending.Id);

    public Stage Stage { get; private set; }

    /// <summary>The runner that the <see cref="Stage"/> refers to; null while the job is queued.</summary>
    public RunnerState? Runner { get; private set; }

    public ulong Iterations { get; } = pending.Iterations;

    /// <summary>See <see cref="Continuation.ChainLengthOf"/>.</summary>
    public UInt128 ChainLength { get; init; }

    /// <summary>See <see cref="RecheckRule"/>. It must not change while the job is assigned.</summary>
    public bool IsRechecked { get; set; }

    /// <summary>How often each iteration is computed.</summary>
    public uint Passes => IsRechecked ? 2u : 1u;

    /// <summary>The queues of the job's client, for its function and length.</summary>
    public ClientQueues ClientQueues => queues;

    public HashFunction Function => ClientQueues.Function;

    /// <summary>Priority within the client's own jobs.</summary>
    public int Priority { get; private set; } = pending.Priority;

    /// <summary>Priority across clients; 0 unless the job's priority is global.</summary>
    public int Rank { get; private set; } = pending.GlobalPriority;

    public bool IsPaused { get; private set; } = pending.IsPaused;

    public Digest512 Digest { get; private set; } = pending.Digest;

    public ulong Done { get; private set; } = pending.Done;

    /// <summary>Iterations done at the last proposed checkpoint.</summary>
    public ulong Checkpointed { get; private set; } = pending.Done;

    /// <summary>Iterations done since the last checkpoint.</summary>
    public ulong SinceCheckpoint => Done - Checkpointed;

    /// <summary>Maximum iterations between checkpoints, so that a proof has enough pieces to fill all lanes.</summary>
    public ulong CheckpointInterval { get; } =
        pending.HasProof ? pending.Iterations / (ulong)pending.MaxProofPoints : ulong.MaxValue;

    public bool HasProof { get; } = pending.HasProof;

    /// <summary>The node of the last assignment in the <see cref="AssignmentHistory"/>, or null.</summary>
    public string? RecordedNode { get; set; }

    /// <summary>Iterations done when this leader loaded the job.</summary>
    public ulong InitialDone => _origin.Done;

    /// <summary>The result is valid only if the job is finished.</summary>
    public ComputedResult Result => new(Id, Digest, Runner!);

    public bool IsShort => ClientQueues.IsShort;

    /// <summary>Whether this is a long job in a slow lane, which still waits for a fast one.</summary>
    public bool IsInSlowLane => Stage == Stage.Assigned && !IsShort && Runner!.LanesOf(Function).Kind.IsSlow;

    public ulong Left => Iterations - Done;

    /// <summary>Whether the job has run for a full time slice since it was assigned, and so may be preempted.</summary>
    public bool HasUsedSlice => !IsShort && Done - _doneWhenAssigned >= SchedulingPolicy.SliceOf(Function);

    /// <summary>Sequence number in the replicated queue for its client and priority.</summary>
    public ulong Sequence { get; private set; } = pending.Sequence;

    /// <summary>Whether <see cref="Aging"/> has moved the job to the front of its <see cref="ReadyQueue"/>.</summary>
    public bool IsOverdue { get; private set; }

    public SortKey Key => new(Left, Sequence, IsOverdue);

    /// <summary>
    /// The <see cref="Key"/> when the job became ready. A late report must not change the key of an item in a sorted set.
    /// </summary>
    public SortKey ReadyKey { get; private set; }

    /// <summary>The job's place in the list of <see cref="SortedJobs"/>, or null.</summary>
    public LinkedListNode<DispatchedJob>? ReadyNode { get; set; }

    /// <summary>An assigned short job's place in <see cref="RunnerLanes.ShortJobs"/>.</summary>
    public int ShortIndex { get; set; }

    /// <summary>Whether the job's assignment is still in its runner's <see cref="RunnerOutbox"/>.</summary>
    public bool IsUnsent { get; set; }

    public ReadyQueue Queue => ClientQueues.QueueOf(Priority);

    /// <summary>Whether the job has no state beyond its replicated record, so that unloading it loses nothing.</summary>
    public bool IsUnstarted => Done == InitialDone && ChainId == Id && !IsOverdue;

    /// <summary>The tick of the last revocation.</summary>
    public long RevokedAt { get; private set; }

    /// <summary>The tick at which the migration cooldown ends.</summary>
    public long PinnedUntil { get; set; }

    /// <summary>Applies a client's change: pause, resume or a new priority.</summary>
    public void Update(JobRecord changed)
    {
        Priority = changed.Priority;
        Rank = changed.GlobalPriority;
        IsPaused = changed.IsPaused;
        Sequence = changed.Sequence;
        Resort();
    }

    public void MakeOverdue()
    {
        IsOverdue = true;
        Resort();
    }

    /// <summary>Call this when the job's rank, its treatment or the kind of its lane has changed.</summary>
    public void Resort()
    {
        ClientQueues.Shares.Preemption.Refresh(this);
        bool wasReady = Stage == Stage.Queued && _waitsIn is not null;
        StopWaiting();
        if (wasReady || IsInSlowLane)
        {
            Wait();
        }
    }

    /// <summary>Adds the job to its ready queue, unless it is paused.</summary>
    public void MakeReady()
    {
        Invariant.That(Stage != Stage.Finished, "a ready job is unfinished");
        Withdraw();
        Wait();
    }

    /// <summary>Takes the job from its runner or its ready queue.</summary>
    public void Withdraw() => Enter(Stage.Queued, runner: null);

    /// <summary>Records that a runner has the job, without sending it.</summary>
    public void AssignTo(RunnerState runner)
    {
        _doneWhenAssigned = Done;
        Enter(Stage.Assigned, runner);
        if (IsInSlowLane)
        {
            Wait();
        }
    }

    public void AwaitFinalProgress(long tick)
    {
        RevokedAt = tick;
        Enter(Stage.Revoking, Runner);
    }

    /// <summary>Whether a report is neither stale nor covers the whole chain.</summary>
    public bool IsProgress(ChainState message) => message.Done > Done && message.Done < Iterations;

    public void Advance(Digest512 digest, ulong done, RunnerState by)
    {
        Queue.OnProgress(this, done - Done);
        if (IsShort && done == Iterations && SinceCheckpoint == 0)
        {
            // Its result is about to be logged, so this little progress is not worth tracking.
            Checkpointed = done;
        }
        else
        {
            ClientQueues.AddUnsaved(this, done - Done);
        }

        // Most short jobs are reported only once. They allocate nothing, because their runner has started from the origin.
        bool isOnlyReport = done == Iterations && Done == InitialDone;
        if (!isOnlyReport && FindContributor(by.Member.Id) is null)
        {
            _lastContributor = new Contributor(by.Member.Id, new Point(Digest, Done), _lastContributor);
        }

        Digest = digest;
        Done = done;
        if (done == Iterations)
        {
            Enter(Stage.Finished, by);
        }
    }

    /// <summary>Records that the runner has computed the current progress twice. A result still awaits its spot check.</summary>
    public void Confirm() => _confirmed = new Point(Digest, Done);

    /// <summary>Lets a rollback discard confirmed progress too, because the reference implementation has refuted some.</summary>
    public void Refute() => _confirmed = null;

    /// <summary>Whether the node holds the job or has computed any part of it.</summary>
    public bool DependsOn(string node) => Runner?.Member.Id == node || FindContributor(node) is not null;

    /// <summary>
    /// Rolls a withdrawn job back to where the node first took it under this leader, but not beyond its confirmed progress. If
    /// the node has reported nothing, the job keeps its progress.
    /// </summary>
    public void RestartBefore(string node)
    {
        ChainId = JobId.Create(DateTimeOffset.UnixEpoch);
        if (FindContributor(node) is { } contributor)
        {
            Point start = contributor.Start;
            (Digest, Done) = _confirmed?.Done > start.Done ? _confirmed : start;
        }
        else if (Done == Iterations)
        {
            Digest = _origin.Digest;
            Done = _origin.Done;
        }

        while (_lastContributor?.Start.Done >= Done)
        {
            _lastContributor = _lastContributor.Previous;
        }

        Checkpointed = Done;
    }

    /// <summary>Marks the current progress as checkpointed and returns the command that replicates it.</summary>
    public Command Checkpoint()
    {
        ClientQueues.RemoveUnsaved(this);
        Checkpointed = Done;
        return new Command { Checkpoint = ToMessage(Id) };
    }

    /// <summary>Returns the current progress as a message, under either <see cref="Id"/> or <see cref="ChainId"/>.</summary>
    public ChainState ToMessage(JobId id) => new ChainPiece(Digest, Done, Iterations, Function.Kind).ToMessage(id);

    private Contributor? FindContributor(string node)
    {
        Contributor? contributor = _lastContributor;
        while (contributor is not null && contributor.Node != node)
        {
            contributor = contributor.Previous;
        }

        return contributor;
    }

    private void Wait()
    {
        if (!IsPaused)
        {
            ReadyKey = Key;
            _waitsIn = (Queue, Queue.Add(this));
        }
    }

    private void StopWaiting()
    {
        _waitsIn?.Queue.Remove(this, _waitsIn.Value.Place);
        _waitsIn = null;
    }

    /// <summary>Every change of the stage passes through here, so the job is in exactly the collections of its stage.</summary>
    private void Enter(Stage stage, RunnerState? runner)
    {
        StopWaiting();
        if (Stage == Stage.Assigned)
        {
            Runner!.Remove(this);
            IsUnsent = false;
            ClientQueues.Assigned--;
            ClientQueues.Shares.Preemption.Remove(this);
        }
        else if (Stage == Stage.Revoking)
        {
            Runner!.Revoked.Remove(this);
        }

        Stage = stage;
        Runner = runner;
        if (stage == Stage.Assigned)
        {
            runner!.Add(this);
            ClientQueues.Assigned++;
        }
        else if (stage == Stage.Revoking)
        {
            runner!.Revoked.Add(this);
        }
    }

    /// <summary>
    /// A node that has computed a part of the chain, and the state before its first report. That state depends only on the
    /// origin and on the previous contributors.
    /// </summary>
    private sealed record Contributor(string Node, Point Start, Contributor? Previous);

    private sealed record Point(Digest512 Digest, ulong Done);
}

/// <summary>Where a <see cref="DispatchedJob"/> is.</summary>
internal enum Stage : byte
{
    /// <summary>The job waits for a runner, or is paused.</summary>
    Queued,

    /// <summary>The runner holds the job, or will get it with the next message.</summary>
    Assigned,

    /// <summary>The runner was told to drop the job, and still owes its final progress.</summary>
    Revoking,

    /// <summary>The runner has reported the result, which is being checked or committed.</summary>
    Finished,
}
