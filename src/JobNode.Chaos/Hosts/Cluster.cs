using System.Diagnostics;

namespace JobNode.Chaos.Hosts;

/// <summary>
/// All hosts and the network between them. Like systemd, restarts nodes that exit, unless a fault is holding them down.
/// </summary>
internal sealed class Cluster
{
    private const int PollIntervalMs = 200;

    private readonly Report _report;
    private readonly int _voters;
    private readonly bool _hasFullDisks;

    /// <summary>The names of the voters in each configuration that a voter has had, by version.</summary>
    private readonly Dictionary<long, string> _configurations = [];

    public Cluster(ChaosOptions options, Report report)
    {
        _report = report;
        _voters = options.Voters;
        _hasFullDisks = options.HasFullDisks;
        Hosts = [.. Enumerable.Range(1, options.Nodes).Select(
            number => new Host(number, options.UpgradeFrom ?? options.Binary, options.Shim, FormatPeers, report.OutputDir))];
        foreach (Host host in Hosts)
        {
            Network.Add(host.Number, host.Name);
        }
    }

    public IReadOnlyList<Host> Hosts { get; }

    public Network Network { get; } = new();

    /// <summary>How many voter failures the cluster tolerates.</summary>
    public int MaxFailures => (_voters - 1) / 2;

    /// <summary>
    /// Starts all nodes, the first from a backup. The log therefore begins with a snapshot, which the leader must send to every
    /// new or wiped voter.
    /// </summary>
    public async Task StartAsync()
    {
        string binary = Hosts[0].Binary;
        const int JobCount = 20_000;
        const string Backup = "/run/backup";
        string label = new('x', 100);
        string line = $"{{\"text\":\"\",\"iterations\":2,\"name\":\"{label}\",\"batch\":\"{label}\"}}\n";
        using ScratchNode node = await ScratchNode.StartAsync(binary, "/run/original");
        using var jobs = new StringContent(string.Concat(Enumerable.Repeat(line, JobCount)));
        using HttpResponseMessage sent = await node.Http.PostAsync("jobs", jobs);
        using HttpResponseMessage cancelled = await node.Http.DeleteAsync($"batches/{label}");
        cancelled.EnsureSuccessStatusCode();
        Posix.Run(binary, "backup", Backup);
        Hosts[0].Restore(Backup);
        _ = Task.Run(SuperviseAsync);
    }

    public string FormatPeers() => string.Join(',', Hosts.Select(host => host.ClusterAddress));

    public async Task<Host?> FindLeaderAsync() =>
        (await GetStatusesAsync()).FirstOrDefault(response => response.Status is { Role: "leader", State: "ready" }).Host;

    /// <summary>Returns the current voters, or all hosts if none responds.</summary>
    public async Task<IReadOnlyList<Host>> FindVotersAsync()
    {
        IReadOnlyList<string>? voters = (await GetStatusesAsync())
            .Select(response => response.Status)
            .Where(status => status is { Voters.Count: > 0 })
            .MaxBy(status => status!.AppliedIndex)?.Voters;
        return voters is null ? Hosts : [.. Hosts.Where(host => voters.Contains(host.ClusterAddress))];
    }

    /// <summary>Whether the status shows a full voter set that does not include <paramref name="except"/>.</summary>
    public bool HasAllVoters(NodeStatus status, Host except) =>
        status.Voters.Count == _voters && !status.Voters.Contains(except.ClusterAddress);

    public void Heal()
    {
        Network.Heal();
        foreach (Host host in Hosts)
        {
            if (_hasFullDisks)
            {
                host.Disk.FillNearly();
            }
            else
            {
                host.Disk.Heal();
            }

            host.Revive();
        }
    }

    /// <summary>
    /// Deletes the data that nodes have set aside, as an operator does once the cluster is healthy. Nodes never delete it, so it
    /// would fill their disks.
    /// </summary>
    public void DeleteArchives()
    {
        foreach (Host host in Hosts)
        {
            foreach (string archive in Disk.FindArchives(host.Disk.DataDir))
            {
                string reasonFile = Path.Join(archive, "reason");
                string reason = File.Exists(reasonFile) ? File.ReadAllText(reasonFile).Trim() : "no reason is recorded";
                _report.Log($"  deleting {Path.GetFileName(archive)} on {host.Name}: {reason.ReplaceLineEndings(" ")}");
                _report.Count("logs set aside");
                Directory.Delete(archive, recursive: true);
            }
        }
    }

    /// <summary>Copies the nodes' data directories to the output directory for later inspection.</summary>
    public void SaveData()
    {
        foreach (Host host in Hosts.Where(host => Directory.Exists(host.Disk.DataDir)))
        {
            Posix.Run("cp", "-r", "--sparse=always", host.Disk.DataDir, Path.Join(_report.OutputDir, $"{host.Name}-data"));
        }
    }

    /// <summary>Waits until all nodes are ready, agree on the leader, and see a full voter set.</summary>
    /// <returns>Null on success, otherwise the condition that is still unmet.</returns>
    public Task<string?> WaitUntilHealthyAsync(TimeSpan timeout) => WaitAsync(timeout, responses =>
    {
        foreach ((Host host, NodeStatus? status) in responses)
        {
            if (status is not { State: "ready", Leader: not null })
            {
                return status is null
                    ? $"{host.Name} is unreachable"
                    : $"{host.Name} is {status.State}, its leader is {status.Leader ?? "unknown"}. {status.Warnings}";
            }

            if (status.Voters.Count != _voters || status.Alive != Hosts.Count)
            {
                return $"{host.Name} sees {status.Alive} live nodes and the voters {string.Join(' ', status.Voters)}";
            }
        }

        string[] leaders = [.. responses.Select(response => response.Status!.Leader!).Distinct()];
        return leaders.Length == 1 ? null : $"the nodes disagree on the leader: {string.Join(' ', leaders)}";
    });

    /// <summary>
    /// Waits until all voters have applied the same entries, then compares their states and configurations. The load must be
    /// paused.
    /// </summary>
    public async Task CompareStatesAsync(TimeSpan timeout)
    {
        int differences = 0;
        string? reason = await WaitAsync(timeout, responses =>
        {
            (Host Host, NodeStatus? Status)[] voters = [.. responses.Where(response => response.Status?.Digest is not null)];
            string seen = string.Join(", ", voters.Select(
                voter => $"{voter.Host.Name} {voter.Status!.AppliedIndex} {voter.Status.Digest}"));
            if (voters.Length < _voters
                || voters.Select(voter => voter.Status!.AppliedIndex).Distinct().Count() > 1)
            {
                return $"the voters did not converge on one applied index: {seen}";
            }

            // The index and the digest in a response may be one entry apart, so only a persistent difference counts.
            differences = voters.Select(voter => voter.Status!.Digest).Distinct().Count() == 1 ? 0 : differences + 1;
            return differences == 0
                ? CompareConfigurations([.. voters.Select(voter => voter.Host)])
                : $"the voters' states diverge: {seen}";
        });
        if (reason is null)
        {
            _report.StatesCompared++;
        }
        else
        {
            _report.Fail(Anomaly.Other, reason);
        }
    }

    /// <returns>Null if these voters have one configuration, and no voter has ever had another list for its version.</returns>
    private string? CompareConfigurations(Host[] voters)
    {
        (long Version, string Names)[] stored = Array.ConvertAll(voters, voter => voter.Disk.ReadConfiguration());
        foreach ((long version, string names) in stored)
        {
            if (!_configurations.TryAdd(version, names) && _configurations[version] != names)
            {
                return $"configuration {version} is both {_configurations[version]} and {names}";
            }
        }

        return stored.Distinct().Count() == 1 ? null
            : $"the voters' configurations differ: {string.Join(", ", voters.Zip(stored, (host, has) => $"{host.Name} {has}"))}";
    }

    private async Task<string?> WaitAsync(
        TimeSpan timeout, Func<IReadOnlyList<(Host Host, NodeStatus? Status)>, string?> check)
    {
        for (long begin = Stopwatch.GetTimestamp(); ; await Task.Delay(PollIntervalMs))
        {
            string? reason = check(await GetStatusesAsync());
            if (reason is null || Stopwatch.GetElapsedTime(begin) > timeout)
            {
                return reason;
            }
        }
    }

    private async Task<IReadOnlyList<(Host Host, NodeStatus? Status)>> GetStatusesAsync() => await Task.WhenAll(
        Hosts.Select(async host => (host, host.IsRunning ? await host.GetStatusAsync() : null)));

    private async Task SuperviseAsync()
    {
        for (; ; await Task.Delay(PollIntervalMs))
        {
            foreach (Host host in Hosts)
            {
                try
                {
                    if (host.TakeCrashReport() is { } crash)
                    {
                        _report.Fail(Anomaly.Other, crash);
                    }

                    host.EnsureStarted();
                }
                catch (Exception error)
                {
                    _report.Log($"{host.Name} could not be started: {error.Message}");
                }
            }
        }
    }
}
