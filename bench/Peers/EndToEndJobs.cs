using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using JobNode.Harness;

namespace JobNode.Bench.Peers;

/// <summary>Compares end-to-end throughput for 16 to 256 KB uploads with other servers that implement the same API.</summary>
internal static class EndToEndJobs
{
    private const string Flask = "Flask";
    private const string FlaskCommand =
        "PYTHONDONTWRITEBYTECODE=1 /usr/bin/gunicorn --chdir bench/Peers --threads 8 --bind 127.0.0.1:{port} flask_server:app";

    private const int Iterations = 3;
    private const int Connections = 64;

    private static readonly int[] Kilobytes = [16, 100, 256];
    private static readonly TimeSpan ResultTimeout = TimeSpan.FromSeconds(30);
    private static readonly HttpClient Http = new();

    public static async Task<string> RunAsync(BenchRun run)
    {
        // wrk accepts only whole seconds.
        int seconds = (int)Math.Ceiling(run.Profile.LoadTime.TotalSeconds);
        Dictionary<string, string> servers = [];
        if (!run.ComparesBuilds)
        {
            servers.Add(Flask, FlaskCommand);
        }

        if (run.Peer is { } peer)
        {
            servers.Add($"`{peer}`", peer);
        }

        string method = $"""
            `wrk` uploads files with {Iterations} iterations over {Connections} connections for {seconds} s, then one
            connection pulls the results. Throughput counts correct results, from the first upload to the last pull.
            """;
        string results = await run.MeasureAsync(method, [.. run.Binaries.Keys, .. servers.Keys], async (target, runDir, emit) =>
        {
            if (servers.TryGetValue(target, out string? command))
            {
                await MeasureSizesAsync(await StartAsync(command, runDir), "one node", "three nodes");
                return;
            }

            PublishedCluster single = await PublishedCluster.StartAsync(run.Binaries[target], $"{runDir}/one", 1);
            await MeasureSizesAsync(single.Urls[0], "one node");
            ServerProcess.KillAll();
            PublishedCluster cluster = await PublishedCluster.StartAsync(run.Binaries[target], $"{runDir}/three", 3);
            await MeasureSizesAsync(cluster.Urls[cluster.Leader], "three nodes");

            async Task MeasureSizesAsync(Uri server, params string[] rows)
            {
                foreach (int kilobytes in Kilobytes)
                {
                    double rate = await MeasureAsync(server, runDir, 1000 * kilobytes, seconds);
                    Array.ForEach(rows, row => emit($"throughput on {row} (jobs/s), {kilobytes} KB", rate));
                }
            }
        });
        if (run.ComparesBuilds)
        {
            return results;
        }

        return results + $"""

            - jobnode: default settings, so every job is fsynced before it is acknowledged. With three nodes, uploads go to the
              leader.
            - {Flask}: version {await PeerVersions.OfPythonPackageAsync("flask")},
              under gunicorn {await PeerVersions.OfPythonPackageAsync("gunicorn")} on Python {await PeerVersions.OfPythonAsync()}.
              `bench/Peers/flask_server.py` has one hashlib thread per core. It keeps jobs in memory and
              does not replicate, so the figures of its single server appear in both groups of rows.
            """;
    }

    private static async Task<Uri> StartAsync(string command, string directory)
    {
        int port = FreePorts.Take(1)[0];
        var address = new Uri($"http://127.0.0.1:{port}");

        // Run in the current directory, so that relative paths in the command resolve.
        var server = new ServerProcess(
            directory, ["sh", "-c", $"cd \"$0\" && {command.Replace("{port}", $"{port}")}", Environment.CurrentDirectory]);
        await server.RetryAsync(() => PullAsync(address, ExpectedDigest(0)));
        return address;
    }

    /// <returns>Jobs per second.</returns>
    private static async Task<double> MeasureAsync(Uri server, string directory, int bytes, int seconds)
    {
        string expected = ExpectedDigest(bytes);
        string script = Path.Combine(directory, "enqueue.lua");
        await File.WriteAllTextAsync(
            script,
            $"""
            wrk.method = "PUT"
            wrk.body = string.rep("x", {bytes})
            wrk.headers["Content-Type"] = "application/octet-stream"
            function done(summary)
                io.write("accepted: ", summary.requests - summary.errors.status)
            end
            """);
        long begin = Stopwatch.GetTimestamp();
        string report = await Subprocess.RunAsync(
            "wrk", "--threads", "1", "--connections", $"{Connections}", "--duration", $"{seconds}", "--script", script,
            "--timeout", "30", $"{server}enqueue?iterations={Iterations}");
        int accepted = int.Parse(report.Split(' ')[^1], CultureInfo.InvariantCulture);
        int done = 0;
        for (long lastResultAt = Stopwatch.GetTimestamp(); done < accepted;)
        {
            int pulled = await PullAsync(server, expected);
            done += pulled;
            if (pulled > 0)
            {
                lastResultAt = Stopwatch.GetTimestamp();
            }
            else if (Stopwatch.GetElapsedTime(lastResultAt) < ResultTimeout)
            {
                await Task.Delay(10);
            }
            else
            {
                throw new InvalidOperationException($"Only {done} of {accepted} jobs have a correct result.");
            }
        }

        return done / Stopwatch.GetElapsedTime(begin).TotalSeconds;
    }

    /// <summary>Pulls results and counts the correct ones, regardless of the response format.</summary>
    private static async Task<int> PullAsync(Uri server, string expected)
    {
        using HttpResponseMessage response = await Http.PostAsync(new Uri(server, "/pullCompleted?top=1000"), null);
        string body = await response.EnsureSuccessStatusCode().Content.ReadAsStringAsync();
        return body.AsSpan().Count(expected);
    }

    private static string ExpectedDigest(int bytes)
    {
        byte[] data = [.. Enumerable.Repeat((byte)'x', bytes)];
        for (int iteration = 0; iteration < Iterations; iteration++)
        {
            data = SHA512.HashData(data);
        }

        return Convert.ToHexStringLower(data);
    }
}
