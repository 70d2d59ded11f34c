using System.Globalization;

namespace JobNode.Runtime;

/// <summary>Selects variants of the enqueue path, to compare them in one binary.</summary>
internal static class Variant
{
    private static readonly int Bits =
        int.Parse(Environment.GetEnvironmentVariable("ENQUEUE_VARIANT") ?? "0", CultureInfo.InvariantCulture);

    public static bool Has(int bit) => (Bits & bit) != 0;
}
