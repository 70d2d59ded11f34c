using System.IO.Compression;
using System.IO.Pipelines;
using System.Net;
using System.Net.Sockets;
using System.Text;
using JobNode.Api;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Hosting.Internal;
using Microsoft.Extensions.Logging.Abstractions;

namespace JobNode.Tests.Api.Parsing;

public sealed class RequestBodyTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Form = "--xx\r\nContent-Disposition: form-data; name=data\r\n\r\nsunset\r\n--xx--\r\n";

    private static readonly NodeOptions Options = new() { DataDirectory = "" };

    private MemoryAllowance Allowance => node.Cluster.Get<MemoryAllowance>(0);

    /// <summary>A number stands for Brotli with that many window bits.</summary>
    [Theory]
    [InlineData("gzip", 0)]
    [InlineData("10", 1)]
    [InlineData("15", 1)]
    [InlineData("16", 1)]
    [InlineData("17", 1)]
    [InlineData("21", 2)]
    [InlineData("22", 4)]
    [InlineData("24", 16)]
    [InlineData("24 gzip", 16)]
    [InlineData("gzip 23", 8)]
    [InlineData("24 10", 17)]
    [InlineData("21 gzip 22 23", 14)]
    public async Task Each_Brotli_decoder_reserves_its_window_until_it_is_freed(string steps, int mebibytes)
    {
        string[] layers = steps.Split(' ');
        var body = new MemoryStream(layers.Aggregate("data"u8.ToArray(), Compress));
        HttpContext http = Request(body);
        http.Request.Headers.ContentEncoding = string.Join(", ", layers.Select(EncodingOf));
        var allowance = http.RequestServices.GetRequiredService<MemoryAllowance>();

        await http.Request.DecodeBodyAsync(Options);
        Assert.Equal(mebibytes << 20, allowance.Load.UsedBytes);
        Assert.Equal("data"u8.ToArray(), await http.Request.ReadBodyAsync(100, Options));

        // Each decoder disposes of its source, so the chain has ended at the body.
        http.ReleaseMemory();
        Assert.False(body.CanRead);
        Assert.Equal(0, allowance.Load.UsedBytes);
    }

    [Theory]
    [InlineData("br", "111E0000027803")] // "x", with a large window of 1 GiB.
    [InlineData("br, gzip", "0B00807803")]
    [InlineData("deflate", "78BB00790079AB000000790079")] // This needs a preset dictionary.
    public async Task A_body_that_its_decoder_rejects_is_malformed(string encoding, string hex) =>
        await OneNode.AssertProblemAsync(
            await PostAsync("/enqueue?iterations=1", Convert.FromHexString(hex), encoding), 400, "request-malformed", encoding);

    [Theory]
    [InlineData("/enqueue?iterations=1", "text/plain", "sunset")]
    [InlineData("/enqueue?iterations=1", "application/x-www-form-urlencoded", "data=sunset")]
    [InlineData("/enqueue?iterations=1", "multipart/form-data; boundary=xx", Form)]
    [InlineData("/jobs?iterations=1", "multipart/form-data; boundary=xx", Form)]
    [InlineData("/jobs?iterations=1", "application/x-ndjson", "{\"text\":\"sunset\"}\n")]
    [InlineData("/ack", "application/json", "[]")]
    public async Task Bytes_after_the_end_of_a_compressed_body_are_refused(string path, string type, string text)
    {
        foreach (string layer in (string[])["gzip", "deflate", "22"])
        {
            byte[] body = Compress(Encoding.UTF8.GetBytes(text), layer);
            Assert.True((await PostAsync(path, body, EncodingOf(layer), type)).IsSuccessStatusCode);
            await OneNode.AssertProblemAsync(
                await PostAsync(path, [.. body, .. "more"u8], EncodingOf(layer), type), 400, "request-malformed", "follow");
        }
    }

    [Theory]
    [InlineData("gzip")]
    [InlineData("deflate")]
    [InlineData("22")]
    [InlineData("gzip 22")]
    [InlineData("deflate gzip")]
    public async Task Each_layer_must_end_exactly_where_its_bytes_do_however_they_arrive(string steps)
    {
        string[] layers = steps.Split(' ');
        byte[] data = [.. Enumerable.Range(0, 200_000).Select(index => (byte)(index / 30_000))];
        byte[] inner = Compress(data, layers[0]);
        for (int seed = 0; seed < 20; seed++)
        {
            Assert.Equal(data, await DecodeAsync(inner));
            foreach (byte[] rest in (byte[][])[[0], [0x1F], [0x1F, 0x8B], "\r\n"u8.ToArray(), new byte[512]])
            {
                await Assert.ThrowsAsync<ProblemException>(() => DecodeAsync([.. inner, .. rest]));
            }

            await Assert.ThrowsAsync<ProblemException>(() => DecodeAsync(inner[..^1]));
            if (layers[0] == "gzip")
            {
                byte[] twice = [.. data, .. data];
                Assert.Equal(twice, await DecodeAsync([.. inner, .. Compress([], "gzip"), .. inner]));
            }
            else
            {
                await Assert.ThrowsAsync<ProblemException>(() => DecodeAsync([.. inner, .. inner]));
            }

            async Task<byte[]?> DecodeAsync(byte[] innermost)
            {
                byte[] body = layers.Skip(1).Aggregate(innermost, Compress);
                HttpContext http = Request(new Trickle(body, maxBytes: 1 + (seed * seed)));
                http.Request.Headers.ContentEncoding = string.Join(", ", layers.Select(EncodingOf));
                await http.Request.DecodeBodyAsync(Options);
                return await http.Request.ReadBodyAsync(1 << 20, Options);
            }
        }
    }

    [Theory]
    [InlineData("gzip")]
    [InlineData("deflate")]
    [InlineData("br")]
    public async Task An_empty_body_is_empty_in_every_encoding(string encoding) =>
        Assert.True((await PostAsync("/enqueue?iterations=1", [], encoding)).IsSuccessStatusCode);

    [Fact]
    public async Task A_malformed_form_is_not_blamed_on_its_encoding() => await OneNode.AssertProblemAsync(
        await PostAsync(
            "/enqueue?iterations=1",
            Compress("--xx\r\nno colon\r\n\r\nhi\r\n--xx--"u8.ToArray(), "gzip"),
            "gzip",
            "multipart/form-data; boundary=xx"),
        400,
        "multipart-malformed");

    [Theory]
    [InlineData("/ack")]
    [InlineData("/nack?delay=1s")]
    public async Task An_acknowledgement_waits_for_memory_only_if_it_uses_Brotli(string path)
    {
        byte[] ids = "[]"u8.ToArray();
        Task<HttpResponseMessage> waiting;
        using (MemoryAllowance.Share crowd = Allowance.CreateShare())
        {
            crowd.Resize(Allowance.Capacity);
            Assert.Empty((await PostAsync(path, Compress(ids, "gzip"), "gzip")).Read(ApiJson.Default.ListString));
            waiting = PostAsync(path, Compress(ids, "22"), "br");
            await Wait.UntilAsync(() => Allowance.Load.Waiting == 1, "the acknowledgement waits");
        }

        Assert.Empty((await waiting).Read(ApiJson.Default.ListString));
    }

    [Theory]
    [InlineData(5_000_000, 200_000, 5_000_000)]
    [InlineData(15_000_000, 200_000, 1 << 20)]
    [InlineData(15_000_000, 1_100_000, 15_000_000)]
    [InlineData(99_000_000, 1_100_000, 16 << 20)]
    public async Task A_long_line_reserves_the_rest_of_the_body_in_one_step(int length, int sent, int reserved)
    {
        using (await SendAsync(
            $"POST /jobs HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\n\r\n{{\"text\":\"{new string('a', sent)}"))
        {
            await Wait.UntilAsync(() => Allowance.Load == (reserved, 0), $"the line holds {reserved} bytes");
        }

        await Wait.UntilAsync(() => Allowance.Load == (0, 0), "the line has released its memory");
    }

    [Theory]
    [InlineData("zz\r\n")]
    [InlineData("FFFFFFFF\r\n")]
    public async Task An_invalid_chunk_gets_a_problem(string chunk)
    {
        using TcpClient client = await SendAsync(
            $"PUT /enqueue?iterations=1 HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n{chunk}");
        using var response = new StreamReader(client.GetStream());
        string? line;
        do
        {
            line = await response.ReadLineAsync();
        }
        while (line?.StartsWith('{') == false);

        Assert.Contains("/problems/body-truncated", line);
    }

    [Theory]
    [InlineData("identity")]
    [InlineData("gzip")]
    [InlineData("br")]
    public async Task A_connection_that_breaks_during_a_read_aborts_the_request(string encoding)
    {
        HttpContext http = Request(BrokenConnection().AsStream());
        http.Request.Headers.ContentEncoding = encoding;
        await Assert.ThrowsAsync<OperationCanceledException>(async () =>
        {
            await http.Request.DecodeBodyAsync(Options);
            await http.Request.ReadBodyAsync(100, Options);
        });
        Assert.True(http.RequestAborted.IsCancellationRequested);
    }

    [Fact]
    public async Task A_connection_that_breaks_during_the_drain_aborts_the_request()
    {
        HttpContext http = Request(Stream.Null);
        await http.DrainBodyAsync(BrokenConnection());
        Assert.True(http.RequestAborted.IsCancellationRequested);
    }

    /// <summary>Otherwise the proxy would take the cancellation for its own timeout, and count a missing quorum.</summary>
    [Fact]
    public async Task A_connection_that_is_closed_before_forwarding_counts_as_aborted_at_once()
    {
        Needs.Linux();
        using var listener = new TcpListener(IPAddress.Loopback, port: 0);
        listener.Start();
        new TcpClient("127.0.0.1", ((IPEndPoint)listener.LocalEndpoint).Port).Dispose();
        using Socket accepted = await listener.AcceptSocketAsync();
        Assert.Equal(0, await accepted.ReceiveAsync(new byte[1]));
        var http = new DefaultHttpContext();
        http.Features.Set<IConnectionSocketFeature>(new Connection(accepted));

        Assert.Throws<OperationCanceledException>(http.ThrowIfDisconnected);
        Assert.True(http.RequestAborted.IsCancellationRequested);
    }

    private static PipeReader BrokenConnection()
    {
        var pipe = new Pipe();
        pipe.Writer.Complete(new ConnectionResetException("Connection reset by peer"));
        return pipe.Reader;
    }

    private static DefaultHttpContext Request(Stream body)
    {
        var http = new DefaultHttpContext
        {
            RequestServices = new ServiceCollection()
                .AddSingleton(new MemoryAllowance(64 << 20))
                .AddSingleton<TimeProvider>(new ManualClock())
                .AddSingleton<IHostApplicationLifetime>(new ApplicationLifetime(NullLogger<ApplicationLifetime>.Instance))
                .BuildServiceProvider(),
        };
        http.Features.Set<IHttpRequestLifetimeFeature>(new Lifetime());

        // As in Kestrel, the reader and the stream share one buffer.
        http.Features.Set<IRequestBodyPipeFeature>(new Body(PipeReader.Create(body)));
        http.Request.Body = http.Request.BodyReader.AsStream();
        return http;
    }

    private static string EncodingOf(string layer) => char.IsDigit(layer[0]) ? "br" : layer;

    private static byte[] Compress(byte[] data, string layer)
    {
        if (int.TryParse(layer, out int windowBits))
        {
            byte[] encoded = new byte[1000];
            using var encoder = new BrotliEncoder(quality: 5, windowBits);
            encoder.Compress(data, encoded, out _, out int length, isFinalBlock: true);
            return encoded[..length];
        }

        byte[] compressed = new byte[data.Length + 1000];
        int written;
        Assert.True(layer == "gzip"
            ? GZipEncoder.TryCompress(data, compressed, out written)
            : ZLibEncoder.TryCompress(data, compressed, out written));
        return compressed[..written];
    }

    private async Task<HttpResponseMessage> PostAsync(string path, byte[] body, string encoding, string type = "text/plain")
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = new ByteArrayContent(body) };
        request.Headers.Add("Idempotency-Key", $"once:{Guid.NewGuid()}");
        request.Content.Headers.Add("Content-Encoding", encoding);
        request.Content.Headers.Add("Content-Type", type);
        return await node.Http.SendAsync(request);
    }

    private async Task<TcpClient> SendAsync(string request)
    {
        var client = new TcpClient("127.0.0.1", new Uri(node.Url).Port);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes(request));
        return client;
    }

    private sealed record Body(PipeReader Reader) : IRequestBodyPipeFeature;

    private sealed record Connection(Socket Socket) : IConnectionSocketFeature;

    private sealed class Trickle(byte[] bytes, int maxBytes) : MemoryStream(bytes)
    {
        public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken cancellationToken = default) =>
            base.ReadAsync(buffer[..Math.Min(buffer.Length, maxBytes)], cancellationToken);
    }

    private sealed class Lifetime : IHttpRequestLifetimeFeature
    {
        public CancellationToken RequestAborted { get; set; }

        public void Abort() => RequestAborted = new CancellationToken(canceled: true);
    }
}
