using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using JobNode.Client.Api;
using JobNode.Harness;

namespace JobNode.Bench.Growth;

/// <summary>A leader with a <see cref="GrowthState"/>, and a worker, so that the leader's CPU time includes no hashing.</summary>
internal sealed partial class GrowthNode(PublishedCluster cluster, GrowthState state, string worker) : IDisposable
{
    private const string Bystander = "bystander";

    /// <summary>A node repeats its metrics for 300 ms after a scrape.</summary>
    private static readonly TimeSpan ScrapeInterval = TimeSpan.FromMilliseconds(320);
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(10);

    private static readonly GrowthRequest Probe = new("PUT /enqueue", "", Bystander, "iterations=1e12") { Body = "x" };

    private readonly HttpClient _http = new() { BaseAddress = cluster.Urls[0] };
    private Dictionary<double, double> _holds = [];

    public double ResidentMegabytes => cluster.ResidentMegabytes;

    public static async Task<GrowthNode> StartAsync(string binary, string directory, int clients)
    {
        var state = new GrowthState(clients, Path.Combine(directory, "node0", "data"));

        // Now, and not while the delays are measured.
        GC.Collect();
        string tokens = Path.Combine(directory, "tokens");
        string[] names = [GrowthRequest.Large, GrowthRequest.Small, Bystander];
        await File.WriteAllLinesAsync(tokens,
        [
            "* pull",
            $"{TokenOf(GrowthRequest.Operator)} admin {GrowthRequest.Operator}",
            .. names.Select(name => $"{TokenOf(name)} enqueue,pull {name}"),
        ]);
        PublishedCluster cluster = await PublishedCluster.StartAsync(binary, directory, 1, new()
        {
            ["JOBNODE_THREADS"] = "0",
            ["JOBNODE_API_TOKEN_FILE"] = tokens,
        });
        cluster.AddWorker("--threads", "1");
        using var timeout = new CancellationTokenSource(TimeSpan.FromMinutes(1));
        while (true)
        {
            if (await cluster.ReadStatusAsync(cluster.Leader) is { Queue.Running: > 0, Nodes: var nodes })
            {
                return new GrowthNode(cluster, state, nodes.Single(node => !node.IsVoter).Id);
            }

            await Task.Delay(100, timeout.Token);
        }
    }

    public Task<string> ReadOpenApiAsync() => _http.GetStringAsync("/openapi.json");

    /// <summary>
    /// Lets jobs pass, of which a fifth are cancelled and the others pulled, and then adds new results. A snapshot cannot stand
    /// in for this, because a node rebuilds its indexes from one without their gaps.
    /// </summary>
    public async Task AgeAsync(int jobs)
    {
        const int JobsPerRound = 20_000, Fifth = JobsPerRound / 5;
        for (int passed = 0; passed < jobs; passed += JobsPerRound)
        {
            await LeaveJobsAsync();
            await EnqueueAsync(Fifth, "iterations=1e12&batch=mistake");
            await SendAsync(new("DELETE /batches/{name}") { Parameter = "mistake" });
            await EnqueueAsync(4 * Fifth, "iterations=1&batch=stream");
            for (int pull = 0; pull < 4; pull++)
            {
                await SendAsync(new("POST /pullCompleted", "", GrowthRequest.Large, $"top={Fifth}&batch=stream"));
            }
        }

        await LeaveJobsAsync();
        await EnqueueAsync(JobsPerRound, "iterations=1&batch=stream");
    }

    /// <summary>Repeats a request for a moment, while another client enqueues.</summary>
    public async Task<GrowthCost> MeasureAsync(GrowthRequest request)
    {
        if (request.StopsNode)
        {
            return new GrowthCost(await MeasureCpuAsync(request), 0, double.NaN, double.NaN);
        }

        if (request.Route == "GET /metrics")
        {
            await Task.Delay(ScrapeInterval);
        }

        double megabytes = ResidentMegabytes;
        using var stop = new CancellationTokenSource();
        Task<double> delay = ProbeAsync(stop.Token);
        Task interval = Task.Delay(ScrapeInterval);
        var cpuMs = new List<double>();
        while (cpuMs.Count < request.Times && !interval.IsCompleted)
        {
            cpuMs.Add(await MeasureCpuAsync(request));
        }

        await interval;
        await stop.CancelAsync();
        double delayMs = await delay;
        return new GrowthCost(
            cpuMs.Order().ElementAt(cpuMs.Count / 2), ResidentMegabytes - megabytes, await ReadLongestHoldAsync(), delayMs);
    }

    public void Dispose() => _http.Dispose();

    private static string TokenOf(string client) => $"token-of-the-client-{client}";

    [GeneratedRegex(
        """^jobnode_state_lock_hold_duration_seconds_bucket\{.*le="(?<bound>[^"]+)"\} (?<count>\d+)""",
        RegexOptions.Multiline | RegexOptions.ExplicitCapture)]
    private static partial Regex HoldBuckets();

    /// <summary>Adds a job that stays pending, a paused one, a leased result and one that nobody pulls.</summary>
    private async Task LeaveJobsAsync()
    {
        await EnqueueAsync(1, "iterations=1e12&batch=stream");
        await EnqueueAsync(1, "iterations=1e12&batch=later");
        await EnqueueAsync(2, "iterations=1&batch=forgotten");
        await SendAsync(new("POST /pullCompleted", "", GrowthRequest.Large, "top=1&batch=forgotten&order=newest&lease=1h"));
    }

    private Task EnqueueAsync(int jobs, string query) =>
        SendAsync(new("POST /jobs", "", GrowthRequest.Large, query) { Body = GrowthRequest.JobLines(jobs) });

    private async Task<double> MeasureCpuAsync(GrowthRequest request)
    {
        double before = cluster.CpuMicroseconds;
        await SendAsync(request);
        return (cluster.CpuMicroseconds - before) / 1e3;
    }

    /// <returns>The longest enqueue in milliseconds.</returns>
    private async Task<double> ProbeAsync(CancellationToken stop)
    {
        double longestMs = 0;
        for (; !stop.IsCancellationRequested; await Task.Delay(ProbeInterval, CancellationToken.None))
        {
            long startedAt = Stopwatch.GetTimestamp();
            await SendAsync(Probe);
            longestMs = Math.Max(longestMs, Stopwatch.GetElapsedTime(startedAt).TotalMilliseconds);
        }

        return longestMs;
    }

    /// <returns>The bound in milliseconds of the first bucket that has all holds since the last call.</returns>
    private async Task<double> ReadLongestHoldAsync()
    {
        Dictionary<double, double> before = _holds;
        _holds = HoldBuckets().Matches(await _http.GetStringAsync("/metrics")).ToDictionary(
            bucket => 1e3 * Parse(bucket.Groups["bound"].Value), bucket => Parse(bucket.Groups["count"].Value));
        return _holds.Keys.Order().FirstOrDefault(bound => Added(bound) >= Added(double.PositiveInfinity), double.NaN);

        double Added(double bound) => _holds[bound] - before.GetValueOrDefault(bound);

        static double Parse(string text) =>
            text == "+Inf" ? double.PositiveInfinity : double.Parse(text, CultureInfo.InvariantCulture);
    }

    private async Task SendAsync(GrowthRequest request)
    {
        string[] route = request.Route.Split(' ');
        string parameter = FillIn(request.Parameter);
        string path = string.Join('/', route[1].Split('/').Select(segment => segment.StartsWith('{') ? parameter : segment));
        using var message = new HttpRequestMessage(new HttpMethod(route[0]), $"{path}?{request.Query}")
        {
            Content = request.Body is null ? null : new StringContent(FillIn(request.Body)),
            Headers = { Authorization = new("Bearer", TokenOf(request.Client)), Accept = { new("application/json") } },
        };
        if (request.Client != GrowthRequest.Operator)
        {
            message.Headers.Add("Prefer", "own-jobs");
        }

        if (request.Key is not null)
        {
            message.Headers.Add("Idempotency-Key", request.Key);
        }

        using HttpResponseMessage response = await _http.SendAsync(message, HttpCompletionOption.ResponseHeadersRead);
        if ((int)response.StatusCode != request.Status)
        {
            throw new InvalidOperationException(
                $"{request.Route} {request.Case} returned {response.StatusCode}: {await response.Content.ReadAsStringAsync()}");
        }

        await response.Content.CopyToAsync(Stream.Null);
    }

    private string FillIn(string text) => text switch
    {
        GrowthRequest.PendingJob => $"{state.PendingJobs.Dequeue()}",
        GrowthRequest.ProvenJob => $"{state.ProvenJob}",
        GrowthRequest.Worker => worker,
        _ when text.Contains(GrowthRequest.LeasedJob, StringComparison.Ordinal) =>
            text.Replace(GrowthRequest.LeasedJob, $"{state.LeasedJobs.Dequeue()}", StringComparison.Ordinal),
        _ => text,
    };
}

/// <summary>What a request costs. NaN means that it was not measured.</summary>
internal readonly record struct GrowthCost(double CpuMs, double Megabytes, double HoldMs, double DelayMs);
