using JobNode.Platform;
using Microsoft.AspNetCore.Connections.Features;

namespace JobNode.Api;

internal static class HttpContextExtensions
{
    extension(HttpContext http)
    {
        /// <summary>The clock, for middleware and extension methods, which have no constructor injection.</summary>
        public TimeProvider Time => http.RequestServices.GetRequiredService<TimeProvider>();
    }

    /// <summary>
    /// Yields between the reads of a long scan. The state lock is not fair, so a thread that reacquires it immediately would
    /// starve the waiters.
    /// </summary>
    public static Task YieldLockAsync(this HttpContext http, bool isFirst) =>
        isFirst ? Task.CompletedTask : Task.Delay(TimeSpan.FromMilliseconds(1), http.Time, http.RequestAborted);

    /// <summary>
    /// Throws if the client has closed the connection. If this process was suspended, a request may be minutes old, and Kestrel
    /// notices the close only after dispatching it.
    /// </summary>
    public static void ThrowIfDisconnected(this HttpContext http)
    {
        http.RequestAborted.ThrowIfCancellationRequested();
        if (http.Features.Get<IConnectionSocketFeature>()?.Socket is { } socket && Tcp.IsClosedByPeer(socket))
        {
            http.RequestAborted = new CancellationToken(canceled: true);
            throw new OperationCanceledException(http.RequestAborted);
        }
    }
}
