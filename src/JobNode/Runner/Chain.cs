using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Runner;

/// <summary>
/// A job assigned to this node. While in a lane, it is owned by that hash thread; otherwise by <see cref="LocalQueue"/>, whose
/// lock also guards the published progress.
/// </summary>
internal class Chain(JobId id, ChainPiece start)
{
    private ChainPiece _published = start;
    private ulong _sentDone = start.Done;

    public JobId Id => id;

    public ulong Iterations { get; } = start.Iterations;

    public HashFunction Function { get; } = HashFunction.Of(start.Hash);

    public bool IsShort { get; } = SchedulingPolicy.IsShort(start.Iterations, start.Hash);

    public bool HasProof { get; private init; }

    /// <summary>Whether the leader wants every iteration computed twice.</summary>
    public bool IsRechecked { get; private init; }

    /// <summary>The work of a rechecked chain beyond its published progress. Null until the chain has started.</summary>
    public UnconfirmedWork? Unconfirmed { get; set; }

    /// <summary>See <see cref="StandbyChains"/>.</summary>
    public bool IsStandby { get; set; }

    /// <summary>See <see cref="UrgentChains"/>.</summary>
    public bool IsUrgent { get; set; }

    /// <summary>This increases in the order in which the leader assigned the chains.</summary>
    public long Order { get; private init; }

    /// <summary>The digest after <see cref="Done"/> iterations. It is stale while the chain is in a lane.</summary>
    public Digest512 Digest = start.Digest;

    public ulong Done { get; set; } = start.Done;

    public ulong Left => Iterations - Done;

    /// <summary>Time spent in the current lane.</summary>
    public TimeSpan Slice { get; set; }

    /// <summary>Whether the leader has revoked the chain. A hash thread evicts it after the current kernel call.</summary>
    public volatile bool IsDropped;

    public bool IsWaiting { get; set; }

    /// <summary>The heartbeats since the last <see cref="TakeProgress"/>.</summary>
    public int SilentHeartbeats { get; set; }

    /// <summary>Creates the chain for an assignment.</summary>
    public static Chain Of(ChainState job, long order) =>
        new(JobId.From(job.Id), new ChainPiece(Digest512.From(job.Digest.Span), job.Done, job.Iterations, job.Hash))
        {
            HasProof = job.HasProof,
            IsRechecked = job.IsRechecked,
            IsStandby = job.IsStandby,
            Order = order,
        };

    /// <summary>
    /// Publishes the current progress, unless that must be confirmed first. Must not run concurrently with a kernel call on this
    /// chain.
    /// </summary>
    public void Publish()
    {
        if (Unconfirmed is null)
        {
            PublishPoint(Digest, Done);
        }
    }

    public void PublishPoint(Digest512 digest, ulong done) => _published = _published with { Digest = digest, Done = done };

    /// <summary>Discards the progress that has not been published. The chain must not be in a lane.</summary>
    public void Rewind()
    {
        Digest = _published.Digest;
        Done = _published.Done;
    }

    /// <summary>Whether progress was published since the last <see cref="TakeProgress"/>.</summary>
    public bool HasProgress => _published.Done > _sentDone;

    /// <summary>Returns the state as of the last <see cref="Publish"/>.</summary>
    public ChainState ToMessage()
    {
        ChainState message = _published.ToMessage(Id);
        message.IsRechecked = IsRechecked;
        return message;
    }

    /// <summary>Like <see cref="ToMessage"/>, but marks the state as sent.</summary>
    public ChainState TakeProgress()
    {
        _sentDone = _published.Done;
        SilentHeartbeats = 0;
        return ToMessage();
    }
}
