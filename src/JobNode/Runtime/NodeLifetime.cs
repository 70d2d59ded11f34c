namespace JobNode.Runtime;

/// <summary>Ends the current run of the node, either to exit or to restart in process.</summary>
internal sealed partial class NodeLifetime(ILogger<NodeLifetime> logger) : IDisposable
{
    /// <summary>Prefix of a restart reason in <see cref="Failure"/>.</summary>
    public const string LogFailed = "the log failed";

    /// <inheritdoc cref="LogFailed"/>
    public const string SnapshotFailed = "a snapshot could not be written";

    private readonly CancellationTokenSource _stopping = new();

    /// <summary>This token is canceled when this run should shut down gracefully.</summary>
    public CancellationToken Stopping => _stopping.Token;

    public bool WillRestart { get; private set; }

    /// <summary>Whether the restart archives the log, so that the node comes back as a new one.</summary>
    public bool WillArchiveLog { get; private set; }

    /// <summary>The cause of a recent restart, or null. A persistent failure is logged only once.</summary>
    public string? Failure { get; set; }

    /// <summary>Whether this node is handing off its work before shutdown.</summary>
    public bool IsDraining { get; set; }

    /// <summary>Whether this node is asking to be removed from the voters.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>The error with which the process exits, or null.</summary>
    public string? FatalError { get; private set; }

    /// <param name="reason">Who or what requested the shutdown.</param>
    public void Stop(string reason)
    {
        if (!Stopping.IsCancellationRequested)
        {
            LogEnd(logger, reason);
            _stopping.Cancel();
        }
    }

    /// <summary>Exits with an error because another node is running on a copy of this node's data.</summary>
    public void FailAsDuplicate(string duplicate) => Fail(
        $"A node with the same data is running at {duplicate}. Running both would lose jobs. Stop that one first, or start this "
        + "one with another --data-dir instead of a copy.");

    /// <summary>Exits the process with an error.</summary>
    /// <param name="reason">Why this node must not run, and the remedy.</param>
    public void Fail(string reason)
    {
        FatalError = reason;
        _stopping.Cancel();
    }

    public void Restart(string reason, bool archiveLog, Exception? error = null)
    {
        if (!Stopping.IsCancellationRequested)
        {
            WillRestart = true;
            WillArchiveLog = archiveLog;
            if (archiveLog || Failure is null)
            {
                LogStartOver(logger, error, reason);
            }

            Failure = archiveLog ? null : reason;
            _stopping.Cancel();
        }
    }

    public void Warn(string message) => LogObstacle(logger, message);

    public void Dispose() => _stopping.Dispose();

    [LoggerMessage(2, LogLevel.Information, "Stopping: {Reason}", EventName = "LogEnd")]
    private static partial void LogEnd(ILogger logger, string reason);

    [LoggerMessage(3, LogLevel.Warning, "{Obstacle}", EventName = "LogObstacle")]
    private static partial void LogObstacle(ILogger logger, string obstacle);

    [LoggerMessage(1, LogLevel.Warning, "Starting over: {Reason}", EventName = "LogStartOver")]
    private static partial void LogStartOver(ILogger logger, Exception? error, string reason);
}
