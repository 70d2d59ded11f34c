using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Support;

/// <summary>Forwards requests from a chosen loopback address. Without tokens, a node takes that for the client's name.</summary>
internal static class Relay
{
    /// <param name="http">The request, which receives the response.</param>
    /// <param name="node">The node's API.</param>
    /// <param name="address">The last byte of the source address.</param>
    public static async Task ForwardAsync(HttpContext http, Uri node, int address)
    {
        using var client = new HttpClient(new SocketsHttpHandler { ConnectCallback = ConnectAsync });
        using var request = new HttpRequestMessage(
            new HttpMethod(http.Request.Method), new Uri(node, $"{http.Request.Path}{http.Request.QueryString}"));
        request.Content = http.Request.ContentLength > 0 ? new StreamContent(http.Request.Body) : null;
        foreach (string header in (string[])["Accept", "Prefer", "Idempotency-Key"])
        {
            request.Headers.TryAddWithoutValidation(header, [.. http.Request.Headers[header]]);
        }

        using HttpResponseMessage response = await client.SendAsync(request);
        http.Response.StatusCode = (int)response.StatusCode;
        http.Response.Headers["Preference-Applied"] = response.Headers.Contains("Preference-Applied") ? "own-jobs" : null;
        await response.Content.CopyToAsync(http.Response.Body);

        async ValueTask<Stream> ConnectAsync(SocketsHttpConnectionContext context, CancellationToken token)
        {
            var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
            socket.Bind(new IPEndPoint(IPAddress.Parse($"127.0.0.{address}"), 0));
            await socket.ConnectAsync(context.DnsEndPoint, token);
            return new NetworkStream(socket, ownsSocket: true);
        }
    }
}
