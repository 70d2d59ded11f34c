using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>A pending job in the leader's dispatcher.</summary>
internal sealed class DispatchedJob(JobRecord job, ClientQueues client)
{
    private readonly (Digest512 Digest, ulong Done) _origin = (job.Digest, job.Done);
    private string[] _computedBy = [];
    private ulong _doneWhenAssigned;
    private RunQueue? _readyQueue;

    public JobId Id { get; } = new(job.Id);

    /// <summary>
    /// Its id for workers. It gets a new one when it is restarted, so that late reports about the wrong chain are ignored.
    /// </summary>
    public JobId ChainId { get; private set; } = new(job.Id);

    public ulong Iterations { get; } = job.Iterations;

    public ClientQueues Client => client;

    /// <summary>Its priority among the jobs of its client.</summary>
    public int Priority { get; private set; } = job.Priority;

    /// <summary>Its priority among the jobs of all clients.</summary>
    public int Rank { get; private set; } = job.GlobalPriority;

    /// <summary>Whether nobody may compute it now.</summary>
    public bool IsPaused { get; private set; } = job.IsPaused;

    public Digest512 Digest { get; private set; } = job.Digest;

    public ulong Done { get; private set; } = job.Done;

    /// <summary>Iterations done at the last proposed checkpoint.</summary>
    public ulong Checkpointed { get; private set; } = job.Done;

    /// <summary>Iterations done since then.</summary>
    public double SinceCheckpoint => (double)(IsFinished ? Iterations : Done) - Checkpointed;

    /// <summary>The most iterations between two checkpoints, so that a proof has enough pieces for all lanes.</summary>
    public ulong CheckpointInterval { get; } = job.HasProof ? job.Iterations / (ulong)job.MaxProofPoints : ulong.MaxValue;

    /// <summary>The worker that it is assigned to, or null.</summary>
    public WorkerState? Worker { get; private set; }

    /// <summary>The worker that it was taken from and that must still report how far it got, or null.</summary>
    public WorkerState? RevokedFrom { get; private set; }

    /// <summary>Iterations done when this leader first read it.</summary>
    public ulong InitialDone => _origin.Done;

    /// <summary>Its result, if it has one, and the worker that computed it.</summary>
    public (Job Message, WorkerState By)? Result { get; set; }

    public bool IsFinished => Result is not null;

    /// <summary>The piece of the chain that another worker must recompute before the result counts, or null.</summary>
    public ChainSegment? Segment { get; set; }

    /// <summary>The number of pieces from which <see cref="Segment"/> was chosen.</summary>
    public int Segments { get; set; }

    public bool IsShort => SchedulingPolicy.IsShort(Iterations);

    public ulong Left => Iterations - Done;

    /// <summary>Whether its worker has spent a full slice on it, so that it should make room for a waiting job.</summary>
    public bool HasUsedSlice => !IsShort && Done - _doneWhenAssigned >= SchedulingPolicy.SliceIterations;

    /// <summary>Its place in the replicated queue of its client and priority.</summary>
    public ulong Sequence { get; private set; } = job.Sequence;

    /// <summary>Whether it has been overtaken enough, and goes first (<see cref="RunQueue"/>).</summary>
    public bool IsOverdue { get; private set; }

    public SortKey Key => new(IsOverdue ? 0 : Left, Sequence);

    /// <summary>Its <see cref="Key"/> when it became ready. A late report must not change the key of a sorted item.</summary>
    public SortKey ReadyKey { get; private set; }

    public RunQueue Queue => client.QueueOf(IsShort, Priority);

    /// <summary>Whether the replicated state says all about it.</summary>
    public bool IsUnstarted => Done == InitialDone && ChainId == Id && !IsOverdue && !IsFinished;

    /// <summary>The tick at which it was last taken from a worker.</summary>
    public long RevokedAt { get; private set; }

    /// <summary>Before this tick, it does not move to a faster worker again.</summary>
    public long PinnedUntil { get; set; }

    public void AssignTo(WorkerState? worker)
    {
        // A long job soon makes room for others, so it counts as a single slice.
        long work = (long)Math.Min(Iterations, SchedulingPolicy.SliceIterations);
        client.InFlight += (worker is null ? 0 : work) - (Worker is null ? 0 : work);
        (Worker, _doneWhenAssigned) = (worker, Done);
    }

    /// <summary>Takes over what a client has changed.</summary>
    public void Update(JobRecord pending) =>
        (Priority, Rank, IsPaused, Sequence) = (pending.Priority, pending.GlobalPriority, pending.IsPaused, pending.Sequence);

    public void MakeOverdue()
    {
        IsOverdue = true;
        if (_readyQueue is not null)
        {
            MakeReady();
        }
    }

    /// <summary>Lets it wait for a worker, unless it is paused.</summary>
    public void MakeReady()
    {
        Invariant.That(!IsFinished && Worker is null, "a ready job needs somebody to compute it");
        Withdraw();
        if (!IsPaused)
        {
            (ReadyKey, _readyQueue) = (Key, Queue);
            _readyQueue.Add(this);
        }
    }

    /// <summary>Makes it neither ready nor on its way back from a worker.</summary>
    public void Withdraw()
    {
        _readyQueue?.Remove(this);
        _readyQueue = null;
        RevokedFrom?.Revoked.Remove(this);
        RevokedFrom = null;
    }

    public void MarkRevoked(WorkerState worker, long tick)
    {
        (RevokedFrom, RevokedAt) = (worker, tick);
        worker.Revoked.Add(this);
    }

    /// <returns>False if this is not progress.</returns>
    public bool Advance(Job message, WorkerState by)
    {
        if (message.Done <= Done || message.Done >= Iterations)
        {
            return false;
        }

        (Digest, Done) = (Digest512.From(message.Digest.Span), message.Done);
        _computedBy = [.. _computedBy.Union([by.Member.Id])];
        return true;
    }

    /// <summary>Whether this worker has computed any part of it, or has it now.</summary>
    public bool DependsOn(WorkerState worker) =>
        Worker == worker || RevokedFrom == worker || Result?.By == worker || _computedBy.Contains(worker.Member.Id);

    /// <summary>Resets it to its state when this leader first read it.</summary>
    public void Restart()
    {
        ChainId = JobId.Create(DateTimeOffset.UnixEpoch);
        (Digest, Done) = _origin;
        Checkpointed = Done;
        Result = null;
        Segment = null;
        Segments = 0;
        _computedBy = [];
    }

    /// <summary>Returns a command that replicates its progress.</summary>
    public Command Checkpoint()
    {
        Checkpointed = Done;
        return new Command { Checkpoint = ToJob(Id) };
    }

    /// <summary>Returns a message with its progress, and with <see cref="Id"/> or <see cref="ChainId"/> as its id.</summary>
    public Job ToJob(JobId id) => new ChainPart(Digest, Done, Iterations).ToJob(id);
}
