using System.Net;
using JobNode.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace JobNode.Api.Limiting;

/// <summary>
/// Enforces a port's <see cref="ConnectionCounts"/>. A connection over a limit is still served for a few seconds, so that it gets
/// a health check or an actionable error.
/// </summary>
internal sealed class ConnectionLimits(ConnectionCounts max, TimeProvider time, ILogger<ConnectionLimits> logger)
{
    /// <summary>A body of one TLS record or less adds little to its connection, and does not count as an upload.</summary>
    private const int SmallBodyBytes = 16 << 10;

    private const int MaxOverflow = 64;
    private static readonly TimeSpan OverflowLifetime = TimeSpan.FromSeconds(5);

    private readonly RejectionLog _rejections = new(logger, time);

    /// <summary>Guards the fields below.</summary>
    private readonly Lock _lock = new();
    private readonly Dictionary<IPAddress, int> _byAddress = [];
    private readonly List<ConnectionContext> _overflow = [];
    private int _count;
    private int _uploads;

    public void UseOn(ListenOptions port) => port.Use(next => connection => ServeAsync(connection, next));

    /// <summary>Middleware that counts uploads. An overflow connection gets one request, and only a health check is served.
    /// </summary>
    public static Task CheckAsync(HttpContext http, RequestDelegate next)
    {
        Accepted accepted = http.Features.GetRequiredFeature<Accepted>();
        if (accepted.IsOverflow)
        {
            http.Response.Headers.Connection = "close";
            return RouteCost.Of(http) == RouteCost.Quick ? next(http) : Problems.TooManyConnections().ExecuteAsync(http);
        }

        bool isUpload = http.Request.ContentLength is not <= SmallBodyBytes && RouteCost.Of(http) == RouteCost.Upload;
        return isUpload ? accepted.Limits.ServeUploadAsync(http, next, accepted.Connection) : next(http);
    }

    private static IPAddress AddressOf(ConnectionContext connection) =>
        (connection.RemoteEndPoint as IPEndPoint)?.Address ?? IPAddress.None;

    private async Task ServeUploadAsync(HttpContext http, RequestDelegate next, ConnectionContext connection)
    {
        if (!TryBeginUpload(connection))
        {
            http.Response.Headers.Connection = "close";
            await Problems.TooManyConnections().ExecuteAsync(http);
            return;
        }

        try
        {
            await next(http);
        }
        finally
        {
            using Lock.Scope scope = _lock.EnterScope();
            _uploads--;
        }
    }

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        IPAddress address = AddressOf(connection);
        bool isOverflow = !TryAccept(connection, address);
        try
        {
            using CancellationTokenSource? timeout = isOverflow ? new CancellationTokenSource(OverflowLifetime, time) : null;
            timeout?.Token.Register(connection.Abort);
            connection.Features.Set(new Accepted(this, connection, isOverflow));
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
        bool isAddressFull = fromAddress >= max.PerAddress;
        if (_count < max.Total && !isAddressFull)
        {
            _count++;
            _byAddress[address] = fromAddress + 1;
            return true;
        }

        string reason = isAddressFull
            ? $"it has {fromAddress} connections, the most that one address may have"
            : $"this port has reached its limit of {_count} connections";
        AddToOverflow(connection, reason);
        return false;
    }

    /// <returns>False if there are too many, and the connection has joined the overflow instead.</returns>
    private bool TryBeginUpload(ConnectionContext connection)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (_uploads < max.Uploads)
        {
            _uploads++;
            return true;
        }

        AddToOverflow(connection, $"this node has reached its limit of {_uploads} uploads");
        return false;
    }

    private void AddToOverflow(ConnectionContext connection, string reason)
    {
        _rejections.Write(AddressOf(connection), reason);
        if (_overflow.Count == MaxOverflow)
        {
            // Health checks finish quickly, so the oldest connection is probably idle.
            _overflow[0].Abort();
            _overflow.RemoveAt(0);
        }

        _overflow.Add(connection);
    }

    private void Release(ConnectionContext connection, IPAddress address, bool isOverflow)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _overflow.Remove(connection);
        if (isOverflow)
        {
            return;
        }

        _count--;
        _byAddress[address]--;
        if (_byAddress[address] == 0)
        {
            _byAddress.Remove(address);
        }
    }

    /// <summary>The feature through which a request finds its connection.</summary>
    private sealed record Accepted(ConnectionLimits Limits, ConnectionContext Connection, bool IsOverflow);
}
