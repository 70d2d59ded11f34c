using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>A proof or list cannot be checked: it is unreadable, or describes another claim. This is not a verdict.</summary>
/// <param name="line">The one-based line number, or 0 if the error concerns the whole text.</param>
/// <param name="reason">A sentence fragment that describes the error.</param>
/// <param name="advice">Whole sentences that say what to do.</param>
/// <param name="noun">What the message calls the text.</param>
internal sealed class ProofException(int line, string reason, string advice, string noun = ChainProof.Noun)
    : Exception(line == 0 ? $"the {noun}: {reason}" : $"line {line} of the {noun}: {reason}")
{
    public string Advice => advice;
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

    /// <summary>The first word of a proof of any version.</summary>
    public const string Signature = "jobnode-proof";

    private const string DownloadAdvice =
        "The data comes first, and then its proof, as 'jobnode proof ID' prints it or /jobs/ID/proof returns it.";

    public HashFunction Function => function;

    public IReadOnlyList<ProofLine> Points => points;

    public Digest512 Result => points[^1].Digest;

    public ulong Iterations => points[^1].Position;

    /// <summary>The first line of a proof.</summary>
    public static string HeaderOf(HashFunction function) => $"{Signature} 1 {function.Name}";

    /// <summary>
    /// Reads a proof. After the header, every line holds a position and the digest after that many iterations. To join the proofs
    /// of a continued chain, append their lines.
    /// </summary>
    /// <param name="text">White space and the digests' case do not matter, since editors and clipboards change them.</param>
    /// <param name="expected">The function that the verifier expects, if any.</param>
    /// <exception cref="ProofException">The text is malformed.</exception>
    public static ChainProof Parse(string text, HashFunction? expected = null)
    {
        IEnumerable<(int Number, string[] Words)> lines = ReadLines(text.ReplaceLineEndings("\n"));
        (int headerLine, string[] header) = lines.FirstOrDefault((1, []));
        HashFunction function = HashFunction.All.FirstOrDefault(each => HeaderOf(each) == string.Join(' ', header))
            ?? throw new ProofException(
                headerLine, $"not a proof of {HashFunction.Titles}, or of another version", DownloadAdvice);
        string first = lines.Skip(1).Select(line => line.Words[^1]).FirstOrDefault("");
        string advice = expected is null ? DownloadAdvice : "Check --hash, --result and the job ID.";
        expected ??= HashFunction.OfDigest(first);
        if (expected is not null && expected != function)
        {
            throw new ProofException(headerLine, $"not a proof of {expected.Title}, or of another version", advice);
        }

        List<ProofLine> points = [];
        foreach ((int number, string[] words) in lines.Skip(1))
        {
            if (words is not [var count, var hex]
                || !ulong.TryParse(count, NumberStyles.None, CultureInfo.InvariantCulture, out ulong position)
                || !function.TryParse(hex, out Digest512 digest))
            {
                bool isLast = lines.All(line => line.Number <= number);
                bool isCutOff = isLast && words.Length <= 2 && string.Concat(words).All(char.IsAsciiHexDigit);
                throw new ProofException(
                    number, isCutOff ? "the last line is cut off" : "not a position and a digest", DownloadAdvice);
            }

            if (points.Count == 0 && position != 1)
            {
                throw new ProofException(number, "the first position must be 1", DownloadAdvice);
            }

            if (points.Count > 0 && position <= points[^1].Position)
            {
                throw new ProofException(number, "the positions must rise", DownloadAdvice);
            }

            points.Add(new ProofLine(position, digest, number));
        }

        if (points.Count == 0)
        {
            throw new ProofException(0, "no digests", DownloadAdvice);
        }

        return new ChainProof(function, points);
    }

    /// <summary>Returns the text that <see cref="Parse"/> reads.</summary>
    public string Format() =>
        $"{HeaderOf(function)}\n" + string.Concat(points.Select(point => $"{point.Position} {function.Format(point.Digest)}\n"));

    /// <param name="iterations">The expected chain length. Like the data, it must come from the verifier, not the proof.</param>
    /// <param name="result">The expected result, if known.</param>
    /// <exception cref="ProofException">The proof is for a different claim.</exception>
    public void RequireEnd(ulong iterations, Digest512? result)
    {
        (ulong position, Digest512 digest, int line) = points[^1];
        string advice = $"that this is the right {noun}, and that it is complete.";
        if (position != iterations)
        {
            string flags = noun == Noun ? "--iterations" : "--iterations and --step";
            throw new ProofException(line, $"proves {position} iterations, not {iterations}", $"Check {flags}, {advice}", noun);
        }

        if (result is { } expected && expected != digest)
        {
            throw new ProofException(line, "not the expected result", $"Check --result, {advice}", noun);
        }
    }

    /// <summary>Returns the piece from the point at this index to the next.</summary>
    public ChainPiece GetPiece(int index) =>
        new(points[index].Digest, points[index].Position, points[index + 1].Position, function.Kind);

    /// <summary>Returns the index of the first piece with an end that another proof contradicts, if there is one.</summary>
    public int? FindDisputedPiece(ChainProof other)
    {
        Dictionary<ulong, Digest512> digests = other.Points.ToDictionary(point => point.Position, point => point.Digest);
        return Enumerable.Range(0, points.Count - 1)
            .Where(piece => IsDisputed(points[piece]) || IsDisputed(points[piece + 1]))
            .Select(piece => (int?)piece)
            .FirstOrDefault();

        bool IsDisputed(ProofLine point) => digests.GetValueOrDefault(point.Position, point.Digest) != point.Digest
            || (point.Digest == other.Result && point.Position != other.Iterations);
    }

    /// <summary>Names the point at this index, whose digest was computed and differs.</summary>
    public string DescribeMismatch(int index) => $"line {points[index].Number} of the {noun}: "
        + (index == 0 ? "this chain does not start with the data" : "wrong digest, or the one before it");

    /// <summary>Yields the lines that are not blank. The wrong file may have millions, so each is split on demand.</summary>
    private static IEnumerable<(int Number, string[] Words)> ReadLines(string text)
    {
        int number = 0;
        int start = 0;
        while (start < text.Length)
        {
            number++;
            int lineFeed = text.IndexOf('\n', start);
            int end = lineFeed < 0 ? text.Length : lineFeed;
            if (!text.AsSpan(start..end).IsWhiteSpace())
            {
                yield return (number, ReadFirstWords(text.AsSpan(start..end)));
            }

            start = end + 1;
        }
    }

    private static string[] ReadFirstWords(ReadOnlySpan<char> line)
    {
        // One more than any line of a proof has.
        const int MaxWords = 4;
        List<string> words = [];

        // Without separators, this splits at white space.
        foreach (Range word in line.SplitAny(ReadOnlySpan<char>.Empty))
        {
            if (words.Count < MaxWords && !line[word].IsEmpty)
            {
                words.Add(line[word].ToString());
            }
        }

        return [.. words];
    }
}
