using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Harness;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>
/// Loads three nodes with malicious and misbehaving clients, each on its own loopback address, and with a crowd of large
/// requests, while a well-behaved client runs jobs. <c>make siege</c> runs this for ten minutes.
/// </summary>
[BinaryTest]
public sealed class SiegeTests(ITestOutputHelper output) : IDisposable
{
    private const int MaxLogLines = 100;

    /// <summary>The size of the chart's voters.</summary>
    private const int ContainerMb = 1024;

    /// <summary>Begins each made-up part of a refused request.</summary>
    private const string Marker = "MADEUP";

    /// <summary>The well-behaved client pulls nothing, so its jobs, with a quarter more before the siege, must fit its quota.
    /// </summary>
    private const int MaxJobsDuringSiege = 32_000;

    private static readonly TimeSpan Length =
        TimeSpan.FromSeconds(int.Parse(Environment.GetEnvironmentVariable("SIEGE_SECONDS") ?? "10"));

    // Shared, because collecting large objects would pause this process and with it the measured client.
    private static readonly byte[] Zeros = new byte[1 << 20];

    private readonly CancellationTokenSource _stop = new();
    private readonly Dictionary<string, string> _results = [];
    private int _lastAddress = 1;
    private int _refusals;

    [Fact]
    public async Task Hostile_clients_neither_disturb_ordinary_ones_nor_fill_memory_and_logs()
    {
        Needs.Linux();
        using PublishedCluster cluster = await PublishedCluster.StartAsync(3, new()
        {
            ["DOTNET_GCHeapHardLimit"] = $"{new Sizing(ContainerMb << 20).HeapBytes:x}",
            ["JOBNODE_MAX_JOBS_PER_CLIENT"] = "50000",
        });

        // Keep all lanes busy from the start, as in any cluster in use.
        const string Long = "{\"text\":\"a\",\"iterations\":5000000000,\"priority\":9}\n";
        using (var http = new HttpClient())
        using (var jobs = new StringContent(string.Concat(Enumerable.Repeat(Long, 500))))
        {
            (await http.PostAsync($"http://{cluster.Api(0)}/jobs", jobs)).EnsureSuccessStatusCode();
        }

        List<double> quiet = await WorkAsync(cluster, Length / 4);
        long term = (await cluster.ReadStatusAsync(0)).Term;

        const string Short = "{\"text\":\"a\",\"iterations\":2}\n";
        var crowd = new Crowd(IPAddress.Parse("127.0.2.1"), "iterations=2", "/jobs?limit=1000");
        Task[] siege =
        [
            GatherAsync(crowd, cluster),
            RepeatAsync(address => FloodAsync(address, cluster.Api(0), Short, reads: false)),
            RepeatAsync(address => FloodAsync(address, cluster.Api(1), Short, reads: true)),
            RepeatAsync(address => FloodAsync(address, cluster.Api(2), "x\n", reads: true)),
            RepeatAsync(address => FloodAsync(address, cluster.Api(1), Long, reads: true)),
            .. Enumerable.Range(0, 24).Select(_ => RepeatAsync(address => StallAsync(address, cluster.Api(0)))),
            .. Enumerable.Range(0, 4).Select(_ => RepeatAsync(address => HoldAsync(address, cluster.Api(1)))),
            RepeatAsync(address => SendRefusedAsync(address, cluster.Api(2))),
            SendGarbageAsync(cluster.Api(2)),
            SendGarbageAsync(cluster.ClusterAddresses[0]),
        ];
        List<double> first = await WorkAsync(cluster, Length / 2);
        long[] memory = [.. cluster.Servers.Select(server => server.ResidentBytes >> 20)];
        List<double> second = await WorkAsync(cluster, Length / 2);
        long[] memoryAtEnd = [.. cluster.Servers.Select(server => server.ResidentBytes >> 20)];
        await _stop.CancelAsync();
        await Task.WhenAll(siege);
        AssertNoResultLost(cluster);
        await AssertRefusalsLeftNothingAsync(cluster);

        string[] log = cluster.ReadLog();
        output.WriteLine($"requests     {quiet.Count} at baseline, {first.Count + second.Count} under siege, none failed");
        output.WriteLine($"p50, p99 ms  {At(quiet, 0.5):0}, {At(quiet, 0.99):0} at baseline; "
            + $"{At([.. first, .. second], 0.5):0}, {At([.. first, .. second], 0.99):0} under siege");
        output.WriteLine($"memory MB    {string.Join(", ", memory)} halfway; {string.Join(", ", memoryAtEnd)} at the end");
        output.WriteLine($"crowd        {crowd}");
        output.WriteLine($"log          {log.Length} lines");
        log.Take(MaxLogLines).ToList().ForEach(output.WriteLine);
        Assert.All(memoryAtEnd, megabytes => Assert.InRange(megabytes, 1, ContainerMb));
        Assert.Contains("200", crowd.Answers.Keys);
        string[] excused = (await cluster.ReadStatusAsync(0)).Term > term ? [Crowd.AbortedListing] : [];
        Assert.Empty(crowd.Answers.Keys.Except(["200", "429", "503", .. excused]));
        Assert.InRange(log.Length, 0, MaxLogLines);
    }

    public void Dispose() => _stop.Dispose();

    private static double At(List<double> values, double fraction) =>
        values.Order().ElementAt((int)(fraction * (values.Count - 1)));

    /// <summary>Sends jobs, waits for their results and checks them.</summary>
    /// <returns>The latency of each enqueue, in milliseconds.</returns>
    private Task<List<double>> WorkAsync(PublishedCluster cluster, TimeSpan length) =>
        // Use a dedicated thread: in the thread pool, the measured requests would queue behind the hostile clients.
        Task.Factory.StartNew(
            () => Work(cluster, length), CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private List<double> Work(PublishedCluster cluster, TimeSpan length)
    {
        using var http = new HttpClient();
        var times = new List<double>();
        var all = Stopwatch.StartNew();
        for (int turn = 0; all.Elapsed < length; turn++)
        {
            TimeSpan due = Length * turn / MaxJobsDuringSiege;
            RealTime.Sleep((int)Math.Max(0, (due - all.Elapsed).TotalMilliseconds));
            string body = $"{turn} {length}";
            var watch = Stopwatch.StartNew();
            HttpResponseMessage response = Send(http, HttpMethod.Put, $"{cluster.Api(turn % 3)}/enqueue?iterations=2", body);
            times.Add(watch.Elapsed.TotalMilliseconds);
            string id = response.Read(ApiJson.Default.EnqueuedJob).Id;
            _results.Add(id, Convert.ToHexStringLower(SHA512.HashData(SHA512.HashData(Encoding.UTF8.GetBytes(body)))));
            Assert.Equal(_results[id], ReadResult(http, cluster.Api((turn + 1) % 3), id));
        }

        return times;
    }

    /// <returns>The result, or null if there is none after two minutes.</returns>
    private static string? ReadResult(HttpClient http, IPEndPoint node, string id)
    {
        string? result = null;
        for (int left = 6; result is null && left > 0; left--)
        {
            result = Send(http, HttpMethod.Get, $"{node}/jobs/{id}?wait=20s").Read(ApiJson.Default.JobView).Result;
        }

        return result;
    }

    /// <summary>Retries on 503, as clients should: a busy machine can trigger an election.</summary>
    private static HttpResponseMessage Send(HttpClient http, HttpMethod method, string address, string body = "")
    {
        for (int left = 6; ; left--)
        {
            using var request = new HttpRequestMessage(method, $"http://{address}") { Content = new StringContent(body) };
            HttpResponseMessage response = http.Send(request);
            if (response.StatusCode != HttpStatusCode.ServiceUnavailable || left == 0)
            {
                return response;
            }

            response.Dispose();
        }
    }

    private void AssertNoResultLost(PublishedCluster cluster)
    {
        using var http = new HttpClient();
        foreach ((string id, string result) in _results)
        {
            Assert.Equal(result, ReadResult(http, cluster.Api(0), id));
        }
    }

    private async Task AssertRefusalsLeftNothingAsync(PublishedCluster cluster)
    {
        using var http = new HttpClient();
        string metrics = await http.GetStringAsync($"http://{cluster.Api(2)}/metrics");
        output.WriteLine($"refusals     {_refusals}, after which /metrics has {metrics.Length >> 10} KB");
        Assert.NotEqual(0, _refusals);
        Assert.DoesNotContain(Marker, metrics, StringComparison.OrdinalIgnoreCase);
        Assert.DoesNotContain("otel_metric_overflow", metrics);
        Assert.DoesNotContain(cluster.ReadLog(), line => line.Contains(Marker, StringComparison.OrdinalIgnoreCase));
    }

    /// <summary>Sends the crowd to each node in turn.</summary>
    private async Task GatherAsync(Crowd crowd, PublishedCluster cluster)
    {
        for (int turn = 0; !_stop.IsCancellationRequested; turn++)
        {
            await crowd.VisitAsync(cluster.Api(turn % 3), size: 50);
        }
    }

    /// <summary>Repeats an attack from one address. Being disconnected is the expected result.</summary>
    private async Task RepeatAsync(Func<IPAddress, Task> attack)
    {
        // All of 127.0.0.0/8 is loopback.
        var address = IPAddress.Parse($"127.0.1.{Interlocked.Increment(ref _lastAddress)}");
        while (!_stop.IsCancellationRequested)
        {
            try
            {
                await attack(address);
            }
            catch (Exception error) when (error is IOException or SocketException or OperationCanceledException)
            {
                await RealTime.DelayAsync(10);
            }
        }
    }

    private async Task<NetworkStream> ConnectAsync(IPAddress from, IPEndPoint to)
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        socket.Bind(new IPEndPoint(from, 0));
        try
        {
            await socket.ConnectAsync(to, _stop.Token);
            return new NetworkStream(socket, ownsSocket: true);
        }
        catch
        {
            socket.Dispose();
            throw;
        }
    }

    /// <summary>Sends an endless batch.</summary>
    private async Task FloodAsync(IPAddress from, IPEndPoint to, string line, bool reads)
    {
        await using NetworkStream stream = await ConnectAsync(from, to);
        await stream.WriteAsync(RequestHead(to, "POST", "/jobs", "Transfer-Encoding: chunked"), _stop.Token);
        Task reading = reads ? stream.CopyToAsync(Stream.Null, _stop.Token) : Task.CompletedTask;
        byte[] lines = Encoding.ASCII.GetBytes(string.Concat(Enumerable.Repeat(line, 500)));
        byte[] chunk = [.. Encoding.ASCII.GetBytes($"{lines.Length:x}\r\n"), .. lines, .. "\r\n"u8];
        while (!reading.IsCompleted || !reads)
        {
            await stream.WriteAsync(chunk, _stop.Token);
        }
    }

    /// <summary>Stalls in the middle of an upload.</summary>
    private async Task StallAsync(IPAddress from, IPEndPoint to)
    {
        await using NetworkStream stream = await ConnectAsync(from, to);
        await stream.WriteAsync(RequestHead(to, "POST", "/jobs", $"Content-Length: {2 * Zeros.Length}"), _stop.Token);
        await stream.WriteAsync(Zeros, _stop.Token);
        await stream.CopyToAsync(Stream.Null, _stop.Token);
    }

    /// <summary>Opens connections and sends nothing.</summary>
    private async Task HoldAsync(IPAddress from, IPEndPoint to)
    {
        var held = new List<NetworkStream>();
        try
        {
            while (held.Count < 500)
            {
                held.Add(await ConnectAsync(from, to));
            }

            await RealTime.DelayAsync(5_000, _stop.Token);
        }
        finally
        {
            held.ForEach(stream => stream.Dispose());
        }
    }

    /// <summary>Varies the method, path, host and headers. The foreign origin keeps every job and setting safe.</summary>
    private async Task SendRefusedAsync(IPAddress from, IPEndPoint to)
    {
        string[] endpoint = AnyOf([.. AccessTable.Endpoints]).Split(' ');
        string method = AnyOf(endpoint[0], endpoint[0], "HEAD", "OPTIONS", MakeUp(), MakeUp());
        string path = AnyOf(endpoint[1], endpoint[1], $"{endpoint[1]}?{MakeUp()}", $"/jobs/{MakeUp()}", $"/{MakeUp()}");
        string header = AnyOf("Authorization", "Idempotency-Key", "User-Agent", "Jobnode-Caller", "Cookie", MakeUp());
        string head = $"{method} {path} HTTP/{AnyOf("1.0", "1.1")}\r\nHost: {AnyOf($"{to}", MakeUp())}\r\n"
            + $"Origin: http://{MakeUp()}\r\n{header}: {MakeUp()}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
        await using NetworkStream stream = await ConnectAsync(from, to);
        await stream.WriteAsync(Encoding.ASCII.GetBytes(head), _stop.Token);
        using var response = new StreamReader(stream);
        if ((await response.ReadToEndAsync(_stop.Token)).StartsWith("HTTP/1.1 4", StringComparison.Ordinal))
        {
            _refusals++;
        }

        await RealTime.DelayAsync(5, _stop.Token);

        static string AnyOf(params string[] choices) => choices[Random.Shared.Next(choices.Length)];

        static string MakeUp() => $"{Marker}{Guid.NewGuid():N}".PadRight(Random.Shared.Next(6) == 0 ? 40_000 : 0, 'X');
    }

    private Task SendGarbageAsync(IPEndPoint to)
    {
        byte[][] garbage =
        [
            RandomNumberGenerator.GetBytes(5_000),
            [0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3],
            [.. "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"u8, .. RandomNumberGenerator.GetBytes(500)],
            RequestHead(to, "GET", "/%1b%5b2J%0a%0d", "X: y"),
            RequestHead(to, "GET", "/jobs?cursor=%1b", "Host: evil.example"),
            RequestHead(to, "GET", "/jobs", $"X: {new string('x', 100_000)}"),
            RequestHead(to, "DELETE", "/api/members/1", "X: y"),
            RequestHead(to, "POST", "/pullCompleted?top=1", "Origin: http://evil.example\r\nContent-Length: 0"),
            RequestHead(to, "PUT", "/enqueue?iterations=99999999999999999999", "Content-Length: -1"),
            RequestHead(to, "PUT", "/enqueue?iterations=3", "Content-Type: multipart/form-data; boundary=x\r\nContent-Length: 9"),
        ];
        return RepeatAsync(async from =>
        {
            await using NetworkStream stream = await ConnectAsync(from, to);
            await stream.WriteAsync(garbage[Random.Shared.Next(garbage.Length)], _stop.Token);
            await RealTime.DelayAsync(5, _stop.Token);
        });
    }

    private static byte[] RequestHead(IPEndPoint to, string method, string path, string headers) =>
        Encoding.ASCII.GetBytes($"{method} {path} HTTP/1.1\r\nHost: {to}\r\n{headers}\r\n\r\n");
}
