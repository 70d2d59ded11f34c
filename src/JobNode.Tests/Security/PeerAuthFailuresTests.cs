using System.Net;
using Grpc.Core;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Security;

/// <summary>Tests the reasons reported when a client's and a server's certificates or tokens do not match.</summary>
public sealed class PeerAuthFailuresTests : IDisposable
{
    private readonly CertificateFolder _cluster = new();
    private readonly CertificateFolder _foreign = new("another CA");
    private readonly PeerAuthFailures _authFailures = new(TimeProvider.System);
    private readonly FakeLogCollector _log = new();

    [Fact]
    public Task A_different_join_token() => AssertReasonAsync(
        WithToken("the-first-of-the-tokens"), WithToken("the-second-of-the-tokens"), "it has a different join token.");

    [Fact]
    public Task A_node_without_certificates_among_nodes_that_have_them() => AssertReasonAsync(
        With(_cluster.Make("a")), With(null), "it has no certificate, but others have.");

    [Fact]
    public Task A_node_with_a_certificate_among_nodes_that_have_none() => AssertReasonAsync(
        With(null),
        With(_cluster.Make("a")),
        "it closes the connection. Behind a tunnel, it may just be down. Otherwise it has a certificate, but others have none.");

    [Fact]
    public Task A_certificate_of_another_cluster() => AssertReasonAsync(
        With(_cluster.Make("a")), With(_foreign.Make("x")), "its certificate (CN=x, issued by CN=another CA) was not signed");

    [Fact]
    public async Task Another_CA_is_recognized_even_if_its_name_fills_the_reason()
    {
        using var foreign = new CertificateFolder(new string('a', PeerAuthFailures.MaxReasonLength));
        await AssertReasonAsync(With(_cluster.Make("a")), With(foreign.Make("x")), "its certificate (CN=x");
        Assert.True(_authFailures.HasOtherCa(_authFailures.Current.Keys.Single()));
    }

    [Fact]
    public void A_reason_that_only_quotes_the_words_about_another_CA_is_no_evidence_of_one()
    {
        _authFailures.Record("10.0.0.2:5001", "it has halted. Its certificate was not signed by the cluster's CA.");
        Assert.False(_authFailures.HasOtherCa("10.0.0.2:5001"));
    }

    [Fact]
    public async Task A_node_that_rejects_the_client_certificate()
    {
        TlsFiles trusting = _cluster.Make("a") with { Ca = _cluster.PathOf("both.pem") };
        string[] authorities = [.. new[] { _cluster, _foreign }.Select(folder => File.ReadAllText(folder.PathOf("ca.pem")))];
        await File.WriteAllLinesAsync(trusting.Ca, authorities);
        await AssertReasonAsync(With(trusting), With(_foreign.Make("x")), "it rejects the certificate of another node");
    }

    [Fact]
    public async Task A_node_that_is_down_is_not_an_authentication_failure()
    {
        using ClusterNetwork network = Connect(With(null));
        await Assert.ThrowsAsync<RpcException>(async () => await network.ClientOf("127.0.0.1:1").GreetAsync(new GreetRequest()));
        Assert.Empty(_authFailures.Current);
    }

    [Fact]
    public async Task Probing_a_cluster_port_for_the_API_logs_no_error()
    {
        NodeOptions options = With(_cluster.Make("a"));
        await using WebApplication node = await StartAsync(options);
        using ClusterNetwork network = Connect(options);
        Assert.False(await network.IsApiPortAsync(new Uri(node.Urls.Single()).Authority, CancellationToken.None));
        Assert.Empty(_log.Lines);
    }

    [Fact]
    public void Strangers_neither_fill_the_table_nor_displace_a_peer()
    {
        var failures = new PeerAuthFailures(new ManualClock());
        failures.Record("10.0.0.2:5001", "expired");
        for (int stranger = 0; stranger < 100; stranger++)
        {
            failures.RecordInbound(new IPAddress(stranger), new string('a', 100_000));
        }

        Assert.Equal("expired", failures.Current["10.0.0.2:5001"]);
        Assert.Equal(PeerAuthFailures.MaxEntries, failures.Current.Count);
        Assert.Equal(PeerAuthFailures.MaxReasonLength, failures.Current.Values.Max(reason => reason.Length));
    }

    public void Dispose()
    {
        _cluster.Dispose();
        _foreign.Dispose();
    }

    private static NodeOptions With(TlsFiles? files) => new() { DataDirectory = "", ClusterTls = files };

    private NodeOptions WithToken(string token)
    {
        string file = _cluster.PathOf(token);
        File.WriteAllText(file, token);
        return new() { DataDirectory = "", JoinTokenFile = file };
    }

    private async Task AssertReasonAsync(NodeOptions client, NodeOptions server, string reason)
    {
        await using WebApplication node = await StartAsync(server);
        string address = new Uri(node.Urls.Single()).Authority;
        using ClusterNetwork network = Connect(client);

        // A closed connection can surface at several points, and some of them yield no reason.
        await Wait.UntilAsync(
            async () =>
            {
                await Assert.ThrowsAsync<RpcException>(
                    async () => await network.ClientOf(address).GreetAsync(new GreetRequest()));
                return _authFailures.Current.Count > 0;
            },
            () => "the reason is known");
        Assert.StartsWith(reason, _authFailures.Current[address], StringComparison.Ordinal);
    }

    private ClusterNetwork Connect(NodeOptions options)
    {
        (Certificates certificates, JoinToken token) = CredentialsOf(options);
        var peers = new PeerAuthenticator(token, certificates, TimeProvider.System, new StoppedClock(TimeProvider.System));
        return new ClusterNetwork(
            _ => _authFailures.CreateHandler(Remedies.ForFlags, peers.CreateHandler(handler => handler)),
            new OwnAddresses("", "", "", []) { Scheme = options.ClusterTls is null ? "http" : "https" },
            addresses: null!,
            TimeProvider.System);
    }

    private (Certificates, JoinToken) CredentialsOf(NodeOptions options) => (
        new(options, new PeerAuthFailures(TimeProvider.System), TimeProvider.System, _log.For<Certificates>()),
        new(options, new PeerAuthFailures(TimeProvider.System), TimeProvider.System, _log.For<JoinToken>()));

    private async Task<WebApplication> StartAsync(NodeOptions options)
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        builder.Logging.ClearProviders().AddProvider(new FakeLoggerProvider(_log)).SetMinimumLevel(LogLevel.Error);
        (Certificates certificates, JoinToken token) = CredentialsOf(options);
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
