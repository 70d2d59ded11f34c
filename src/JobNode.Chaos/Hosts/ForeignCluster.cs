using System.Diagnostics;
using System.Text.Json;

namespace JobNode.Chaos.Hosts;

/// <summary>Another cluster with jobs of its own. All its nodes run on one host, with API ports that no client of the load
/// knows.</summary>
internal sealed class ForeignCluster(Host host, string logs) : IAsyncDisposable
{
    private const int Jobs = 30;
    private const int ApiPort = 6000;
    private const int ClusterPort = 7000;
    private const string Folder = "/run/foreign";

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(60);

    private static readonly HttpClient Http = new(new SocketsHttpHandler { UseProxy = false })
    {
        Timeout = TimeSpan.FromSeconds(10),
    };

    private readonly List<Process> _nodes = [];
    private readonly Uri _api = new($"http://{Network.Prefix}{host.Number}:{ApiPort}/");
    private string[] _jobs = [];

    /// <summary>Returns a cluster address for one of its nodes that the other cluster does not know.</summary>
    public string PrivateAddress(int node) => $"{Network.Prefix}{host.Number}:{ClusterPort + node}";

    /// <summary>Creates the data of the first node, out of sight of the other cluster.</summary>
    /// <param name="isRestored">Whether it is a restored backup, rather than that of a node that ran alone.</param>
    public async Task PrepareAsync(bool isRestored)
    {
        Start(0, PrivateAddress(0), peers: null);
        if (await ListAsync() is null)
        {
            throw new IOException("the foreign node does not start");
        }

        using var lines = new StringContent(string.Concat(
            Enumerable.Range(0, Jobs).Select(number => $"{{\"text\":\"foreign {number}\",\"iterations\":1}}\n")));
        using HttpResponseMessage sent = await Http.PostAsync(new Uri(_api, "jobs"), lines);
        _jobs = await ListAsync() is { Length: Jobs } jobs ? jobs : throw new IOException("the foreign node accepts no jobs");
        if (isRestored)
        {
            Posix.Run("sh", "-c", $"{host.Enter} '{host.Binary}' backup {Folder}/backup --node 127.0.0.1:{ApiPort}");
        }

        await KillAsync();
        if (isRestored)
        {
            Directory.Delete($"{Folder}/0", recursive: true);
            Posix.Run(host.Binary, "restore", $"{Folder}/backup", "--data-dir", $"{Folder}/0");
        }
    }

    public void Start(int node, string address, string? peers) => _nodes.Add(Process.Start("/bin/sh", ["-c",
        $"{host.Enter} '{host.Binary}' serve --data-dir {Folder}/{node} --listen '*:{ApiPort + node}' --cluster-listen {address} "
        + $"{(peers is null ? "" : $"--peers {peers}")} --min-free-disk 64MiB --threads 0 --insecure "
        + $">>'{logs}/foreign{node}.log' 2>&1"]));

    /// <returns>What has happened to its nodes or its jobs, or null if nothing has.</returns>
    public async Task<string?> FindDamageAsync()
    {
        string[]? jobs = await ListAsync();
        return _nodes.Find(node => node.HasExited) is { } ended ? $"has a node that ended with exit code {ended.ExitCode}"
            : Directory.GetDirectories(Folder).SelectMany(Disk.FindSetAside).Any() ? "has set its data aside"
            : jobs is null ? "does not list its jobs"
            : jobs.SequenceEqual(_jobs) ? null
            : $"has lost {_jobs.Except(jobs).Count()} of its jobs, and shows {jobs.Except(_jobs).Count()} others";
    }

    public async ValueTask DisposeAsync()
    {
        await KillAsync();
        Posix.Run("rm", "-rf", Folder);
    }

    private async Task KillAsync()
    {
        _nodes.ForEach(node => Posix.Signal(node, Posix.Kill));
        await Task.WhenAll(_nodes.Select(node => node.WaitForExitAsync()));
        _nodes.Clear();
    }

    /// <returns>The id and state of each job, or null if the first node does not say.</returns>
    private async Task<string[]?> ListAsync()
    {
        string[]? jobs = null;
        await Poll.UntilAsync(AnswerLimit, async () =>
        {
            try
            {
                using JsonDocument answer = JsonDocument.Parse(await Http.GetStringAsync(new Uri(_api, "jobs?limit=100")));
                jobs = [.. answer.RootElement.GetProperty("jobs").EnumerateArray()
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
