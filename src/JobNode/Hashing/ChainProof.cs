using System.Globalization;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>
/// A chain segment: starts with <paramref name="Digest"/> at position <paramref name="Done"/> and ends at position
/// <paramref name="Iterations"/>.
/// </summary>
internal readonly record struct ChainPart(Digest512 Digest, ulong Done, ulong Iterations, HashKind Hash = HashKind.Sha512)
{
    /// <summary>Converts the segment to the message that the leader and workers exchange.</summary>
    public Job ToJob(JobId id) =>
        new() { Id = id.ToBytes(), Digest = Digest.ToBytes(), Done = Done, Iterations = Iterations, Hash = Hash };
}

/// <summary>A proof is malformed or fails verification.</summary>
/// <param name="line">The one-based line number, or 0 if the error concerns the whole proof.</param>
/// <param name="reason">A sentence fragment that describes the error.</param>
internal sealed class ProofException(int line, string reason)
    : Exception(line == 0 ? $"the proof: {reason}" : $"line {line} of the proof: {reason}")
{
    public int Line => line;

    public string Reason => reason;
}

/// <summary>A list of intermediate digests of a chain. The segments between them can be verified in parallel.</summary>
/// <remarks>
/// The first line identifies the format. Every other line holds a position and the digest after that many iterations. To join the
/// proofs of a continued chain, append their lines.
/// </remarks>
internal sealed class ChainProof
{
    public const string Header = "jobnode-proof 1 sha512";

    private const int FirstLine = 2;

    private readonly List<(ulong Position, Digest512 Digest)> _digests = [];

    /// <exception cref="ProofException">The text is malformed.</exception>
    public ChainProof(string text)
    {
        string[] lines = text.Split('\n');
        if (lines[0] != Header)
        {
            throw new ProofException(1, "not a proof of SHA-512, or of another version");
        }

        if (lines[^1].Length > 0)
        {
            throw new ProofException(lines.Length, "the last line is cut off");
        }

        for (int i = 1; i < lines.Length - 1; i++)
        {
            string[] fields = lines[i].Split(' ');
            if (!ulong.TryParse(fields[0], NumberStyles.None, CultureInfo.InvariantCulture, out ulong position)
                || !Digest512.TryParse(fields[^1], out Digest512 digest)
                || lines[i] != $"{position} {digest}")
            {
                throw new ProofException(i + 1, "not a position and a digest");
            }

            if (position <= _digests.LastOrDefault().Position)
            {
                throw new ProofException(i + 1, "the positions must rise");
            }

            _digests.Add((position, digest));
        }

        if (_digests.Count == 0)
        {
            throw new ProofException(0, "no digests");
        }
    }

    public Digest512 Result => _digests[^1].Digest;

    /// <summary>Returns the segments that the caller must compute before calling <see cref="Verify"/>.</summary>
    /// <param name="first">The SHA-512 of the input data.</param>
    /// <param name="iterations">The expected chain length. Like the data, it must come from the verifier, not the proof.</param>
    /// <param name="result">The expected result, if known.</param>
    /// <exception cref="ProofException">The proof is for a different chain.</exception>
    public ChainPart[] GetParts(Digest512 first, ulong iterations, Digest512? result)
    {
        if (_digests[0] != (1, first))
        {
            throw new ProofException(FirstLine, "this chain does not start with the data");
        }

        int lastLine = FirstLine + _digests.Count - 1;
        if (_digests[^1].Position != iterations)
        {
            throw new ProofException(lastLine, $"proves {_digests[^1].Position} iterations, not {iterations}");
        }

        if (result is { } expected && expected != Result)
        {
            throw new ProofException(lastLine, "not the expected result");
        }

        return [.. _digests.Zip(_digests.Skip(1), (from, to) => new ChainPart(from.Digest, from.Position, to.Position))];
    }

    /// <param name="ends">The computed final digest of each segment.</param>
    /// <exception cref="ProofException">A digest does not match.</exception>
    public void Verify(IReadOnlyList<Digest512> ends)
    {
        for (int i = 0; i < ends.Count; i++)
        {
            if (ends[i] != _digests[i + 1].Digest)
            {
                throw new ProofException(FirstLine + i + 1, "wrong digest, or the one before it");
            }
        }
    }
}
