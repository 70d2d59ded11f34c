using JobNode.Jobs;

namespace JobNode.Scheduler;

/// <summary>The piece of a job's chain that one runner computed between two reports. The unit of spot checks.</summary>
internal sealed record ComputedPiece(
    DispatchedJob Job, Digest512 Start, ulong StartDone, Digest512 End, ulong EndDone, RunnerState By)
{
    /// <summary>False once the job has been canceled or restarted.</summary>
    public bool IsCurrent => ReferenceEquals(Job.Piece, this);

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

/// <summary>A failed spot check: a second runner recomputed the piece and got a different digest.</summary>
internal sealed record Dispute(ComputedPiece Piece, RunnerState Other, Digest512 OtherEnd);
