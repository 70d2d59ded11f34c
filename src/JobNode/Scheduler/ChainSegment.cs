using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>The part of a job's chain that one worker computed between two reports. The unit of spot checks.</summary>
internal sealed record ChainSegment(
    DispatchedJob Job, Digest512 Start, ulong StartDone, Digest512 End, ulong EndDone, WorkerState By)
{
    /// <summary>False once the job has been canceled or restarted.</summary>
    public bool IsCurrent => ReferenceEquals(Job.Segment, this);

    /// <summary>Recomputes the end digest with the scalar reference implementation.</summary>
    public Digest512 Recompute()
    {
        Digest512 digest = Start;
        for (ulong done = StartDone; done < EndDone; done++)
        {
            digest = Job.Function.Hash(digest.Bytes[..Job.Function.DigestBytes]);
        }

        return digest;
    }
}

/// <summary>A failed spot check: a second worker recomputed the segment and got a different digest.</summary>
internal sealed record Dispute(ChainSegment Segment, WorkerState Other, Digest512 OtherEnd);
