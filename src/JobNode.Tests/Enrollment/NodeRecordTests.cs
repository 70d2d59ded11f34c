using System.IO.Hashing;
using JobNode.Cli;
using JobNode.Cli.Enrollment;
using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Platform;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Tests.Cli;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

/// <summary>No node runs here, and no port is opened.</summary>
public sealed class NodeRecordTests : IDisposable
{
    private const string OwnPorts = "--listen 127.0.0.1:6000 --cluster-listen 127.0.0.1:6001";

    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;
    private StateFolders _machine;

    public NodeRecordTests() => _machine = new() { Home = PathOf("state"), TrustedUsers = [FileOwner.Of(_root).User] };

    private RecordFile Recorded => Assert.Single(RecordFile.List(_machine));

    public void Dispose() => Directory.Delete(_root, recursive: true);

    [Theory]
    [InlineData("", "serve")]
    [InlineData("", "init")]
    [InlineData("", "serve --listen 127.0.0.1:6000")]
    [InlineData("--listen 127.0.0.2:5000 --cluster-listen 127.0.0.2:5001", "serve")]
    public async Task Another_directory_gets_the_nodes_ports_only_once_the_record_is_deleted(string flags, string command)
    {
        await AcceptAsync($"init {flags}", "real");

        string refusal = await RefuseAsync(command, "other");

        Assert.Contains($"'jobnode serve --data-dir {PathOf("real")}'", refusal);
        Assert.Contains($"delete {Recorded.FullName}", refusal);
        Assert.False(Directory.Exists(PathOf("other")));
        File.Delete(Recorded.FullName);
        await AcceptAsync(command, "other");
    }

    [Theory]
    [InlineData("serve")]
    [InlineData("init")]
    public async Task An_emptied_directory_founds_no_cluster_on_any_port(string command)
    {
        _machine = _machine with { ServiceData = PathOf("real") };
        await AcceptAsync($"init {OwnPorts}", "real");
        Directory.Delete(PathOf("real"), recursive: true);

        Assert.Contains($"'sudo jobnode join INVITATION --data-dir {PathOf("real")}'", await RefuseAsync(command, "real"));
    }

    [Theory]
    [InlineData("", "/var/lib/jobnode")]
    [InlineData("#JOBNODE_DATA_DIR=/old\nJOBNODE_DATA_DIR=\n", "/var/lib/jobnode")]
    [InlineData("JOBNODE_DATA_DIR=/old\nJOBNODE_DATA_DIR=/srv/jobnode\nJOBNODE_CA=/ca.pem\n", "/srv/jobnode")]
    [InlineData(" JOBNODE_DATA_DIR = \"/srv/my jobs\"\r\n", "/srv/my jobs")]
    public void The_service_has_the_data_directory_of_its_settings(string settings, string directory) =>
        Assert.Equal(directory, StateFolders.FindServiceData(settings));

    [Theory]
    [InlineData("init", "first")]
    [InlineData("init", "second")]
    [InlineData("serve", "second")]
    public async Task A_script_may_delete_a_node_with_its_own_ports_and_use_them_again(string command, string directory)
    {
        await AcceptAsync($"init {OwnPorts}", "first");
        Directory.Delete(PathOf("first"), recursive: true);

        CliRun run = await CliRun.OnAsync(_machine, $"{command} {OwnPorts} --data-dir {PathOf(directory)}");

        Succeed(run);
        Assert.Equal(command == "init", run.Errors.Contains("This is a new cluster"));
        Assert.Single(RecordFile.List(_machine));
    }

    [Theory]
    [InlineData(OwnPorts, $"serve {OwnPorts}")]
    [InlineData(OwnPorts, "init")]
    [InlineData("", "init --listen 0.0.0.0:5000")]
    public async Task A_deleted_node_gives_its_directory_only_to_an_init_with_its_own_ports(string flags, string command)
    {
        await AcceptAsync($"init {flags}", "real");
        Directory.Delete(PathOf("real"), recursive: true);

        Assert.Contains("has lost its data", await RefuseAsync(command, "real"));
    }

    [Fact]
    public async Task A_directory_that_is_newer_than_its_record_was_deleted_and_not_emptied()
    {
        await AcceptAsync($"init {OwnPorts}", "real");
        Directory.Delete(PathOf("real/credentials"), recursive: true);
        Assert.Contains("has lost its data", await RefuseAsync($"init {OwnPorts}", "real"));

        Needs.That(FileSystem.Current.FindCreationTime(_root) is not null, "a file system with creation times");
        File.SetLastWriteTimeUtc(Recorded.FullName, Recorded.WrittenAt.AddDays(-1));

        await RefuseAsync($"serve {OwnPorts}", "real");
        await AcceptAsync($"init {OwnPorts}", "real");
    }

    [Fact]
    public async Task The_records_of_deleted_nodes_do_not_pile_up()
    {
        await AcceptAsync($"init {OwnPorts}", "real");
        File.SetLastWriteTimeUtc(Recorded.FullName, Recorded.WrittenAt.AddDays(-1));
        NodeRecord deleted = Recorded.Node! with { Directory = PathOf("deleted") };
        foreach (int port in Enumerable.Range(7000, 2 * RecordWriter.RecentRecords))
        {
            await File.WriteAllTextAsync(PathOf($"state/node-{port}-01234567"), deleted.Text.Replace(":6000", $":{port}"));
        }

        await AcceptAsync("init", "other");

        Assert.Equal(RecordWriter.RecentRecords + 1, RecordFile.List(_machine).Length);
        Assert.Equal(["real"], Followed(6000));
    }

    [Fact]
    public async Task A_node_whose_disk_is_not_mounted_keeps_its_place()
    {
        await AcceptAsync($"init {OwnPorts}", "disk/real");
        await File.WriteAllTextAsync(Recorded.FullName, (Recorded.Node! with { Mount = PathOf("disk") }).Text);
        Directory.Delete(PathOf("disk/real"), recursive: true);

        Assert.Contains("not mounted", await RefuseAsync($"init {OwnPorts}", "disk/real"));
        Assert.Contains("not mounted", await RefuseAsync($"serve {OwnPorts}", "other"));
    }

    [Fact]
    public async Task Records_of_earlier_and_later_versions_are_read()
    {
        await AcceptAsync("init", "real");
        NodeRecord node = Recorded.Node!;

        Assert.Equal(node, NodeRecord.Parse($"zone a\n{node.Text}"));
        Assert.Equal(node with { Mount = "" }, NodeRecord.Parse(node.Text.Replace($"mount {node.Mount}\n", "")));
    }

    [Fact]
    public async Task An_emptied_node_on_its_own_ports_is_named_by_commands_and_is_restored_on_those_ports()
    {
        await AcceptAsync($"init {OwnPorts}", "real");
        Directory.Delete(PathOf("real"), recursive: true);
        CliRun status = await CliRun.OnAsync(_machine with { DefaultNode = $"127.0.0.1:{FreePorts.Take(1)[0]}" }, "status");
        Assert.Contains("on port 6000 has lost its data", status.Errors);
        Assert.DoesNotContain("Start a node", status.Errors);

        string backup = Repository.PathOf("src/JobNode.Tests/Storage/Legacy/Formats/0.26.backup");
        Succeed(await CliRun.OfAsync(["restore", backup, "--data-dir", PathOf("real")]));
        await AcceptAsync("init", "real");

        Assert.Equal(OwnPorts, $"--listen {Recorded.Node!.Listen} --cluster-listen {Recorded.Node.ClusterListen}");
    }

    [Fact]
    public async Task Nodes_with_their_own_ports_coexist_and_commands_do_not_guess_between_them()
    {
        await AcceptAsync($"init {OwnPorts}", "a");
        await AcceptAsync("serve", "open");
        Assert.Equal(["a"], Followed(port: null));
        Assert.Empty(Followed(port: null, hasOtherDefault: true));

        await AcceptAsync($"init {OwnPorts.Replace("600", "700")}", "b");
        Assert.Empty(Followed(port: null));
        Assert.Equal(["b"], Followed(7000));

        await AcceptAsync("init", "c");
        Assert.Equal(["c"], Followed(port: null));
    }

    [Fact]
    public async Task A_copy_is_refused_until_the_original_is_gone()
    {
        await AcceptAsync("init", "real");
        ClusterUnderTest.CopyDirectory(PathOf("real"), PathOf("copy"));
        await RefuseAsync("serve", "copy");

        Directory.Delete(PathOf("real"), recursive: true);
        await AcceptAsync("serve", "copy");

        Assert.Equal(PathOf("copy"), Recorded.Node!.Directory);
    }

    [Fact]
    public async Task A_join_elsewhere_is_sent_to_the_nodes_directory_while_that_exists()
    {
        await AcceptAsync("init", "real");
        var check = new RecordCheck(new NodeOptions { DataDirectory = PathOf("other"), StateFolders = _machine }, NodeVerb.Join);
        string advice = $"'jobnode join INVITATION --data-dir {PathOf("real")}'";
        Assert.Contains(advice, Assert.Throws<CliException>(check.RequireFree).Message);

        Directory.Delete(PathOf("real/credentials"), recursive: true);
        Assert.Contains(advice, Assert.Throws<CliException>(check.RequireFree).Message);

        Directory.Delete(PathOf("real"), recursive: true);
        check.RequireFree();
    }

    [Fact]
    public async Task A_lock_does_not_hide_a_record()
    {
        Needs.Unix();
        await AcceptAsync("init", "real");

        await using FileStream locked = File.Open(Recorded.FullName, FileMode.Open, FileAccess.Read, FileShare.None);

        Assert.Equal(["real"], Followed(port: null));
    }

    [Fact]
    public async Task A_link_leads_to_the_same_node()
    {
        Needs.Unix();
        await AcceptAsync("init", "real");
        Directory.CreateSymbolicLink(PathOf("link"), PathOf("real"));

        await AcceptAsync("serve", "link/");

        Assert.Single(RecordFile.List(_machine));
    }

    [Fact]
    public async Task Another_clusters_data_in_the_directory_is_neither_served_nor_followed()
    {
        await AcceptAsync("init", "real");
        Directory.Delete(PathOf("real"), recursive: true);
        Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));

        Assert.Contains("another cluster", await RefuseAsync("serve", "real"));
        Assert.Empty(Followed(port: null));
    }

    [Fact]
    public async Task A_node_from_before_records_gets_one_without_its_token_and_keeps_it()
    {
        Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));

        await AcceptAsync("serve", "real");
        RecordFile first = Recorded;
        await AcceptAsync("serve", "real");

        Assert.Equal(first, Recorded);
        Assert.DoesNotContain(NodeCredentials.Find(PathOf("real"))!.ReadLocalToken(), first.Node!.Text);
    }

    [Fact]
    public async Task A_damaged_record_still_guards_its_port_and_the_node_repairs_it()
    {
        await AcceptAsync("init", "real");
        string text = Recorded.Node!.Text;
        Assert.All(Enumerable.Range(0, text.Length), length => Assert.Null(NodeRecord.Parse(text[..length])));
        await File.WriteAllBytesAsync(Recorded.FullName, new byte[text.Length]);

        Assert.Contains("damaged", await RefuseAsync("serve", "other"));
        await AcceptAsync($"serve {OwnPorts}", "other");
        await AcceptAsync("serve", "real");
        Assert.Equal(text, Recorded.Node!.Text);
    }

    [Fact]
    public async Task Another_users_record_is_not_followed_and_stops_only_a_new_cluster()
    {
        Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));
        await AcceptAsync("init", "planted");
        _machine = _machine with { TrustedUsers = [] };

        Assert.Empty(Followed(port: null));
        Assert.DoesNotContain("planted", await RefuseAsync("serve", "other"));
        await AcceptAsync("serve", "real");
    }

    [Fact]
    public async Task Machines_that_share_a_home_have_their_own_records()
    {
        await AcceptAsync("init", "a");
        _machine = _machine with { MachineId = "b" };

        await AcceptAsync("init", "b");

        Assert.Equal(["b"], Followed(port: null));
        Assert.Equal(2, Directory.GetFiles(PathOf("state")).Length);
    }

    [Theory]
    [InlineData(null)]
    [InlineData("real/state")]
    [InlineData("file/state")]
    public async Task Without_a_usable_home_a_node_works_and_warns(string? home)
    {
        await File.WriteAllTextAsync(PathOf("file"), "");
        _machine = _machine with { Home = home is null ? null : PathOf(home) };

        CliRun run = await CliRun.OnAsync(_machine, $"init --data-dir {PathOf("real")}");

        Succeed(run);
        Assert.Contains("could not be recorded", run.Errors);
    }

    [Fact]
    public async Task The_health_check_uses_the_port_of_the_last_start()
    {
        await AcceptAsync($"init {OwnPorts}", "real");
        var served = new HostPort("127.0.0.1", FreePorts.Take(1)[0]);
        NodeCredentials.Find(PathOf("real"))!.WriteLocalAddress(served);

        Assert.Contains($"no answer from {served}", (await CliRun.OnAsync(_machine, "healthcheck")).Errors);
    }

    [Fact]
    public void A_machine_has_the_ID_that_earlier_records_name() => Assert.Equal(
        $"{XxHash32.HashToUInt32("0123456789abcdef00112233445566ff"u8):x8}",
        StateFolders.HashMachineId("0123456789abcdef00112233445566ff"));

    private string PathOf(string name) => Path.Combine(_root, name);

    private string[] Followed(int? port, bool hasOtherDefault = false)
    {
        StateFolders folders = _machine with { DefaultData = hasOtherDefault ? _root : null };
        var lookup = new LoginLookup(_ => null, folders, TimeProvider.System, port is null ? null : $"127.0.0.1:{port}");
        return lookup.FindOfNode() is { } login ? [Directory.GetParent(login.Root)!.Name] : [];
    }

    private async Task AcceptAsync(string command, string directory)
    {
        CliRun run = await CliRun.OnAsync(_machine, $"{command} --data-dir {PathOf(directory)}");
        Succeed(run);
        if (run.Served is { } options)
        {
            Assert.Null(RecordWriter.Save(options));
        }
    }

    private async Task<string> RefuseAsync(string command, string directory)
    {
        CliRun run = await CliRun.OnAsync(_machine, command, ("JOBNODE_DATA_DIR", PathOf(directory)));
        Assert.Equal(ExitCode.Failed, run.Code);
        Assert.DoesNotContain("JOBNODE_DATA_DIR", run.Errors);
        return run.Errors;
    }
}
