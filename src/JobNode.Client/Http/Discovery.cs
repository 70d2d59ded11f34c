namespace JobNode.Client.Http;

/// <summary>Keeps a long-lived client's list of nodes up to date. Concurrent calls share one request.</summary>
internal sealed class Discovery(Connection connection)
{
    public static readonly TimeSpan Interval = TimeSpan.FromMinutes(1);

    /// <summary>A new cluster may not know all of its nodes yet.</summary>
    private static readonly TimeSpan IntervalWithOneNode = TimeSpan.FromSeconds(1);

    /// <summary>Guards <see cref="_latest"/>. Nothing is called under it.</summary>
    private readonly Lock _lock = new();
    private Task _latest = Task.CompletedTask;

    /// <summary>A timestamp, or 0 before the first success.</summary>
    private long _succeededAt;

    public bool HasSucceeded => Volatile.Read(ref _succeededAt) != 0;

    /// <exception cref="JobNodeException">No node answered, or one is too old for this client.</exception>
    public Task RunIfDueAsync(CancellationToken cancellation)
    {
        Task shared;
        lock (_lock)
        {
            TimeSpan interval = connection.Nodes.KnowsOthers ? Interval : IntervalWithOneNode;
            if (HasSucceeded && connection.Time.GetElapsedTime(Volatile.Read(ref _succeededAt)) < interval)
            {
                return Task.CompletedTask;
            }

            if (_latest.IsCompleted)
            {
                _latest = Task.Run(RunAsync, CancellationToken.None);
                return _latest.WaitAsync(cancellation);
            }

            shared = _latest;
        }

        return JoinAsync(shared, cancellation);
    }

    /// <summary>An enqueue adds its key to a foreign exception, as from a user's handler, so each caller needs its own.</summary>
    private async Task JoinAsync(Task shared, CancellationToken cancellation)
    {
        await shared.WaitAsync(cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        cancellation.ThrowIfCancellationRequested();
        bool isForeign = !shared.IsCompletedSuccessfully && shared.Exception?.InnerException is not JobNodeException;
        await (isForeign ? connection.ConnectAsync(cancellation) : shared).ConfigureAwait(false);
    }

    /// <summary>No caller may cancel this, since the others wait for it too.</summary>
    private async Task RunAsync()
    {
        await connection.ConnectAsync(CancellationToken.None).ConfigureAwait(false);
        Volatile.Write(ref _succeededAt, Math.Max(1, connection.Time.GetTimestamp()));
    }
}
