using System.Net;
using System.Net.Sockets;
using System.Text;
using JobNode.Api.Limiting;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.Logging.Abstractions;
using Microsoft.Extensions.Options;

namespace JobNode.Tests.Hosting;

public sealed class ConnectionTests
{
    /// <summary>Long enough that only a hung test reaches it, even on a busy machine.</summary>
    private static readonly TimeSpan HangTimeout = TimeSpan.FromMinutes(4);

    /// <summary>Kestrel requires a grace period of more than a second.</summary>
    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(1.1);

    [Theory]
    [InlineData(256, 1024, 576, 512, 576)]
    [InlineData(512, 2048, 1152, 1024, 1152)]
    [InlineData(1024, 4096, 2048, 1024, 2048)]
    [InlineData(1536, 4096, 3072, 1024, 3072)]
    [InlineData(2048, 4096, 4096, 1024, 4096)]
    [InlineData(65_536, 4096, 4096, 1024, 4096)]
    public void The_default_limits_grow_with_the_memory(long containerMiB, int plain, int withTls, int perAddress, int uploads)
    {
        Assert.SkipWhen(ConnectionCounts.Ceiling < plain, "This needs a higher limit of open files.");
        var memory = MemoryShares.DefaultFor((containerMiB << 20) / 4 * 3);

        Assert.Equal(new ConnectionCounts(plain, perAddress, uploads), ConnectionCounts.DefaultFor(memory, hasTls: false));
        Assert.Equal(new ConnectionCounts(withTls, perAddress, uploads), ConnectionCounts.DefaultFor(memory, hasTls: true));
    }

    [Theory]
    [InlineData(8, 4)]
    [InlineData(1024, 512)]
    [InlineData(2048, 1024)]
    [InlineData(4096, 1024)]
    [InlineData(10_000, 2500)]
    public void One_address_gets_a_quarter_or_up_to_half_of_a_low_limit(int max, int expected) =>
        Assert.Equal(expected, ConnectionCounts.Of(max, memory: default).PerAddress);

    [Fact]
    public async Task Over_TLS_a_client_that_prefers_HTTP_2_is_served_HTTP_1_1()
    {
        using var certificates = new CertificateFolder();
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { ApiTls = certificates.Make("a"), ApiAlsoPlain = true });
        await cluster.StartAsync();
        using var handler = new SocketsHttpHandler();
        handler.SslOptions.RemoteCertificateValidationCallback = (_, presented, _, _) => presented is not null;
        using var client = new HttpClient(handler) { DefaultRequestVersion = HttpVersion.Version20 };

        using HttpResponseMessage response = await client.GetAsync($"https://{cluster.OptionsOf(0).Listen}/livez");

        Assert.Equal((HttpStatusCode.OK, HttpVersion.Version11), (response.StatusCode, response.Version));
    }

    [Fact]
    public async Task Idle_connections_block_neither_other_clients_nor_health_checks()
    {
        Needs.Linux();
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxConnections = 16 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var idle = new List<TcpClient>();
        for (int i = 0; i < 200; i++)
        {
            var client = new TcpClient();
            await client.ConnectAsync(IPAddress.Loopback, cluster.OptionsOf(0).Listen.Port);
            idle.Add(client);
        }

        using HttpClient same = ClientAt("127.0.0.1");
        using HttpClient other = ClientAt("127.0.0.2");
        Assert.Equal(HttpStatusCode.OK, (await same.GetAsync(cluster.Api(0, "/readyz"))).StatusCode);
        HttpResponseMessage rejection = await same.GetAsync(cluster.Api(0, "/jobs"));
        await OneNode.AssertProblemAsync(rejection, 503, "too-many-connections", "use another node");
        Assert.Equal(HttpStatusCode.OK, (await other.GetAsync(cluster.Api(0, "/jobs"))).StatusCode);

        idle.ForEach(client => client.Dispose());
        await Wait.UntilAsync(
            () => same.GetAsync(cluster.Api(0, "/jobs")).Result.IsSuccessStatusCode, "connections are available again");
    }

    [Fact]
    public async Task Beyond_the_limit_of_uploads_only_large_enqueues_are_refused()
    {
        Needs.Linux();
        const int Large = 17 << 10;
        var max = new ConnectionCounts(Total: 8, PerAddress: 4, Uploads: 2);
        var limits = new ConnectionLimits(max, TimeProvider.System, NullLogger<ConnectionLimits>.Instance);
        using var arrived = new SemaphoreSlim(0);
        var released = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using WebApplication server = await LocalServer.StartAsync(
            app =>
            {
                app.Use(ConnectionLimits.CheckAsync);
                app.MapPost("/slow", _ => HoldAsync()).WithMetadata(RouteCost.Upload);
                app.MapPost("/enqueue", _ => Task.CompletedTask).WithMetadata(RouteCost.Upload);
                app.MapPost("/ack", _ => Task.CompletedTask);
            },
            listen: limits.UseOn);
        using HttpClient uploader = ClientAt("127.0.0.1");
        using HttpClient other = ClientAt("127.0.0.2");
        Task<HttpStatusCode>[] uploads = [PostAsync(uploader, "/slow", Large), PostAsync(uploader, "/slow", Large)];
        await arrived.WaitAsync(HangTimeout);
        await arrived.WaitAsync(HangTimeout);

        Assert.Equal(HttpStatusCode.OK, await PostAsync(other, "/enqueue", 16 << 10));
        Assert.Equal(HttpStatusCode.OK, await PostAsync(other, "/ack", Large));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, await PostAsync(other, "/enqueue", Large));

        released.SetResult();
        Assert.All(await Task.WhenAll(uploads), status => Assert.Equal(HttpStatusCode.OK, status));
        Assert.Equal(HttpStatusCode.OK, await PostAsync(other, "/enqueue", Large));

        Task HoldAsync()
        {
            arrived.Release();
            return released.Task;
        }

        async Task<HttpStatusCode> PostAsync(HttpClient client, string path, int bytes) =>
            (await client.PostAsync(server.Urls.Single() + path, new ByteArrayContent(new byte[bytes]))).StatusCode;
    }

    [Theory]
    [InlineData("PUT /enqueue?iterations=3")]
    [InlineData("POST /jobs")]
    public async Task An_upload_that_stalls_is_cut_off(string request)
    {
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { IdleTimeout = IdleTimeout });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, cluster.OptionsOf(0).Listen.Port);
        NetworkStream stream = client.GetStream();

        // Send enough up front that the average rate would stay above Kestrel's minimum for an hour.
        await stream.WriteAsync(Encoding.ASCII.GetBytes(
            $"{request} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n"));
        await stream.WriteAsync(new byte[1_000_000]);

        await Assert.ThrowsAsync<IOException>(() => stream.CopyToAsync(Stream.Null).WaitAsync(HangTimeout));
    }

    [Fact]
    public async Task A_slow_client_may_take_half_a_minute_between_two_bytes()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        KestrelServerLimits limits = cluster.Get<IOptions<KestrelServerOptions>>(0).Value.Limits;

        // Uploads have their own idle timeout instead, which the tests above cover.
        Assert.Null(limits.MinRequestBodyDataRate);
        Assert.Equal(TimeSpan.FromSeconds(30), limits.MinResponseDataRate!.GracePeriod);
    }

    [Fact]
    public async Task A_request_whose_headers_stall_is_cut_off()
    {
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { IdleTimeout = IdleTimeout });
        await cluster.StartAsync();
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, cluster.OptionsOf(0).Listen.Port);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync("GET /jobs HTTP/1.1\r\nHost: "u8.ToArray());
        using var reader = new StreamReader(stream);
        Assert.StartsWith(
            "HTTP/1.1 408", await reader.ReadToEndAsync().WaitAsync(HangTimeout), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_client_that_does_not_read_its_responses_is_cut_off()
    {
        Needs.Linux();
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { IdleTimeout = IdleTimeout, MaxResponseBufferBytes = 256 << 10 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        using var client = new TcpClient { ReceiveBufferSize = 4096 };

        // With a small MSS, Linux buffers kilobytes of unread responses rather than megabytes.
        const int Tcp = 6;
        const int MaxSegment = 2;
        client.Client.SetRawSocketOption(Tcp, MaxSegment, BitConverter.GetBytes(536));
        await client.ConnectAsync(IPAddress.Loopback, cluster.OptionsOf(0).Listen.Port);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync("POST /jobs HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000000\r\n\r\n"u8.ToArray());
        byte[] lines = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat("{\"text\":\"a\",\"iterations\":2}\n", 1_000)));

        await Assert.ThrowsAsync<IOException>(() => SendAsync().WaitAsync(HangTimeout));

        async Task SendAsync()
        {
            while (true)
            {
                await stream.WriteAsync(lines);
            }
        }
    }

    [Fact]
    public async Task Idle_connections_to_the_cluster_port_are_cut_off_when_one_address_has_too_many()
    {
        Needs.Linux();
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        var idle = new List<TcpClient>();
        bool isClosed = false;
        while (!isClosed && idle.Count < 2_000)
        {
            var client = new TcpClient(new IPEndPoint(IPAddress.Parse("127.0.0.2"), 0));
            idle.Add(client);
            try
            {
                await client.ConnectAsync(IPAddress.Loopback, cluster.PortOf(0));
                isClosed = idle.Count % 100 == 0
                    && idle.Exists(opened => opened.Client.Poll(TimeSpan.Zero, SelectMode.SelectRead));
            }
            catch (SocketException)
            {
                isClosed = true;
            }
        }

        idle.ForEach(client => client.Dispose());
        Assert.True(isClosed);
    }

    private static HttpClient ClientAt(string address) => new(new SocketsHttpHandler
    {
        ConnectCallback = async (context, token) =>
        {
            var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(IPAddress.Parse(address), 0));
            await socket.ConnectAsync(context.DnsEndPoint, token);
            return new NetworkStream(socket, ownsSocket: true);
        },
    });
}
