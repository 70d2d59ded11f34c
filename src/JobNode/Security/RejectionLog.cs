using System.Net;
using JobNode.Settings.Text;

namespace JobNode.Security;

/// <summary>
/// Logs rejected connections. A flood must not fill the log, nor one noisy machine hide another. So each minute has one message
/// for each of a few machines, and the next message counts the rest.
/// </summary>
internal sealed partial class RejectionLog(ILogger logger, TimeProvider time)
{
    public const int MaxPerMinute = 4;

    /// <summary>The machines that were logged in the current minute. It is also the lock of the fields below.</summary>
    private readonly HashSet<object?> _logged = [];
    private long _minuteBegan;
    private int _suppressed;

    public void Write(object? remote, string reason)
    {
        int suppressed;
        lock (_logged)
        {
            if (_logged.Count == 0 || time.GetElapsedTime(_minuteBegan) >= TimeSpan.FromMinutes(1))
            {
                _logged.Clear();
                _minuteBegan = time.GetTimestamp();
            }

            if (_logged.Count == MaxPerMinute || !_logged.Add((remote as IPEndPoint)?.Address ?? remote))
            {
                _suppressed++;
                return;
            }

            suppressed = _suppressed;
            _suppressed = 0;
        }

        reason = Printable.Truncate(reason, PeerAuthFailures.MaxReasonLength);
        LogRefused(remote, suppressed == 0 ? reason : $"{reason} ({suppressed} more were rejected since the last message)");
    }

    [LoggerMessage(5000, LogLevel.Warning, "Rejected {Remote}: {Reason}", EventName = "LogRefused")]
    private partial void LogRefused(object? remote, string reason);
}
