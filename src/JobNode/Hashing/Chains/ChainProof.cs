using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>A proof is malformed or fails verification.</summary>
/// <param name="line">The one-based line number, or 0 if the error concerns the whole proof.</param>
/// <param name="reason">A sentence fragment that describes the error.</param>
/// <param name="noun">What the message calls the text.</param>
internal sealed class ProofException(int line, string reason, string noun = ChainProof.Noun)
    : Exception(line == 0 ? $"the {noun}: {reason}" : $"line {line} of the {noun}: {reason}")
{
    public int Line => line;

    public string Reason => reason;

    /// <summary>The index of the first wrong piece, if that is the error.</summary>
    public int? Piece { get; init; }
}

/// <summary>The digest of a chain after <c>Position</c> iterations. <c>Number</c> is the one-based line number.</summary>
internal readonly record struct ProofLine(ulong Position, Digest512 Digest, int Number);

/// <summary>A list of intermediate digests of a chain. The pieces between them can be verified in parallel.</summary>
/// <param name="function">The chain's function.</param>
/// <param name="points">At least one, at rising positions.</param>
/// <param name="noun">What errors call the text that the points came from.</param>
internal sealed class ChainProof(HashFunction function, IReadOnlyList<ProofLine> points, string noun = ChainProof.Noun)
{
    public const string Noun = "proof";

    public HashFunction Function => function;

    public IReadOnlyList<ProofLine> Points => points;

    public Digest512 Result => points[^1].Digest;

    /// <summary>The first line of a proof.</summary>
    public static string HeaderOf(HashFunction function) => $"jobnode-proof 1 {function.Name}";

    /// <summary>
    /// Reads a proof. After the header, every line holds a position and the digest after that many iterations. To join the proofs
    /// of a continued chain, append their lines.
    /// </summary>
    /// <param name="text">Lines that end with a line feed.</param>
    /// <param name="expected">The function that the verifier expects, if any.</param>
    /// <exception cref="ProofException">The text is malformed.</exception>
    public static ChainProof Parse(string text, HashFunction? expected = null)
    {
        string[] lines = text.Split('\n');
        HashFunction function = HashFunction.All.FirstOrDefault(each => HeaderOf(each) == lines[0])
            ?? throw new ProofException(1, $"not a proof of {HashFunction.Titles}, or of another version");
        string first = lines.Length > 2 ? lines[1].Split(' ')[^1] : "";
        expected ??= function.TryParse(first, out _) ? function : HashFunction.OfDigest(first);
        if (expected is not null && expected != function)
        {
            throw new ProofException(1, $"not a proof of {expected.Title}, or of another version");
        }

        if (lines[^1].Length > 0)
        {
            throw new ProofException(lines.Length, "the last line is cut off");
        }

        List<ProofLine> points = [];
        for (int i = 1; i < lines.Length - 1; i++)
        {
            string[] fields = lines[i].Split(' ');
            if (!ulong.TryParse(fields[0], NumberStyles.None, CultureInfo.InvariantCulture, out ulong position)
                || !function.TryParse(fields[^1], out Digest512 digest)
                || lines[i] != $"{position} {function.Format(digest)}")
            {
                throw new ProofException(i + 1, "not a position and a digest");
            }

            if (position <= points.LastOrDefault().Position)
            {
                throw new ProofException(i + 1, "the positions must rise");
            }

            points.Add(new ProofLine(position, digest, i + 1));
        }

        return points.Count > 0 ? new ChainProof(function, points) : throw new ProofException(0, "no digests");
    }

    /// <summary>Returns the pieces that the caller must compute before calling <see cref="Verify"/>.</summary>
    /// <param name="first">The digest of the input data; null if the first point is itself the input.</param>
    /// <param name="iterations">The expected chain length. Like the data, it must come from the verifier, not the proof.</param>
    /// <param name="result">The expected result, if known.</param>
    /// <exception cref="ProofException">The proof is for a different chain.</exception>
    public ChainPiece[] GetPieces(Digest512? first, ulong iterations, Digest512? result)
    {
        if (first is { } digest ? (points[0].Position, points[0].Digest) != (1, digest) : points[0].Position != 0)
        {
            throw new ProofException(points[0].Number, "this chain does not start with the data", noun);
        }

        if (points[^1].Position != iterations)
        {
            throw new ProofException(points[^1].Number, $"proves {points[^1].Position} iterations, not {iterations}", noun);
        }

        if (result is { } expected && expected != Result)
        {
            throw new ProofException(points[^1].Number, "not the expected result", noun);
        }

        return
            [.. points.Zip(points.Skip(1), (from, to) => new ChainPiece(from.Digest, from.Position, to.Position, function.Kind))];
    }

    /// <param name="ends">The computed final digest of each piece. Those after a wrong one may be missing.</param>
    /// <exception cref="ProofException">A digest does not match.</exception>
    public void Verify(IReadOnlyList<Digest512> ends)
    {
        for (int i = 0; i < points.Count - 1; i++)
        {
            if (ends[i] != points[i + 1].Digest)
            {
                throw new ProofException(points[i + 1].Number, "wrong digest, or the one before it", noun) { Piece = i };
            }
        }
    }
}
