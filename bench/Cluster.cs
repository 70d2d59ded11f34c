using System.Globalization;
using System.Net.Http.Json;
using JobNode.Api;

namespace JobNode.Bench;

/// <summary>A cluster on loopback, with default settings and fresh data directories.</summary>
internal sealed class Cluster
{
    private static readonly HttpClient Http = new() { Timeout = TimeSpan.FromSeconds(5) };
    private readonly string _binary;
    private readonly string _directory;
    private readonly IReadOnlyDictionary<string, string>? _variables;
    private readonly int[] _ports;
    private readonly ServerProcess?[] _servers;
    private readonly List<Uri> _workers = [];

    private Cluster(string binary, string directory, int nodes, IReadOnlyDictionary<string, string>? variables)
    {
        _binary = binary;
        _directory = directory;
        _variables = variables;
        _ports = ServerProcess.FindFreePorts(2 * nodes);
        _servers = new ServerProcess?[nodes];
        Nodes = [.. _ports[..nodes].Select(port => new Uri($"http://127.0.0.1:{port}"))];
        ClusterAddresses = [.. _ports[nodes..].Select(port => $"127.0.0.1:{port}")];
    }

    /// <summary>API addresses.</summary>
    public IReadOnlyList<Uri> Nodes { get; }

    public IReadOnlyList<string> ClusterAddresses { get; }

    /// <summary>Index of the leader, as of the last <see cref="WaitUntilReadyAsync"/>.</summary>
    public int Leader { get; private set; }

    public int Follower => (Leader + 1) % Nodes.Count;

    public double ResidentMegabytes => _servers.Average(server => server!.ResidentBytes) / 1e6;

    /// <summary>Total CPU time of all nodes.</summary>
    public double CpuMicroseconds => _servers.Sum(server => server!.CpuTime.TotalMicroseconds);

    public static async Task<Cluster> StartAsync(
        string binary, string directory, int nodes, IReadOnlyDictionary<string, string>? variables = null)
    {
        var cluster = new Cluster(binary, directory, nodes, variables);
        for (int node = 0; node < nodes; node++)
        {
            cluster.Start(node);
        }

        await cluster.WaitUntilReadyAsync();
        return cluster;
    }

    /// <summary>Starts a node, or restarts it on its existing data directory.</summary>
    public void Start(int node)
    {
        int nodes = Nodes.Count;
        string directory = Path.Combine(_directory, $"node{node}");
        string[] peers = nodes == 1
            ? []
            : ["--peers", string.Join(',', ClusterAddresses)];
        _servers[node] = new ServerProcess(
            directory,
            [
                _binary, "serve", "--data-dir", Path.Combine(directory, "data"),
                "--listen", $"127.0.0.1:{_ports[node]}", "--cluster-listen", $"127.0.0.1:{_ports[nodes + node]}",
                .. peers,
            ],
            _variables);
    }

    public void Kill(int node) => _servers[node]!.Kill();

    public long ResidentBytesOf(int node) => _servers[node]!.ResidentBytes;

    /// <summary>Starts an additional compute-only node.</summary>
    public void AddWorker(params string[] flags)
    {
        int[] ports = ServerProcess.FindFreePorts(2);
        string directory = Path.Combine(_directory, $"worker{_workers.Count}");
        _workers.Add(new Uri($"http://127.0.0.1:{ports[0]}"));
        _ = new ServerProcess(
            directory,
            [
                _binary, "serve", "--data-dir", Path.Combine(directory, "data"), "--compute-only",
                "--listen", $"127.0.0.1:{ports[0]}", "--cluster-listen", $"127.0.0.1:{ports[1]}",
                "--peers", string.Join(',', ClusterAddresses), .. flags,
            ],
            _variables);
    }

    /// <summary>Sums the iteration counters of all nodes.</summary>
    public async Task<double> SumIterationsAsync()
    {
        const string Name = "jobnode_iterations_total";
        double sum = 0;
        foreach (Uri node in Nodes.Concat(_workers))
        {
            string metrics = "";
            await _servers[0]!.RetryAsync(async () => metrics = await Http.GetStringAsync(new Uri(node, "/metrics")));
            sum += double.Parse(
                metrics.Split('\n').Single(line => line.StartsWith(Name, StringComparison.Ordinal)).Split(' ')[1],
                CultureInfo.InvariantCulture);
        }

        return sum;
    }

    public async Task<ClusterStatus> ReadLeaderStatusAsync() =>
        (await Http.GetFromJsonAsync(new Uri(Nodes[Leader], "/status"), ApiJson.Default.ClusterStatus))!;

    /// <summary>Waits until all nodes are ready voters and a leader is elected.</summary>
    public async Task WaitUntilReadyAsync()
    {
        for (int node = 0; node < Nodes.Count; node++)
        {
            await _servers[node]!.RetryAsync(async () =>
                (await Http.GetAsync(new Uri(Nodes[node], "/readyz"))).EnsureSuccessStatusCode());
        }

        await _servers[0]!.RetryAsync(async () =>
        {
            string[] roles = [.. (await ReadStatusAsync()).Select(status => status.Node.Role)];
            Leader = Array.IndexOf(roles, "leader");
            if (Leader < 0 || roles.Count(role => role == "voter") != roles.Length - 1)
            {
                throw new InvalidOperationException($"The cluster has not formed. Node roles: {string.Join(", ", roles)}.");
            }
        });
    }

    /// <summary>Returns the highest term of any node. Every election increments it.</summary>
    public async Task<long> ReadTermAsync()
    {
        long term = 0;
        await _servers[0]!.RetryAsync(async () => term = (await ReadStatusAsync()).Max(status => status.Term));
        return term;
    }

    private async Task<ClusterStatus[]> ReadStatusAsync() => (await Task.WhenAll(Nodes.Select(node =>
        Http.GetFromJsonAsync(new Uri(node, "/status"), ApiJson.Default.ClusterStatus))))!;
}
