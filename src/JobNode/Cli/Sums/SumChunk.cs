using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Cli.Sums;

/// <summary>What a line of a list of sums claims: that hashing its file this many times gives its digest.</summary>
/// <param name="Line">The line.</param>
/// <param name="Iterations">The length of the chain; 0 if that is unknown.</param>
/// <param name="Proof">The saved proof that ends in the line's digest, if any.</param>
/// <param name="Error">Why the line cannot be checked, or null.</param>
internal readonly record struct SumClaim(SumLine Line, ulong Iterations, ChainProof? Proof = null, string? Error = null)
{
    /// <summary>
    /// How many pieces the chain is computed in: one between each two digests of its proof, or else one in all.
    /// </summary>
    public int Pieces => Math.Max(1, Proof?.Points.Count - 1 ?? 1);
}

/// <summary>The outcome of checking one line of a list of sums.</summary>
/// <param name="Claim">What the line claims.</param>
/// <param name="File">The file's first iteration, or why it could not be read.</param>
/// <param name="Computed">The last iteration, if the whole chain was computed or proved.</param>
/// <param name="WrongPoint">The index of the first point of the proof that differs, if any.</param>
internal readonly record struct CheckedSum(SumClaim Claim, HashedFile File, Digest512? Computed = null, int? WrongPoint = null)
{
    public SumLine Line => Claim.Line;

    public bool IsEqual => Computed == Line.Digest;

    /// <summary>Why the proof could not be used, or where it differs.</summary>
    public string? ProofError => WrongPoint is { } point ? Claim.Proof!.DescribeMismatch(point) : Claim.Error;
}

/// <summary>
/// Lines of a list of sums that have the same hash function and are checked together. Their files and chains finish in any order,
/// and this hands out the outcomes in the order of the list.
/// </summary>
internal sealed class SumChunk(SumClaim[] claims)
{
    private readonly HashedFile?[] _files = new HashedFile?[claims.Length];

    /// <summary>The pieces of all lines' chains, in the order of the lines. It is empty until all files are read.</summary>
    private ChainPiece[] _pieces = [];
    private int _takenPieces;

    public SumLine[] Lines { get; } = Array.ConvertAll(claims, claim => claim.Line);

    public HashFunction Function => Lines[0].Function;

    /// <summary>The mean length of the chains, and at least 1.</summary>
    public double MeanIterations { get; } = Math.Max(1, claims.Average(claim => (double)claim.Iterations));

    /// <summary>The number of lines that <see cref="TryTakeDecided"/> has returned.</summary>
    public int Taken { get; private set; }

    public void Add(in HashedFile file) => _files[file.Index] = file;

    /// <summary>Returns the chains to compute, once all files are added. The caller updates them in place.</summary>
    public ChainPiece[] CreatePieces()
    {
        _pieces = [.. claims.Zip(_files, (claim, file) => PiecesOf(claim, file!.Value)).SelectMany(pieces => pieces)];
        return _pieces;
    }

    /// <summary>Returns the digest that each of <see cref="CreatePieces"/> should end in.</summary>
    public Digest512[] ListExpectedEnds() =>
    [
        .. claims.Where((claim, line) => NeedsChain(claim, _files[line]!.Value))
            .SelectMany(claim => claim.Proof?.Points.Skip(1).Select(point => point.Digest) ?? [claim.Line.Digest]),
    ];

    /// <returns>False if the next line has no outcome yet, or there is no next line.</returns>
    public bool TryTakeDecided(out CheckedSum sum)
    {
        sum = default;
        if (Taken == claims.Length || _files[Taken] is not { } file)
        {
            return false;
        }

        SumClaim claim = claims[Taken];
        int count = NeedsChain(claim, file) ? claim.Pieces : 0;
        bool isComputing = count > 0
            && (_pieces.Length == 0 || Array.FindIndex(_pieces, _takenPieces, count, piece => piece.Left > 0) >= 0);
        if (isComputing)
        {
            return false;
        }

        sum = Judge(claim, file, _pieces.AsSpan(_takenPieces, count));
        _takenPieces += count;
        Taken++;
        return true;
    }

    /// <summary>
    /// Whether a line's chain must be computed. It need not be after an error, for a single iteration, or if the file's digest
    /// already differs from the first one of its proof.
    /// </summary>
    private static bool NeedsChain(in SumClaim claim, in HashedFile file) => file.Error is null && claim.Error is null
        && claim.Iterations > 1 && (claim.Proof is null || claim.Proof.Points[0].Digest == file.Digest);

    private static CheckedSum Judge(in SumClaim claim, in HashedFile file, ReadOnlySpan<ChainPiece> pieces)
    {
        if (file.Error is not null || claim.Error is not null)
        {
            return new CheckedSum(claim, file);
        }

        for (int point = 0; point < claim.Proof?.Points.Count; point++)
        {
            Digest512 computed = point == 0 ? file.Digest : pieces[point - 1].Digest;
            if (computed != claim.Proof.Points[point].Digest)
            {
                return new CheckedSum(claim, file, WrongPoint: point);
            }
        }

        return new CheckedSum(claim, file, pieces.IsEmpty ? file.Digest : pieces[^1].Digest);
    }

    private IEnumerable<ChainPiece> PiecesOf(SumClaim claim, HashedFile file)
    {
        if (!NeedsChain(claim, file))
        {
            return [];
        }

        if (claim.Proof is null)
        {
            return [new ChainPiece(file.Digest, 1, claim.Iterations, Function.Kind)];
        }

        return Enumerable.Range(0, claim.Pieces).Select(claim.Proof.GetPiece);
    }
}
