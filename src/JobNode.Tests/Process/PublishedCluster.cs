using System.Diagnostics;
using System.Net;
using System.Net.Http.Json;
using System.Text.RegularExpressions;
using JobNode.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Processes;

/// <summary>Runs nodes of the native binary on loopback, with their data and logs in a temporary directory.</summary>
internal sealed class PublishedCluster : IAsyncDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("jobnode").FullName;
    private readonly int[] _ports;
    private readonly Process[] _nodes;

    public PublishedCluster(int nodes, params string[] flags)
        : this(nodes, [], flags)
    {
    }

    /// <param name="nodes">The number of nodes.</param>
    /// <param name="variables">Environment variables, as NAME=VALUE.</param>
    /// <param name="flags">Flags of <c>jobnode serve</c>.</param>
    public PublishedCluster(int nodes, IEnumerable<string> variables, IEnumerable<string> flags)
    {
        _ports = ClusterUnderTest.TakePorts(2 * nodes);
        string peers = string.Join(',', Enumerable.Range(0, nodes).Select(ClusterPort));
        _nodes =
        [
            .. Enumerable.Range(0, nodes).Select(node => Start(
                $"exec env {string.Join(' ', variables)} {Repository.PathOf("artifacts/jobnode")} serve "
                + $"--data-dir {_directory}/{node} --listen {Api(node)} "
                + $"--cluster-listen {ClusterPort(node)} --peers {peers} {string.Join(' ', flags)} "
                + $">{_directory}/{node}.log 2>&1")),
        ];
    }

    public IPEndPoint Api(int node) => new(IPAddress.Loopback, _ports[2 * node]);

    public IPEndPoint ClusterPort(int node) => new(IPAddress.Loopback, _ports[(2 * node) + 1]);

    public async Task WaitUntilReadyAsync()
    {
        using var http = new HttpClient();
        for (int node = 0; node < _nodes.Length; node++)
        {
            for (int left = 2400; !await IsReadyAsync(node); left--)
            {
                Assert.True(left > 0, $"a node is not ready within four minutes: {string.Join('\n', ReadLog())}");
                await Task.Delay(100);
            }
        }

        async Task<bool> IsReadyAsync(int node)
        {
            try
            {
                // A client that knows one node discovers the others through it.
                using HttpResponseMessage response = await http.GetAsync($"http://{Api(node)}/readyz");
                return response.IsSuccessStatusCode
                    && (await http.GetFromJsonAsync($"http://{Api(node)}/status", ApiJson.Default.ClusterStatus))!
                        .Nodes.Count(known => known.ApiAddress is not null) == _nodes.Length;
            }
            catch (HttpRequestException)
            {
                return false;
            }
        }
    }

    public async Task KillAsync(int node)
    {
        _nodes[node].Kill();
        await _nodes[node].WaitForExitAsync();
    }

    /// <summary>Resident memory of each node.</summary>
    public long[] MemoryMb() =>
        [.. _nodes.Select(node => Process.GetProcessById(node.Id)).Select(node => node.WorkingSet64 >> 20)];

    /// <summary>Returns a node's SCHED_IDLE threads, and whether each has no signals blocked.</summary>
    public List<(string Name, bool TakesSignals)> FindIdleThreads(int node)
    {
        const int BlockedSignals = 30, Policy = 39;
        const string SchedIdle = "5";
        var threads = new List<(string, bool)>();
        foreach (string thread in Directory.GetDirectories($"/proc/{_nodes[node].Id}/task"))
        {
            try
            {
                if (File.ReadAllText($"{thread}/stat").Split('(', ')') is [_, var name, var rest]
                    && rest.Split(' ') is var fields && fields[Policy] == SchedIdle)
                {
                    threads.Add((name, fields[BlockedSignals] == "0"));
                }
            }
            catch (IOException)
            {
                // The thread has exited.
            }
        }

        return threads;
    }

    /// <summary>The logs of the nodes, without their banners.</summary>
    public string[] ReadLog() =>
    [
        .. Directory.GetFiles(_directory, "*.log").SelectMany(File.ReadAllLines).Where(
            line => Regex.IsMatch(line, @"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\S* ", RegexOptions.None, TimeSpan.FromMinutes(4))),
    ];

    public async ValueTask DisposeAsync()
    {
        foreach (Process node in _nodes)
        {
            node.Kill();
            await node.WaitForExitAsync();
            node.Dispose();
        }

        Directory.Delete(_directory, recursive: true);
    }

    private static Process Start(string command) =>
        Process.Start(new ProcessStartInfo("bash", ["-c", command]) { UseShellExecute = false })!;
}
