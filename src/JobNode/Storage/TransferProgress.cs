namespace JobNode.Storage;

/// <summary>
/// A counter that advances while this voter receives and loads large messages. The sender polls it, because buffering along the
/// path makes a slow transfer indistinguishable from a stalled one.
/// </summary>
internal sealed class TransferProgress
{
    /// <summary>A message up to this size takes no longer than a heartbeat.</summary>
    public const int SmallMessageBytes = 4 << 10;

    public const string Path = "/cluster-consensus/progress";

    /// <summary>The response header that carries the counter.</summary>
    public const string Header = "X-Jobnode-Progress";

    private long _steps;

    public long Steps => Interlocked.Read(ref _steps);

    public void Step() => Interlocked.Increment(ref _steps);
}
