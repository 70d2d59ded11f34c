using System.Diagnostics;
using System.Text.Json;

namespace JobNode.Chaos.Hosts;

/// <summary>
/// A second cluster with its own jobs. All its nodes run on one host, on API ports that the load generator does not use.
/// </summary>
internal sealed class ForeignCluster(Host host, string logDir) : IAsyncDisposable
{
    private const int JobCount = 30;
    private const int ApiPort = 6000;
    private const int ClusterPort = 7000;
    private const string RootDir = "/run/foreign";

    private static readonly TimeSpan ResponseTimeout = TimeSpan.FromSeconds(60);

    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false })
    {
        Timeout = TimeSpan.FromSeconds(10),
    };

    private readonly List<Process> _nodes = [];
    private readonly Uri _api = new($"http://{Network.Prefix}{host.Number}:{ApiPort}/");
    private string[] _jobs = [];

    /// <summary>Returns a cluster address for one of its nodes that the cluster under test does not know.</summary>
    public string PrivateAddress(int node) => $"{Network.Prefix}{host.Number}:{ClusterPort + node}";

    /// <summary>Creates the first node's data, in isolation from the cluster under test.</summary>
    /// <param name="isRestored">Whether to restore the data from a backup, rather than keep that of a standalone node.</param>
    public async Task PrepareAsync(bool isRestored)
    {
        Start(0, PrivateAddress(0), peers: null);
        if (await ListAsync() is null)
        {
            throw new IOException("the foreign node did not start");
        }

        using var body = new StringContent(string.Concat(
            Enumerable.Range(0, JobCount).Select(number => $"{{\"text\":\"foreign {number}\",\"iterations\":1}}\n")));
        using HttpResponseMessage response = await Http.PostAsync(new Uri(_api, "jobs"), body);
        _jobs = await ListAsync() is { Length: JobCount } jobs
            ? jobs
            : throw new IOException("the foreign node rejected the jobs");
        if (isRestored)
        {
            Posix.Run("sh", "-c", $"{host.ExecPrefix} '{host.Binary}' backup {RootDir}/backup --node 127.0.0.1:{ApiPort}");
        }

        await KillAsync();
        if (isRestored)
        {
            Directory.Delete($"{RootDir}/0", recursive: true);
            Posix.Run(host.Binary, "restore", $"{RootDir}/backup", "--data-dir", $"{RootDir}/0");
        }
    }

    public void Start(int node, string address, string? peers) => _nodes.Add(Process.Start("/bin/sh", ["-c",
        $"{host.ExecPrefix} '{host.Binary}' serve --data-dir {RootDir}/{node} --listen '*:{ApiPort + node}' "
        + $"--cluster-listen {address} {(peers is null ? "" : $"--peers {peers}")} --min-free-disk 64MiB --threads 0 --insecure "
        + $">>'{logDir}/foreign{node}.log' 2>&1"]));

    /// <returns>What went wrong with its nodes or jobs, or null if nothing did.</returns>
    public async Task<string?> FindProblemAsync()
    {
        string[]? jobs = await ListAsync();
        return _nodes.Find(node => node.HasExited) is { } exited ? $"has a node that exited with code {exited.ExitCode}"
            : Directory.GetDirectories(RootDir).SelectMany(Disk.FindArchives).Any() ? "has archived its data"
            : jobs is null ? "does not list its jobs"
            : jobs.SequenceEqual(_jobs) ? null
            : $"has lost {_jobs.Except(jobs).Count()} of its jobs, and shows {jobs.Except(_jobs).Count()} others";
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        Posix.Run("rm", "-rf", RootDir);
    }

    private async Task KillAsync()
    {
        _nodes.ForEach(node => Posix.Signal(node, Posix.Kill));
        await Task.WhenAll(_nodes.Select(node => node.WaitForExitAsync()));
        _nodes.Clear();
    }

    /// <returns>The ID and state of each job, or null if the first node does not respond.</returns>
    private async Task<string[]?> ListAsync()
    {
        string[]? jobs = null;
        await Poll.UntilAsync(ResponseTimeout, async () =>
        {
            try
            {
                using JsonDocument json = JsonDocument.Parse(await Http.GetStringAsync(new Uri(_api, "jobs?limit=100")));
                jobs = [.. json.RootElement.GetProperty("jobs").EnumerateArray()
                    .Select(job => $"{job.GetProperty("id")} {job.GetProperty("state")}").Order(StringComparer.Ordinal)];
                return true;
            }
            catch (Exception error) when (error is HttpRequestException or OperationCanceledException or IOException)
            {
                return false;
            }
        });
        return jobs;
    }
}
