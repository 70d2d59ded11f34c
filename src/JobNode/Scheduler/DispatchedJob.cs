using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler;

/// <summary>A pending job in the leader's dispatcher.</summary>
internal sealed class DispatchedJob(JobRecord job, Client client)
{
    private readonly (Digest512 Digest, ulong Done) _origin = (job.Digest, job.Done);
    private string[] _computedBy = [];
    private ulong _doneWhenGiven;
    private RunQueue? _readyIn;

    public JobId Id { get; } = new(job.Id);

    /// <summary>
    /// Its id for workers. It gets a new one when it is restarted, so that late reports about the wrong chain are ignored.
    /// </summary>
    public JobId ChainId { get; private set; } = new(job.Id);

    public ulong Iterations { get; } = job.Iterations;

    public Client Client => client;

    /// <summary>Its priority among the jobs of its client.</summary>
    public int Priority { get; private set; } = job.Priority;

    /// <summary>Its priority among the jobs of all clients.</summary>
    public int Rank { get; private set; } = job.Rank;

    /// <summary>Whether nobody may compute it now.</summary>
    public bool IsPaused { get; private set; } = job.IsPaused;

    public Digest512 Digest { get; private set; } = job.Digest;

    public ulong Done { get; private set; } = job.Done;

    /// <summary>Iterations done at the last proposed checkpoint.</summary>
    public ulong Checkpointed { get; private set; } = job.Done;

    /// <summary>Iterations done since then.</summary>
    public double SinceCheckpoint => (double)(IsFinished ? Iterations : Done) - Checkpointed;

    /// <summary>The most iterations between two checkpoints, so that a proof has enough pieces for all lanes.</summary>
    public ulong CheckpointEvery { get; } = job.HasProof ? job.Iterations / (ulong)job.ProofPointsMax : ulong.MaxValue;

    /// <summary>The worker that it is assigned to, or null.</summary>
    public WorkerHand? Hand { get; private set; }

    /// <summary>The worker that it was taken from and that must still report how far it got, or null.</summary>
    public WorkerHand? ReturnsFrom { get; private set; }

    /// <summary>Iterations done when this leader first read it.</summary>
    public ulong FoundAt => _origin.Done;

    /// <summary>Its result, if it has one, and the worker that computed it.</summary>
    public (Job Message, WorkerHand By)? Result { get; set; }

    public bool IsFinished => Result is not null;

    /// <summary>The piece of the chain that another worker must recompute before the result counts, or null.</summary>
    public ChainPiece? Piece { get; set; }

    /// <summary>The number of pieces from which <see cref="Piece"/> was chosen.</summary>
    public int Pieces { get; set; }

    public bool IsShort => WorkRules.IsShort(Iterations);

    public ulong Left => Iterations - Done;

    /// <summary>Whether its worker has spent a full slice on it, so that it should make room for a waiting job.</summary>
    public bool HadSlice => !IsShort && Done - _doneWhenGiven >= WorkRules.SliceIterations;

    /// <summary>Its place in the replicated queue of its client and priority.</summary>
    public ulong Place { get; private set; } = job.Place;

    /// <summary>Whether it has been overtaken enough, and goes first (<see cref="RunQueue"/>).</summary>
    public bool IsOverdue { get; private set; }

    public SortKey Key => new(IsOverdue ? 0 : Left, Place);

    /// <summary>Its <see cref="Key"/> when it became ready. A late report must not change the key of a sorted item.</summary>
    public SortKey ReadyKey { get; private set; }

    public RunQueue Queue => client.QueueOf(IsShort, Priority);

    /// <summary>Whether the replicated state says all about it.</summary>
    public bool IsUnstarted => Done == FoundAt && ChainId == Id && !IsOverdue && !IsFinished;

    /// <summary>The tick at which it was last taken from a worker.</summary>
    public long TakenAt { get; private set; }

    /// <summary>Before this tick, it does not move to a faster worker again.</summary>
    public long StaysUntil { get; set; }

    public void GiveTo(WorkerHand? hand)
    {
        // A long job soon makes room for others, so it counts as a single slice.
        long work = (long)Math.Min(Iterations, WorkRules.SliceIterations);
        client.InHand += (hand is null ? 0 : work) - (Hand is null ? 0 : work);
        (Hand, _doneWhenGiven) = (hand, Done);
    }

    /// <summary>Takes over what a client has changed.</summary>
    public void Change(JobRecord pending) =>
        (Priority, Rank, IsPaused, Place) = (pending.Priority, pending.Rank, pending.IsPaused, pending.Place);

    public void MakeOverdue()
    {
        IsOverdue = true;
        if (_readyIn is not null)
        {
            MakeReady();
        }
    }

    /// <summary>Lets it wait for a worker, unless it is paused.</summary>
    public void MakeReady()
    {
        Invariant.That(!IsFinished && Hand is null, "a ready job needs somebody to compute it");
        Withdraw();
        if (!IsPaused)
        {
            (ReadyKey, _readyIn) = (Key, Queue);
            _readyIn.Add(this);
        }
    }

    /// <summary>Makes it neither ready nor on its way back from a worker.</summary>
    public void Withdraw()
    {
        _readyIn?.Remove(this);
        _readyIn = null;
        ReturnsFrom?.Returning.Remove(this);
        ReturnsFrom = null;
    }

    public void ReturnFrom(WorkerHand hand, long tick)
    {
        (ReturnsFrom, TakenAt) = (hand, tick);
        hand.Returning.Add(this);
    }

    /// <returns>False if this is not progress.</returns>
    public bool Advance(Job message, WorkerHand by)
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
    public bool DependsOn(WorkerHand hand) =>
        Hand == hand || ReturnsFrom == hand || Result?.By == hand || _computedBy.Contains(hand.Member.Id);

    /// <summary>Resets it to its state when this leader first read it.</summary>
    public void StartAgain()
    {
        ChainId = JobId.Create(DateTimeOffset.UnixEpoch);
        (Digest, Done) = _origin;
        Checkpointed = Done;
        Result = null;
        Piece = null;
        Pieces = 0;
        _computedBy = [];
    }

    /// <summary>Returns a command that replicates its progress.</summary>
    public Command Save()
    {
        Checkpointed = Done;
        return new Command { Checkpoint = ToJob(Id) };
    }

    /// <summary>Returns a message with its progress, and with <see cref="Id"/> or <see cref="ChainId"/> as its id.</summary>
    public Job ToJob(JobId id) => new ChainPart(Digest, Done, Iterations).ToJob(id);
}
