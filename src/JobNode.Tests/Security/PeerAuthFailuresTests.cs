using System.Net;
using Grpc.Core;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Hosting;
using JobNode.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;

namespace JobNode.Tests.Security;

/// <summary>Nodes whose certificates or tokens do not match. Each call is made with one set of options to a node with the
/// other.</summary>
public sealed class PeerAuthFailuresTests : IDisposable
{
    private readonly CertificateFolder _cluster = new();
    private readonly CertificateFolder _strangers = new("another CA");
    private readonly PeerAuthFailures _authFailures = new(TimeProvider.System);
    private readonly RecordedLog _log = new();

    [Fact]
    public Task A_different_join_token() => GivesReasonAsync(
        WithToken("the-first-of-the-tokens"), WithToken("the-second-of-the-tokens"), "it has a different join token.");

    [Fact]
    public Task A_node_without_certificates_among_nodes_that_have_them() => GivesReasonAsync(
        With(_cluster.Make("a")), With(null), "it has no certificate, but others have.");

    [Fact]
    public Task A_node_with_a_certificate_among_nodes_that_have_none() => GivesReasonAsync(
        With(null), With(_cluster.Make("a")), "it has a certificate, but others have none.");

    [Fact]
    public Task A_certificate_of_another_cluster() => GivesReasonAsync(
        With(_cluster.Make("a")), With(_strangers.Make("x")), "its certificate (CN=x, issued by CN=another CA) was not signed");

    [Fact]
    public async Task A_node_that_refuses_the_certificate_of_its_caller()
    {
        TlsFiles trusting = _cluster.Make("a") with { Ca = _cluster.PathOf("both.pem") };
        string[] authorities = [.. new[] { _cluster, _strangers }.Select(folder => File.ReadAllText(folder.PathOf("ca.pem")))];
        await File.WriteAllLinesAsync(trusting.Ca, authorities);
        await GivesReasonAsync(With(trusting), With(_strangers.Make("x")), "it refuses the certificate of another node");
    }

    [Fact]
    public async Task A_node_that_is_down_refuses_nobody()
    {
        using ClusterNetwork network = Connect(With(null));
        await Assert.ThrowsAsync<RpcException>(async () => await network.ClientOf("127.0.0.1:1").GreetAsync(new GreetRequest()));
        Assert.Empty(_authFailures.Current);
    }

    [Fact]
    public async Task A_port_that_is_asked_whether_it_is_the_API_logs_no_error()
    {
        NodeOptions options = With(_cluster.Make("a"));
        await using WebApplication node = await StartAsync(options);
        using ClusterNetwork network = Connect(options);
        Assert.False(await network.IsApiPortAsync(new Uri(node.Urls.Single()).Authority, CancellationToken.None));
        Assert.Empty(_log.Lines);
    }

    public void Dispose()
    {
        _cluster.Dispose();
        _strangers.Dispose();
    }

    private static NodeOptions With(TlsFiles? files) => new() { DataDirectory = "", ClusterTls = files };

    private NodeOptions WithToken(string token)
    {
        string file = _cluster.PathOf(token);
        File.WriteAllText(file, token);
        return new() { DataDirectory = "", JoinTokenFile = file };
    }

    private async Task GivesReasonAsync(NodeOptions caller, NodeOptions called, string reason)
    {
        await using WebApplication node = await StartAsync(called);
        string address = new Uri(node.Urls.Single()).Authority;
        using ClusterNetwork network = Connect(caller);

        // A closed connection may be noticed at different points, some of which say nothing.
        await ClusterUnderTest.UntilAsync(
            async () =>
            {
                await Assert.ThrowsAsync<RpcException>(async () => await network.ClientOf(address).GreetAsync(new GreetRequest()));
                return _authFailures.Current.Count > 0;
            },
            () => "the reason is known");
        Assert.StartsWith(reason, _authFailures.Current[address], StringComparison.Ordinal);
    }

    private ClusterNetwork Connect(NodeOptions options)
    {
        (Certificates certificates, JoinToken token) = KeysOf(options);
        var peers = new PeerAuthenticator(token, certificates, TimeProvider.System);
        return new ClusterNetwork(
            () => _authFailures.CreateHandler(peers.CreateHandler(calls => calls)),
            new NodeAddress("", "", "", []) { Scheme = options.ClusterTls is null ? "http" : "https" },
            addresses: null!,
            TimeProvider.System);
    }

    private (Certificates, JoinToken) KeysOf(NodeOptions options) => (
        new(options, new PeerAuthFailures(TimeProvider.System), TimeProvider.System, _log.For<Certificates>()),
        new(options, new PeerAuthFailures(TimeProvider.System), TimeProvider.System, _log.For<JoinToken>()));

    private async Task<WebApplication> StartAsync(NodeOptions options)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders().AddProvider(_log).SetMinimumLevel(LogLevel.Error);
        (Certificates certificates, JoinToken token) = KeysOf(options);
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(IPAddress.Loopback, 0, port =>
        {
            port.Protocols = HttpProtocols.Http2;
            certificates.UseOnClusterPort(port);
        }));
        WebApplication app = builder.Build();
        app.Use((http, next) => http.Request.Path == TokenProof.Path
            ? token.ProveAsync(http, certificates.Binding)
            : token.CheckAsync(http, next));
        await app.StartAsync();
        return app;
    }
}
