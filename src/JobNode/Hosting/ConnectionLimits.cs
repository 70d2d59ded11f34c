using System.Net;
using JobNode.Api;
using JobNode.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace JobNode.Hosting;

/// <summary>
/// Keeps one client from using up all connections to a port: an address may have a quarter of them. A connection above the
/// limit is accepted for a few seconds, to check the node's health or to get an error that says what to do.
/// </summary>
internal sealed class ConnectionLimits(int? max, TimeProvider time, ILogger<ConnectionLimits> logger)
{
    private const int MaxOverflow = 64;
    private static readonly TimeSpan OverflowLifetime = TimeSpan.FromSeconds(5);
    private static readonly object OverflowKey = new();

    private readonly int _max = max ?? (int)Math.Min(4096, ProcessEnvironment.LimitOf("Max open files") / 3);
    private readonly RejectionLog _rejections = new(logger, time);
    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, int> _byAddress = [];
    private readonly List<ConnectionContext> _overflow = [];
    private int _count;

    public void UseOn(ListenOptions port) => port.Use(next => connection => ServeAsync(connection, next));

    /// <summary>Middleware: a connection above the limit serves a single call, and only health checks.</summary>
    public static Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        if (http.Features.Get<IConnectionItemsFeature>()?.Items.ContainsKey(OverflowKey) != true)
        {
            return next(http);
        }

        http.Response.Headers.Connection = "close";
        return http.Request.Path.Value is "/livez" or "/readyz" or "/status"
            ? next(http)
            : Problems.TooManyConnections().ExecuteAsync(http);
    }

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IPAddress address = (connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;
        bool isOverflow = false;
        lock (_lock)
        {
            int own = _byAddress.GetValueOrDefault(address);
            if (_count >= _max || own >= _max / 4)
            {
                isOverflow = true;
                _rejections.Write(
                    address,
                    own >= _max / 4 ? $"it has {own} connections, a quarter of all that this port accepts"
                        : $"this port has {_count} connections, the most that it accepts");
                if (_overflow.Count == MaxOverflow)
                {
                    // A health check takes a moment. The oldest connection is probably silent.
                    _overflow[0].Abort();
                    _overflow.RemoveAt(0);
                }

                _overflow.Add(connection);
            }
            else
            {
                _count++;
                _byAddress[address] = own + 1;
            }
        }

        try
        {
            using CancellationTokenSource? end = isOverflow ? new CancellationTokenSource(OverflowLifetime, time) : null;
            if (end is not null)
            {
                connection.Items[OverflowKey] = true;
                end.Token.Register(connection.Abort);
            }

            await next(connection);
        }
        finally
        {
            lock (_lock)
            {
                if (isOverflow)
                {
                    _overflow.Remove(connection);
                }
                else
                {
                    _count--;
                    if (--_byAddress[address] == 0)
                    {
                        _byAddress.Remove(address);
                    }
                }
            }
        }
    }
}
