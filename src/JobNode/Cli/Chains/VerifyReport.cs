using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli.Chains;

/// <summary>The sentences of <c>jobnode verify</c>. Those that add to a verdict begin with a line feed.</summary>
internal static class VerifyReport
{
    /// <summary>The verdict on a chain whose end was computed from <paramref name="input"/>, a file or a hex value.</summary>
    public static string OfResult(VerifiedFile verified, HashFunction function, string input)
    {
        string summary = $"{function.Title} applied {verified.Iterations} times to {input}";
        string result = verified.Id is { } id ? $"the result of job {id}" : $"{verified.Result}";
        return verified.Equal ? $"Right: {summary} gives {result}." : $"""
            WRONG: {summary} does not give {result}.
            Either the job was created from different data, or a machine computes wrong results.
            expected  {verified.Result}
            computed  {verified.Computed}
            """;
    }

    /// <summary>Describes the wrong piece at this index. If the cluster found it, says how to get a second opinion.</summary>
    public static string OfPiece(ChainProof proof, int index, Digest512 computed, bool isFromCluster)
    {
        (ProofLine from, ProofLine to) = (proof.Points[index], proof.Points[index + 1]);
        (string start, string end) = (proof.Function.Format(from.Digest), proof.Function.Format(to.Digest));
        string text = $"""

            The first wrong piece is {index + 1} of {proof.Points.Count - 1}, from iteration {from.Position} to {to.Position}.
            expected  {end}
            computed  {proof.Function.Format(computed)}
            """;
        return !isFromCluster ? text : $"""
            {text}
            To check that piece on this machine, run:
            printf '%s\n' {start} {end} | jobnode verify - --step {to.Position - from.Position}
            """;
    }

    /// <summary>A wrong proof does not make the result wrong. Empty if no result was claimed.</summary>
    public static string AdviceFor(VerifiedFile verified) => verified.Result is null ? "" : $"""

        To check the result without the proof, run:
        jobnode verify {InputParser.ShellQuote(verified.File)} --iterations {verified.Iterations} --result {verified.Result}
        """;
}
