using System.Globalization;
using JobNode.Jobs;

namespace JobNode.Hashing.Chains;

/// <summary>
/// The state of a time lock under construction. Its serialized form is secret: it opens the lock without any work.
/// </summary>
internal sealed class LockBuilder
{
    private const string Header = "jobnode-lock-making 1";

    /// <param name="starts">The start of each chain.</param>
    /// <param name="iterations">The length of each chain.</param>
    /// <param name="copies">How many times each chain is computed.</param>
    public LockBuilder(Digest512[] starts, ulong iterations, int copies)
    {
        Starts = starts;
        Iterations = iterations;
        Copies = copies;
        Pieces = [.. Enumerable.Range(0, copies * starts.Length).Select(StartOf)];
    }

    public Digest512[] Starts { get; }

    public ulong Iterations { get; }

    public int Copies { get; }

    /// <summary>
    /// The remaining piece of each chain: all first copies, then all second copies. The caller stores its progress here.
    /// </summary>
    public ChainPiece[] Pieces { get; }

    /// <summary>The iterations of all pieces.</summary>
    public double Total => (double)Iterations * Pieces.Length;

    /// <summary>The total number of iterations computed so far.</summary>
    public double Done => Pieces.Sum(piece => (double)piece.Done);

    /// <summary>The final digest of each chain, once all pieces are finished.</summary>
    public Digest512[] Ends => [.. Pieces.Take(Starts.Length).Select(piece => piece.Digest)];

    /// <summary>
    /// Returns null if the checksum does not match, since a corrupt digest would produce a lock that never opens.
    /// </summary>
    public static LockBuilder? Parse(string text)
    {
        if (ChecksummedText.Read(text, Header) is not { } lines)
        {
            return null;
        }

        int copies = int.Parse(lines[0][^1], CultureInfo.InvariantCulture);
        Digest512[] starts = [.. lines[1..].Take(lines.Length / copies)
            .Select(line => Digest512.From(Convert.FromHexString(line[0])))];
        var builder = new LockBuilder(starts, ulong.Parse(lines[0][^2], CultureInfo.InvariantCulture), copies);
        foreach ((int i, string[] line) in lines[1..].Index())
        {
            builder.Pieces[i] = builder.Pieces[i].WithProgress(line.AsSpan(1));
        }

        return builder;
    }

    /// <summary>Returns the piece at an index without its progress.</summary>
    public ChainPiece StartOf(int piece) => TimeLock.CreatePiece(Starts[piece % Starts.Length], 0, Iterations);

    /// <summary>Restarts both copies of each chain whose results differ. All pieces must be finished.</summary>
    /// <returns>The number of such chains.</returns>
    public int RestartMismatched()
    {
        int lastCopy = Pieces.Length - Starts.Length;
        int[] mismatched = [.. Enumerable.Range(0, Starts.Length).Where(i => Pieces[i].Digest != Pieces[lastCopy + i].Digest)];
        foreach (int chain in mismatched)
        {
            Pieces[chain] = Pieces[lastCopy + chain] = StartOf(chain);
        }

        return mismatched.Length;
    }

    public override string ToString() => ChecksummedText.Write(
        Pieces.Select((piece, i) => $"{Starts[i % Starts.Length]} {piece.FormatProgress()}")
            .Prepend($"{Header} {Iterations} {Copies}"));
}
