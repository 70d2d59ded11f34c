using System.Buffers;
using System.Buffers.Binary;
using System.IO.Compression;
using System.IO.Pipelines;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json.Nodes;
using JobNode.Hosting.Http2;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Hosting;

/// <summary>HTTP/2 at a node with the windows of 512 MiB.</summary>
public sealed class StreamWindowsTests : IDisposable
{
    private const int Window = 64 << 10;
    private const int FrameBytes = 16 << 10;
    private const byte EndStream = 0x1;
    private const byte EndHeaders = 0x4;
    private const byte Padded = 0x8;

    private readonly CertificateFolder _certificates = new();

    public void Dispose() => _certificates.Dispose();

    [Fact]
    public async Task A_few_uploads_get_a_large_window_and_pass_it_on_when_they_end()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await using SslStream tls = await ConnectAsync(cluster);
        byte[] settings = await ReadUntilAsync(tls, FrameType.Settings, stream: 0);
        Assert.Equal(Window, BinaryPrimitives.ReadInt32BigEndian(settings.Chunk(6).Single(entry => entry[1] == 4).AsSpan(2)));

        const int Large = FrameBytes + StreamWindows.LargeBytes - Window;
        for (int upload = 0; upload <= StreamWindows.MaxLarge; upload++)
        {
            int stream = (2 * upload) + 1;
            await BeginUploadAsync(tls, stream);
            Assert.Equal(upload < StreamWindows.MaxLarge ? Large : FrameBytes, await SendFrameAsync(stream));
        }

        await tls.WriteAsync(Frame(FrameType.Data, EndStream, stream: 1, []));
        StreamWindows windows = cluster.Get<StreamWindows>(0);
        await Wait.UntilAsync(() => windows.LargeCount < StreamWindows.MaxLarge, "a finished upload releases its window");
        Assert.Equal(Large, await SendFrameAsync((2 * StreamWindows.MaxLarge) + 1));
        tls.Close();
        await Wait.UntilAsync(() => windows.LargeCount == 0, "aborted uploads release their windows");

        async Task<int> SendFrameAsync(int stream)
        {
            await tls.WriteAsync(Frame(FrameType.Data, 0, stream, new byte[FrameBytes]));
            return await ReadIncrementAsync(tls, stream);
        }
    }

    [Fact]
    public async Task An_upload_may_have_more_padding_than_its_window()
    {
        const int Frames = 8000;
        byte[] payload = [255, (byte)'a', .. new byte[255]];
        await using ClusterUnderTest cluster = await StartAsync();
        await using SslStream tls = await ConnectAsync(cluster);
        await BeginUploadAsync(tls, stream: 1);
        for (int sent = 0, window = Window; sent < Frames; sent++, window -= payload.Length)
        {
            window += window < payload.Length ? await ReadIncrementAsync(tls, stream: 1) : 0;
            await tls.WriteAsync(Frame(FrameType.Data, Padded, stream: 1, payload));
        }

        await tls.WriteAsync(Frame(FrameType.Data, EndStream, stream: 1, []));
        byte[] answer = await ReadUntilAsync(tls, FrameType.Data, stream: 1);
        await AssertHashedAsync(cluster, Encoding.UTF8.GetString(answer), Encoding.ASCII.GetBytes(new string('a', Frames)));
    }

    /// <summary>Some clients read no answer before they have sent everything, and overlook the reset of their stream.</summary>
    [Theory]
    [InlineData("/enqueue?iterations=many")]
    [InlineData("/enqeue")]
    [InlineData("/status")]
    public async Task A_refused_upload_can_be_sent_to_its_end(string path)
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await using SslStream tls = await ConnectAsync(cluster);
        await BeginUploadAsync(tls, stream: 1, path);
        await ReadUntilAsync(tls, FrameType.Data, stream: 1);
        await tls.WriteAsync(Frame(FrameType.Data, 0, stream: 1, new byte[FrameBytes]));
        Assert.InRange(await ReadIncrementAsync(tls, stream: 1), FrameBytes, StreamWindows.LargeBytes);
    }

    /// <summary>More uploads than large windows, on one connection. Each kind reads its body in another way.</summary>
    [Fact]
    public async Task Uploads_of_every_kind_and_size_arrive_whole()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        using var handler = new SocketsHttpHandler();
        handler.SslOptions.RemoteCertificateValidationCallback = (_, presented, _, _) => presented is not null;
        using var http2 = new HttpClient(handler)
        {
            BaseAddress = new Uri($"https://{cluster.OptionsOf(0).Listen}"),
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        string[] kinds = ["raw", "raw as a form", "gzip", "multipart", "line", "refused"];
        int[] sizes = [1, Window, Window + 1, 900_000, 2_000_000, 6_000_000];
        await Task.WhenAll(kinds.SelectMany(kind => sizes.Select(size => UploadAsync(kind, size))));
        await Wait.UntilAsync(() => cluster.Get<StreamWindows>(0).LargeCount == 0, "all windows are released");

        async Task UploadAsync(string kind, int size)
        {
            byte[] data = new Random(size).GetItems("abcdefgh"u8, size);
            using HttpContent body = kind switch
            {
                "raw as a form" => new ByteArrayContent(data)
                {
                    Headers = { ContentType = new("application/x-www-form-urlencoded") },
                },
                "gzip" => new ByteArrayContent(Gzip(data)) { Headers = { ContentEncoding = { "gzip" } } },
                "multipart" => new MultipartFormDataContent { { new ByteArrayContent(data), "data", "a" } },
                "line" => new ByteArrayContent([.. "{\"text\":\""u8, .. data, .. "\"}\n"u8]),
                _ => new ByteArrayContent(data),
            };
            string path = $"/{(kind == "line" ? "jobs" : "enqueue")}?iterations={(kind == "refused" ? "many" : "1")}";
            using HttpResponseMessage response = await http2.PostAsync(path, body);
            string answer = await response.Content.ReadAsStringAsync();
            if (kind == "refused")
            {
                Assert.Equal(HttpStatusCode.BadRequest, response.StatusCode);
                return;
            }

            Assert.True(response.IsSuccessStatusCode, $"{kind}, {size}: {answer}");
            await AssertHashedAsync(cluster, answer, data);
        }
    }

    [Fact]
    public async Task A_grant_waits_for_the_end_of_a_frame_and_of_a_header_block()
    {
        byte[] headers = Frame(FrameType.Headers, 0, stream: 1, [1, 2, 3]);
        byte[] continuation = Frame(FrameType.Continuation, EndHeaders, stream: 1, [4, 5]);
        byte[] ofConnection = Frame(FrameType.WindowUpdate, 0, stream: 0, [0, 0, 0, 9]);
        var client = new Pipe();
        await using (var relay = new FrameRelay(client.Writer, Window))
        {
            await relay.Writer.WriteAsync(ofConnection);
            await relay.Writer.WriteAsync(Frame(FrameType.WindowUpdate, 0, stream: 3, [0, 0, 0, 9]));
            await relay.Writer.WriteAsync(headers);
            foreach (byte next in continuation)
            {
                relay.Grant(stream: 3, bytes: 2);
                await relay.Writer.WriteAsync(new[] { next });
            }
        }

        byte[] grant = Frame(FrameType.WindowUpdate, 0, stream: 3, [0, 0, 0, (byte)(2 * continuation.Length)]);
        ReadResult sent = await client.Reader.ReadAsync();
        Assert.Equal([.. ofConnection, .. headers, .. continuation, .. grant], sent.Buffer.ToArray());
    }

    private static async Task AssertHashedAsync(ClusterUnderTest cluster, string answer, byte[] data)
    {
        string job = await cluster.Http.GetStringAsync(cluster.Api(0, $"/jobs/{JsonNode.Parse(answer)!["id"]}?wait=10s"));
        Assert.Contains(Convert.ToHexStringLower(SHA512.HashData(data)), job);
    }

    private static byte[] Gzip(byte[] data)
    {
        using var bytes = new MemoryStream();
        using (var gzip = new GZipStream(bytes, CompressionLevel.Fastest))
        {
            gzip.Write(data);
        }

        return bytes.ToArray();
    }

    private static byte[] Frame(FrameType type, byte flags, int stream, byte[] payload)
    {
        byte[] frame = [.. new byte[FrameHeader.Bytes], .. payload];
        new FrameHeader(payload.Length, type, flags, stream).Write(frame);
        return frame;
    }

    private static async Task<SslStream> ConnectAsync(ClusterUnderTest cluster)
    {
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        await socket.ConnectAsync(IPEndPoint.Parse($"{cluster.OptionsOf(0).Listen}"));
        var tls = new SslStream(new NetworkStream(socket, ownsSocket: true));
        await tls.AuthenticateAsClientAsync(new SslClientAuthenticationOptions
        {
            ApplicationProtocols = [SslApplicationProtocol.Http2],
            RemoteCertificateValidationCallback = (_, presented, _, _) => presented is not null,
        });
        await tls.WriteAsync("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8.ToArray());
        await tls.WriteAsync(Frame(FrameType.Settings, 0, stream: 0, []));
        return tls;
    }

    /// <summary>Sends the headers as HPACK's literals.</summary>
    private static async Task BeginUploadAsync(SslStream tls, int stream, string path = "/enqueue?iterations=1")
    {
        string[] fields = [":method", "PUT", ":scheme", "https", ":authority", "localhost", ":path", path];
        string block = string.Concat(fields.Chunk(2).Select(
            field => $"\0{(char)field[0].Length}{field[0]}{(char)field[1].Length}{field[1]}"));
        await tls.WriteAsync(Frame(FrameType.Headers, EndHeaders, stream, Encoding.ASCII.GetBytes(block)));
    }

    private static async Task<int> ReadIncrementAsync(SslStream tls, int stream) =>
        BinaryPrimitives.ReadInt32BigEndian(await ReadUntilAsync(tls, FrameType.WindowUpdate, stream));

    /// <summary>Returns the payload of the next such frame, and skips all others.</summary>
    private static async Task<byte[]> ReadUntilAsync(SslStream tls, FrameType type, int stream)
    {
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        byte[] start = new byte[FrameHeader.Bytes];
        while (true)
        {
            await tls.ReadExactlyAsync(start, timeout.Token);
            var header = FrameHeader.Read(start);
            byte[] payload = new byte[header.Length];
            await tls.ReadExactlyAsync(payload, timeout.Token);
            if (header.Type == type && header.Stream == stream)
            {
                return payload;
            }
        }
    }

    private async Task<ClusterUnderTest> StartAsync()
    {
        var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with
        {
            ApiTls = _certificates.Make("a"),
            ApiAlsoPlain = true,
            StreamWindowBytes = Window,
        });
        await cluster.StartIdleAsync();
        return cluster;
    }
}
