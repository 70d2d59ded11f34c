using System.Globalization;
using System.Text;
using JobNode.Hashing.Messages;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>
/// Progress in verifying the pieces of a proof. Its serialized form is bound to every point, so it resumes no other check.
/// </summary>
internal sealed class ChainCheck(ChainProof proof)
{
    public ChainProof Proof => proof;

    /// <summary>What is left of each piece. The caller stores its progress here.</summary>
    public ChainPiece[] Pieces { get; } = [.. Enumerable.Range(0, proof.Points.Count - 1).Select(proof.GetPiece)];

    /// <summary>A hash of the function and of all points with their positions.</summary>
    public string Id => field ??= ComputeId();

    /// <summary>The iterations of all pieces.</summary>
    public double Total => proof.Points[^1].Position - proof.Points[0].Position;

    /// <summary>The fraction of the total work completed, from 0 to 1.</summary>
    public double Progress => 1 - (Pieces.Sum(piece => (double)piece.Left) / Total);

    /// <summary>The index of the first piece that is known to be wrong. Earlier ones may be unfinished.</summary>
    public int? WrongPiece => FindPiece(i => Pieces[i].Left == 0 && !IsRightEnd(i, Pieces[i].Digest));

    private string Header => $"jobnode-verify 1 {Id}";

    public bool IsRightEnd(int piece, Digest512 end) => end == proof.Points[piece + 1].Digest;

    /// <summary>Adopts saved progress, unless it is corrupt or belongs to another check.</summary>
    public bool TryResume(string saved)
    {
        if (ChecksummedText.Read(saved, Header) is not [[.., var right], .. var started])
        {
            return false;
        }

        for (int i = 0; i < int.Parse(right, CultureInfo.InvariantCulture); i++)
        {
            Pieces[i] = Pieces[i] with { Done = Pieces[i].Iterations, Digest = proof.Points[i + 1].Digest };
        }

        foreach (string[] line in started)
        {
            ref ChainPiece piece = ref Pieces[int.Parse(line[0], CultureInfo.InvariantCulture)];
            piece = piece.WithProgress(line.AsSpan(1));
        }

        return true;
    }

    /// <summary>The number of right pieces at the front, and a line for each later one that was started.</summary>
    public override string ToString()
    {
        int right = FindPiece(i => Pieces[i].Left > 0 || !IsRightEnd(i, Pieces[i].Digest)) ?? Pieces.Length;
        return ChecksummedText.Write(Pieces.Index().Skip(right)
            .Where(piece => piece.Item.Done > proof.Points[piece.Index].Position)
            .Select(piece => $"{piece.Index} {piece.Item.FormatProgress()}")
            .Prepend($"{Header} {right}"));
    }

    private int? FindPiece(Func<int, bool> matches) =>
        Enumerable.Range(0, Pieces.Length).Where(matches).Select(i => (int?)i).FirstOrDefault();

    private string ComputeId()
    {
        var hasher = new BodyHasher(HashFunction.Sha256);
        foreach (ProofLine point in proof.Points)
        {
            hasher.Append(Encoding.ASCII.GetBytes($"{proof.Function} {point.Position} {point.Digest}\n"));
        }

        return HashFunction.Sha256.Format(hasher.Finish());
    }
}
