using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using JobNode.Client.Platform;

namespace JobNode.Client.Http;

/// <summary>Finds out who is at an address, without sending any secret.</summary>
internal sealed class NodeProbe(Uri node, TimeProvider time)
{
    private static readonly TimeSpan AnswerTimeout = TimeSpan.FromSeconds(2);

    /// <summary>Windows takes seconds to report a closed port.</summary>
    private static readonly TimeSpan LocalConnectTimeout = TimeSpan.FromMilliseconds(250);

    /// <summary>Whether anything listens at this address, which must be a local IP address.</summary>
    public bool IsOpen()
    {
        var target = new IPEndPoint(IPAddress.Parse(node.Host), node.Port);
        using var socket = new Socket(target.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { Blocking = false };
        try
        {
            socket.Connect(target);
            return true;
        }
        catch (SocketException error)
        {
            return error.SocketErrorCode == SocketError.WouldBlock && socket.Poll(LocalConnectTimeout, SelectMode.SelectWrite)
                && socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error) is 0;
        }
    }

    /// <summary>Whether a node of any cluster answers, with or without TLS.</summary>
    public async Task<bool> IsNodeAsync() =>
        await IsLiveAsync("http").ConfigureAwait(false) || await IsLiveAsync("https").ConfigureAwait(false);

    /// <summary>Whether a node answers without TLS.</summary>
    public Task<bool> IsPlainNodeAsync() => IsLiveAsync("http");

    /// <summary>Whether the login's CA has signed the certificate there.</summary>
    public async Task<bool> IsInClusterAsync(SavedLogin login)
    {
        var trust = new NodeTrust(login.ReadCa(), IsClusterCa: true, IsNamed: true);
        return await FetchSubjectAsync(trust.CreateOptions((_, _, _) => "it has another CA.")).ConfigureAwait(false) is not null;
    }

    /// <summary>Whether a node's login is that of the node there. This only chooses, so the certificate is not verified.
    /// </summary>
    /// <returns>Null if no node answers.</returns>
    public async Task<bool?> IsNodeOfAsync(SavedLogin login)
    {
        OpenSsl.Require();
        if (await FetchSubjectAsync(TrustAnybody()).ConfigureAwait(false) is { } subject)
        {
            return subject == login.ReadSubject();
        }

        return await IsPlainNodeAsync().ConfigureAwait(false) ? false : null;
    }

    private static SslClientAuthenticationOptions TrustAnybody() =>
        new() { RemoteCertificateValidationCallback = (_, presented, _, _) => presented is not null };

    private async Task<string?> FetchSubjectAsync(SslClientAuthenticationOptions options)
    {
        options.TargetHost = node.IdnHost;
        using var timeout = new CancellationTokenSource(AnswerTimeout, time);
        try
        {
            Stream plain = await Dialer.ConnectAsync(new(node.IdnHost, node.Port), time, timeout.Token).ConfigureAwait(false);
            var tls = new SslStream(plain);
            await using (tls.ConfigureAwait(false))
            {
                await tls.AuthenticateAsClientAsync(options, timeout.Token).ConfigureAwait(false);
                return tls.RemoteCertificate!.Subject;
            }
        }
        catch (Exception error) when (
            error is SocketException or IOException or AuthenticationException or OperationCanceledException)
        {
            return null;
        }
    }

    private async Task<bool> IsLiveAsync(string scheme)
    {
        var handler = new SocketsHttpHandler { UseProxy = false, AllowAutoRedirect = false, SslOptions = TrustAnybody() };
        using var anybody = new HttpMessageInvoker(handler);
        using var request = new HttpRequestMessage(HttpMethod.Get, new Uri($"{scheme}://{node.Authority}/livez"));
        using var timeout = new CancellationTokenSource(AnswerTimeout, time);
        try
        {
            using HttpResponseMessage response = await anybody.SendAsync(request, timeout.Token).ConfigureAwait(false);
            return response.StatusCode == HttpStatusCode.OK;
        }
        catch (Exception error) when (error is HttpRequestException or SocketException or OperationCanceledException)
        {
            return false;
        }
    }
}
