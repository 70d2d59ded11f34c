using System.Globalization;

namespace JobNode.Hashing.Kernels;

/// <summary>
/// Fault injection, for testing that other nodes detect faulty hardware. Flips one bit with probability 1 /
/// <paramref name="OneIn"/> when a chain is loaded into a lane. The startup self-tests are not affected.
/// </summary>
internal sealed record KernelFault(int OneIn)
{
    /// <summary>The environment variable that enables fault injection.</summary>
    public const string Variable = "JOBNODE_TEST_KERNEL_FAULT";

    /// <summary>The same for the lanes of GPUs.</summary>
    public const string GpuVariable = "JOBNODE_TEST_GPU_FAULT";

    /// <summary>Parses <c>always</c> or <c>1/N</c>. Returns null for a null or empty string.</summary>
    public static KernelFault? Parse(string? text, string variable = Variable)
    {
        if (string.IsNullOrEmpty(text))
        {
            return null;
        }

        if (text == "always")
        {
            return new KernelFault(OneIn: 1);
        }

        if (text.StartsWith("1/", StringComparison.Ordinal)
            && int.TryParse(text.AsSpan(2), NumberStyles.None, CultureInfo.InvariantCulture, out int oneIn)
            && oneIn > 0)
        {
            return new KernelFault(oneIn);
        }

        throw new FormatException($"{variable} is \"{text}\". Set it to always or 1/200, or unset it.");
    }

    /// <summary>Returns which of the next chain's bits to flip, or -1 to leave it intact.</summary>
    public int NextBit(int bits) => Random.Shared.Next(OneIn) == 0 ? Random.Shared.Next(bits) : -1;
}
