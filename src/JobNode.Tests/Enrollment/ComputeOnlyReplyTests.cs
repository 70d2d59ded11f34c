using System.Buffers.Binary;
using System.Collections.Concurrent;
using System.IO.Compression;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Google.Protobuf;
using Grpc.Core;
using JobNode.Api.Enqueuing;
using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Enrollment;

/// <summary>A voter calls a mock that has the certificate of a compute-only node.</summary>
public sealed class ComputeOnlyReplyTests : IAsyncLifetime
{
    private const string WorkerId = "0123456789abcdef";

    private readonly ConcurrentQueue<string> _received = new();
    private SecureCluster _cluster = null!;
    private WebApplication _mock = null!;
    private X509Certificate2 _certificate = null!;
    private volatile RequestDelegate _answer = _ => Task.CompletedTask;

    private string Address => new Uri(_mock.Urls.Single()).Authority;

    private GreetReply Honest => new() { Node = WorkerId, VoterName = $"{VoterName.Of(WorkerId)}", Address = Address };

    public async ValueTask InitializeAsync()
    {
        _cluster = await SecureCluster.StartAsync(voters: 1, spares: 1);
        SecureCluster.Succeed(await _cluster.JoinAsync(1, await _cluster.SucceedAsync("invite compute-only")));

        // Windows cannot serve TLS with a key that was read from PEM.
        using var pem = X509Certificate2.CreateFromPemFile(_cluster.CredentialsOf(1).Tls.Certificate);
        _certificate = X509CertificateLoader.LoadPkcs12(pem.Export(X509ContentType.Pkcs12), password: null);
        _mock = await LocalServer.StartAsync(
            app => app.Run(http =>
            {
                _received.Enqueue($"{http.Request.Path}{http.Request.Headers.Cookie}");
                return _answer(http);
            }),
            listen: port => port.UseHttps(_certificate));
    }

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        await _mock.DisposeAsync();
        _certificate.Dispose();
    }

    [Theory]
    [InlineData(410, "Jobnode-Revoked", "true")]
    [InlineData(307, "Location", "/elsewhere")]
    [InlineData(404, "Set-Cookie", "a=b")]
    public async Task Its_status_and_headers_only_fail_the_call(int status, string header, string value)
    {
        _answer = http =>
        {
            http.Response.StatusCode = status;
            http.Response.Headers[header] = value;
            return Task.CompletedTask;
        };
        Nodes.NodesClient worker = Get<ClusterNetwork>().ClientOf(Address, acceptsComputeOnly: true);

        Assert.Null(await GreetAsync());
        await CallMockAsync(() => Assert.ThrowsAsync<RpcException>(() => worker.RecomputeAsync(new()).ResponseAsync));
        await CallMockAsync(() => Assert.ThrowsAsync<RpcException>(() => worker.RecomputeAsync(new()).ResponseAsync));

        Assert.Null(Get<NodeLifetime>().HaltReason);
        Assert.Equal(["/jobnode.Nodes/Greet", "/jobnode.Nodes/Recompute"], _received.Distinct());
    }

    [Fact]
    public async Task A_greeting_that_is_huge_or_malformed_or_has_the_voters_address_is_no_answer()
    {
        var huge = new GreetReply(Honest) { NotReadyReason = new string('a', 2 << 20) };
        RequestDelegate[] answers =
        [
            ReplyWith(huge),
            ReplyWith(Honest, isCompressed: true),
            ReplyWith(new GreetReply(Honest) { Address = "no address" }),
            ReplyWith(new GreetReply(Honest) { Address = Get<OwnAddresses>().Cluster }),
        ];
        List<string?> nodes = [];
        foreach (RequestDelegate answer in answers.Append(ReplyWith(Honest)))
        {
            _answer = answer;
            nodes.Add((await GreetAsync())?.Node);
        }

        Assert.Equal([null, null, null, null, WorkerId], nodes);
    }

    [Fact]
    public async Task A_malformed_answer_to_a_spot_check_fails_no_enqueue()
    {
        var worker = new Member { Id = WorkerId, Address = Address, ComputeOnly = true, Protocol = LogProtocol.Current };
        using NodeSession? session = await Get<ClusterMonitor>().ConnectAsync(worker, default);
        byte[] first = new byte[64];
        var chain = new Job
        {
            Iterations = 2,
            Digest = ByteString.CopyFrom(first),
            Result = ByteString.CopyFrom(SHA512.HashData(first)),
        };
        foreach (RecomputeReply reply in (RecomputeReply[])[new(), new() { Results = { ByteString.Empty } }])
        {
            _answer = ReplyWith(reply);
            Assert.True(await CallMockAsync(() => Get<CheapChainChecks>().CheckAsync([chain])));
        }
    }

    [Fact]
    public async Task The_addresses_that_it_makes_up_are_forgotten_and_keep_no_channel()
    {
        var discovery = Get<LeaderDiscovery>();
        var network = Get<ClusterNetwork>();
        for (int i = 0; i <= Math.Max(LeaderDiscovery.MaxUnreachable, ClusterNetwork.MaxSharedChannels); i++)
        {
            // These all lead to the closed port of the node that has not started.
            await discovery.GreetAsync(AliasOf(i), default);
        }

        _answer = ReplyWith(Honest);
        Nodes.NodesClient used = await network.CallAsync(Address, Task.FromResult);
        Assert.Multiple(
            () => Assert.False(discovery.IsUnreachable(AliasOf(0))),
            () => Assert.Throws<ObjectDisposedException>(() => used.Greet(new())));
        Assert.NotNull(await GreetAsync());

        string AliasOf(int i) => $"{_cluster.Nodes.OptionsOf(1).ClusterListen}/{i}";
    }

    private static RequestDelegate ReplyWith(IMessage message, bool isCompressed = false) => async http =>
    {
        using var body = new MemoryStream();
        await using (Stream content = isCompressed ? new GZipStream(body, CompressionMode.Compress) : body)
        {
            message.WriteTo(content);
        }

        byte[] frame = [(byte)(isCompressed ? 1 : 0), 0, 0, 0, 0, .. body.ToArray()];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), frame.Length - 5);
        http.Response.ContentType = "application/grpc";
        http.Response.Headers["grpc-encoding"] = isCompressed ? "gzip" : "identity";
        http.Response.AppendTrailer("grpc-status", "0");
        await http.Response.Body.WriteAsync(frame);
    };

    private Task<GreetReply?> GreetAsync() => CallMockAsync(() => Get<LeaderDiscovery>().GreetAsync(Address, default));

    /// <summary>On a busy machine, a connection may time out before the mock sees a request.</summary>
    private async Task<T> CallMockAsync<T>(Func<Task<T>> call)
    {
        int before = _received.Count;
        T reply = default!;
        await Wait.UntilAsync(
            async () =>
            {
                reply = await call();
                return _received.Count > before;
            },
            () => "the mock is called");
        return reply;
    }

    private T Get<T>()
        where T : notnull => _cluster.Nodes.Get<T>(0);
}
