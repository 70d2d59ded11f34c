namespace JobNode.Security;

/// <summary>Logs rejected connections, at most once a minute so that a flood cannot fill the log.</summary>
internal sealed partial class RejectionLog(ILogger logger, TimeProvider time)
{
    private long _quietUntil;
    private int _suppressed;

    public void Write(object? remote, string reason)
    {
        long now = time.GetTimestamp();
        if (now < Interlocked.Read(ref _quietUntil))
        {
            Interlocked.Increment(ref _suppressed);
            return;
        }

        Interlocked.Exchange(ref _quietUntil, now + (60 * time.TimestampFrequency));
        int suppressed = Interlocked.Exchange(ref _suppressed, 0);
        LogRefused(remote, suppressed == 0 ? reason : $"{reason} ({suppressed} more were rejected since the last message)");
    }

    [LoggerMessage(5000, LogLevel.Warning, "Rejected {Remote}: {Reason}", EventName = "LogRefused")]
    private partial void LogRefused(object? remote, string reason);
}
