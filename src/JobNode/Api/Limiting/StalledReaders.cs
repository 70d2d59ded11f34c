using JobNode.Platform;
using JobNode.Settings;
using Microsoft.AspNetCore.Connections.Features;

namespace JobNode.Api.Limiting;

/// <summary>Kestrel limits only the average rate, so a client that reads nothing could hold a megabyte for an hour.</summary>
internal static class StalledReaders
{
    private const int ChecksPerTimeout = 10;

    /// <summary>Awaits the sending of an answer. If that holds memory, disconnects a client that stops receiving it.</summary>
    /// <param name="http">The request.</param>
    /// <param name="sending">Ends once the answer is sent.</param>
    /// <param name="isUnrepeatable">Whether the client cannot get this answer again. A reader of a few KB/s looks stalled too,
    /// because its kernel reopens the window only in large steps. So it is cut off only if another request waits for memory.
    /// </param>
    public static Task DisconnectIfStalledAsync(this HttpContext http, Task sending, bool isUnrepeatable = false) =>
        http.Response.ContentLength > RequestMemory.FreeBytes ? WatchAsync(http, sending, isUnrepeatable) : sending;

    /// <remarks>
    /// Completed writes are no measure of progress: the kernel takes them in such large steps that a client at 8 KB/s would seem
    /// to stall.
    /// </remarks>
    private static async Task WatchAsync(HttpContext http, Task sending, bool isUnrepeatable)
    {
        TimeSpan interval = http.RequestServices.GetRequiredService<NodeOptions>().IdleTimeout / ChecksPerTimeout;
        var connection = http.Features.Get<IConnectionSocketFeature>();
        var allowance = http.RequestServices.GetRequiredService<MemoryAllowance>();
        long before = 0;
        int idleChecks = 0;
        while (!sending.IsCompleted && connection is not null)
        {
            long bytes = Tcp.CountAcknowledgedBytes(connection.Socket);
            idleChecks = bytes > 0 && bytes == before ? idleChecks + 1 : 0;
            before = bytes;
            if (idleChecks >= ChecksPerTimeout && (!isUnrepeatable || allowance.Load.Waiting > 0))
            {
                http.Abort();
            }

            await sending.WaitAsync(interval, http.Time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await sending;
    }
}
