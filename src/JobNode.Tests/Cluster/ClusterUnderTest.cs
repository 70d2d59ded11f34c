using System.Net;
using System.Net.Sockets;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Api.LongPolling;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Harness;
using JobNode.Hashing.Kernels;
using JobNode.Hosting;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Scheduler.Runners;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Tests.Cluster;

/// <summary>
/// Runs real nodes inside the test process. Each has a <see cref="SimulatedDisk"/>, so a power failure loses unsynced writes.
/// They restart and exit by themselves, as in production, but the test must declare such <see cref="Incidents"/>. The cluster is
/// <see cref="Calm"/> until the test calls <see cref="UseRealTimeouts"/>.
/// </summary>
internal sealed class ClusterUnderTest : IAsyncDisposable
{
    private static readonly KernelCatalog Kernel = KernelCatalog.Create("scalar");

    private readonly TempPath _root = TempPath.CreateDirectory();
    private readonly NodeOptions[] _options;
    private readonly NodeUnderTest?[] _nodes;
    private readonly Calm _calm;
    private readonly int _seed;
    private int _powerFailures;
    private int _incarnations;

    public ClusterUnderTest(int nodes, int seed = 0, Func<NodeOptions, int, NodeOptions>? adapt = null)
    {
        int[] ports = FreePorts.Take(2 * nodes);
        _seed = seed;
        _calm = new Calm(this);
        Network = new FaultyNetwork(seed);
        Log = new ClusterLog(Clock);
        NodeLogsAttribute.Attach(Log.Format);
        HostPort[] peers = [.. ports[..nodes].Select(port => new HostPort("127.0.0.1", port))];
        _options =
        [
            .. Enumerable.Range(0, nodes).Select(i =>
            {
                var options = new NodeOptions
                {
                    DataDirectory = Path.Combine(_root, $"node{i}"),
                    Listen = new HostPort("127.0.0.1", ports[nodes + i]),
                    ClusterListen = peers[i],
                    Peers = nodes > 1 ? peers : [],
                    Threads = 0,
                    OwnsProcess = false,
                };
                return adapt?.Invoke(options, i) ?? options;
            }),
        ];
        _nodes = new NodeUnderTest?[nodes];
    }

    public FaultyNetwork Network { get; }

    /// <summary>The clock of all nodes.</summary>
    public SkippingClock Clock { get; } = new();

    public ClusterLog Log { get; }

    public HttpClient Http { get; } = new();

    public Incidents Incidents { get; } = new();

    /// <summary>Called with a node before each of its syncs. May block, or fail the sync by throwing.</summary>
    public Action<int, SyncRequest>? OnSync { get; set; }

    /// <summary>The node that computes every chain wrongly, from its next start on; null for none.</summary>
    public int? FaultyNode { get; set; }

    public int Count => _nodes.Length;

    public IEnumerable<int> Running => Enumerable.Range(0, Count).Where(i => _nodes[i] is not null);

    /// <summary>
    /// Makes the nodes take silence for a failure, as in production. A test needs this for a hung disk, an unresponsive node or a
    /// slow link, and must then allow for an election at any time. Only nodes that start afterwards send keep-alive pings.
    /// </summary>
    public void UseRealTimeouts()
    {
        Log.Note("uses real timeouts");
        _calm.End();
    }

    public T Get<T>(int node)
        where T : notnull => NodeAt(node).Services.GetRequiredService<T>();

    /// <summary>The disk of a running node. Stopping the node releases a hung disk.</summary>
    public SimulatedDisk DiskOf(int node) => NodeAt(node).Disk;

    /// <summary>Runs a query on each running node, except for those that have exited or are between two instances.</summary>
    public List<T> Inspect<T>(Func<int, T> query)
    {
        List<T> results = [];
        foreach (int node in Running)
        {
            try
            {
                results.Add(query(node));
            }
            catch (ObjectDisposedException)
            {
                // It is no longer running.
            }
        }

        return results;
    }

    /// <inheritdoc cref="NodeUnderTest.HasGivenUpData"/>
    public bool HasGivenUpData(int node) => NodeAt(node).HasGivenUpData;

    /// <summary>Fails if a node has exited by itself.</summary>
    public void AssertNoneHasExited() =>
        Assert.All(Running, node => Assert.False(NodeAt(node).HasExited, $"node {node} has exited: {NodeAt(node).Error}"));

    /// <summary>Cluster addresses of the voters, according to a node's log.</summary>
    public string[] VotersOf(int node) => [.. Get<VoterSet>(node).Names.Select(Get<AddressBook>(node).AddressOf).Order()];

    public int NodeWithPort(int clusterPort) => Array.FindIndex(_options, options => options.ClusterListen.Port == clusterPort);

    /// <summary>The cluster port, by which <see cref="Network"/> knows a node.</summary>
    public int PortOf(int node) => _options[node].ClusterListen.Port;

    public NodeOptions OptionsOf(int node) => _options[node];

    public void Change(int node, Func<NodeOptions, NodeOptions> change) => _options[node] = change(_options[node]);

    /// <summary>Waits until each of these nodes sees exactly these nodes as the voters.</summary>
    public async Task UntilVotersAsync(params int[] nodes)
    {
        string[] expected = [.. nodes.Select(node => _options[node].ClusterListen.ToString()).Order()];
        await Wait.UntilAsync(
            () => nodes.All(node => VotersOf(node).SequenceEqual(expected)),
            () => $"the voters are {string.Join(", ", expected)}\n{Describe()}");
    }

    public ReplicatedJobs JobsOf(int node) => Get<ReplicatedJobs>(node);

    public Uri Api(int node, string path) => new($"http://{_options[node].Listen}{path}");

    public async Task StartAsync() => await Task.WhenAll(Enumerable.Range(0, Count).Select(StartAsync));

    /// <summary>
    /// Starts a new cluster whose running jobs a test or the dashboard will list. If its leader finds jobs in its first pass, it
    /// holds that list for <see cref="ExpectedRunners.GracePeriod"/>, which never ends in a calm cluster.
    /// </summary>
    public async Task StartIdleAsync()
    {
        await StartAsync();
        int leader = await WaitForLeaderAsync();
        Assert.Empty((await RequestAsync(HttpMethod.Get, leader, "/jobs?state=running", ApiJson.Default.JobPage)).Jobs);
    }

    public async Task StartAsync(int node)
    {
        NodeUnderTest started = await LaunchAsync(node);
        Assert.True(started.Error is null, $"node {node} has exited: {started.Error}");
    }

    /// <summary>Starts a node that must refuse to run, at once or later.</summary>
    /// <returns>Its error message.</returns>
    public async Task<string> RunUntilExitAsync(int node)
    {
        await LaunchAsync(node);
        return Assert.IsType<string>(await WaitForExitAsync(node));
    }

    /// <summary>Waits until a node exits by itself. It can then be started again.</summary>
    /// <returns>Its error message, or null after an orderly shutdown.</returns>
    public async Task<string?> WaitForExitAsync(int node)
    {
        NodeUnderTest exiting = NodeAt(node);
        await SkipUntilAsync(() => Task.FromResult(exiting.HasExited), () => $"node {node} exits\n{Describe()}");
        await StopAsync(node);
        Incidents.AcceptLatest(node);
        return exiting.Error;
    }

    /// <summary>Waits until a node has restarted by itself, and serves requests again.</summary>
    public async Task UntilRestartedAsync(int node)
    {
        await Wait.UntilAsync(
            () =>
            {
                AssertNoneHasExited();
                return NodeAt(node).HasRestarted;
            },
            () => $"node {node} restarts\n{Describe()}");
        Incidents.AcceptLatest(node);
    }

    public async Task StopAsync(int node)
    {
        if (Interlocked.Exchange(ref _nodes[node], null) is { } running)
        {
            Log.Note($"stops node {node}");
            using (running)
            {
                await running.KillAsync();
            }
        }
    }

    /// <summary>The first half of <see cref="CrashAsync"/>, which does not block: from now on, the nodes acknowledge nothing.
    /// </summary>
    public void CutPower(params int[] nodes)
    {
        Interlocked.Increment(ref _powerFailures);
        foreach (int node in nodes)
        {
            Network.Cut(PortOf(node));
        }

        Array.ForEach(nodes, node => _nodes[node]?.Disk.CutPower());
    }

    /// <summary>Cuts the power of several nodes at once. <see cref="StartAsync(int)"/> restarts a node with the data that it had
    /// synced. With a nonzero seed, a random subset of the unsynced writes survives too.</summary>
    public async Task CrashAsync(params int[] nodes)
    {
        Log.Note($"cuts the power of node {string.Join(", ", nodes)}");
        CutPower(nodes);
        await Task.WhenAll(nodes.Select(async node =>
        {
            int incarnation = Interlocked.Increment(ref _incarnations);
            using NodeUnderTest? running = Interlocked.Exchange(ref _nodes[node], null);
            if (running is not null)
            {
                await running.KillAsync();
                _options[node] = _options[node] with { DataDirectory = Path.Combine(_root, $"node{node}-life{incarnation}") };
                running.Disk.CopySurvivors(
                    _options[node].DataDirectory, _seed == 0 ? null : new Random((_seed * 1_000) + incarnation));
            }
        }));
    }

    public void Wipe(int node)
    {
        Log.Note($"wipes node {node}");
        Directory.Delete(_options[node].DataDirectory, recursive: true);
    }

    /// <exception cref="HttpRequestException">The request was rejected, or the response was lost.</exception>
    public async Task<string> EnqueueAsync(
        int node, ulong iterations = 1, string body = "x", CancellationToken token = default) =>
        (await RequestAsync(
            HttpMethod.Put, node, $"/enqueue?iterations={iterations}", ApiJson.Default.EnqueuedJob, body, token: token)).Id;

    public Task<List<PulledJob>> PullAsync(int node, int top) =>
        RequestAsync(HttpMethod.Post, node, $"/pullCompleted?top={top}", ApiJson.Default.ListPulledJob);

    public async Task<ClusterStatus> StatusAsync(int node) =>
        (await Http.GetFromJsonAsync(Api(node, "/status"), ApiJson.Default.ClusterStatus))!;

    /// <summary>The node that considers itself the leader, or -1.</summary>
    public int Leader() => Inspect(node => Get<LeaderDiscovery>(node).IsSelf ? node : -1).FirstOrDefault(node => node >= 0, -1);

    /// <returns>The leader.</returns>
    public async Task<int> WaitForLeaderAsync()
    {
        int leader = -1;
        await Wait.UntilAsync(() => (leader = Leader()) >= 0 && !_calm.IsChallenged(leader), () => $"a node leads\n{Describe()}");
        return leader;
    }

    /// <summary>Waits until all running nodes report a healthy cluster and know each other.</summary>
    public async Task UntilHealthyAsync()
    {
        foreach (int node in Running)
        {
            await Wait.UntilAsync(() => IsHealthyAsync(node), () => $"all is well\n{Describe()}");
        }

        async Task<bool> IsHealthyAsync(int node)
        {
            try
            {
                return await StatusAsync(node) is { Verdict.Health: ClusterHealth.Well } status
                    && status.Nodes.All(known => known.ApiAddress is not null);
            }
            catch (HttpRequestException error) when (error.HttpRequestError == HttpRequestError.ConnectionError)
            {
                // The node is restarting. Unless the test has declared that, it fails at its end.
                return false;
            }
        }
    }

    /// <summary>Waits until a node's verdict contains this text.</summary>
    public Task UntilSaysAsync(int node, string text)
    {
        string said = "";
        return Wait.UntilAsync(
            async () => (said = $"{(await StatusAsync(node)).Verdict}").Contains(text, StringComparison.Ordinal),
            () => $"node {node} says '{text}', and not '{said}'");
    }

    /// <summary>Skips ahead until each running node has a finding that contains this text.</summary>
    public async Task UntilFindingAsync(string part)
    {
        foreach (int node in Running)
        {
            Verdict? verdict = null;
            await SkipUntilAsync(
                async () =>
                {
                    verdict = (await StatusAsync(node)).Verdict;
                    return verdict.Findings.Any(finding => finding.Contains(part, StringComparison.Ordinal));
                },
                () => $"node {node} finds '{part}', but says: {verdict}");
        }
    }

    /// <summary>Waits until this many long polls are waiting for results.</summary>
    public Task UntilPullsWaitAsync(int count) =>
        Wait.UntilAsync(() => Running.Sum(node => Get<ResultWaiters>(node).Count) == count, $"{count} pulls are waiting");

    /// <summary>Waits until a long poll is waiting for a job.</summary>
    public Task UntilReadWaitsAsync() =>
        Wait.UntilAsync(() => Running.Any(node => Get<JobWaiters>(node).Count > 0), "a request waits for its job");

    /// <summary>Waits until a node has begun this many more elections, as seen by another node.</summary>
    public Task UntilCampaignedAsync(int candidate, int voter, int elections)
    {
        int Asked() => Network.CountPreVotes(PortOf(candidate), PortOf(voter));
        int before = Asked();
        return Wait.UntilAsync(() => Asked() >= before + elections, () => $"node {candidate} begins elections\n{Describe()}");
    }

    /// <summary>
    /// Waits for something that the nodes do on a timer, with their clock at up to five times the normal speed. Each skip is
    /// shorter than any timeout between nodes, and a busy machine delays the next one as it delays their messages.
    /// </summary>
    public Task SkipUntilAsync(Func<Task<bool>> condition, Func<string> expectation) => Wait.UntilAsync(
        () =>
        {
            Clock.Skip(4 * Wait.PollInterval);
            return condition();
        },
        expectation);

    /// <summary>Waits until all running nodes have the same applied index and state digest, and fails if they never do.</summary>
    public async Task AssertConvergedAsync()
    {
        string seen = "";
        await Wait.UntilAsync(
            () =>
            {
                (long, UInt128)[] states = [.. Running.Select(node => JobsOf(node))
                    .Select(jobs => jobs.Read(tables => (jobs.AppliedIndex, tables.Checksum)))];
                seen = string.Join("; ", states.Select(state => $"{state.Item1}: {state.Item2:x}"));
                return states.Distinct().Count() == 1;
            },
            () => $"all nodes have the same state ({seen})\n{Describe()}");
    }

    /// <summary>Each node's view of the cluster, for failure messages.</summary>
    public string Describe() => string.Join('\n', Inspect(Describe));

    private string Describe(int node)
    {
        var log = Get<RaftLog>(node);
        return $"{_options[node].ClusterListen}: follows {Get<LeaderDiscovery>(node).Current} in term "
            + $"{log.Term}; log {log.LastIndex}, committed {log.CommitIndex}, applied {JobsOf(node).AppliedIndex}; "
            + $"voters {string.Join(' ', VotersOf(node))}"
            + $"{(Get<VoterSet>(node).IsEmpty ? ", awaits preparation" : "")}; "
            + $"{string.Join(' ', Get<NodeConditions>(node).Warnings)} {log.Failure} "
            + NodeInstance.FindFailure(NodeAt(node).Services);
    }

    public async ValueTask DisposeAsync()
    {
        Http.Dispose();
        await Task.WhenAll(Running.ToArray().Select(StopAsync));
        _root.Dispose();
        Incidents.AssertAllDeclared();
    }

    private async Task<NodeUnderTest> LaunchAsync(int node)
    {
        NodeOptions options = _options[node];
        Log.Note($"starts node {node} at {options.Listen}, cluster port {PortOf(node)}");
        var directory = new DataDirectory(options.DataDirectory);
        var disk = new SimulatedDisk(directory.Root) { OnSync = sync => OnSync?.Invoke(node, sync) };
        var launched = new NodeUnderTest(
            directory, disk, () => CreateApp(node, options, directory), incident => Incidents.Add(node, incident));
        _nodes[node] = launched;
        await launched.StartAsync();
        return launched;
    }

    private WebApplication CreateApp(int node, NodeOptions options, DataDirectory directory)
    {
        NetworkHooks hooks = _calm.Wrap(node, Network.HooksFor(PortOf(node)));
        KernelCatalog kernel = node == FaultyNode ? KernelCatalog.Create("scalar", new KernelFault(OneIn: 1)) : Kernel;
        WebApplication app = NodeApp.Create(options, directory, kernel, Clock, hooks, _calm.FailureClock);
        app.Services.GetRequiredService<ILoggerFactory>().AddProvider(Log.ProviderFor(node, failure =>
        {
            if (_nodes[node] is { Disk.HasPower: true })
            {
                Incidents.Add(node, $"has failed a background check: {failure}");
            }
        }));
        return app;
    }

    private NodeUnderTest NodeAt(int node) => _nodes[node] ?? throw new ObjectDisposedException($"node {node}");

    /// <summary>Sends a request like a well-behaved client: on 503, it retries with the same idempotency key.</summary>
    public async Task<T> RequestAsync<T>(
        HttpMethod method,
        int node,
        string path,
        JsonTypeInfo<T> type,
        string body = "",
        string? key = null,
        CancellationToken token = default)
    {
        key ??= Guid.NewGuid().ToString();
        int failures = Volatile.Read(ref _powerFailures);
        for (int left = 10; ; left--)
        {
            using var request = new HttpRequestMessage(method, Api(node, path));
            request.Headers.Add(ApiHeaders.IdempotencyKey, key);
            request.Content = new StringContent(body);
            using HttpResponseMessage response = await SendAsync(request, token);
            if (failures != Volatile.Read(ref _powerFailures))
            {
                // A crashed node keeps running briefly, but a real one could not have responded.
                throw new HttpRequestException("the power failed before the response arrived");
            }

            if (response.StatusCode != HttpStatusCode.ServiceUnavailable || left == 0)
            {
                return response.IsSuccessStatusCode
                    ? (await response.Content.ReadFromJsonAsync(type, token))!
                    : throw new HttpRequestException($"{await response.Content.ReadAsStringAsync(token)}\n{Describe()}");
            }

            await RealTime.DelayAsync(TimeSpan.FromSeconds(1), token);
        }
    }

    private async Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken token)
    {
        try
        {
            return await Http.SendAsync(request, token);
        }
        catch (SocketException error)
        {
            // HttpClient throws this unwrapped if the connection is closed right after it was established.
            throw new HttpRequestException(error.Message, error);
        }
    }

    /// <summary>
    /// Copies the data directory of a running node. Files go before subdirectories, because the file that records the end of the
    /// log is at the top level. If the journal rolls over meanwhile, it is copied again: the previous segment may already refer
    /// to the new one.
    /// </summary>
    public static void CopyDirectory(string from, string to)
    {
        Directory.CreateDirectory(to);
        string[] files;
        do
        {
            files = Directory.GetFiles(from);
            foreach (string file in files.Where(file => Path.GetFileName(file) != "lock"))
            {
                CopyFile(file, Path.Combine(to, Path.GetFileName(file)));
            }
        }
        while (Path.GetFileName(from) == "journal" && Directory.GetFiles(from).Except(files).Any());

        // Copy the journal before the snapshots, because a new snapshot lets the node delete journal segments.
        foreach (string directory in Directory.GetDirectories(from).Order(StringComparer.Ordinal))
        {
            CopyDirectory(directory, Path.Combine(to, Path.GetFileName(directory)));
        }
    }

    private static void CopyFile(string from, string to)
    {
        for (int left = 1000; ; left--)
        {
            try
            {
                if (Path.GetExtension(from) == ".journal")
                {
                    CopyJournal(from, to);
                }
                else
                {
                    File.Copy(from, to, overwrite: true);
                }

                return;
            }
            catch (FileNotFoundException)
            {
                // The file was deleted after it was listed.
                return;
            }
            catch (IOException) when (left > 0)
            {
                // The node locks some files while it writes them.
                RealTime.Sleep(10);
            }
        }
    }

    /// <summary>Copies a file back to front. The node writes and syncs front to back, so the copy never has a block without its
    /// predecessors, just as after a power failure.</summary>
    private static void CopyJournal(string from, string to)
    {
        const int Page = 4096;
        using SafeFileHandle source = File.OpenHandle(from, share: FileShare.ReadWrite | FileShare.Delete);
        byte[] bytes = new byte[RandomAccess.GetLength(source)];
        for (int at = (bytes.Length - 1) / Page * Page; at >= 0; at -= Page)
        {
            RandomAccess.Read(source, bytes.AsSpan(at, Math.Min(Page, bytes.Length - at)), at);
        }

        File.WriteAllBytes(to, bytes);
    }
}
