using JobNode.Api;
using JobNode.Hashing.Chains;

namespace JobNode.Cli.Extending;

/// <summary>What <c>extend</c> does about a proof and the jobs that it has found for it.</summary>
/// <param name="Proof">The proof with the jobs' newest points. It is the same object if they have none.</param>
/// <param name="Runner">The job that continues it, if there is one.</param>
/// <param name="Obsolete">The jobs to cancel. The proof reaches at least as far as each.</param>
/// <param name="Unused">The jobs that stay although they do not continue the proof.</param>
/// <param name="Conflict">An unfinished job about which the user must decide. Until then, none is sent or cancelled.</param>
internal sealed record ExtensionPlan(
    ChainProof Proof, ChainJob? Runner, ChainJob[] Obsolete, ChainJob[] Unused, ChainJob? Conflict)
{
    /// <param name="saved">The proof so far, of at most <paramref name="total"/> iterations.</param>
    /// <param name="jobs">Oldest first. They must have been read after the proof, or any might seem to be behind it.</param>
    /// <param name="total">The iterations at which the chain is finished.</param>
    public static ExtensionPlan Of(ChainProof saved, ChainJob[] jobs, ulong total)
    {
        ChainProof proof = Merge(saved, jobs, total);
        ChainJob[] unfinished = [.. jobs.Where(job => job.IsUnfinished)];

        // A continuation with another goal is replaced, because its goal decides whether the cluster rechecks it.
        ChainJob? runner = unfinished
            .Where(job => job.Continues(proof) && (job.IsContinuation ? job.Goal == total : job.Goal <= total))
            .MinBy(job => job.View.Paused);
        ChainJob[] others = [.. unfinished.Where(job => job != runner)];
        ChainJob? conflict = others.FirstOrDefault(job => job.Contradicts(proof));
        if (conflict is null && runner is null && proof.Iterations < total)
        {
            // Such a job continues another copy of the proof. If this copy got a job too, each would cancel the other's.
            conflict = others.FirstOrDefault(job => job.End > proof.Iterations && !job.Continues(proof));
        }

        if (conflict is not null)
        {
            return new ExtensionPlan(proof, runner, Obsolete: [], Unused: [], conflict);
        }

        // Somebody may be waiting for the result of an ordinary job on the same file.
        ChainJob[] obsolete =
            [.. others.Where(job => job.End <= proof.Iterations && (job.IsContinuation || job.Goal >= ChainJob.Endless))];
        IEnumerable<ChainJob> disputedResults =
            jobs.Where(job => !job.IsUnfinished && job.View.State != JobStates.Cancelled && job.Contradicts(proof));
        return new ExtensionPlan(proof, runner, obsolete, [.. others.Except(obsolete), .. disputedResults], Conflict: null);
    }

    /// <summary>Repeats, since the end of one job may be the point that ties the next one to the proof.</summary>
    private static ChainProof Merge(ChainProof saved, ChainJob[] jobs, ulong total)
    {
        ChainProof proof = saved;
        while (FindNewPoints(proof, jobs, total) is { Length: > 0 } points)
        {
            proof = new ChainProof(proof.Function, [.. proof.Points, .. points]);
        }

        if (proof == saved)
        {
            return saved;
        }

        // A job thins its own proof too, and keeps only its first point for certain.
        return ProofThinning.Thin(proof, total, pinned: [.. jobs.Where(job => job.Continues(proof)).Select(job => job.Start)]);
    }

    /// <summary>
    /// An ended job counts only until a later one continues the proof. It may have been cancelled for a wrong point, which it and
    /// the proof have since thinned out.
    /// </summary>
    private static ProofLine[] FindNewPoints(ChainProof proof, ChainJob[] jobs, ulong total)
    {
        ChainJob[] continuing = [.. jobs.Where(job => job.Continues(proof))];
        return continuing
            .Where(job => job.IsUnfinished || job == continuing[^1])
            .Select(job => job.Points.Where(point => point.Position > proof.Iterations && point.Position <= total).ToArray())
            .MaxBy(points => points.LastOrDefault().Position) ?? [];
    }
}
