using System.Globalization;
using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Hashing;

/// <summary>A part of a chain: from its digest after <paramref name="Done"/> iterations to that after
/// <paramref name="Iterations"/>.</summary>
internal readonly record struct ChainPart(Digest512 Digest, ulong Done, ulong Iterations)
{
    /// <summary>Returns a message between the leader and a worker.</summary>
    public Job ToJob(JobId id) =>
        new() { Id = id.ToBytes(), Digest = Digest.ToBytes(), Done = Done, Iterations = Iterations };
}

/// <summary>Says which line of a proof is wrong, and why.</summary>
/// <param name="line">The first line is 1; 0 if the proof as a whole is wrong.</param>
/// <param name="reason">Not a whole sentence.</param>
internal sealed class ProofException(int line, string reason)
    : Exception(line == 0 ? $"the proof: {reason}" : $"line {line} of the proof: {reason}")
{
    public int Line => line;

    public string Reason => reason;
}

/// <summary>Digests from the way of a chain. All parts between them can be computed at the same time.</summary>
/// <remarks>
/// The first line names the format. Each other line has a position and the result of that many iterations. Proofs of a chain that
/// was continued are joined by appending lines.
/// </remarks>
internal sealed class ChainProof
{
    public const string Header = "jobnode-proof 1 sha512";

    private const int FirstLine = 2;

    private readonly List<(ulong Position, Digest512 Digest)> _digests = [];

    /// <exception cref="ProofException">The text is not a proof.</exception>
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

    /// <summary>Returns the parts to compute for <see cref="Verify"/>.</summary>
    /// <param name="first">The SHA-512 of the data.</param>
    /// <param name="iterations">From whoever checks, like the data: a proof cannot vouch for itself.</param>
    /// <param name="result">The expected result, if there is one.</param>
    /// <exception cref="ProofException">The proof is for another chain.</exception>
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

    /// <param name="ends">The computed end of each part.</param>
    /// <exception cref="ProofException">The proof is wrong.</exception>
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
