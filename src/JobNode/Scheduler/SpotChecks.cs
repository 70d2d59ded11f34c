using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler;

/// <summary>
/// For a fraction of the jobs (<c>--verify</c>), another runner recomputes one piece of the chain before the result is proposed.
/// A mismatch becomes a <see cref="Dispute"/>.
/// </summary>
internal sealed class SpotChecks(Func<double> fraction, Random random, IReadOnlyCollection<RunnerState> runners)
{
    /// <summary>The piece of each checked job, and the number of pieces that it was drawn from.</summary>
    private readonly Dictionary<DispatchedJob, (ComputedPiece Piece, int Pieces)> _samples = [];

    /// <summary>The pieces that wait until a witness has room, the oldest first.</summary>
    private readonly Queue<ComputedPiece> _deferred = new();
    private readonly ulong _salt = (ulong)random.NextInt64();

    /// <summary>The number of jobs that have a piece to check.</summary>
    public int Count => _samples.Count;

    /// <summary>Offers the piece that a runner has just reported. Reservoir sampling gives each the same chance.</summary>
    /// <param name="job">The job, still at the start of the piece.</param>
    /// <param name="by">The runner that reports it.</param>
    /// <param name="end">The digest at the end of the piece.</param>
    /// <param name="endDone">The iterations done at its end.</param>
    public void Sample(DispatchedJob job, RunnerState by, Digest512 end, ulong endDone)
    {
        // Only a job's own runner is known to have started from the digest that the leader has.
        if (job.Runner != by || !IsChecked(job.Id))
        {
            return;
        }

        (ComputedPiece piece, int pieces) = _samples.GetValueOrDefault(job);
        if (random.Next(pieces + 1) == 0)
        {
            piece = new ComputedPiece(job, new ChainPiece(job.Digest, job.Done, endDone, job.Function.Kind), end, by);
        }

        _samples[job] = (piece, pieces + 1);
    }

    /// <summary>Gives the piece of a finished job to a runner of another node, now or by <see cref="TakeDeferred"/>.</summary>
    /// <returns>False if the job is not checked, or no other runner can compute it.</returns>
    public bool TryStart(DispatchedJob job)
    {
        if (_samples.GetValueOrDefault(job).Piece is not { } piece || FindWitness(piece) is not { } witness)
        {
            return false;
        }

        if (MustWait(piece, witness))
        {
            _deferred.Enqueue(piece);
        }
        else
        {
            witness.AssignSpotCheck(piece);
        }

        return true;
    }

    /// <summary>Returns a job whose check need wait no longer, or null. The caller must try to start it again.</summary>
    public DispatchedJob? TakeDeferred()
    {
        while (_deferred.TryPeek(out ComputedPiece? piece) && !IsCurrent(piece))
        {
            _deferred.Dequeue();
        }

        bool isDue = _deferred.TryPeek(out ComputedPiece? next) && !(FindWitness(next) is { } witness && MustWait(next, witness));
        return isDue ? _deferred.Dequeue().Job : null;
    }

    /// <summary>False once the piece's job has been canceled or restarted.</summary>
    public bool IsCurrent(ComputedPiece piece) => ReferenceEquals(_samples.GetValueOrDefault(piece.Job).Piece, piece);

    /// <summary>Voids a check in progress. A piece that has survived the rollback stays in the draw for the next one.</summary>
    public void OnRestarted(DispatchedJob job)
    {
        if (_samples.Remove(job, out (ComputedPiece Piece, int Pieces) sample) && sample.Piece.Chain.Done < job.Done)
        {
            // IsCurrent tells the copy from the original.
            _samples[job] = (sample.Piece with { }, sample.Pieces);
        }
    }

    /// <returns>Whether the job was to be checked.</returns>
    public bool Forget(DispatchedJob job) => _samples.Remove(job);

    /// <summary>A runner that works in turns finishes thousands of jobs at once, and their checks would hold up a core's jobs.
    /// </summary>
    private static bool MustWait(ComputedPiece piece, RunnerState witness) => piece.By.WorksInTurns
        && !witness.WorksInTurns
        && 2 * witness.SpotChecks.Count >= witness.LanesOf(piece.Job.Function).Speed.Lanes;

    /// <summary>
    /// Prefers lanes of the same kind, and then the least busy runner. One that works in turns checks only its like, since other
    /// results would wait far longer than without it.
    /// </summary>
    private RunnerState? FindWitness(ComputedPiece piece)
    {
        bool IsSlow(RunnerState runner) => runner.LanesOf(piece.Job.Function).Kind.IsSlow;
        return runners
            .Where(runner => runner.CanWork && runner.Member.Id != piece.By.Member.Id)
            .Where(runner => runner.LanesOf(piece.Job.Function).Speed.Lanes > 0)
            .Where(runner => piece.By.WorksInTurns || !runner.WorksInTurns)
            .MinBy(runner => (runner.IsStraggler, IsSlow(runner) != IsSlow(piece.By), runner.JobCount + runner.SpotChecks.Count));
    }

    /// <summary>Fibonacci hashing makes the same choice for every piece of a job, without state for the unchecked ones.</summary>
    private bool IsChecked(JobId id)
    {
        const ulong GoldenRatio = 0x9E37_79B9_7F4A_7C15;
        uint hash = (uint)((((ulong)id.Value ^ _salt) * GoldenRatio) >> 32);
        return hash < fraction() * (1L << 32);
    }
}

/// <summary>The piece of a job's chain that one runner computed between two reports.</summary>
internal sealed record ComputedPiece(DispatchedJob Job, ChainPiece Chain, Digest512 End, RunnerState By)
{
    public Dispute ToDispute(RunnerState witness, Digest512 witnessEnd) => new(
        $"job {Job.Id}",
        Chain,
        Result: new Answer(By.Member, End, By.IsLocal),
        Witness: new Answer(witness.Member, witnessEnd, witness.IsLocal));
}
