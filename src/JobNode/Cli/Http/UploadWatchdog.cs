namespace JobNode.Cli.Http;

/// <summary>
/// Detects a dead node during an upload or download. Transfers have no timeout, so this probes <c>/livez</c> while one is in
/// flight.
/// </summary>
internal static class UploadWatchdog
{
    private const int MaxProbeFailures = 2;
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromSeconds(3);
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(8);

    /// <exception cref="TimeoutException">The node stopped responding to probes.</exception>
    public static async Task<T> RunAsync<T>(
        Func<CancellationToken, Task<T>> transfer, HttpClient http, Uri livez, TimeProvider time, CancellationToken cancellation)
    {
        using var cts = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<T> result = transfer(cts.Token);
        int failures = 0;
        while (await Task.WhenAny(result, Task.Delay(ProbeInterval, time, cancellation)) != result
            && !cancellation.IsCancellationRequested)
        {
            failures = await IsAliveAsync(http, livez, time, cancellation) ? 0 : failures + 1;
            if (failures == MaxProbeFailures && !result.IsCompleted)
            {
                await cts.CancelAsync();
                await ((Task)result).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return result.IsCompletedSuccessfully ? await result : throw new TimeoutException();
            }
        }

        return await result;
    }

    private static async Task<bool> IsAliveAsync(
        HttpClient http, Uri livez, TimeProvider time, CancellationToken cancellation)
    {
        using var timeout = new CancellationTokenSource(ProbeTimeout, time);
        using var cts = CancellationTokenSource.CreateLinkedTokenSource(timeout.Token, cancellation);
        try
        {
            using HttpResponseMessage response = await http.GetAsync(
                livez, HttpCompletionOption.ResponseHeadersRead, cts.Token);
            return true;
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            return false;
        }
    }
}
