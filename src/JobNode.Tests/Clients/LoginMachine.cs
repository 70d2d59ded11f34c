using System.Collections.Concurrent;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using JobNode.Api;
using JobNode.Cli.Enrollment;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Platform;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Shell = JobNode.Tests.Support.Shell;

namespace JobNode.Tests.Clients;

/// <summary>A user's machine and the servers around it, for a row of <see cref="LoginScenarios"/>.</summary>
/// <remarks>
/// The servers "a" and "b" may vote, "worker" is compute-only, "foreign" has another CA, "open" and "open2" have no TLS, and
/// "dead" does not run. No certificate names its server's address, as behind NAT. A token is named after its place.
/// <code>
/// login, via, saved      the user's login, its own addresses, and its addresses afterwards
/// old, saved-via         the login is from 0.26; its own addresses afterwards
/// data, cwd, record      the node in JOBNODE_DATA_DIR, in ./jobnode-data, or in a recorded directory
/// b@a                    the node b, which has listened where a does now; its token is "stale"
/// emptied, shared-home   the recorded directory is empty; the record is another machine's
/// deleted, damaged       a recorded node without its directory; one with an empty CA
/// unmounted              the records name a disk that is not mounted
/// planted                a folder that belongs to another user
/// node, token, ca        JOBNODE_NODE, JOBNODE_TOKEN and JOBNODE_CA
/// default                the server at the default address
/// voters, compute-only   what a status lists
/// https-only, guarded    servers that refuse plain HTTP in words; those that ask for a token
/// late, crash            a server that drops its first connection; one that drops all requests after its first
/// </code>
/// </remarks>
internal sealed class LoginMachine(string description) : IAsyncDisposable
{
    private static readonly string[] Servers = ["a", "b", "worker", "foreign", "open", "open2"];
    private static readonly X509Certificate2 Ca = CreateCa();

    private readonly Dictionary<string, string[]> _words =
        description.Split(' ').Select(word => word.Split('=')).ToDictionary(parts => parts[0], parts => parts[^1].Split(','));

    private readonly TempPath _root = TempPath.CreateDirectory();
    private readonly Dictionary<string, int> _ports = new() { ["dead"] = FreePorts.Take(1)[0] };
    private readonly Dictionary<string, string> _certificates = [];
    private readonly Dictionary<string, string> _variables = [];
    private readonly List<WebApplication> _running = [];
    private readonly ConcurrentQueue<string> _heard = [];

    public string Heard => string.Join(' ', _heard.Distinct().Order(StringComparer.Ordinal));

    private SavedLogin Login => SavedLogin.OfUser(_variables.GetValueOrDefault)!;

    private (string, string)[] Variables => [.. _variables.Select(pair => (pair.Key, pair.Value))];

    private StateFolders Folders => new()
    {
        Home = PathOf("state/jobnode"),
        TrustedUsers = [UserFiles.CurrentUser],
        MachineId = StateFolders.OfProcess().MachineId,
        DefaultData = PathOf("jobnode-data"),
        DefaultNode = AddressOf(Read("default").FirstOrDefault("dead")),
    };

    public async Task SetUpAsync()
    {
        IEnumerable<string> mentioned = _words.Values.SelectMany(values => values).SelectMany(value => value.Split('@'));
        foreach (string server in Servers.Intersect(mentioned))
        {
            await StartAsync(server);
        }

        SetVariables();
        await File.WriteAllTextAsync(PathOf("ca.pem"), Ca.ExportCertificatePem());
        if (_words.ContainsKey("login"))
        {
            string client = _words.ContainsKey("old") ? "" : "ana (pull)";
            new LoginFiles(Ca.ExportCertificatePem(), "login", client, "", AddressesOf("login"), AddressesOf("via"))
                .Replace(Login);
        }

        Array.ForEach(Read("data"), server => WriteNode(PathOf("data"), server, "data"));
        Array.ForEach(Read("cwd"), server => WriteNode(Folders.DefaultData!, server, "cwd"));
        Array.ForEach(Read("record"), WriteRecord);
        foreach (string folder in Read("planted"))
        {
            Needs.Root();
            new FileOwner(54321, 54321).ChownTree(PathOf(folder));
        }
    }

    public void AssertSavedNodes()
    {
        if (_words.ContainsKey("saved"))
        {
            Assert.Equal(AddressesOf("saved"), Login.ReadNodes());
        }

        if (_words.TryGetValue("saved-via", out string[]? via))
        {
            string saved = File.ReadAllText(Path.Combine(Login.Root, SavedLogin.ViaFile));
            Assert.Equal(via.Where(_ports.ContainsKey).Select(AddressOf), NodeAddress.Split(saved));
        }
    }

    public async Task<string> RunCliAsync()
    {
        CliRun run = await CliRun.OnAsync(Folders, "batches --json", Variables);
        return run.Code == 0 ? run.Errors : $"error: {run.Errors}";
    }

    public async Task<string> RunDotNetAsync()
    {
        var said = new ConcurrentQueue<string>();
        var options = new JobNodeClientOptions { OnWarning = said.Enqueue, TimeProvider = new LenientClock() };
        try
        {
            using var connection = new Connection(new OptionsParser(_variables.GetValueOrDefault, Folders).Parse(options));
            await connection.ConnectAsync(CancellationToken.None);
            await connection.SendAsync(Request.Get("/caller"), Responses.ReadTextAsync, CancellationToken.None);
        }
        catch (JobNodeException failure)
        {
            said.Enqueue($"error: {failure.Message}");
        }

        return string.Join('\n', said);
    }

    public Task<string> RunPythonAsync() => RunProgramAsync("python/jobnode.py", """
        python3 -c '
        import jobnode
        try:
            jobnode.Cluster(retry_timeout=0.01).client_name()
        except OSError as error:
            print("error:", error)'
        """);

    public Task<string> RunJavaScriptAsync() => RunProgramAsync("javascript/jobnode.mjs", $$"""
        {{ClientProgram.RunJavaScript}} '
        import { Cluster } from "./jobnode.mjs";
        await new Cluster(undefined, { retryTimeout: 0.01 }).clientName()
          .catch(error => console.log("error:", error.message, error.cause?.code));'
        """);

    public async ValueTask DisposeAsync()
    {
        foreach (WebApplication server in _running)
        {
            await server.DisposeAsync();
        }

        _root.Dispose();
    }

    private static X509Certificate2 CreateCa()
    {
        using ECDsa key = Authority.CreateKey();
        return Authority.Create(key, DateTimeOffset.UtcNow, days: 9);
    }

    /// <summary>Runs a copy of a library that has this machine's defaults. Of a failure, only the error counts.</summary>
    private async Task<string> RunProgramAsync(string library, string program)
    {
        string source = await File.ReadAllTextAsync(Repository.PathOf($"clients/{library}"));
        source = source.Replace(NodeAddress.Default, Folders.DefaultNode).Replace("/var/lib/", PathOf("lib/"));
        await File.WriteAllTextAsync(PathOf(Path.GetFileName(library)), source);
        Shell run = await Shell.TryAsync($"cd {_root}\n{program}", Variables);
        Assert.True(run.Code == 0, run.Output);

        // With so short a retry timeout, a library takes a failover for an outage.
        string[] lines =
            [.. run.Output.Split('\n').Where(line => !line.Contains("Retrying.") && !line.Contains("answers again"))];
        return Array.Find(lines, line => line.StartsWith("error:", StringComparison.Ordinal)) ?? string.Join('\n', lines);
    }

    private string[] Read(string word) => _words.GetValueOrDefault(word, []);

    private string PathOf(string name) => Path.Combine(_root, name);

    private string[] AddressesOf(string word) => Array.ConvertAll(Read(word), AddressOf);

    private string AddressOf(string server) => server.Split(':', '/') switch
    {
        ["http", .., var name] => $"http://{AddressOf(name)}",
        [var host, var name] => $"{host}:{_ports[name]}",
        _ => $"127.0.0.1:{_ports[server]}",
    };

    private void SetVariables()
    {
        _variables["XDG_CONFIG_HOME"] = PathOf("config");
        _variables["XDG_STATE_HOME"] = PathOf("state");
        _variables["JOBNODE_NODE"] = string.Join(',', AddressesOf("node"));
        _variables["JOBNODE_TOKEN"] = Read("token").FirstOrDefault("").Replace("token", "variable");
        _variables["JOBNODE_CA"] = _words.ContainsKey("ca") ? PathOf("ca.pem") : "";
        _variables["JOBNODE_DATA_DIR"] = _words.ContainsKey("data") ? PathOf("data") : "";
    }

    private void WriteNode(string directory, string server, string token)
    {
        if (server != "none")
        {
            string[] parts = server.Split('@');
            SavedLogin login = SavedLogin.OfNode(directory);
            new LoginFiles(Ca.ExportCertificatePem(), parts.Length > 1 ? "stale" : token, "", "", [AddressOf(parts[^1])], [])
                .Replace(login);
            File.WriteAllText(Path.Combine(login.Root, SavedLogin.CertificateFile), _certificates[parts[0]]);
        }
    }

    private void WriteRecord(string server)
    {
        string directory = PathOf($"data of {server}");
        WriteNode(directory, server, "record");
        var listen = new HostPort("0.0.0.0", _ports[server.Split('@')[^1]]);
        string machine = _words.ContainsKey("shared-home") ? "another" : Folders.MachineId;
        string mount = _words.ContainsKey("unmounted") ? _root : MachineRecord.MountOf(directory);
        string cluster = SavedLogin.OfNode(directory).ReadCluster();
        var record = new MachineRecord(directory, cluster, server == "worker", listen, listen, machine, mount);
        int index = Array.IndexOf(Read("record"), server);
        string path = $"{Directory.CreateDirectory(Folders.Home!).FullName}/node-{listen.Port}-{index:d8}";
        File.WriteAllText(path, record.Text);
        File.SetLastWriteTimeUtc(path, DateTime.UnixEpoch.AddDays(index));
        if (_words.ContainsKey("emptied"))
        {
            Directory.Delete(SavedLogin.OfNode(directory).Root, recursive: true);
        }
        else if (Read("deleted").Contains(server))
        {
            Directory.Delete(directory, recursive: true);
        }
        else if (Read("damaged").Contains(server))
        {
            File.WriteAllText(SavedLogin.OfNode(directory).CaPath, "");
        }
    }

    private async Task StartAsync(string server)
    {
        using ECDsa key = Authority.CreateKey();
        _certificates[server] = NodeIdentity.Create(isComputeOnly: server == "worker")
            .Issue(server == "foreign" ? CreateCa() : Ca, key, ["private.invalid"], DateTimeOffset.UtcNow);
        int toDrop = Read("late").Contains(server) ? 1 : 0;
        _running.Add(await LocalServer.StartAsync(app => app.Run(http => AnswerAsync(server, http)), listen: Listen));
        _ports[server] = new Uri(_running[^1].Urls.Single()).Port;

        void Listen(ListenOptions port)
        {
            port.Use(next => connection => Interlocked.Exchange(ref toDrop, 0) == 1 ? Task.CompletedTask : next(connection));
            if (!server.StartsWith("open", StringComparison.Ordinal))
            {
                var certificate = X509Certificate2.CreateFromPem(_certificates[server], key.ExportPkcs8PrivateKeyPem());
                port.UseHttps(Crypto.PrepareForTls(certificate));
            }
        }
    }

    private Task AnswerAsync(string server, HttpContext http)
    {
        if (Read("crash").Contains(server) && !_heard.IsEmpty)
        {
            http.Abort();
            return Task.CompletedTask;
        }

        string token = $"{http.Request.Headers.Authorization}".Replace("Bearer ", "");
        if (http.Request.Path != "/livez" || token.Length > 0)
        {
            _heard.Enqueue($"{server}:{token}");
        }

        if (Read("https-only").Contains(server))
        {
            http.Response.StatusCode = StatusCodes.Status400BadRequest;
            return http.Response.WriteAsync(FakeNode.ProblemOf("https-required", 400).Replace("Detail.", "Use HTTPS."));
        }

        if (Read("guarded").Contains(server) && http.Request.Path != "/livez" && token.Length == 0)
        {
            http.Response.StatusCode = StatusCodes.Status401Unauthorized;
            return http.Response.WriteAsync(FakeNode.ProblemOf("token-needed", 401));
        }

        MemberStatus[] nodes =
        [
            .. AddressesOf("voters").DefaultIfEmpty(AddressOf(server)).Select(address => TestStatus.Node(address)),
            .. AddressesOf("compute-only").Select(address => TestStatus.Node(address, "worker") with { ComputeOnly = true }),
        ];
        return http.Request.Path == "/status"
            ? http.Response.WriteAsJsonAsync(TestStatus.StatusOf(nodes), ApiJson.Default.ClusterStatus)
            : http.Response.WriteAsync("""{"name":"ana","may":[],"batches":[],"jobs":[]}""");
    }
}
