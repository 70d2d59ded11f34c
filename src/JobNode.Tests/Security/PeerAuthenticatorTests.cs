using System.Collections.Concurrent;
using System.Net;
using JobNode.Harness;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Security;

/// <summary>Tests what a node sends to a peer that still has the old join token or CA.</summary>
public sealed class PeerAuthenticatorTests : IDisposable
{
    private const string Old = "the-old-join-token";
    private const string New = "the-new-join-token";

    private readonly CertificateFolder _cluster = new();
    private readonly FakeTimeProvider _time = new();
    private readonly FakeLogCollector _log = new();

    /// <summary>The path and headers of every request received.</summary>
    private readonly ConcurrentQueue<string> _received = new();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_revoked_node_loses_its_connections_and_receives_neither_requests_nor_the_new_token(bool hasTls)
    {
        await using WebApplication other = await StartAsync(OptionsOf("b", hasTls, Old));
        NodeOptions own = OptionsOf("a", hasTls, Old);
        using HttpClient client = ClientOf(own, other);
        await using Stream response = await client.GetStreamAsync("/endless");

        await File.WriteAllTextAsync(own.JoinTokenFile!, New);
        _time.Advance(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<IOException>(() => response.ReadAsync(new byte[1]).AsTask());
        await Assert.ThrowsAsync<HttpRequestException>(() => client.GetStringAsync("/jobs"));
        Assert.DoesNotContain(_received, request => request.Contains(New) || request.Contains("/jobs"));
    }

    [Fact]
    public async Task A_peer_that_poses_as_0_9_gets_no_token()
    {
        await using WebApplication other = await StartAsync(OptionsOf("b", hasTls: false, Old), isLegacy: true);
        using HttpClient client = ClientOf(OptionsOf("a", hasTls: false, Old), other);
        await Assert.ThrowsAsync<HttpRequestException>(() => client.GetStringAsync("/jobs"));
        Assert.DoesNotContain(_received, request => request.Contains(Old) || request.Contains("/jobs"));
    }

    [Fact]
    public async Task A_connection_survives_token_rotation_on_both_nodes()
    {
        await using WebApplication other = await StartAsync(OptionsOf("b", hasTls: false, $"{Old}\n{New}"));
        NodeOptions own = OptionsOf("a", hasTls: false, Old);
        using HttpClient client = ClientOf(own, other);
        string connection = await client.GetStringAsync("/jobs");
        foreach (string tokens in (string[])[$"{New}\n{Old}", New])
        {
            await File.WriteAllTextAsync(own.JoinTokenFile!, tokens);
            _time.Advance(TimeSpan.FromSeconds(2));
            Assert.Equal(connection, await client.GetStringAsync("/jobs"));
            Assert.Contains(New, _received.Last());
        }
    }

    [Fact]
    public async Task A_proof_is_valid_only_for_the_certificate_it_is_bound_to()
    {
        await using WebApplication other = await StartAsync(OptionsOf("b", hasTls: true, Old), binding: "of another node");
        using HttpClient client = ClientOf(OptionsOf("a", hasTls: true, Old), other);
        await Assert.ThrowsAsync<HttpRequestException>(() => client.GetStringAsync("/jobs"));
        Assert.DoesNotContain(_received, request => request.Contains(Old));
    }

    [Fact]
    public async Task Connections_to_nodes_of_a_removed_CA_end()
    {
        using var former = new CertificateFolder("former CA");
        string current = await File.ReadAllTextAsync(_cluster.PathOf("ca.pem"));
        string both = $"{current}\n{await File.ReadAllTextAsync(former.PathOf("ca.pem"))}\n";
        TlsFiles own = _cluster.Make("a"), theirs = former.Make("b");
        await Task.WhenAll(File.WriteAllTextAsync(own.Ca!, both), File.WriteAllTextAsync(theirs.Ca!, both));
        await using WebApplication other = await StartAsync(new() { DataDirectory = "", ClusterTls = theirs });
        using HttpClient client = ClientOf(new() { DataDirectory = "", ClusterTls = own }, other);
        await using Stream response = await client.GetStreamAsync("/endless");

        await File.WriteAllTextAsync(own.Ca!, current);
        _time.Advance(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<IOException>(() => response.ReadAsync(new byte[1]).AsTask());
    }

    public void Dispose() => _cluster.Dispose();

    private NodeOptions OptionsOf(string node, bool hasTls, string tokens)
    {
        File.WriteAllText(_cluster.PathOf(node), tokens);
        return new()
        {
            DataDirectory = "",
            JoinTokenFile = _cluster.PathOf(node),
            ClusterTls = hasTls ? _cluster.Make(node) : null,
        };
    }

    private (Certificates, JoinToken) CredentialsOf(NodeOptions options) => (
        new(options, new PeerAuthFailures(_time), _time, _log.For<Certificates>()),
        new(options, new PeerAuthFailures(_time), _time, _log.For<JoinToken>()));

    private HttpClient ClientOf(NodeOptions options, WebApplication other)
    {
        (Certificates certificates, JoinToken token) = CredentialsOf(options);
        return new(new PeerAuthenticator(token, certificates, _time, _time).CreateHandler(handler => handler))
        {
            BaseAddress = new UriBuilder(other.Urls.Single()) { Scheme = options.ClusterTls is null ? "http" : "https" }.Uri,
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
    }

    /// <summary>Starts a server that accepts every request.</summary>
    private Task<WebApplication> StartAsync(NodeOptions options, bool isLegacy = false, string? binding = null)
    {
        (Certificates certificates, JoinToken token) = CredentialsOf(options);
        return LocalServer.StartAsync(
            app =>
            {
                app.Use((http, next) =>
                {
                    _received.Enqueue($"{http.Request.Path} {string.Join(' ', http.Request.Headers)}");
                    return next(http);
                });
                app.MapGet(TokenProof.Path, http => isLegacy
                    ? Results.BadRequest().ExecuteAsync(http)
                    : token.ProveAsync(http, binding ?? certificates.Binding));
                app.MapGet("/jobs", http => http.Response.WriteAsync(http.Connection.Id));
                app.MapGet("/endless", async http =>
                {
                    await http.Response.Body.FlushAsync();
                    await RealTime.DelayAsync(Timeout.Infinite, http.RequestAborted);
                });
            },
            listen: port =>
            {
                port.Protocols = HttpProtocols.Http2;
                certificates.UseOnClusterPort(port);
            });
    }
}
