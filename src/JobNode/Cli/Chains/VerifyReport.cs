using JobNode.Api;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Settings.Text;

namespace JobNode.Cli.Chains;

/// <summary>The messages of <c>jobnode verify</c>. Those that are appended to a verdict begin with a line feed.</summary>
internal static class VerifyReport
{
    /// <summary>The cause of a mismatch, if no other is known.</summary>
    public const string OtherData = "Either the job was created from different data, or a machine computes wrong results.";

    /// <summary>The most line numbers or ranges that a message lists. The rest become "N more places".</summary>
    private const int MaxListed = 8;

    /// <summary>The verdict on a chain whose end was computed from <paramref name="input"/>, a file or a hex value.</summary>
    public static string OfResult(VerifiedFile verified, HashFunction function, string input, string cause = OtherData)
    {
        string summary = $"{function.Title} applied {verified.Iterations} times to {input}";
        string result = verified.Id is { } id ? $"the result of job {id}" : $"{verified.Result}";
        return verified.Equal
            ? $"Right: {summary} gives {result}."
            : $"WRONG: {summary} does not give {result}.{OfDigests(cause, verified.Result, verified.Computed)}";
    }

    /// <summary>Says how long a chain takes on a fast core, which is a lower bound of the age of its input.</summary>
    public static string OfTime(ChainProof proof)
    {
        double rate = proof.Function.ReferenceRate;
        double seconds = ProvenTime.SecondsOf(proof.Iterations, proof.Function);
        string time = (seconds < 1 ? "" : "about ") + HumanFormat.DurationFloor(seconds);
        return $"\nThat takes {time} at {rate / 1e6:F0} million iterations per second, the reference rate of a fast core.";
    }

    public static string OfDigests(string cause, string? expected, string? computed) => $"""

        {cause}
        expected  {expected}
        computed  {computed}
        """;

    /// <summary>The cause of a mismatch, if the chain starts from a decoded form of the file, such as its hex digits.</summary>
    public static string OfReading(InputReading reading) => $"The file is {reading.Reason}.\n{reading.Advice}";

    /// <summary>Suggests decoding a hex input, for a chain that is too long to test that guess.</summary>
    public static string OfUntriedHex(InputReading hex) =>
        $"The file is hex text, and is hashed as text. The chain may start from the bytes that it encodes.\n{hex.Advice}";

    /// <summary>
    /// A caveat for a wrong first piece: its author may have hashed each digest as hex text. It is empty if the piece is short
    /// enough that this was tested.
    /// </summary>
    public static string OfUntriedText(ChainPiece piece) => piece.Left <= MismatchSearch.MaxTextLength ? ""
        : "\nThis assumes that each iteration hashes the bytes of the previous digest, and not its hex text.";

    /// <summary>Describes the wrong piece at this index. If the cluster found it, says how to get a second opinion.</summary>
    public static string OfPiece(ChainProof proof, int index, Digest512 computed, bool isFromCluster)
    {
        ProofLine from = proof.Points[index];
        ProofLine to = proof.Points[index + 1];
        string start = proof.Function.Format(from.Digest);
        string end = proof.Function.Format(to.Digest);
        string text = $"""

            The first wrong piece is {index + 1} of {proof.Points.Count - 1}, from iteration {from.Position} to {to.Position}.
            expected  {end}
            computed  {proof.Function.Format(computed)}
            """;
        int line = proof.Points.FirstOrDefault(point => point.Digest == computed).Number;
        if (line > 0)
        {
            text += $"\nThe computed digest is in line {line}, so the lines may be out of order.";
        }

        return !isFromCluster ? text : $"""
            {text}
            To check that piece on this machine, run:
            printf '%s\n' {start} {end} | jobnode verify - --step {to.Position - from.Position}
            """;
    }

    /// <summary>The notice of a wrong piece that finished before earlier ones.</summary>
    public static string OfEarlyPiece(ChainProof proof, int index) =>
        $"piece {index + 1} of {proof.Points.Count - 1}, which ends in line {proof.Points[index + 1].Number}, is wrong. "
        + "Finishing the earlier pieces, to name the first wrong one.";

    /// <summary>A caveat for a list whose first piece is wrong: <c>--step</c> may be mistyped.</summary>
    public static string OfUnconfirmedStep(ChainProof list) =>
        $"\nThis assumes {list.Function.Title} and --step {list.Points[1].Position}, which no earlier piece confirms. "
        + "Compare both with what was announced.";

    /// <summary>Says which lines were used. Null if none but blank ones and comments were skipped.</summary>
    public static string? OfLines(DigestList list)
    {
        if (!list.HasSkippedLines)
        {
            return null;
        }

        string used = $"Used {NameLines(list.UsedRanges)} as {list.Proof.Points.Count} points, and skipped the other lines.";
        return list.UnusedDigests switch
        {
            [] => used,
            [var line] => $"{used} The digest in line {line} was not checked.",
            var lines => $"{used} The digests in {NameLines([.. lines.Select(line => $"{line}")])} were not checked.",
        };
    }

    /// <summary>
    /// Says how to check the result alone, because a wrong or unreadable proof does not make it wrong. The advice is empty if no
    /// result was claimed.
    /// </summary>
    public static string AdviceFor(VerifiedFile verified)
    {
        if (verified.Result is null)
        {
            return "";
        }

        return $"""

            To check the result without the proof, run:
            jobnode verify {Shell.Quote(verified.File)} --iterations {verified.Iterations} --result {verified.Result}
            """;
    }

    private static string NameLines(string[] ranges) => ranges.Length <= MaxListed
        ? $"lines {string.Join(", ", ranges)}"
        : $"lines {string.Join(", ", ranges[..(MaxListed - 1)])}, {ranges.Length - MaxListed} more places, and {ranges[^1]}";
}
