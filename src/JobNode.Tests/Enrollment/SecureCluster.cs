using System.Security.Cryptography.X509Certificates;
using System.Text.Json.Nodes;
using JobNode.Client.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Enrollment;

/// <summary>A cluster in this process whose nodes are set up by the CLI, and a laptop that may log in to it.</summary>
internal sealed class SecureCluster(int nodes) : IAsyncDisposable
{
    private readonly TempPath _home = TempPath.CreateDirectory();

    public ClusterUnderTest Nodes { get; } = new(nodes, adapt: (options, _) => options with { Peers = [] });

    public string NodeInvitation { get; private set; } = "";

    public string ClientInvitation { get; private set; } = "";

    /// <summary>The laptop's configuration directory.</summary>
    public string Home => _home.FullName;

    public string LoginFolder => Path.Combine(Home, "jobnode", "login");

    /// <summary>Founds the cluster, joins the first nodes to it, and logs the laptop in.</summary>
    public static async Task<SecureCluster> StartAsync(int voters, int spares = 0)
    {
        var cluster = new SecureCluster(voters + spares);
        await cluster.InitAsync();
        await cluster.ServeAsync(0);
        for (int node = 1; node < voters; node++)
        {
            Succeed(await cluster.JoinAsync(node, cluster.NodeInvitation));
            await cluster.ServeAsync(node);
        }

        await cluster.Nodes.UntilVotersAsync([.. Enumerable.Range(0, voters)]);
        await cluster.SucceedAsync($"login {cluster.ClientInvitation}");
        return cluster;
    }

    public static string Succeed(CliRun run)
    {
        Assert.True(run.Code == 0, run.Errors);
        return run.Output.Trim();
    }

    public string ApiOf(int node) => $"{Nodes.OptionsOf(node).Listen}";

    public string DataOf(int node) => Nodes.OptionsOf(node).DataDirectory;

    public StateFolders MachineOf(int node) =>
        new() { Machine = Directory.CreateDirectory(Path.Combine(_home, $"machine-{node}")).FullName };

    public NodeCredentials CredentialsOf(int node) => NodeCredentials.Find(DataOf(node))!;

    public X509Certificate2 CertificateOf(int node) => CredentialsOf(node).ReadCertificate();

    public async Task InitAsync(int node = 0)
    {
        JsonNode printed = JsonNode.Parse(Succeed(await CliRun.OnAsync(MachineOf(node), $"init --json {FlagsOf(node)}")))!;
        NodeInvitation = $"{printed["node"]}";
        ClientInvitation = $"{printed["client"]}";
    }

    public Task<CliRun> JoinAsync(int node, string invitation, string flags = "") =>
        CliRun.OnAsync(MachineOf(node), $"join {invitation} {FlagsOf(node)} {flags}");

    /// <summary>Starts a node with what <c>jobnode serve</c> reads from its data directory.</summary>
    public async Task ServeAsync(int node, string flags = "")
    {
        CliRun run = await CliRun.OnAsync(MachineOf(node), $"serve --data-dir {DataOf(node)} --threads 1 {flags}");
        Succeed(run);
        Nodes.Change(node, _ => run.Served! with { OwnsProcess = false });
        await Nodes.StartAsync(node);
    }

    /// <summary>Runs a command on the laptop.</summary>
    public Task<CliRun> RunAsync(string line, params (string, string)[] variables) =>
        CliRun.OfAsync(line, [("XDG_CONFIG_HOME", Home), .. variables]);

    public async Task<string> SucceedAsync(string line) => Succeed(await RunAsync(line));

    /// <summary>Runs a command on a node's machine.</summary>
    public Task<CliRun> RunOnAsync(int node, string line) => CliRun.OfAsync(line, ("JOBNODE_DATA_DIR", DataOf(node)));

    /// <summary>Repeats a command on the laptop until it prints a text.</summary>
    public async Task UntilPrintedAsync(string line, string text)
    {
        CliRun? run = null;
        await Wait.UntilAsync(
            async () => (run = await RunAsync(line)).Output.Contains(text, StringComparison.Ordinal),
            () => $"'{line}' prints '{text}': {run?.Output}{run?.Errors}");
    }

    public async ValueTask DisposeAsync()
    {
        await Nodes.DisposeAsync();
        _home.Dispose();
    }

    private string FlagsOf(int node)
    {
        NodeOptions options = Nodes.OptionsOf(node);
        return $"--data-dir {options.DataDirectory} --listen {options.Listen} --cluster-listen {options.ClusterListen}";
    }
}
