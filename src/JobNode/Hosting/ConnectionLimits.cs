using System.Net;
using JobNode.Api;
using JobNode.Platform;
using JobNode.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace JobNode.Hosting;

/// <summary>
/// Limits a port's connections, and the share that one address may hold. A connection over a limit is still accepted for a few
/// seconds, to serve a health check or an actionable error.
/// </summary>
internal sealed class ConnectionLimits(int max, TimeProvider time, ILogger<ConnectionLimits> logger)
{
    /// <summary>The heap per API connection at which a half-full queue and a crowd of uploads fit together, even over TLS.
    /// </summary>
    private const int HeapBytesPerConnection = 384 << 10;

    private const int MaxOverflow = 64;
    private static readonly TimeSpan OverflowLifetime = TimeSpan.FromSeconds(5);
    private static readonly object OverflowKey = new();

    private readonly RejectionLog _rejections = new(logger, time);
    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, int> _byAddress = [];
    private readonly List<ConnectionContext> _overflow = [];
    private int _count;

    /// <summary>The cluster port's limit, and the highest default of the API port.</summary>
    public static int Ceiling => (int)Math.Min(4096, ResourceLimits.OpenFiles / 3);

    /// <summary>
    /// The default of <c>--max-connections</c>. A small node gets up to twice as many, so that from a container of 512 MiB on,
    /// it has 2,048, and one address has 1,024.
    /// </summary>
    public static int DefaultFor(long heapBytes)
    {
        long affordable = heapBytes / HeapBytesPerConnection;
        return (int)Math.Min(Math.Max(affordable, Math.Min(2048, 2 * affordable)), Ceiling);
    }

    /// <summary>A quarter, but up to half where that is needed for the 1,024 that clients count on.</summary>
    public static int PerAddress(int max) => Math.Max(max / 4, Math.Min(1024, max / 2));

    public void UseOn(ListenOptions port) => port.Use(next => connection => ServeAsync(connection, next));

    /// <summary>Middleware that limits an overflow connection to one request, and rejects all but health checks.</summary>
    public static Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Features.Get<IConnectionItemsFeature>()?.Items.ContainsKey(OverflowKey) != true)
        {
            return next(http);
        }

        http.Response.Headers.Connection = "close";
        if (http.IsServedOnOverflow())
        {
            return next(http);
        }

        return Problems.TooManyConnections().ExecuteAsync(http);
    }

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IPAddress address = (connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;
        bool isOverflow = !TryAccept(connection, address);
        try
        {
            using CancellationTokenSource? timeout = isOverflow ? new CancellationTokenSource(OverflowLifetime, time) : null;
            if (timeout is not null)
            {
                connection.Items[OverflowKey] = true;
                timeout.Token.Register(connection.Abort);
            }

            await next(connection);
        }
        finally
        {
            Release(connection, address, isOverflow);
        }
    }

    /// <returns>False if the connection is over a limit, and has joined the overflow instead.</returns>
    private bool TryAccept(ConnectionContext connection, IPAddress address)
    {
        using Lock.Scope scope = _lock.EnterScope();
        int fromAddress = _byAddress.GetValueOrDefault(address);
        bool isAddressFull = fromAddress >= PerAddress(max);
        if (_count < max && !isAddressFull)
        {
            _count++;
            _byAddress[address] = fromAddress + 1;
            return true;
        }

        string reason = isAddressFull
            ? $"it has {fromAddress} connections, the most that one address may have"
            : $"this port has reached its limit of {_count} connections";
        _rejections.Write(address, reason);
        if (_overflow.Count == MaxOverflow)
        {
            // Health checks finish quickly, so the oldest connection is probably idle.
            _overflow[0].Abort();
            _overflow.RemoveAt(0);
        }

        _overflow.Add(connection);
        return false;
    }

    private void Release(ConnectionContext connection, IPAddress address, bool isOverflow)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (isOverflow)
        {
            _overflow.Remove(connection);
            return;
        }

        _count--;
        _byAddress[address]--;
        if (_byAddress[address] == 0)
        {
            _byAddress.Remove(address);
        }
    }
}
