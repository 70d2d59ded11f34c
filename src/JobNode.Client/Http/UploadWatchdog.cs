using System.Net.Sockets;
using JobNode.Client.Runtime;

namespace JobNode.Client.Http;

/// <summary>
/// Detects a dead node during an upload or download. A transfer may take long, so this probes <c>/livez</c> while one is
/// in flight.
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
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        Task<T> result = transfer(stop.Token);
        int failures = 0;
        while (await Task.WhenAny(result, Task.Delay(ProbeInterval, time, cancellation)).ConfigureAwait(false) != result
            && !cancellation.IsCancellationRequested)
        {
            bool isAlive = await IsAliveAsync(http, livez, time, cancellation).ConfigureAwait(false);
            failures = isAlive ? 0 : failures + 1;
            if (failures == MaxProbeFailures && !result.IsCompleted)
            {
                await stop.CancelAsync().ConfigureAwait(false);
                await ((Task)result).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (!result.IsCompletedSuccessfully)
                {
                    throw new TimeoutException();
                }
            }
        }

        return await result.ConfigureAwait(false);
    }

    private static async Task<bool> IsAliveAsync(HttpClient http, Uri livez, TimeProvider time, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(ProbeTimeout, time, cancellation);
        try
        {
            using HttpResponseMessage response =
                await http.GetAsync(livez, HttpCompletionOption.ResponseHeadersRead, timeout.Token).ConfigureAwait(false);
            return true;
        }
        catch (Exception error) when (
            error is HttpRequestException or SocketException or OperationCanceledException
            || Failures.IsFromResilienceHandler(error))
        {
            return false;
        }
    }
}
