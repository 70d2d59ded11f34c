using System.Globalization;

namespace JobNode.Hashing;

/// <summary>
/// Simulates broken hardware, to test that other nodes detect it: flips a bit in about one of <paramref name="OneIn"/> chains
/// when it is loaded into a lane. The kernel tests at start are not affected.
/// </summary>
internal sealed record KernelFault(int OneIn)
{
    /// <summary>The environment variable that enables it.</summary>
    public const string Variable = "JOBNODE_TEST_KERNEL_FAULT";

    /// <summary>Reads <c>always</c> or <c>1/N</c>. Returns null for an empty text.</summary>
    public static KernelFault? Parse(string? text)
    {
        if (string.IsNullOrEmpty(text))
        {
            return null;
        }

        int oneIn = 1;
        bool valid = text == "always"
            || (text.StartsWith("1/", StringComparison.Ordinal)
                && int.TryParse(text.AsSpan(2), NumberStyles.None, CultureInfo.InvariantCulture, out oneIn)
                && oneIn > 0);
        return valid
            ? new KernelFault(oneIn)
            : throw new FormatException($"{Variable} is \"{text}\". Set it to always or 1/200, or unset it.");
    }

    /// <summary>The bit of the next chain to flip, from 0 to 511, or -1 for none.</summary>
    public int NextBit() => Random.Shared.Next(OneIn) == 0 ? Random.Shared.Next(512) : -1;
}
