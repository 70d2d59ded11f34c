namespace JobNode.Runtime;

/// <summary>Ends the current run of the node, to exit or to start over in the same process.</summary>
internal sealed partial class NodeLifetime(ILogger<NodeLifetime> logger) : IDisposable
{
    /// <summary>Beginnings of reasons to start over, which <see cref="Failure"/> then has.</summary>
    public const string LogFailed = "the log failed";

    /// <inheritdoc cref="LogFailed"/>
    public const string SnapshotFailed = "a snapshot could not be written";

    private readonly CancellationTokenSource _stopping = new();

    /// <summary>Cancelled when this run should end gracefully.</summary>
    public CancellationToken Stopping => _stopping.Token;

    /// <summary>Whether the node should start again after this run.</summary>
    public bool WillRestart { get; private set; }

    /// <summary>Whether it should then start as a new node, with its log set aside.</summary>
    public bool WillArchiveLog { get; private set; }

    /// <summary>Why the node had to start over moments ago, or null. A failure that persists is logged only once.</summary>
    public string? Failure { get; set; }

    /// <summary>Whether this node is handing over its work before it stops.</summary>
    public bool IsDraining { get; set; }

    /// <summary>Whether this node asks to be removed from the voters.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>Why this node must not run, or null.</summary>
    public string? FatalError { get; private set; }

    /// <param name="reason">Who or what ends it.</param>
    public void Stop(string reason)
    {
        if (!Stopping.IsCancellationRequested)
        {
            LogEnd(logger, reason);
            _stopping.Cancel();
        }
    }

    /// <summary>Ends the process with an error, because another node runs with the same data.</summary>
    public void FailAsDuplicate(string duplicate) => Fail(
        $"A node with the same data is running at {duplicate}. Two such nodes would lose jobs. Stop that one first, or start this one "
        + "with another --data-dir instead of a copy.");

    /// <summary>Ends the process with an error.</summary>
    /// <param name="reason">Why this node must not run, and what to do.</param>
    public void Fail(string reason)
    {
        FatalError = reason;
        _stopping.Cancel();
    }

    public void Restart(string reason, bool archiveLog, Exception? error = null)
    {
        if (!Stopping.IsCancellationRequested)
        {
            (WillRestart, WillArchiveLog) = (true, archiveLog);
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
