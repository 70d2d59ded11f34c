using System.Text;
using JobNode.Client.Settings;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Deploy;

/// <summary>Tests the command of the package's backup service. <c>make machines</c> runs the service itself.</summary>
public sealed class BackupServiceTests : IDisposable
{
    private const string AdminToken = "0123456789abcdef-admin";

    private readonly TempPath _backups = TempPath.CreateDirectory();

    [Theory]
    [InlineData("127.0.0.1:PORT")]
    [InlineData("[::]:PORT")]
    [InlineData("http://0.0.0.0:PORT/  # for everybody")]
    public async Task The_node_is_called_at_the_address_where_it_listens(string listen)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.BackupOf("jobs"));
        listen = listen.Replace("PORT", node.Address.Split(':')[1]);

        CliRun run = await RunAsync(("JOBNODE_LISTEN", listen), ("JOBNODE_INSECURE", "a mistake elsewhere"));

        Assert.Equal((0, ""), (run.Code, run.Errors));
        Assert.Single(BackupDirectory.List(_backups));
    }

    [Fact]
    public async Task A_node_with_its_own_CA_is_called_as_its_settings_say_unless_the_service_overrides_them()
    {
        using var files = new CertificateFolder();
        using var otherFiles = new CertificateFolder("other CA");
        TlsFiles tls = files.Make("a");
        string tokens = files.PathOf("tokens");
        await File.WriteAllLinesAsync(
            tokens, ["#0123456789abcdef admin", "0123456789abcdef-pull pull", $"{AdminToken} pull; Admin me"], Encoding.Unicode);
        await File.WriteAllTextAsync(files.PathOf("wrong"), "0123456789abcdef-pull");
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { ApiTls = tls with { Ca = null }, ApiTokenFile = tokens });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        HostPort listen = cluster.OptionsOf(0).Listen;
        (string, string)[] settings =
        [
            ("JOBNODE_LISTEN", $"0.0.0.0:{listen.Port}"), ("JOBNODE_API_CERT", tls.Certificate), ("JOBNODE_CLUSTER_CA", tls.Ca!),
            ("JOBNODE_API_TOKEN_FILE", $"{tokens} # by Ansible"),
        ];

        Assert.Equal(0, (await RunAsync(settings)).Code);
        Assert.NotEqual(0, (await RunAsync([.. settings, ("JOBNODE_CA", otherFiles.PathOf("ca.pem"))])).Code);
        Assert.NotEqual(0, (await RunAsync([.. settings, ("JOBNODE_CA", "")])).Code);
        Assert.NotEqual(0, (await RunAsync([.. settings, ("JOBNODE_TOKEN_FILE", files.PathOf("wrong"))])).Code);
        Assert.Contains("127.0.0.1:1", (await RunAsync([.. settings, ("JOBNODE_NODE", "127.0.0.1:1")])).Errors);
    }

    [Fact]
    public async Task The_nodes_variables_are_read_only_with_the_flag()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.BackupOf("jobs"));
        (string, string)[] variables = [("JOBNODE_NODE", node.Address), ("JOBNODE_LISTEN", "5000")];

        Assert.Equal(0, (await CliRun.OfAsync($"backup {_backups} --keep 1", variables)).Code);
        Assert.Contains("Invalid value '5000' for --listen", (await RunAsync(variables)).Errors);
        Assert.Contains("JOBNODE_DATA_DIR is not set", (await CliRun.OfAsync($"backup {_backups} --local-node")).Errors);
    }

    [Fact]
    [SystemTest("ip", "unshare")]
    public async Task Backups_make_way_for_the_node_and_for_the_next_backup()
    {
        const string Script = """
            service=$PWD/deploy/systemd/backup.sh
            HOME=$(mktemp -d) && cd && trap 'kill $(jobs -p) || true; wait; umount disk small inodes; rm -r "$HOME"' EXIT
            mkdir disk small inodes
            mount -t tmpfs -o size=24m none disk
            mount -t tmpfs -o size=8m none small
            mount -t tmpfs -o size=24m,nr_inodes=7 none inodes
            ip link set lo up
            export PATH=${JOBNODE%/*}:$PATH JOBNODE_DATA_DIR=$HOME/disk/data JOBNODE_MIN_FREE_DISK=4MiB BACKUP_KEEP=24
            jobnode serve --threads 0 >log 2>&1 &
            curl -fs --noproxy '*' --retry 60 --retry-delay 1 --retry-all-errors -o /dev/null 127.0.0.1:5000/readyz
            printf '{"text":"a","iterations":1,"name":"%0200d"}\n' $(seq 3000) |
                curl -fs --noproxy '*' -T - -X POST -o /dev/null 127.0.0.1:5000/jobs
            jobnode backup first >/dev/null
            fill() { for day in $(seq 10 30); do cp first "$1/jobnode-200001${day}T000000Z.backup" 2>/dev/null || break; done; }
            say() { echo "== $1"; "${@:2}" || echo "exit code $?"; echo "$(ls "$BACKUP_DIR" | wc -l) left"; }

            export BACKUP_DIR=$HOME/small && fill small && head -c 8m /dev/zero >>small/other 2>/dev/null || true
            say "another disk is full" bash "$service"
            BACKUP_KEEP=2 say "fewer are wanted" bash "$service"
            export BACKUP_DIR=$HOME/disk/backups && mkdir disk/backups && fill disk/backups
            say "the node's disk is full" bash "$service"
            sleep 1
            JOBNODE_MIN_FREE_DISK=1GiB say "another cause" bash "$service"
            export BACKUP_DIR=$HOME/inodes && fill inodes
            BACKUP_KEEP=2 say "not even an empty file fits, as on a full XFS" bash "$service"
            """;
        Needs.Namespaces("--net", "--mount");

        Shell run = await Shell.TryAsync(
            "unshare --net --mount bash -euc \"$SCRIPT\"", ("SCRIPT", Script), ("JOBNODE", Needs.QuickBuild()));

        string[] steps = run.Output.Split("== ")[1..];
        Assert.True(steps.Length == 5, run.Output);
        Assert.Matches(@"its disk is full\. Free some space.*\nexit code 1\n", steps[0]);
        Assert.Matches(@"\nSaved .*\n3 left", steps[1]);
        Assert.Matches(@"(?s)kept \d+ instead of 24 backups.*BACKUP_DIR", steps[2]);
        Assert.DoesNotMatch("exit code|lacks", steps[2]);
        Assert.Matches(@"\nSaved .*\n.* lacks \d+ MiB.*BACKUP_DIR", steps[3]);
        Assert.InRange(CountLeft(steps[2]), 5, 18);
        Assert.Equal(CountLeft(steps[2]) + 1, CountLeft(steps[3]));
        Assert.Matches(@"\nSaved .*\n(.*\n)*2 left", steps[4]);

        static int CountLeft(string step) => int.Parse(step.Split('\n')[^2].Split(' ')[0]);
    }

    public void Dispose() => _backups.Dispose();

    private Task<CliRun> RunAsync(params (string Name, string Value)[] variables) => CliRun.OfAsync(
        $"backup {_backups} --keep 3 --local-node", [("JOBNODE_DATA_DIR", $"{_backups}/no-node"), .. variables]);
}
