using JobNode.Api;

namespace JobNode.Client.Consuming;

/// <summary>Keeps the lease of a pull alive until it is disposed, so that handling a result may take any time.</summary>
internal sealed class LeaseRenewal : IAsyncDisposable
{
    private readonly CancellationTokenSource _ended = new();
    private readonly Task _renewing;

    /// <summary>Null until the first renewal.</summary>
    private volatile HashSet<string>? _held;

    /// <param name="renew">Repeats the pull, which renews its lease and returns the results that it still holds.</param>
    /// <param name="lease">The duration of the lease.</param>
    /// <param name="time">The clock.</param>
    /// <param name="warn">Is told if a renewal fails.</param>
    public LeaseRenewal(
        Func<CancellationToken, Task<List<PulledJob>>> renew, TimeSpan lease, TimeProvider time, Action<string> warn)
    {
        _renewing = RenewAsync(renew, lease, time, warn, _ended.Token);
    }

    /// <summary>False once the lease on the result has run out, when another consumer may have it.</summary>
    public bool Holds(string id) => _held?.Contains(id) != false;

    public async ValueTask DisposeAsync()
    {
        await _ended.CancelAsync().ConfigureAwait(false);
        await _renewing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ended.Dispose();
    }

    private async Task RenewAsync(
        Func<CancellationToken, Task<List<PulledJob>>> renew,
        TimeSpan lease,
        TimeProvider time,
        Action<string> warn,
        CancellationToken ended)
    {
        while (_held is not { Count: 0 })
        {
            await Task.Delay(lease / 3, time, ended).ConfigureAwait(false);
            try
            {
                _held = [.. (await renew(ended).ConfigureAwait(false)).Select(job => job.Id)];
            }
            catch (Exception error) when (error is not OperationCanceledException)
            {
                warn($"the lease could not be renewed, so a result may be delivered twice: {error.Message}");
            }
        }
    }
}
