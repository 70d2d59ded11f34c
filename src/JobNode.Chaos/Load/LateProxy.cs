namespace JobNode.Chaos.Load;

/// <summary>
/// A proxy between clients and nodes. While it is disturbed, it loses the client's connection for some calls, and delivers them
/// seconds later on a healthy one of its own, after the client has repeated the call and gone on.
/// </summary>
internal sealed class LateProxy
{
    /// <summary>How long it waits for the answer of a node.</summary>
    public static readonly TimeSpan Timeout = TimeSpan.FromSeconds(15);

    /// <summary>Guards <see cref="_held"/>.</summary>
    private readonly Lock _gate = new();

    /// <summary>The deliveries of the current disturbance; null if there is none.</summary>
    private List<Task>? _held;

    /// <summary>Holds every third call for this long. Ends when all of those are delivered.</summary>
    public async Task DisturbAsync(TimeSpan duration)
    {
        List<Task> held = [];
        lock (_gate)
        {
            _held = held;
        }

        await Task.Delay(duration);
        lock (_gate)
        {
            _held = null;
        }

        await Task.WhenAll(held);
    }

    /// <returns>True if the proxy keeps the call, and delivers it later.</returns>
    public bool TryHold(Func<Task> deliver)
    {
        lock (_gate)
        {
            if (_held is null || Random.Shared.Next(3) > 0)
            {
                return false;
            }

            _held.Add(DeliverAsync());
            return true;
        }

        async Task DeliverAsync()
        {
            await Task.Delay(Random.Shared.Next(200, 6_000));
            await deliver();
        }
    }
}
