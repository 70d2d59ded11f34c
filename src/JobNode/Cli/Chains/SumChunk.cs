using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Cli.Chains;

/// <summary>A line of a list of sums, and what its file gave.</summary>
/// <param name="Line">The line.</param>
/// <param name="File">The file's first iteration, or why it could not be read.</param>
/// <param name="Computed">The last iteration, if the file could be read.</param>
internal readonly record struct CheckedSum(SumLine Line, HashedFile File, Digest512 Computed)
{
    public bool IsEqual => File.Error is null && Computed == Line.Digest;
}

/// <summary>
/// Lines with one function that are checked together. Their files and chains finish in any order, and this hands them out in the
/// order of the list.
/// </summary>
internal sealed class SumChunk(SumLine[] lines, ulong iterations)
{
    private readonly HashedFile?[] _files = new HashedFile?[lines.Length];

    /// <summary>This array is empty until all files are read.</summary>
    private ChainPiece[] _pieces = [];
    private int _takenPieces;

    public SumLine[] Lines => lines;

    public HashFunction Function => lines[0].Function;

    /// <summary>The number of lines that <see cref="TryTakeDecided"/> has returned.</summary>
    public int Taken { get; private set; }

    public void Add(in HashedFile file) => _files[file.Index] = file;

    /// <summary>Returns the chains to compute, once all files are added. The caller updates them in place.</summary>
    public ChainPiece[] CreatePieces()
    {
        _pieces =
        [
            .. _files.Select(file => file!.Value).Where(NeedsChain)
                .Select(file => new ChainPiece(file.Digest, 1, iterations, Function.Kind)),
        ];
        return _pieces;
    }

    /// <returns>False if the next line is not decided yet, or there is none.</returns>
    public bool TryTakeDecided(out CheckedSum sum)
    {
        sum = default;
        if (Taken == lines.Length || _files[Taken] is not { } file)
        {
            return false;
        }

        Digest512 computed = file.Digest;
        if (NeedsChain(file))
        {
            if (_pieces.Length == 0 || _pieces[_takenPieces].Left > 0)
            {
                return false;
            }

            computed = _pieces[_takenPieces].Digest;
            _takenPieces++;
        }

        sum = new CheckedSum(lines[Taken], file, computed);
        Taken++;
        return true;
    }

    private bool NeedsChain(HashedFile file) => file.Error is null && iterations > 1;
}
