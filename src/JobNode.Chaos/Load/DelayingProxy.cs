namespace JobNode.Chaos.Load;

/// <summary>
/// A proxy between clients and nodes. During a fault, it drops the client connection of some requests and delivers them seconds
/// later over its own healthy connection, after the client has retried and moved on.
/// </summary>
internal sealed class DelayingProxy
{
    /// <summary>How long the proxy waits for a node's response.</summary>
    public static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(15);

    /// <summary>Guards <see cref="_delayed"/>.</summary>
    private readonly Lock _lock = new();

    /// <summary>The deliveries delayed by the current fault; null if no fault is active.</summary>
    private List<Task>? _delayed;

    /// <summary>Delays a third of the requests sent during this period. Completes when all of them have been delivered.</summary>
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

    /// <returns>True if the proxy holds the request and will deliver it later.</returns>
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
