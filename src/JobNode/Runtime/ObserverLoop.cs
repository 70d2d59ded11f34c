using System.Collections.Concurrent;

namespace JobNode.Runtime;

/// <summary>
/// Runs the services that check something in rounds. A restart would cost more than a missed round, so a failure is
/// logged, and the next round tries again. Any other background service lets its exception restart the node.
/// </summary>
internal sealed partial class ObserverLoop(TimeProvider time, ILogger<ObserverLoop> logger) : IFaultSource
{
    public const int FailuresBeforeWarning = 3;

    /// <summary>Each activity logs at most one stack trace in this time.</summary>
    public static readonly TimeSpan LogInterval = TimeSpan.FromMinutes(10);

    private readonly ConcurrentDictionary<string, (int Count, string Reason)> _failing = new();
    private readonly ConcurrentDictionary<string, long> _loggedAt = new();

    /// <summary>Names the activities that keep failing, since the status may miss what they would have found.</summary>
    public IEnumerable<string> Warnings => _failing.Where(failing => failing.Value.Count >= FailuresBeforeWarning)
        .Select(failing => $"This node cannot {failing.Key}, and keeps trying: {failing.Value.Reason}. Its log has the details.")
        .Order(StringComparer.Ordinal);

    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarnings(WarningKind.FailingObserver, () => Warnings);

    /// <summary>Runs a round at once, and then another after each pause.</summary>
    /// <param name="activity">Completes "This node cannot".</param>
    /// <param name="pause">The time between two rounds.</param>
    /// <param name="round">The work. It must leave its state fit for the next round, even if it throws.</param>
    /// <param name="token">Only this ends the loop.</param>
    public async Task RunAsync(string activity, TimeSpan pause, Func<CancellationToken, Task> round, CancellationToken token)
    {
        while (true)
        {
            await RunOnceAsync(activity, round, token);
            await Task.Delay(pause, time, token);
        }
    }

    /// <summary>Like <see cref="RunAsync"/>, but begins with a pause, in which the node starts to listen.</summary>
    public async Task RunLaterAsync(string activity, TimeSpan pause, Func<CancellationToken, Task> round, CancellationToken token)
    {
        await Task.Delay(pause, time, token);
        await RunAsync(activity, pause, round, token);
    }

    public async Task RunOnceAsync(string activity, Func<CancellationToken, Task> round, CancellationToken token)
    {
        try
        {
            await round(token);
            _failing.TryRemove(activity, out _);
        }
        catch (Exception error) when (!token.IsCancellationRequested)
        {
            _failing[activity] = (_failing.GetValueOrDefault(activity).Count + 1, error.Message.TrimEnd('.'));
            LogFailure(activity, error);
        }
    }

    /// <summary>Logs at most once per <see cref="LogInterval"/>. Work without rounds calls this directly.</summary>
    public void LogFailure(string activity, Exception error)
    {
        if (!_loggedAt.TryGetValue(activity, out long loggedAt) || time.GetElapsedTime(loggedAt) >= LogInterval)
        {
            _loggedAt[activity] = time.GetTimestamp();
            LogObserverFailed(logger, error, activity);
        }
    }

    [LoggerMessage(6, LogLevel.Error, "This node failed to {Activity}", EventName = "LogObserverFailed")]
    private static partial void LogObserverFailed(ILogger logger, Exception error, string activity);
}
