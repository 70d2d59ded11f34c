namespace JobNode.Chaos.Load;

/// <summary>
/// A proxy between clients and nodes. While it is disturbed, it loses the client's connection for some calls, and delivers them
/// seconds later on a healthy one of its own, after the client has repeated the call and gone on.
/// </summary>
internal sealed class DelayingProxy
{
    /// <summary>How long it waits for the answer of a node.</summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    /// <summary>Guards <see cref="_delayed"/>.</summary>
    private readonly Lock _lock = new();

    /// <summary>The deliveries of the current disturbance; null if there is none.</summary>
    private List<Task>? _delayed;

    /// <summary>Holds every third call for this long. Ends when all of those are delivered.</summary>
    public async Task InjectDelaysAsync(TimeSpan duration)
    {
        List<Task> delayed = [];
        lock (_lock)
        {
            _delayed = delayed;
        }

        await Task.Delay(duration);
        lock (_lock)
        {
            _delayed = null;
        }

        await Task.WhenAll(delayed);
    }

    /// <returns>True if the proxy keeps the call, and delivers it later.</returns>
    public bool TryDelay(Func<Task> deliver)
    {
        lock (_lock)
        {
            if (_delayed is null || Random.Shared.Next(3) > 0)
            {
                return false;
            }

            _delayed.Add(DeliverAsync());
            return true;
        }

        async Task DeliverAsync()
        {
            await Task.Delay(Random.Shared.Next(200, 6_000));
            await deliver();
        }
    }
}
