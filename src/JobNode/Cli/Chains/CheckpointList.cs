using System.Globalization;
using System.Text.RegularExpressions;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Settings;

namespace JobNode.Cli.Chains;

/// <summary>
/// Reads a plain list of hex checkpoints at a fixed step, as ceremonies publish their beacons. The first checkpoint is the input
/// of the chain, and the last one its result.
/// </summary>
/// <remarks>
/// A checkpoint may follow a label, or a number that counts lines or iterations. Blank lines and # comments are skipped.
/// </remarks>
internal static partial class CheckpointList
{
    private const string Noun = "list";

    /// <param name="text">The list.</param>
    /// <param name="step">The number of iterations from each checkpoint to the next.</param>
    /// <param name="function">The function that the verifier expects; by default, it follows from the digests' length.</param>
    /// <exception cref="ProofException">The text is malformed.</exception>
    public static ChainProof Parse(string text, ulong step, HashFunction? function = null)
    {
        List<ProofLine> points = [];
        UInt128? previous = null;
        foreach ((int index, string raw) in text.ReplaceLineEndings("\n").Split('\n').Index())
        {
            if (raw.Trim() is not ([not '#', ..] and var line))
            {
                continue;
            }

            Match match = LineRegex().Match(line);
            string hex = match.Groups["hex"].Value;
            function ??= HashFunction.OfDigest(hex);
            if (function is null || !function.TryParse(hex, out Digest512 digest))
            {
                throw new ProofException(index + 1, $"not a hex digest of {function?.Title ?? HashFunction.Titles}", Noun);
            }

            // A missing line would otherwise show only after hours of work.
            UInt128? number = match.Groups["number"] is { Success: true } digits
                ? UInt128.Parse(digits.Value, CultureInfo.InvariantCulture)
                : null;
            if (number is not null && previous is not null && number != previous + 1 && number != previous + step)
            {
                throw new ProofException(
                    index + 1, $"number {number} follows {previous}, but the numbers must rise by 1 or by the step", Noun);
            }

            if ((ulong)points.Count > Limits.MaxIterations / step)
            {
                throw new ProofException(index + 1, $"with this step, the chain exceeds {Limits.MaxIterations} iterations", Noun);
            }

            previous = number;
            points.Add(new ProofLine((ulong)points.Count * step, digest, index + 1));
        }

        return points.Count > 1
            ? new ChainProof(function!, points, Noun)
            : throw new ProofException(0, "it needs at least two checkpoints", Noun);
    }

    [GeneratedRegex(
        @"^((?<number>[0-9]{1,20})(\s*[.:),;]\s*|\s+)|[A-Za-z][A-Za-z ]*:\s*)?(0[xX])?(?<hex>[0-9A-Fa-f]+)$",
        RegexOptions.ExplicitCapture,
        InputParser.RegexTimeoutMs)]
    private static partial Regex LineRegex();
}
