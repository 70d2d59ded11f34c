using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Hashing.Chains;

namespace JobNode.Cli.Extending;

/// <summary>A job that claims to compute a part of a proof's chain. All positions count from the start of the chain.</summary>
/// <param name="view">The job.</param>
/// <param name="offset">The iterations before its first, according to its name. Null unless <c>extend</c> has sent it.</param>
/// <param name="proof">Its own proof so far.</param>
internal sealed class ChainJob(JobView view, ulong? offset, ChainProof proof)
{
    /// <summary>The total of a chain that never finishes: 1,500 years of a fast core.</summary>
    public const ulong Endless = 1_000_000_000_000_000_000;

    private readonly ChainProof _part = new(
        proof.Function, [.. proof.Points.Select(point => point with { Position = point.Position + (offset ?? 0) })]);

    public JobView View => view;

    /// <summary>Whether <c>extend</c> has sent it, on any machine.</summary>
    public bool IsContinuation => offset is not null;

    public IReadOnlyList<ProofLine> Points => _part.Points;

    public ulong Start => Points[0].Position;

    /// <summary>The position of its last checkpoint.</summary>
    public ulong End => _part.Iterations;

    /// <summary>The position at which it completes.</summary>
    public ulong Goal => view.Iterations + (offset ?? 0);

    /// <summary>The proof is read after the view, so it may show that the job has completed since.</summary>
    public bool IsUnfinished => view.State is JobStates.Pending or JobStates.Running && End < Goal;

    /// <summary>Whether it has reached the proof's end, and is the same chain. Only a common point can show that.</summary>
    public bool Continues(ChainProof saved) => End >= saved.Iterations && !Contradicts(saved)
        && saved.Points.IntersectBy(Points.Select(point => point.Position), point => point.Position).Any();

    public bool Contradicts(ChainProof saved) =>
        saved.FindDisputedPiece(_part) is not null || (Start == 1 && Points[0].Digest != saved.Points[0].Digest);
}
