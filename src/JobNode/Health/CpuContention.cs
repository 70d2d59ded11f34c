namespace JobNode.Health;

/// <summary>Detects that other programs leave a node little CPU time.</summary>
/// <param name="cores">How many cores the hash threads could use.</param>
internal sealed class CpuContention(int cores)
{
    private const double LowFraction = 0.25;

    /// <summary>A compiler or a backup may take the CPU for moments.</summary>
    private const int MinSamples = 10;

    private int _lowSamples;

    public bool IsHigh => _lowSamples >= MinSamples;

    /// <summary>Called about once a second. Slow hashing does not count while this process uses the CPU otherwise, as for
    /// uploads.</summary>
    /// <param name="relativeHashRate">The speed of the hash threads as a share of that at start.</param>
    /// <param name="coresUsed">The CPU time of this process per second since the last sample.</param>
    public void Sample(double relativeHashRate, double coresUsed) =>
        _lowSamples = relativeHashRate < LowFraction && coresUsed < LowFraction * cores ? _lowSamples + 1 : 0;
}
