using JobNode.Hashing.Chains;
using JobNode.Jobs;

namespace JobNode.Cli.Extending;

/// <summary>Thins a proof with the cluster's own rule, as if one job had computed the whole chain.</summary>
internal static class ProofThinning
{
    /// <param name="proof">Its first and last point stay.</param>
    /// <param name="total">The iterations of the finished chain, which decide how many points it may have.</param>
    /// <param name="pinned">The positions of other points that must stay.</param>
    public static ChainProof Thin(ChainProof proof, ulong total, ulong[] pinned)
    {
        var proofs = new Proofs();
        var job = new JobRecord { Id = 1, Iterations = total, HasProof = true };
        foreach (ProofLine point in proof.Points)
        {
            ulong previous = job.Done;
            job = job with { Done = point.Position, Digest = point.Digest };
            proofs.Add(job, previous);
        }

        HashSet<ulong> required = [1, proof.Iterations, .. pinned];
        IEnumerable<ulong> optional = proofs.Read(job).Select(point => point.Position).Except(required);
        HashSet<ulong> kept = [.. required, .. optional.TakeLast(job.MaxProofPoints - required.Count)];
        return new ChainProof(proof.Function, [.. proof.Points.Where(point => kept.Contains(point.Position))]);
    }
}
