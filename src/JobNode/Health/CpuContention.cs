namespace JobNode.Health;

/// <summary>Detects that other programs leave a node little CPU time.</summary>
/// <param name="cores">How many cores the hash threads could use.</param>
internal sealed class CpuContention(int cores)
{
    private const double ShareLow = 0.25;

    /// <summary>A compiler or a backup may take the CPU for moments.</summary>
    private const int SamplesMin = 10;

    private int _lowSamples;

    public bool IsHigh => _lowSamples >= SamplesMin;

    /// <summary>Called about once a second. Slow hashing does not count while this process uses the CPU otherwise, as for
    /// uploads.</summary>
    /// <param name="hashSpeedShare">The speed of the hash threads as a share of that at start.</param>
    /// <param name="coresUsed">The CPU time of this process per second since the last sample.</param>
    public void Sample(double hashSpeedShare, double coresUsed) =>
        _lowSamples = hashSpeedShare < ShareLow && coresUsed < ShareLow * cores ? _lowSamples + 1 : 0;
}
