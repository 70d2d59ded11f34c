using JobNode.Hashing.Chains;
using JobNode.Jobs;

namespace JobNode.Cli.Chains;

/// <summary>Pieces of hash chains to compute, and what is known about their results.</summary>
/// <param name="Pieces">They are updated in place with their progress before each report.</param>
/// <param name="StartOf">Returns the piece at an index as it was before any progress, even that of an earlier command.</param>
internal sealed record PieceWork(ChainPiece[] Pieces, Func<int, ChainPiece> StartOf)
{
    /// <summary>
    /// Checks the final digest of the piece at an index; null if the results are unknown. Pieces that are checked start in order,
    /// so that the first verdicts come early.
    /// </summary>
    public Func<int, Digest512, bool>? IsRightEnd { get; init; }

    /// <summary>Whether the pieces after a wrong one are abandoned.</summary>
    public bool StopsAtWrongPiece { get; init; }

    /// <summary>Whether each chain is here twice, and the caller compares the results.</summary>
    public bool HasTwoCopies { get; init; }

    public static PieceWork Of(params ChainPiece[] pieces)
    {
        ChainPiece[] starts = [.. pieces];
        return new PieceWork(pieces, index => starts[index]);
    }

    public static PieceWork Of(ChainCheck check) =>
        new(check.Pieces, check.Proof.GetPiece) { IsRightEnd = check.IsRightEnd, StopsAtWrongPiece = true };

    public static PieceWork Of(LockBuilder state) => new(state.Pieces, state.StartOf) { HasTwoCopies = state.Copies > 1 };
}
