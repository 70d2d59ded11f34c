using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using JobNode.Cli;
using JobNode.Cli.Enrollment;
using JobNode.Harness;
using JobNode.Security.Enrollment;

namespace JobNode.Tests.Mistakes;

/// <summary>A machine as its operator sees it: a process, flags, a directory and HTTP.</summary>
internal sealed class Node(string binary, string home, bool hasSmallLog, int iterations) : IDisposable
{
    /// <summary>Without a leader, a node holds a request for ten seconds.</summary>
    private static readonly TimeSpan RequestTimeout = TimeSpan.FromSeconds(30);

    /// <summary>A probe that gives up too early can only miss a fault.</summary>
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(1);

    private readonly int[] _ports = FreePorts.Take(2);
    private ServerProcess? _process;
    private HttpClient _http = new();

    /// <summary>Where the output of the last command begins in the log.</summary>
    private int _outputStart;

    public string Data => Path.Combine(home, "data");

    public string Address => $"127.0.0.1:{_ports[1]}";

    /// <summary>Another spelling of <see cref="Address"/>.</summary>
    public string Alias => $"localhost:{_ports[1]}";

    /// <summary>The --peers of the next start; if empty, the flag is left out.</summary>
    public string[] Peers { get; set; } = [];

    private string Api => $"127.0.0.1:{_ports[0]}";

    private string[] ListenFlags => ["--listen", Api, "--cluster-listen", Address];

    private string Log => _process is null ? "" : File.ReadAllText(_process.LogPath);

    public void Start()
    {
        LogIn();
        string[] peers = Peers.Length > 0 ? ["--peers", string.Join(',', Peers)] : [];

        // Choosing a hash kernel would double the CPU time of a start.
        Launch(["serve", .. ListenFlags, "--threads", "0", "--isa", "scalar", .. peers]);
    }

    public Task InitAsync() => RunAsync(["init", .. ListenFlags]);

    public async Task JoinAsync(Node member)
    {
        JsonNode created = await Checker.RetryAsync(
            $"{member} gives no invitation.",
            () => member.TryReadAsync(HttpMethod.Post, "/invitations?kind=node", RequestTimeout));

        // An operator repeats a command that has timed out, as it may beside dozens of starting nodes.
        ServerProcess join = await Checker.RetryAsync($"'jobnode join' on {this} gets no answer.", async () =>
        {
            ServerProcess attempt = Launch(["join", $"{created["invitation"]}", .. ListenFlags]);
            await attempt.WaitForExitAsync();
            return attempt.ExitCode == ExitCode.Unreachable ? null : attempt;
        });
        Assert.True(join.ExitCode == 0, $"'jobnode join' failed on {this}: {Log[_outputStart..]}");
    }

    public void Kill() => _process?.Kill(entireProcessTree: false);

    /// <summary>Runs a command on the stopped node's directory. It must succeed.</summary>
    public async Task RunAsync(params string[] command)
    {
        ServerProcess process = Launch(command);
        await process.WaitForExitAsync();
        Assert.True(process.ExitCode == 0, $"'jobnode {command[0]}' failed on {this}: {Log[_outputStart..]}");
    }

    public async Task<NodeView> ObserveAsync()
    {
        if (_process is null)
        {
            return new NodeView(this, NodeState.Silent, "It was never started.");
        }

        if (_process.ExitCode is { } code)
        {
            return new NodeView(this, NodeState.Exited, Log[_outputStart..].Trim()) { ExitCode = code };
        }

        (HttpStatusCode? ready, byte[] reason) = await SendAsync(HttpMethod.Get, "/readyz", RequestTimeout);
        if (ready is not (HttpStatusCode.OK or HttpStatusCode.ServiceUnavailable)
            || await TryReadAsync(HttpMethod.Get, "/status", RequestTimeout) is not { } status)
        {
            return new NodeView(this, NodeState.Silent, $"/readyz: {ready} {Encoding.UTF8.GetString(reason)}");
        }

        return ready == HttpStatusCode.OK
            ? new NodeView(this, NodeState.Ready, "") { Status = status }
            : new NodeView(this, NodeState.NotReady, $"{JsonNode.Parse(reason)?["detail"]}") { Status = status };
    }

    /// <summary>Returns the job's ID, or null. The name is also the idempotency key, so this is safe to repeat.</summary>
    public async Task<string?> TryEnqueueAsync(string name)
    {
        string path = $"/enqueue?iterations={iterations}&name={name}";
        JsonNode? job = await TryReadAsync(HttpMethod.Put, path, RequestTimeout, key: name);
        return (string?)job?["id"];
    }

    public async Task<bool> AcceptsJobAsync() =>
        await TryReadAsync(HttpMethod.Put, $"/enqueue?iterations={iterations}", ProbeTimeout) is not null;

    /// <summary>Returns the IDs of all jobs, or null.</summary>
    public async Task<HashSet<string>?> TryListAsync()
    {
        HashSet<string> ids = [];
        string query = "";
        while (await TryReadAsync(HttpMethod.Get, $"/jobs?limit=1000{query}", RequestTimeout) is { } page)
        {
            ids.UnionWith(page["jobs"]!.AsArray().Select(job => $"{job!["id"]}"));
            if (page["nextCursor"] is not { } cursor)
            {
                return ids;
            }

            query = $"&cursor={cursor}";
        }

        return null;
    }

    public async Task<byte[]?> TryBackUpAsync() =>
        await SendAsync(HttpMethod.Get, "/backup", RequestTimeout) is (HttpStatusCode.OK, var backup) ? backup : null;

    /// <summary>Its addresses, its files and all that it has printed.</summary>
    public string Describe() =>
        $"\n=== {this}: API {Api}, cluster {Address}\nfiles: {string.Join(", ", DiskImage.Read(Data).Paths)}\n{Log}";

    public override string ToString() => Path.GetFileName(home);

    public void Dispose()
    {
        Kill();
        _http.Dispose();
    }

    /// <summary>Takes the CA and the token with which the node will start. A mistake may delete their files later.</summary>
    private void LogIn()
    {
        var handler = new SocketsHttpHandler { UseProxy = false };
        _http.Dispose();
        _http = new HttpClient(handler) { BaseAddress = new Uri($"http://{Api}") };
        if (NodeCredentials.Find(Data) is { } credentials)
        {
            handler.SslOptions = Inviter.TrustVotersOf(credentials.ReadCa());
            _http.BaseAddress = new Uri($"https://{Api}");
            _http.DefaultRequestHeaders.Authorization = new("Bearer", credentials.ReadLocalToken());
        }
    }

    private ServerProcess Launch(string[] command)
    {
        Directory.CreateDirectory(home);
        string log = Path.Combine(home, "output.log");
        File.AppendAllText(log, $"--- {TimeProvider.System.GetUtcNow():HH:mm:ss.f} jobnode {string.Join(' ', command)}\n");
        _outputStart = File.ReadAllText(log).Length;
        Dictionary<string, string> variables = hasSmallLog ? new() { ["JOBNODE_TEST_SMALL_LOG"] = "1" } : [];
        variables["XDG_STATE_HOME"] = Path.Combine(home, "state");
        variables["XDG_CONFIG_HOME"] = Path.Combine(home, "config");
        _process = new ServerProcess(home, [binary, .. command, "--data-dir", Data], variables);
        return _process;
    }

    private async Task<JsonNode?> TryReadAsync(HttpMethod method, string path, TimeSpan timeout, string? key = null) =>
        await SendAsync(method, path, timeout, key) is (HttpStatusCode.OK, var body) ? JsonNode.Parse(body) : null;

    /// <summary>The status is null if there was no response.</summary>
    private async Task<(HttpStatusCode? Status, byte[] Body)> SendAsync(
        HttpMethod method, string path, TimeSpan timeout, string? key = null)
    {
        using var deadline = new CancellationTokenSource(timeout);
        using var request = new HttpRequestMessage(method, path);
        request.Content = method == HttpMethod.Put ? new ByteArrayContent("data"u8.ToArray()) : null;
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        try
        {
            using HttpResponseMessage response = await _http.SendAsync(request, deadline.Token);
            return (response.StatusCode, await response.Content.ReadAsByteArrayAsync(deadline.Token));
        }
        catch (Exception error) when (error is HttpRequestException or OperationCanceledException)
        {
            return (null, []);
        }
    }
}
