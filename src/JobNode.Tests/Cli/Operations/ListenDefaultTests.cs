using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Operations;

/// <summary>Where <c>jobnode serve</c> listens. A row has a command line, and then the API's and the cluster's address.</summary>
public sealed class ListenDefaultTests
{
    private const string Closed = "127.0.0.1:5000 127.0.0.1:5001";
    private const string Open = "0.0.0.0:5000 0.0.0.0:5001";
    private const string Peers = "--peers 10.0.0.1,10.0.0.2,10.0.0.3";
    private const string Tls = "--cluster-ca ca.pem --cluster-cert a.pem --cluster-key a-key.pem";
    private const string Image = "JOBNODE_LISTEN=0.0.0.0:5000 JOBNODE_CLUSTER_LISTEN=0.0.0.0:5001";

    /// <summary>Version 0.28 starts with each of these, at the same addresses. An upgrade must never open a port.</summary>
    [Theory]
    [InlineData("", Closed)]
    [InlineData("--insecure", Closed)]
    [InlineData("JOBNODE_INSECURE=true JOBNODE_PEERS=", Closed)]
    [InlineData("--peers 127.0.0.1,127.0.0.2,127.0.0.3", Closed)]
    [InlineData("--peers 127.0.0.1:5001,127.0.0.1:5011 --insecure", Closed)]
    [InlineData("--peers localhost,[::1]:5011 --insecure", Closed)]
    [InlineData("--peers [::ffff:127.0.0.1] --insecure", Closed)]
    [InlineData($"{Peers} --advertise 10.0.0.1", Closed)]
    [InlineData($"{Peers} --advertise 10.0.0.1 --insecure", Closed)]
    [InlineData($"JOBNODE_ADVERTISE=a {Peers} --insecure", Closed)]
    [InlineData($"{Peers} --advertise 10.0.0.1 --listen 0.0.0.0:5000 --insecure", "0.0.0.0:5000 127.0.0.1:5001")]
    [InlineData($"{Peers} --cluster-listen 0.0.0.0:5001 --insecure", "127.0.0.1:5000 0.0.0.0:5001")]
    [InlineData($"{Peers} --cluster-listen 10.0.0.1:5001 --insecure", "127.0.0.1:5000 10.0.0.1:5001")]
    [InlineData($"{Peers} --cluster-listen [::]:5001 --insecure --compute-only", "127.0.0.1:5000 [::]:5001")]
    [InlineData($"JOBNODE_CLUSTER_LISTEN=0.0.0.0:5001 {Peers} --insecure", "127.0.0.1:5000 0.0.0.0:5001")]
    [InlineData($"{Peers} --cluster-listen 0.0.0.0:5001 {Tls}", "127.0.0.1:5000 0.0.0.0:5001")]
    [InlineData($"{Peers} --listen 0.0.0.0:5000 --cluster-listen 0.0.0.0:5001 --insecure", Open)]
    // The container image alone, Compose, EC2 and Debian's jobnode.env, and the Helm chart.
    [InlineData($"{Image} --insecure --cluster-listen 127.0.0.1:5001", "0.0.0.0:5000 127.0.0.1:5001")]
    [InlineData($"{Image} JOBNODE_PEERS=a,b,c JOBNODE_ADVERTISE=a JOBNODE_INSECURE=true", Open)]
    [InlineData($"{Image} JOBNODE_PEERS=10.0.0.1,10.0.0.2 JOBNODE_ADVERTISE=10.0.0.1:5001 JOBNODE_INSECURE=true", Open)]
    [InlineData($"{Image} JOBNODE_PEERS=10.0.0.1,10.0.0.2 JOBNODE_ADVERTISE=10.0.0.1 {Tls} --api-token-file tokens", Open)]
    [InlineData(
        $"JOBNODE_LISTEN=*:5000 JOBNODE_CLUSTER_LISTEN=*:5001 JOBNODE_PEERS=j-0.j.default.svc,j-1.j.default.svc "
        + $"JOBNODE_ADVERTISE=[10.0.0.1] {Tls} --api-token-file tokens",
        "*:5000 *:5001")]
    public async Task A_line_that_has_always_started_listens_where_it_did(string line, string addresses) =>
        Assert.Equal(addresses, AddressesOf(await ServeAsync(line)));

    /// <summary>Version 0.28 refuses each of these.</summary>
    [Theory]
    [InlineData($"{Peers} --insecure", Open)]
    [InlineData("JOBNODE_PEERS=10.0.0.1,10.0.0.2,10.0.0.3 JOBNODE_INSECURE=true", Open)]
    [InlineData("--insecure --peers a b c", Open)]
    [InlineData("--peers a.example.org,b.example.org --insecure", Open)]
    [InlineData("--peers fd00::1,[fd00::2]:5001 --insecure", Open)]
    [InlineData("--peers 127.0.0.1,10.0.0.2 --insecure", Open)]
    [InlineData("--peers 10.0.0.2 --insecure --compute-only", Open)]
    [InlineData($"{Peers} --insecure --join-token-file secret --api-token-file tokens", Open)]
    [InlineData("--peers 10.0.0.1:7001,10.0.0.2:7001 --insecure", "0.0.0.0:5000 0.0.0.0:7001")]
    [InlineData($"{Peers} --insecure --listen 127.0.0.1:5000", "127.0.0.1:5000 0.0.0.0:5001")]
    [InlineData($"JOBNODE_LISTEN=10.0.0.1:8000 {Peers} --insecure", "10.0.0.1:8000 0.0.0.0:5001")]
    public async Task Insecure_with_remote_peers_opens_the_ports_that_no_flag_has_set(string line, string addresses) =>
        Assert.Equal(addresses, AddressesOf(await ServeAsync(line)));

    /// <summary>Version 0.28 refuses these too.</summary>
    [Theory]
    [InlineData(Peers, $"run 'jobnode serve {Peers} --insecure'. For TLS and tokens instead, omit --peers: run 'jobnode init")]
    [InlineData($"{Peers} --insecure=no", $"run 'jobnode serve {Peers} --insecure'")]
    [InlineData("JOBNODE_PEERS=a,b,c", "run 'jobnode serve --insecure'")]
    [InlineData($"{Peers} --cluster-listen 0.0.0.0:5001", "0.0.0.0:5001 --listen 0.0.0.0:5000 --insecure'")]
    [InlineData($"{Peers} --cluster-listen 127.0.0.1:5001", "also add --insecure. For TLS")]
    [InlineData($"{Peers} --cluster-listen 127.0.0.1:5001 --insecure", "Use --cluster-listen 0.0.0.0:5001, and --listen 0.0")]
    [InlineData($"JOBNODE_CLUSTER_LISTEN=localhost:5001 {Peers} --insecure", "cannot reach --cluster-listen localhost:5001")]
    [InlineData($"{Peers} {Tls}", "and --listen 0.0.0.0:5000 for clients on other machines")]
    [InlineData($"{Peers} --insecure --api-token-file tokens", "Add --join-token-file")]
    [InlineData("--peers 10.0.0.1:7001,10.0.0.2:7002 --insecure", "0.0.0.0:PORT with this node's port")]
    [InlineData("--peers 10.0.0.1:5000,10.0.0.2:5000 --insecure", "--peers has the API's port 5000")]
    public async Task Any_other_line_with_remote_peers_is_refused_with_the_remedy(string line, string remedy)
    {
        CliRun run = await ServeAsync(line);

        Assert.Equal((2, null), (run.Code, run.Served));
        Assert.Contains(remedy, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("--peers a b:5001 --data-dir /nowhere/b --compute-only --zone=--threads --threads 3")]
    [InlineData(
        "--peers a,b --data-dir /nowhere/b --compute-only=yes --zone=--threads --threads 3 --cluster-listen 0.0.0.0:5001")]
    public async Task The_advised_command_starts_the_same_node_with_an_open_api(string line)
    {
        string advised = (await ServeAsync(line)).Errors.Split("run 'jobnode ")[1].Split('\'')[0];

        CliRun run = await CliRun.OfAsync(advised);

        Assert.Equal(Open, AddressesOf(run));
        Assert.Equal(["a:5001", "b:5001"], run.Served!.Peers.Select(peer => $"{peer}"));
        Assert.Equal(
            (Path.GetFullPath("/nowhere/b"), true, "--threads", 3),
            (run.Served.DataDirectory, run.Served.ComputeOnly, run.Served.Zone, run.Served.Threads));
    }

    /// <summary>Version 0.28 does the same. Null means that the line is refused.</summary>
    [Theory]
    [InlineData("", "", Open)]
    [InlineData("", $"{Peers} --insecure", Open)]
    [InlineData("--listen 127.0.0.1:5000", $"{Peers} --insecure", "127.0.0.1:5000 0.0.0.0:5001")]
    [InlineData("--listen 127.0.0.1:5000 --cluster-listen 127.0.0.1:5001", "--insecure", Closed)]
    [InlineData("--listen 127.0.0.1:5000 --cluster-listen 127.0.0.1:5001", $"{Peers} --insecure", null)]
    public async Task An_enrolled_node_keeps_its_recorded_addresses(string init, string line, string? addresses)
    {
        using var parent = TempPath.CreateDirectory();
        (string, string) data = ("JOBNODE_DATA_DIR", Path.Combine(parent.FullName, "data"));
        Assert.Equal(0, (await CliRun.OfAsync($"init {init}", data)).Code);

        CliRun run = await CliRun.OfAsync($"serve {line}", data);

        Assert.Equal(addresses, run.Code == 2 ? null : AddressesOf(run));
    }

    private static Task<CliRun> ServeAsync(string line)
    {
        string[] words = line.Split(' ', StringSplitOptions.RemoveEmptyEntries);
        (string, string)[] variables =
            [.. words.TakeWhile(word => word[0] != '-').Select(word => word.Split('=')).Select(parts => (parts[0], parts[1]))];
        return CliRun.OfAsync(["serve", .. words[variables.Length..]], variables);
    }

    private static string AddressesOf(CliRun run) =>
        run.Served is { } options ? $"{options.Listen} {options.ClusterListen}" : run.Errors;
}
