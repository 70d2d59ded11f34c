namespace JobNode.Storage;

/// <summary>
/// Counts the steps in which this voter receives and loads long messages. Their sender polls the count, because buffers on the
/// way hide from it whether a transfer is slow or has stalled.
/// </summary>
internal sealed class TransferProgress
{
    /// <summary>A message up to this size needs no more time than a heartbeat.</summary>
    public const int SmallMessageBytes = 4 << 10;

    public const string Path = "/cluster-consensus/progress";

    /// <summary>The response header with the count. Version 0.9 and older answer without it.</summary>
    public const string Header = "X-Jobnode-Progress";

    private long _steps;

    public long Steps => Interlocked.Read(ref _steps);

    public void Step() => Interlocked.Increment(ref _steps);
}
