using System.IO.Compression;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Api.BulkEnqueue;
using JobNode.Api.Limiting;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.DependencyInjection;

namespace JobNode.Tests.Api.Limiting;

/// <summary>A test stands in for the crowd, by holding the whole allowance of a node.</summary>
public sealed class RequestMemoryTests
{
    private const int Results = 600;
    private const string UrlEncoded = "application/x-www-form-urlencoded";

    private static readonly string LongText = new('a', 1_500_000);
    private static readonly string LongLine = $"{{\"text\":\"{LongText}\"}}\n";

    private static readonly Dictionary<string, Func<HttpRequestMessage>> Large = new()
    {
        ["a long line"] = () => Post("/jobs?iterations=1", LongLine),
        ["a compressed line"] = () => Post("/jobs?iterations=1", LongLine, encoding: "gzip"),
        ["a line in Brotli"] = () => Post("/jobs?iterations=1", LongLine, encoding: "br"),
        ["a form"] = () => Post("/enqueue", $"iterations=1&data={LongText[..900_000]}", UrlEncoded),
        ["a compressed form"] = () => Post("/enqueue?iterations=1", $"data={LongText}", UrlEncoded, "gzip"),
        ["many files"] = () => Files(count: 200, bytes: 1),
        ["results"] = () => Get("/results?batch=b&limit=4096"),
        ["jobs"] = () => Get("/jobs?limit=1000"),
        ["batches"] = () => Get("/batches"),
        ["a page of batches"] = () => Get("/batches?limit=1000"),
        ["a pull"] = () => Post("/pullCompleted?top=500", ""),
    };

    [Fact]
    public async Task Large_requests_wait_for_memory_and_release_it()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        foreach ((string kind, Func<HttpRequestMessage> create) in Large)
        {
            MemoryAllowance.Share crowd = Exhaust(cluster, 0);
            Task<HttpResponseMessage> waiting = SendAsync(cluster, 0, create());
            await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == 1, $"{kind} waits");
            crowd.Dispose();
            await AssertServedAsync(waiting);
            await Wait.UntilAsync(() => LoadOf(cluster, 0) == (0, 0), $"{kind} has released its memory");
        }
    }

    [Fact]
    public async Task A_wait_ends_with_503_and_a_refused_request_has_no_effect()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        using (Exhaust(cluster, 0))
        {
            Task<HttpResponseMessage>[] waiting = [.. Large.Values.Select(create => SendAsync(cluster, 0, create()))];
            await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == waiting.Length, "all wait");
            cluster.Clock.Skip(RequestMemory.MaxWait);
            foreach (HttpResponseMessage response in await Task.WhenAll(waiting))
            {
                Assert.Equal(TimeSpan.FromSeconds(1), response.Headers.RetryAfter?.Delta);
                await OneNode.AssertProblemAsync(response, 503, "overloaded", "Try again");
            }
        }

        Assert.Equal((0, 0), LoadOf(cluster, 0));
        Assert.Equal(Results, (await cluster.PullAsync(0, top: 4096)).Count);
    }

    [Fact]
    public async Task A_bulk_answer_that_has_begun_ends_with_the_refusal()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        using MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        using HttpRequestMessage request = Post("/jobs?iterations=1", $"{{\"text\":\"a\"}}\n{LongLine}");
        Task<HttpResponseMessage> waiting = SendAsync(cluster, 0, request);
        await Wait.UntilAsync(
            () => LoadOf(cluster, 0).Waiting == 1 && cluster.JobsOf(0).Read(tables => tables.Jobs.Count) > Results,
            "the first line is enqueued, and the second waits");
        cluster.Clock.Skip(RequestMemory.MaxWait);
        Assert.Collection(
            (await (await waiting).Content.ReadAsStringAsync()).TrimEnd().Split('\n'),
            line => Assert.StartsWith("{\"id\":", line),
            line => Assert.Contains("/problems/overloaded", line));
    }

    [Fact]
    public async Task Small_requests_and_streamed_uploads_never_wait()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        using MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        string ids = string.Join(',', Enumerable.Range(0, 4096).Select(_ => $"\"{Guid.CreateVersion7()}\""));
        HttpRequestMessage[] requests =
        [
            Post("/enqueue?iterations=1", LongText),
            Post("/enqueue?iterations=1", LongText, encoding: "gzip"),
            Post("/enqueue", "iterations=1&data=a", UrlEncoded),
            Post("/jobs?iterations=1", Lines(1_000, _ => "")),
            Post("/jobs?iterations=1", string.Concat(Enumerable.Repeat($"{{\"text\":\"{LongText[..50_000]}\"}}\n", 40))),
            Files(count: 5, bytes: 1_000_000),
            Post("/pullCompleted?top=100", ""),
            Post("/ack", $"[{ids}]"),
            .. "/jobs /jobs?batch=b0&limit=1000 /results?batch=b0 /batches?limit=100 /clients /events?last=1h"
                .Split(' ')
                .Select(Get),
            .. "/backup /status /metrics /readyz /openapi.json /".Split(' ').Select(Get),
        ];
        foreach (HttpRequestMessage request in requests)
        {
            await AssertServedAsync(SendAsync(cluster, 0, request));
        }
    }

    [Theory]
    [InlineData("once:")]
    [InlineData("reusable-")]
    public async Task A_lease_is_renewed_without_a_wait_whereas_a_new_one_waits(string prefix)
    {
        await using ClusterUnderTest cluster = await StartAsync();
        List<PulledJob> leased = await LeaseAsync("first");
        MemoryAllowance.Share crowd = Exhaust(cluster, 0);

        Assert.Equal(leased, await LeaseAsync("first"));
        Task<List<PulledJob>> other = LeaseAsync("second");
        await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == 1, "the new lease waits");
        crowd.Dispose();
        Assert.Equal(Results, leased.Union(await other).Count());

        Task<List<PulledJob>> LeaseAsync(string key) => cluster.RequestAsync(
            HttpMethod.Post, 0, "/pullCompleted?top=400&lease=1h", ApiJson.Default.ListPulledJob, key: prefix + key);
    }

    [Theory]
    [InlineData("")]
    [InlineData("{}")]
    public async Task A_pull_overtakes_an_upload_that_waits(string body)
    {
        await using ClusterUnderTest cluster = await StartAsync();
        MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        crowd.Resize(MemoryShares.MinRequestAllowance - (1 << 20));
        Task<HttpResponseMessage> upload = SendAsync(cluster, 0, Large["a long line"]());
        await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == 1, "the upload waits");

        await AssertServedAsync(SendAsync(cluster, 0, Post("/pullCompleted?top=4096", body)));
        string metrics = await AssertServedAsync(SendAsync(cluster, 0, Get("/metrics")));
        Assert.Matches("\njobnode_allowance_waiting_requests{[^}]*pool=\"requests\"[^}]*} 1\\b", metrics);
        crowd.Dispose();
        await AssertServedAsync(upload);
    }

    [Fact]
    public async Task A_pull_needs_memory_only_for_the_results_that_it_would_return()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3);
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        Assert.Equal(Results / 2, (await PullAsync(leader, "b")).Count);
        foreach (int node in (int[])[leader, follower])
        {
            MemoryAllowance.Share crowd = Exhaust(cluster, node);
            Assert.Single(await PullAsync(node, $"b{node}"));
            Task<List<PulledJob>> retry = PullAsync(node, "b");
            await Wait.UntilAsync(() => LoadOf(cluster, node).Waiting == 1, "the retry of the large pull waits");
            crowd.Dispose();
            Assert.Equal(Results / 2, (await retry).Count);
        }

        Task<List<PulledJob>> PullAsync(int node, string batch) => cluster.RequestAsync(
            HttpMethod.Post, node, $"/pullCompleted?top=4096&batch={batch}", ApiJson.Default.ListPulledJob, key: $"once:{batch}");
    }

    [Fact]
    public async Task Without_a_leader_pulls_hold_nothing_and_all_requests_are_told_the_cause()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3);
        await cluster.CrashAsync(1, 2);
        cluster.UseRealTimeouts();
        await cluster.SkipUntilAsync(
            () => Task.FromResult(cluster.Get<LeaderDiscovery>(0).RaftLeaderAddress is null), () => "the leader is lost");
        MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        Task<HttpResponseMessage> upload = SendAsync(cluster, 0, Large["a form"]());
        await AssertNoQuorumAsync(upload);
        crowd.Dispose();
        await AssertNoQuorumAsync(SendAsync(cluster, 0, Large["a pull"]()), maxUsedBytes: 0);

        async Task AssertNoQuorumAsync(Task<HttpResponseMessage> request, long maxUsedBytes = long.MaxValue)
        {
            await cluster.SkipUntilAsync(
                () =>
                {
                    Assert.InRange(LoadOf(cluster, 0).UsedBytes, 0, maxUsedBytes);
                    return Task.FromResult(request.IsCompleted);
                },
                () => "the request is refused");
            await OneNode.AssertProblemAsync(await request, 503, "no-quorum");
        }
    }

    [Fact]
    public async Task A_client_that_stops_reading_loses_its_memory_at_the_leader_and_at_a_follower()
    {
        TimeSpan idleTimeout = TimeSpan.FromSeconds(2);
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3, options => options with { IdleTimeout = idleTimeout });
        int leader = await cluster.WaitForLeaderAsync();
        await AssertServedAsync(SendAsync(cluster, leader, Post("/jobs?iterations=1", Lines(4096, _ => "b"))));
        foreach (int node in (int[])[leader, (leader + 1) % 3])
        {
            using TcpClient client = await ConnectWithSmallBuffersAsync(cluster, node);
            NetworkStream stream = client.GetStream();
            await stream.WriteAsync("GET /results?batch=b&limit=4096 HTTP/1.1\r\nHost: localhost\r\n\r\n"u8.ToArray());
            await stream.ReadExactlyAsync(new byte[1]);
            Assert.NotEqual(0, LoadOf(cluster, node).UsedBytes);
            await Wait.UntilAsync(() => LoadOf(cluster, node) == (0, 0), $"node {node} has released the answer");
            await Assert.ThrowsAsync<IOException>(() => stream.CopyToAsync(Stream.Null));
        }
    }

    [Fact]
    public async Task A_plain_pull_whose_client_seems_stalled_is_cut_off_only_if_another_request_waits_for_memory()
    {
        Needs.Linux();
        TimeSpan idleTimeout = TimeSpan.FromSeconds(2);
        await using ClusterUnderTest cluster = await StartAsync(nodes: 1, options => options with { IdleTimeout = idleTimeout });
        await AssertServedAsync(SendAsync(cluster, 0, Post("/jobs?iterations=1", Lines(4096, _ => "b"))));
        using TcpClient pull = await StallAsync("POST /pullCompleted?top=4096");
        long heldByPull = LoadOf(cluster, 0).UsedBytes;
        for (int timeouts = 0; timeouts < 2; timeouts++)
        {
            using TcpClient list = await StallAsync("GET /results?batch=b&limit=4096");
            await Wait.UntilAsync(() => LoadOf(cluster, 0).UsedBytes <= heldByPull, "the list is cut off");
        }

        Assert.InRange(LoadOf(cluster, 0).UsedBytes, 1, heldByPull);

        MemoryAllowance allowance = cluster.Get<MemoryAllowance>(0);
        using MemoryAllowance.Share waiting = allowance.CreateShare();
        await waiting.GrowAsync(allowance.Capacity);

        await Assert.ThrowsAsync<IOException>(() => pull.GetStream().CopyToAsync(Stream.Null));

        async Task<TcpClient> StallAsync(string request)
        {
            TcpClient client = await ConnectWithSmallBuffersAsync(cluster, 0);
            await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes($"{request} HTTP/1.1\r\nHost: localhost\r\n\r\n"));
            await client.GetStream().ReadExactlyAsync(new byte[1]);
            return client;
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_client_that_sends_before_it_reads_waits_for_the_budget_and_gets_every_ID(bool timesOut)
    {
        const int Jobs = 20_000;
        await using ClusterUnderTest cluster = await StartAsync();
        var budget = cluster.Get<IServiceProvider>(0).GetRequiredKeyedService<MemoryAllowance>(BulkResponseWriter.Budget);
        using MemoryAllowance.Share crowd = budget.CreateShare();
        crowd.Resize(budget.Capacity);
        string ids = await AssertServedAsync(SendAsync(cluster, 0, Post("/jobs?iterations=1", Lines(Results, _ => ""))));
        Assert.Equal(Results, ids.Count('\n'));

        // The padding makes the body larger than the buffers of the sockets.
        byte[] body = Encoding.ASCII.GetBytes(Lines(Jobs, _ => "").Replace("\n", $"{new string(' ', 1_000)}\n"));
        using TcpClient client = await ConnectWithSmallBuffersAsync(cluster, 0);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync(Encoding.ASCII.GetBytes(
            $"POST /jobs?iterations=1 HTTP/1.0\r\nHost: localhost\r\nContent-Length: {body.Length}\r\n\r\n"));
        Task sending = stream.WriteAsync(body).AsTask();
        await Wait.UntilAsync(() => budget.Load.Waiting == 1, "the request waits");
        if (timesOut)
        {
            await cluster.SkipUntilAsync(() => Task.FromResult(sending.IsCompleted), () => "the rest is discarded");
        }

        crowd.Dispose();
        await sending;
        using var reader = new StreamReader(stream);
        string[] lines = (await reader.ReadToEndAsync()).TrimEnd().Split('\n');
        int accepted = cluster.JobsOf(0).Read(tables => tables.Jobs.Count) - (2 * Results);
        Assert.Equal(accepted, lines.Count(line => line.StartsWith("{\"id\":", StringComparison.Ordinal)));
        Assert.Equal((timesOut, timesOut), (accepted < Jobs, lines[^1].Contains("/problems/overloaded")));
        Assert.Equal((0, 0), budget.Load);
    }

    [Fact]
    public async Task A_long_poll_holds_nothing_and_then_waits_only_briefly()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await AssertServedAsync(SendAsync(cluster, 0, Post("/pullCompleted?top=4096&lease=50s", "")));
        Task<HttpResponseMessage> pull = SendAsync(cluster, 0, Post("/pullCompleted?top=4096&wait=60s", ""));
        await cluster.UntilPullsWaitAsync(1);
        Assert.Equal((0, 0), LoadOf(cluster, 0));

        using MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        cluster.Clock.Skip(TimeSpan.FromSeconds(60));
        await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == 1 || pull.IsCompleted, "the pull waits for memory");
        cluster.Clock.Skip(RequestMemory.MinWait);
        await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == 0, "the wait ends");
        await OneNode.AssertProblemAsync(await pull, 503, "overloaded");
    }

    [Fact]
    public async Task A_wait_does_not_count_as_a_stall()
    {
        TimeSpan idleTimeout = TimeSpan.FromSeconds(3);
        await using ClusterUnderTest cluster = await StartAsync(adapt: options => options with { IdleTimeout = idleTimeout });
        MemoryAllowance.Share crowd = Exhaust(cluster, 0);
        Task<HttpResponseMessage>[] waiting =
            [SendAsync(cluster, 0, Large["a long line"]()), SendAsync(cluster, 0, Large["a form"]())];
        await Wait.UntilAsync(() => LoadOf(cluster, 0).Waiting == waiting.Length, "both wait");
        cluster.Clock.Skip(idleTimeout * 1.1);
        await AssertServedAsync(SendAsync(cluster, 0, Get("/livez")));
        crowd.Dispose();
        await Task.WhenAll(waiting.Select(AssertServedAsync));
    }

    [Fact]
    public async Task Lines_of_the_largest_size_succeed_in_the_smallest_allowance()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        byte[] data = RandomNumberGenerator.GetBytes((12 << 20) - 30);
        string line = $"{{\"data\":\"{Convert.ToBase64String(data)}\"}}\n";
        foreach (string? encoding in (string?[])[null, "br"])
        {
            HttpRequestMessage request = Post("/jobs?iterations=1", line, encoding: encoding);
            request.Headers.Add("Prefer", "return=representation");
            string answer = await AssertServedAsync(SendAsync(cluster, 0, request));
            Assert.Contains(Convert.ToHexStringLower(SHA512.HashData(data)), answer);
        }
    }

    [Fact]
    public async Task A_forwarded_listing_waits_at_the_leader_and_at_the_follower()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3);
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        foreach (int crowded in (int[])[leader, follower])
        {
            MemoryAllowance.Share crowd = Exhaust(cluster, crowded);
            await AssertServedAsync(SendAsync(cluster, follower, Get("/jobs")));
            Task<JobPage?> page =
                cluster.Http.GetFromJsonAsync(cluster.Api(follower, "/jobs?limit=1000"), ApiJson.Default.JobPage);
            await Wait.UntilAsync(() => LoadOf(cluster, crowded).Waiting == 1, $"the listing waits at node {crowded}");
            crowd.Dispose();
            Assert.Equal(Results, (await page)!.Jobs.Count);
        }
    }

    /// <summary>Starts a cluster with a large batch "b", and with many small ones.</summary>
    private static async Task<ClusterUnderTest> StartAsync(int nodes = 1, Func<NodeOptions, NodeOptions>? adapt = null)
    {
        adapt ??= options => options;
        var cluster = new ClusterUnderTest(
            nodes, adapt: (options, _) => adapt(options) with { AllowanceBytes = MemoryShares.MinRequestAllowance });
        await cluster.StartIdleAsync();
        string jobs = Lines(Results, at => at < Results / 2 ? $"b{at}" : "b");
        await AssertServedAsync(SendAsync(cluster, 0, Post("/jobs?iterations=1", jobs)));
        await Wait.UntilAsync(() => LoadOf(cluster, 0) == (0, 0), "the enqueue has released its memory");
        return cluster;
    }

    private static MemoryAllowance.Share Exhaust(ClusterUnderTest cluster, int node)
    {
        MemoryAllowance.Share share = cluster.Get<MemoryAllowance>(node).CreateShare();
        share.Resize(MemoryShares.MinRequestAllowance);
        return share;
    }

    /// <summary>With a small MSS, Linux buffers kilobytes of an unread response rather than megabytes.</summary>
    private static async Task<TcpClient> ConnectWithSmallBuffersAsync(ClusterUnderTest cluster, int node)
    {
        const int Tcp = 6;
        const int MaxSegment = 2;
        Needs.Linux();
        var client = new TcpClient { ReceiveBufferSize = 4096 };
        client.Client.SetRawSocketOption(Tcp, MaxSegment, BitConverter.GetBytes(536));
        await client.ConnectAsync(IPAddress.Loopback, cluster.OptionsOf(node).Listen.Port);
        return client;
    }

    private static (long UsedBytes, int Waiting) LoadOf(ClusterUnderTest cluster, int node) =>
        cluster.Get<MemoryAllowance>(node).Load;

    private static async Task<string> AssertServedAsync(Task<HttpResponseMessage> request)
    {
        using HttpResponseMessage response = await request;
        string text = await response.Content.ReadAsStringAsync();
        bool hasErrorLine = text.Contains("{\"type\":\"/problems/", StringComparison.Ordinal);
        Assert.True(response.IsSuccessStatusCode && !hasErrorLine, $"{response.RequestMessage!.RequestUri}: {text}");
        return text;
    }

    private static Task<HttpResponseMessage> SendAsync(ClusterUnderTest cluster, int node, HttpRequestMessage request)
    {
        request.RequestUri = cluster.Api(node, $"{request.RequestUri}");
        return cluster.Http.SendAsync(request);
    }

    private static string Lines(int count, Func<int, string> batchOf) =>
        string.Concat(Enumerable.Range(0, count).Select(at => $"{{\"text\":\"{at}\",\"batch\":\"{batchOf(at)}\"}}\n"));

    private static HttpRequestMessage Get(string path) => new(HttpMethod.Get, path);

    private static HttpRequestMessage Post(string path, string text, string type = "text/plain", string? encoding = null)
    {
        using var bytes = new MemoryStream();
        using (Stream writer = encoding switch
        {
            "gzip" => new GZipStream(bytes, CompressionLevel.Fastest),
            "br" => new BrotliStream(bytes, CompressionLevel.Fastest),
            _ => bytes,
        })
        {
            writer.Write(Encoding.UTF8.GetBytes(text));
        }

        var content = new ByteArrayContent(bytes.ToArray()) { Headers = { ContentType = new(type) } };
        content.Headers.TryAddWithoutValidation("Content-Encoding", encoding is null ? [] : [encoding]);
        return new HttpRequestMessage(HttpMethod.Post, path) { Content = content };
    }

    private static HttpRequestMessage Files(int count, int bytes)
    {
        var form = new MultipartFormDataContent();
        for (int file = 0; file < count; file++)
        {
            form.Add(new ByteArrayContent(new byte[bytes]), "data", $"{file}");
        }

        return new HttpRequestMessage(HttpMethod.Post, "/jobs?iterations=1") { Content = form };
    }
}
