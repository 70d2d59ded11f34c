using System.Globalization;
using JobNode.Hashing.Chains;

namespace JobNode.Cli.Locks;

/// <summary>Converts between <c>--for</c> and iterations. A lock and its progress store only the iterations.</summary>
internal static class LockDuration
{
    private static readonly (double Seconds, string Name)[] Units =
        [(365 * 86_400, "y"), (86_400, "d"), (3600, "h"), (60, "min"), (1, "s"), (0.001, "ms")];

    public static double TotalIterations(TimeSpan duration) => duration.TotalSeconds * TimeLock.ChainFunction.ReferenceRate;

    public static ulong IterationsPerChain(TimeSpan duration, int chains) =>
        (ulong)Math.Ceiling(TotalIterations(duration) / chains);

    /// <summary>Returns the roundest <c>--for</c> that gives chains of this length, such as "--for 30d".</summary>
    public static string ToFlag(ulong iterationsPerChain, int chains)
    {
        // The iterations were rounded up, so a range of durations gives them. This is its middle.
        double seconds = (iterationsPerChain - 0.5) * chains / TimeLock.ChainFunction.ReferenceRate;
        foreach ((double unit, string name) in Units)
        {
            double count = Math.Round(seconds / unit);
            if (IterationsPerChain(TimeSpan.FromSeconds(count * unit), chains) == iterationsPerChain)
            {
                return $"--for {(long)count}{name}";
            }
        }

        return string.Create(CultureInfo.InvariantCulture, $"--for {seconds * 1000:0.####}ms");
    }
}
