namespace JobNode.Health;

/// <summary>Detects that other processes are starving this node of CPU time.</summary>
/// <param name="cores">The number of cores available to the hash threads.</param>
internal sealed class CpuContention(int cores)
{
    private const double LowFraction = 0.25;

    /// <summary>This filters out short bursts, such as a build or a backup.</summary>
    private const int MinSamples = 10;

    private int _lowSamples;

    public bool IsHigh => _lowSamples >= MinSamples;

    /// <summary>Call this about once a second. A low hash rate is ignored while this process itself is using the CPU, for uploads
    /// for example.</summary>
    /// <param name="relativeHashRate">The current hash rate as a fraction of the rate measured at startup.</param>
    /// <param name="coresUsed">CPU seconds per second used by this process since the last sample.</param>
    public void Sample(double relativeHashRate, double coresUsed)
    {
        bool isLow = relativeHashRate < LowFraction && coresUsed < LowFraction * cores;
        _lowSamples = isLow ? _lowSamples + 1 : 0;
    }
}
