using System.Diagnostics;
using System.Net;
using System.Text;

namespace JobNode.Chaos.Hosts;

/// <summary>All hosts and the network between them. Like systemd, restarts nodes that are down, unless a fault keeps them
/// down.</summary>
internal sealed class Cluster
{
    private const int PauseMs = 200;

    private readonly Report _report;
    private readonly int _voters;

    public Cluster(ChaosOptions options, Report report)
    {
        _report = report;
        _voters = options.Voters;
        Hosts = [.. Enumerable.Range(1, options.Nodes).Select(
            number => new Host(number, options.Earlier ?? options.Binary, options.Shim, FindPeers, report.Folder))];
        foreach (Host host in Hosts)
        {
            Network.Add(host.Number, host.Name);
        }
    }

    public IReadOnlyList<Host> Hosts { get; }

    public Network Network { get; } = new();

    /// <summary>Whether results can be leased. Earlier versions only deliver them for good.</summary>
    public bool HasLeases { get; private set; }

    /// <summary>Whether jobs can be paused, which is newer.</summary>
    public bool HasPauses { get; private set; }

    /// <summary>How many voters may fail without stopping the cluster.</summary>
    public int Expendable => (_voters - 1) / 2;

    /// <summary>
    /// Starts all nodes, the first one from a backup. So the log begins with a snapshot, which the leader sends to every new or
    /// wiped voter.
    /// </summary>
    public async Task StartAsync()
    {
        string binary = Hosts[0].Binary;
        const int Jobs = 20_000;
        const string Backup = "/run/backup";
        string label = new('x', 100);
        string line = $"{{\"text\":\"\",\"iterations\":2,\"name\":\"{label}\",\"batch\":\"{label}\"}}\n";
        using var http = new HttpClient { BaseAddress = new Uri("http://127.0.0.1:5000") };
        using Process node = Process.Start(
            "/bin/sh", ["-c", $"exec '{binary}' serve --data-dir /run/original --threads 0 >/run/original.log 2>&1"]);
        while (!await IsReadyAsync())
        {
            await Task.Delay(PauseMs);
        }

        using var jobs = new StringContent(string.Concat(Enumerable.Repeat(line, Jobs)));
        using HttpResponseMessage sent = await http.PostAsync("jobs", jobs);
        using HttpResponseMessage cancelled = await http.DeleteAsync($"batches/{label}");
        cancelled.EnsureSuccessStatusCode();
        using var nothing = new StringContent("[]", Encoding.UTF8, "application/json");
        using HttpResponseMessage acknowledged = await http.PostAsync("ack", nothing);
        HasLeases = acknowledged.StatusCode != HttpStatusCode.NotFound;
        using HttpResponseMessage paused = await http.PostAsync("jobs/pause?state=running&dryRun=true", null);
        HasPauses = paused.IsSuccessStatusCode;
        Posix.Run(binary, "backup", Backup);
        Posix.Signal(node, Posix.Kill);
        Hosts[0].Restore(Backup);
        _ = Task.Run(SuperviseAsync);

        async Task<bool> IsReadyAsync()
        {
            try
            {
                using HttpResponseMessage answer = await http.GetAsync("readyz");
                return answer.IsSuccessStatusCode;
            }
            catch (HttpRequestException) when (!node.HasExited)
            {
                return false;
            }
        }
    }

    public string FindPeers() => string.Join(',', Hosts.Select(host => host.ClusterAddress));

    public async Task<Host?> FindLeaderAsync() =>
        (await AskAllAsync()).FirstOrDefault(answer => answer.Status is { Role: "leader", State: "ready" }).Host;

    /// <summary>Returns the current voters, or all hosts if none answers.</summary>
    public async Task<IReadOnlyList<Host>> FindVotersAsync()
    {
        IReadOnlyList<string>? voters = (await AskAllAsync())
            .Select(answer => answer.Status)
            .Where(status => status is { Voters.Count: > 0 })
            .MaxBy(status => status!.AppliedIndex)?.Voters;
        return voters is null ? Hosts : [.. Hosts.Where(host => voters.Contains(host.ClusterAddress))];
    }

    /// <summary>Whether a node sees as many voters as there should be, without this host.</summary>
    public bool HasAllVoters(NodeStatus status, Host but) =>
        status.Voters.Count == _voters && !status.Voters.Contains(but.ClusterAddress);

    /// <summary>Ends all faults.</summary>
    public void Heal()
    {
        Network.Heal();
        foreach (Host host in Hosts)
        {
            host.Disk.Heal();
            host.Revive();
        }
    }

    /// <summary>Copies the nodes' data to the results, to be inspected after the run.</summary>
    public void KeepData()
    {
        foreach (Host host in Hosts.Where(host => Directory.Exists(host.Disk.DataFolder)))
        {
            Posix.Run("cp", "-r", "--sparse=always", host.Disk.DataFolder, Path.Join(_report.Folder, $"{host.Name}-data"));
        }
    }

    /// <summary>Waits until all nodes are ready, agree on the leader, and as many vote as should.</summary>
    /// <returns>What is still missing, or null.</returns>
    public Task<string?> WaitUntilWholeAsync(TimeSpan limit) => WaitAsync(limit, answers =>
    {
        foreach ((Host host, NodeStatus? status) in answers)
        {
            if (status is not { State: "ready", Leader: not null })
            {
                return status is null
                    ? $"{host.Name} does not answer"
                    : $"{host.Name} is {status.State}, its leader is {status.Leader ?? "unknown"}. {status.Warnings}";
            }

            if (status.Voters.Count != _voters || status.Alive != Hosts.Count)
            {
                return $"{host.Name} sees {status.Alive} nodes alive, and the voters {string.Join(' ', status.Voters)}";
            }
        }

        string[] leaders = [.. answers.Select(answer => answer.Status!.Leader!).Distinct()];
        return leaders.Length == 1 ? null : $"the nodes disagree on the leader: {string.Join(' ', leaders)}";
    });

    /// <summary>
    /// With the load paused, waits until all voters have applied the same entries, and compares their states.
    /// </summary>
    public async Task CompareStatesAsync(TimeSpan limit)
    {
        int differences = 0;
        string? missing = await WaitAsync(limit, answers =>
        {
            (Host Host, NodeStatus? Status)[] voters = [.. answers.Where(answer => answer.Status?.Digest is not null)];
            string seen = string.Join(", ", voters.Select(
                voter => $"{voter.Host.Name} {voter.Status!.AppliedIndex} {voter.Status.Digest}"));
            if (voters.Length < _voters
                || voters.Select(voter => voter.Status!.AppliedIndex).Distinct().Count() > 1)
            {
                return $"the voters do not reach the same log entry: {seen}";
            }

            // The index and the digest in an answer may be one entry apart, so only a lasting difference counts.
            differences = voters.Select(voter => voter.Status!.Digest).Distinct().Count() == 1 ? 0 : differences + 1;
            return differences == 0 ? null : $"the states of the voters differ: {seen}";
        });
        if (missing is null)
        {
            _report.StatesCompared++;
        }
        else
        {
            _report.Find(Finding.Other, missing);
        }
    }

    private async Task<string?> WaitAsync(
        TimeSpan limit, Func<IReadOnlyList<(Host Host, NodeStatus? Status)>, string?> whatIsMissing)
    {
        for (long begin = Stopwatch.GetTimestamp(); ; await Task.Delay(PauseMs))
        {
            string? missing = whatIsMissing(await AskAllAsync());
            if (missing is null || Stopwatch.GetElapsedTime(begin) > limit)
            {
                return missing;
            }
        }
    }

    private async Task<IReadOnlyList<(Host Host, NodeStatus? Status)>> AskAllAsync() => await Task.WhenAll(
        Hosts.Select(async host => (host, host.IsRunning ? await host.AskStatusAsync() : null)));

    private async Task SuperviseAsync()
    {
        for (; ; await Task.Delay(PauseMs))
        {
            foreach (Host host in Hosts)
            {
                try
                {
                    if (host.TakeSurprise() is { } surprise)
                    {
                        _report.Find(Finding.Other, surprise);
                    }

                    host.StartIfWanted();
                }
                catch (Exception error)
                {
                    _report.Say($"{host.Name} could not be started: {error.Message}");
                }
            }
        }
    }
}
