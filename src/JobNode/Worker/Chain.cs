using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Worker;

/// <summary>
/// A job assigned to this node. It belongs to the hash thread that has it in a lane, or else to <see cref="LocalRunQueue"/>, whose
/// lock also protects its reported progress.
/// </summary>
internal sealed class Chain(Job job, long order)
{
    private ChainPart _published = new(Digest512.From(job.Digest.Span), job.Done, job.Iterations);
    private ulong _sentDone = job.Done;

    public JobId Id { get; } = JobId.From(job.Id);

    public ulong Iterations { get; } = job.Iterations;

    /// <summary>Ascends in the order in which the leader has assigned the chains.</summary>
    public long Order => order;

    /// <summary>The digest after <see cref="Done"/> iterations. Out of date while the chain is in a lane.</summary>
    public Digest512 Digest = Digest512.From(job.Digest.Span);

    public ulong Done { get; set; } = job.Done;

    public ulong Left => Iterations - Done;

    /// <summary>How long it has been in its current lane.</summary>
    public TimeSpan Slice { get; set; }

    /// <summary>Whether it is no longer wanted. Its thread then stops computing it at the next turn.</summary>
    public volatile bool IsDropped;

    public bool IsWaiting { get; set; }

    /// <summary>Publishes its progress. Call this only while no thread is computing it.</summary>
    public void Publish() => _published = new ChainPart(Digest, Done, Iterations);

    /// <summary>Whether it has made progress since the last <see cref="TakeProgress"/>.</summary>
    public bool HasProgress => _published.Done > _sentDone;

    /// <summary>Returns its state as of the last <see cref="Publish"/>.</summary>
    public Job TakeProgress()
    {
        _sentDone = _published.Done;
        return _published.ToJob(Id);
    }
}
