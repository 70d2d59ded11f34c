using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>A part of a job's chain that a worker has computed.</summary>
internal sealed record ChainSegment(
    DispatchedJob Job, Digest512 Start, ulong StartDone, Digest512 End, ulong EndDone, WorkerState By)
{
    /// <summary>False after the job was cancelled or restarted.</summary>
    public bool IsCurrent => ReferenceEquals(Job.Segment, this);

    /// <summary>Computes its end with the readable code.</summary>
    public Digest512 Recompute()
    {
        Digest512 digest = Start;
        for (ulong done = StartDone; done < EndDone; done++)
        {
            digest = BodyHasher.Hash(digest.Bytes);
        }

        return digest;
    }
}

/// <summary>A piece that another worker has recomputed, with that worker's result.</summary>
internal sealed record Dispute(ChainSegment Segment, WorkerState Other, Digest512 OtherEnd);
