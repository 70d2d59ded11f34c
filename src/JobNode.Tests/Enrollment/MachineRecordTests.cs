using System.IO.Hashing;
using System.Net;
using System.Net.Sockets;
using JobNode.Cli;
using JobNode.Cli.Enrollment;
using JobNode.Client.Http;
using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;
using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Platform;
using JobNode.Raft;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

/// <summary>No node runs here. A start is the check of the record, and then the writing of it.</summary>
public sealed class MachineRecordTests : IDisposable
{
    private const string OwnPorts = "--listen 127.0.0.1:6000 --cluster-listen 127.0.0.1:6001";
    private const string Refused = "refused: ";

    private static readonly string Backup = Repository.PathOf("src/JobNode.Tests/Storage/Legacy/Formats/0.26.backup");

    private readonly TempPath _root = TempPath.CreateDirectory();
    private StateFolders _machine;

    public MachineRecordTests() => _machine = new() { Home = PathOf("state"), TrustedUsers = [FileOwner.Of(_root).User] };

    private MachineRecordFile Recorded => Assert.Single(MachineRecordFile.List(_machine));

    public void Dispose() => _root.Dispose();

    /// <summary>The whole rule. <see cref="ArrangeDirectoryAsync"/> and <see cref="ArrangeRecordAsync"/> explain the words.
    /// </summary>
    [Theory]
    [InlineData("serve init join", "unnamed named", "none", "")]
    [InlineData("serve init", "unnamed", "present", "refused: has its data in")]
    [InlineData("serve init", "unnamed", "emptied deleted unmounted", "refused: has lost its data")]
    [InlineData("serve init", "unnamed", "damaged", "refused: its record is damaged")]
    [InlineData("serve init", "unnamed", "planted", "refused: another user of this machine")]
    [InlineData("serve init", "unnamed", "planted-damaged", "")]
    [InlineData("serve", "service unpackaged drop-in", "present", "refused: has its data in")]
    [InlineData("init join", "service unpackaged", "present", "no copy of it")]
    [InlineData("serve init join", "named data enrolled", "present emptied deleted unmounted", "no copy of it")]
    [InlineData("serve init join", "named data enrolled", "damaged planted", "damaged or another user's")]
    [InlineData("serve", "worker peers", "present", "no copy of it")]
    [InlineData("join", "unnamed", "present emptied deleted leftover", "no copy of it")]
    [InlineData("serve init join", "copy", "present", "is a copy of it")]
    [InlineData("serve init join", "copy", "emptied deleted", "belongs to the same cluster")]
    [InlineData("serve", "unnamed named", "leftover", "")]
    [InlineData("init", "unnamed named", "leftover", "is no longer in")]
    [InlineData("serve init join", "recorded", "present", "")]
    [InlineData("serve init", "recorded", "emptied deleted unmounted", "refused: has lost its data")]
    [InlineData("serve", "recorded", "leftover", "refused: has lost its data")]
    [InlineData("init", "recorded", "leftover", "is no longer in")]
    [InlineData("serve", "recorded", "restored", "refused: but no credentials")]
    [InlineData("init", "recorded", "restored", "")]
    [InlineData("join", "recorded", "emptied deleted unmounted leftover restored", "")]
    [InlineData("serve init join", "recorded", "replaced", "is no longer in")]
    public async Task The_record_refuses_only_to_found_a_cluster_by_accident(
        string commands, string directories, string records, string says)
    {
        foreach (string record in records.Split(' '))
        {
            foreach (string directory in directories.Split(' '))
            {
                Directory.Delete(_root, recursive: true);
                Directory.CreateDirectory(_root);
                _machine = _machine with { TrustedUsers = [FileOwner.Of(_root).User] };
                int port = record is "leftover" or "unmounted" ? 6000 : 5000;
                await RecordAsync(port == 6000 ? OwnPorts : "", "real");
                NodeOptions options = await ArrangeDirectoryAsync(directory) with { Listen = new HostPort("127.0.0.1", port) };
                await ArrangeRecordAsync(record);
                options = options with { StateFolders = options.StateFolders with { TrustedUsers = _machine.TrustedUsers } };
                foreach (NodeVerb command in commands.Split(' ').Select(name => Enum.Parse<NodeVerb>(name, ignoreCase: true)))
                {
                    string said = Check(options, command, isNamed: directory is "named" or "recorded" || IsService(directory));

                    bool isExpected = said.Contains(Refused) == says.Contains(Refused)
                        && (says.Length == 0 ? said.Length == 0 : said.Contains(says.Replace(Refused, "")));
                    Assert.True(isExpected, $"{command}, {directory}, {record}: {said}");
                }
            }
        }

        static bool IsService(string directory) => directory is "service" or "unpackaged" or "drop-in";
    }

    [Theory]
    [InlineData("", "serve")]
    [InlineData("", "serve --listen 127.0.0.1:6000")]
    [InlineData("--listen 127.0.0.2:5000 --cluster-listen 127.0.0.2:5001", "serve")]
    public async Task A_flag_or_a_variable_names_a_directory_but_the_image_does_not(string flags, string command)
    {
        await RecordAsync(flags, "real");

        CliRun bare = await CliRun.OnAsync(_machine, command);

        Assert.Equal(ExitCode.Failed, bare.Code);
        Assert.Contains($"'jobnode serve --data-dir {PathOf("real")}'", bare.Errors);
        Assert.Contains($"delete {Recorded.FullName}", bare.Errors);
        Assert.Equal(ExitCode.Failed, (await CliRun.OnAsync(_machine, command, ("JOBNODE_DATA_DIR", "/data"))).Code);
        Succeed(await CliRun.OnAsync(_machine, command, ("JOBNODE_DATA_DIR", PathOf("other"))));
        await AcceptAsync(command, "other");
        File.Delete(Recorded.FullName);
        Succeed(await CliRun.OnAsync(_machine, command));
    }

    [Fact]
    public async Task A_trial_of_init_leaves_the_real_node_its_record_even_if_it_starts()
    {
        await RecordAsync(OwnPorts, "real");

        await AcceptAsync($"init {OwnPorts}", "trial");
        Assert.Equal(PathOf("real"), Recorded.Node!.Directory);

        await AcceptAsync("serve", "trial");
        Assert.Equal(
            [PathOf("real"), PathOf("trial")], MachineRecordFile.List(_machine).Select(file => file.Node!.Directory).Order());

        Directory.Delete(PathOf("trial"), recursive: true);
        await AcceptAsync("serve", "real");
        Assert.Equal(PathOf("real"), Recorded.Node!.Directory);
    }

    [Fact]
    public async Task Init_takes_the_record_of_a_deleted_node_at_once()
    {
        string ports = string.Join(" --cluster-listen ", FreePorts.Take(2).Select(port => $"127.0.0.1:{port}"));
        await RecordAsync($"--listen {ports}", "first");
        Directory.Delete(PathOf("first"), recursive: true);

        await AcceptAsync($"init --listen {ports}", "second");

        Assert.Equal(PathOf("second"), Recorded.Node!.Directory);
    }

    [Theory]
    [InlineData("10.0.0.7:6000", true, "127.0.0.1:6000")]
    [InlineData("10.0.0.1:6000", true, "")]
    [InlineData("10.0.0.7:5000", true, "")]
    [InlineData("10.0.0.7:6000", false, "")]
    public async Task A_login_saves_the_loopback_address_only_of_an_inviting_voter_on_this_machine(
        string voter, bool hasSameCa, string saved)
    {
        await RecordAsync(OwnPorts, "real");
        MachineRecord node = Recorded.Node! with { Listen = new HostPort("0.0.0.0", 6000) };
        await File.WriteAllTextAsync(Recorded.FullName, node.Text);
        byte[] fingerprint = hasSameCa ? Convert.FromHexString(node.Cluster) : new byte[32];
        var invitation = new Invitation(
            JobNode.Protocol.InvitationKind.Client, Google.Protobuf.ByteString.CopyFrom(fingerprint), "", [voter]);

        Assert.Equal(saved, string.Concat(LoginVerbs.ListOnLoopback(invitation, ["10.0.0.7"], _machine)));
    }

    [Fact]
    public async Task Init_warns_of_a_port_in_use_and_records_nothing_unless_its_own_node_has_the_port()
    {
        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        string init = $"init --listen {other.LocalEndpoint} --data-dir {PathOf("trial")}";

        Assert.Contains("the port is already in use", (await CliRun.OnAsync(_machine, init)).Errors);
        Assert.Empty(MachineRecordFile.List(_machine));

        using var running = new DataDirectory(PathOf("trial"));
        Assert.Empty((await CliRun.OnAsync(_machine, init)).Errors);
        Assert.Single(MachineRecordFile.List(_machine));
    }

    [Fact]
    public async Task An_address_that_the_machine_lacks_is_recorded_with_a_warning()
    {
        CliRun run = await CliRun.OnAsync(_machine, $"init --listen 192.0.2.1:6000 --data-dir {PathOf("real")}");

        Succeed(run);
        Assert.Contains("--listen 192.0.2.1:6000 cannot be used: this machine has no such address", run.Errors);
        Assert.Single(MachineRecordFile.List(_machine));
    }

    [Fact]
    public async Task A_node_that_runs_on_a_cloned_machine_keeps_its_record()
    {
        await RecordAsync("", "a");
        using var running = new DataDirectory(PathOf("a"));

        await RecordAsync("", "b");

        Assert.Equal(2, MachineRecordFile.List(_machine).Length);
        Assert.Empty((await CliRun.OnAsync(_machine, $"serve --data-dir {PathOf("a")}")).Errors);
    }

    [Fact]
    public async Task An_emptied_service_founds_no_cluster_on_any_port_and_is_restored_as_a_service()
    {
        _machine = _machine with { ServiceData = PathOf("real") };
        await RecordAsync(OwnPorts, "real");
        Directory.Delete(PathOf("real"), recursive: true);

        string join = $"'sudo jobnode join INVITATION --data-dir {PathOf("real")}'";
        Assert.Contains(join, await RefuseAsync("serve", "real"));
        Assert.Contains(join, await RefuseAsync($"init {OwnPorts}", "real"));

        string advice = await OfflineData.RestoreAsync(Backup, PathOf("real"), _machine);
        Assert.EndsWith($"Start it with: {NodeCommands.StartService}", advice);
    }

    [Theory]
    [InlineData("", "/var/lib/jobnode")]
    [InlineData("#JOBNODE_DATA_DIR=/old\nJOBNODE_DATA_DIR=\n", "/var/lib/jobnode")]
    [InlineData("JOBNODE_DATA_DIR=/old\nJOBNODE_DATA_DIR=/srv/jobnode\nJOBNODE_CA=/ca.pem\n", "/srv/jobnode")]
    [InlineData(" JOBNODE_DATA_DIR = \"/srv/my jobs\"\r\n", "/srv/my jobs")]
    public void The_service_has_the_data_directory_of_its_settings(string settings, string directory) =>
        Assert.Equal(directory, StateFolders.FindServiceData(settings));

    [Fact]
    public async Task A_second_init_in_a_deleted_directory_gets_one_remedy_which_works()
    {
        await RecordAsync(OwnPorts, "real");
        Directory.Delete(PathOf("real"), recursive: true);

        string refusal = await RefuseAsync("init", "real");

        Assert.Contains($"To start afresh, delete {Recorded.FullName}.", refusal);
        Assert.DoesNotContain("jobnode join", refusal);
        File.Delete(Recorded.FullName);
        await AcceptAsync($"init {OwnPorts}", "real");
    }

    [Fact]
    public async Task A_directory_that_is_newer_than_its_record_was_deleted_and_not_emptied()
    {
        await RecordAsync(OwnPorts, "real");
        Directory.Delete(PathOf("real/credentials"), recursive: true);
        Assert.Contains("has lost its data", await RefuseAsync($"init {OwnPorts}", "real"));

        Needs.That(FileSystem.Current.FindCreationTime(_root) is not null, "a file system with creation times");
        File.SetLastWriteTimeUtc(Recorded.FullName, Recorded.WrittenAt.AddDays(-1));

        await RefuseAsync($"serve {OwnPorts}", "real");
        await RefuseAsync("init", "real");
        await AcceptAsync($"init {OwnPorts}", "real");
    }

    [Fact]
    public async Task The_records_of_deleted_nodes_do_not_pile_up()
    {
        await RecordAsync(OwnPorts, "real");
        File.SetLastWriteTimeUtc(Recorded.FullName, Recorded.WrittenAt.AddDays(-1));
        MachineRecord deleted = Recorded.Node! with { Directory = PathOf("deleted") };
        foreach (int port in Enumerable.Range(7000, 2 * MachineRecordWriter.RecentRecords))
        {
            await File.WriteAllTextAsync(PathOf($"state/node-{port}-01234567"), deleted.Text.Replace(":6000", $":{port}"));
        }

        await RecordAsync("", "other");

        Assert.Equal(MachineRecordWriter.RecentRecords + 1, MachineRecordFile.List(_machine).Length);
        Assert.Equal(["real"], await FollowAsync(6000));
    }

    [Fact]
    public async Task Records_of_earlier_and_later_versions_are_read()
    {
        await RecordAsync("", "real");
        MachineRecord node = Recorded.Node!;

        Assert.Equal(node, MachineRecord.Parse($"zone a\n{node.Text}"));
        Assert.Equal(node with { Mount = "" }, MachineRecord.Parse(node.Text.Replace($"mount {node.Mount}\n", "")));
    }

    [Fact]
    public async Task An_emptied_node_on_its_own_ports_is_named_by_commands_and_is_restored_on_those_ports()
    {
        await RecordAsync(OwnPorts, "real");
        Directory.Delete(PathOf("real"), recursive: true);
        CliRun status = await CliRun.OnAsync(_machine with { DefaultNode = $"127.0.0.1:{FreePorts.Take(1)[0]}" }, "status");
        Assert.Contains("on port 6000 has lost its data", status.Errors);
        Assert.DoesNotContain("Start a node", status.Errors);

        Succeed(await CliRun.OfAsync(["restore", Backup, "--data-dir", PathOf("real")]));
        await RecordAsync("", "real");

        Assert.Equal(OwnPorts, $"--listen {Recorded.Node!.Listen} --cluster-listen {Recorded.Node.ClusterListen}");
    }

    [Fact]
    public async Task Nodes_with_their_own_ports_coexist_and_commands_do_not_guess_between_them()
    {
        await RecordAsync(OwnPorts, "a");
        await AcceptAsync("serve", "open");
        Assert.Equal(["a"], await FollowAsync(port: null));
        Assert.Empty(await FollowAsync(port: null, hasOtherDefault: true));

        await RecordAsync(OwnPorts.Replace("600", "700"), "b");
        Assert.Empty(await FollowAsync(port: null));
        Assert.Equal(["b"], await FollowAsync(7000));

        await RecordAsync("", "c");
        Assert.Equal(["c"], await FollowAsync(port: null));
    }

    [Fact]
    public async Task A_lock_does_not_hide_a_record()
    {
        Needs.Unix();
        await RecordAsync("", "real");

        await using FileStream locked = File.Open(Recorded.FullName, FileMode.Open, FileAccess.Read, FileShare.None);

        Assert.Equal(["real"], await FollowAsync(port: null));
    }

    [Fact]
    public async Task A_link_leads_to_the_same_node()
    {
        Needs.Unix();
        await RecordAsync("", "real");
        Directory.CreateSymbolicLink(PathOf("link"), PathOf("real"));

        await AcceptAsync("serve", "link/");

        Assert.Single(MachineRecordFile.List(_machine));
    }

    [Fact]
    public async Task Another_clusters_data_in_the_directory_is_followed_only_once_it_has_started()
    {
        await RecordAsync("", "real");
        Directory.Delete(PathOf("real"), recursive: true);
        Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));

        Assert.Empty(await FollowAsync(port: null));
        await AcceptAsync("serve", "real");
        Assert.Equal(["real"], await FollowAsync(port: null));
    }

    [Fact]
    public async Task A_node_from_before_records_gets_one_without_its_token_and_keeps_it()
    {
        Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));

        await AcceptAsync("serve", "real");
        MachineRecordFile first = Recorded;
        await AcceptAsync("serve", "real");

        Assert.Equal(first, Recorded);
        Assert.DoesNotContain(NodeCredentials.Find(PathOf("real"))!.ReadLocalToken(), first.Node!.Text);
    }

    [Fact]
    public async Task A_node_repairs_its_damaged_record()
    {
        await RecordAsync("", "real");
        string text = Recorded.Node!.Text;
        Assert.All(Enumerable.Range(0, text.Length), length => Assert.Null(MachineRecord.Parse(text[..length])));
        await File.WriteAllBytesAsync(Recorded.FullName, new byte[text.Length]);

        await AcceptAsync("serve", "real");
        Assert.Equal(text, Recorded.Node!.Text);
    }

    [Fact]
    public async Task Another_users_record_is_neither_followed_nor_quoted()
    {
        await RecordAsync("", "planted");
        _machine = _machine with { TrustedUsers = [] };

        Assert.Empty(await FollowAsync(port: null));
        Assert.DoesNotContain("planted", (await CliRun.OnAsync(_machine, "serve")).Errors);
        Assert.DoesNotContain("planted", (await CliRun.OnAsync(_machine, $"serve --data-dir {PathOf("other")}")).Errors);
    }

    [Fact]
    public async Task Machines_that_share_a_home_have_their_own_records()
    {
        await RecordAsync("", "a");
        _machine = _machine with { MachineId = "b" };

        await RecordAsync("", "b");

        Assert.Equal(["b"], await FollowAsync(port: null));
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
        int[] ports = FreePorts.Take(2);

        CliRun run = await CliRun.OnAsync(_machine, $"init --listen 127.0.0.1:{ports[0]} --cluster-listen 127.0.0.1:{ports[1]} "
            + $"--data-dir {PathOf("real")}");

        Succeed(run);
        Assert.Contains("could not be recorded", run.Errors);
    }

    [Fact]
    public async Task The_health_check_uses_the_port_of_the_last_start()
    {
        await RecordAsync(OwnPorts, "real");
        var served = new HostPort("127.0.0.1", FreePorts.Take(1)[0]);
        NodeCredentials.Find(PathOf("real"))!.WriteLocalAddress(served);

        Assert.Contains($"no answer from {served}", (await CliRun.OnAsync(_machine, "healthcheck")).Errors);
    }

    [Fact]
    public void A_machine_has_the_ID_that_earlier_records_name() => Assert.Equal(
        $"{XxHash32.HashToUInt32("0123456789abcdef00112233445566ff"u8):x8}",
        StateFolders.HashMachineId("0123456789abcdef00112233445566ff"));

    private static string Check(NodeOptions options, NodeVerb verb, bool isNamed)
    {
        string said = "";
        try
        {
            new MachineRecordCheck(options, verb) { NamesDirectory = isNamed, NamesPorts = true }.Apply(notice => said += notice);
            return said;
        }
        catch (CliException refusal)
        {
            return Refused + refusal.Message;
        }
    }

    private string PathOf(string name) => Path.Combine(_root, name);

    /// <summary>Only "named", "recorded" and the service's directories are given in a flag.</summary>
    private async Task<NodeOptions> ArrangeDirectoryAsync(string kind)
    {
        string path = PathOf(kind == "recorded" ? "real" : "other");
        switch (kind)
        {
            case "data":
                await OfflineData.RestoreAsync(Backup, path);
                break;
            case "enrolled":
                Succeed(await CliRun.OfAsync($"init --data-dir {path}"));
                break;
            case "copy":
                ClusterUnderTest.CopyDirectory(PathOf("real"), path);
                break;
            case "worker":
                await File.WriteAllTextAsync($"{Directory.CreateDirectory(path).FullName}/known-voters", "10.0.0.1:5001\n");
                break;
        }

        return new NodeOptions
        {
            DataDirectory = path,
            Peers = kind == "peers" ? [new HostPort("10.0.0.1", 5001)] : [],
            StateFolders = _machine with
            {
                ServiceData = kind == "service" ? path : null,
                SystemData = kind == "unpackaged" ? path : null,
                IsInService = kind == "drop-in",
            },
        };
    }

    /// <summary>Changes the recorded node. A "leftover" has had ports of its own, and "planted" is another user's record.
    /// </summary>
    private async Task ArrangeRecordAsync(string kind)
    {
        MachineRecordFile file = Recorded;
        if (kind is "emptied" or "deleted" or "unmounted" or "leftover" or "restored" or "replaced")
        {
            Directory.Delete(PathOf("real"), recursive: true);
        }

        switch (kind)
        {
            case "none":
                File.Delete(file.FullName);
                break;
            case "emptied":
                Directory.CreateDirectory(PathOf("real"));
                break;
            case "unmounted":
                await File.WriteAllTextAsync(file.FullName, (file.Node! with { Mount = PathOf("disk") }).Text);
                break;
            case "restored":
                await OfflineData.RestoreAsync(Backup, PathOf("real"));
                break;
            case "replaced":
                Succeed(await CliRun.OfAsync($"init --data-dir {PathOf("real")}"));
                break;
            case "damaged" or "planted-damaged":
                await File.WriteAllTextAsync(file.FullName, "");
                break;
        }

        if (kind is "planted" or "planted-damaged")
        {
            _machine = _machine with { TrustedUsers = [] };
        }
    }

    private async Task<string[]> FollowAsync(int? port, bool hasOtherDefault = false)
    {
        StateFolders folders = _machine with { DefaultData = hasOtherDefault ? _root.FullName : null };

        // The lookup must not probe whatever this machine runs on the recorded ports.
        foreach (string nodes in Directory.GetFiles(_root, SavedLogin.NodesFile, SearchOption.AllDirectories))
        {
            await File.WriteAllTextAsync(nodes, $"127.0.0.1:{FreePorts.Take(1)[0]}\n");
        }

        var lookup = new LoginLookup(_ => null, folders, TimeProvider.System, port is null ? null : $"127.0.0.1:{port}");
        return await lookup.FindOfNodeAsync() is { } login ? [Directory.GetParent(login.Root)!.Name] : [];
    }

    /// <summary>Founds a node and starts it, since <c>init</c> alone records none whose ports are in use on this machine.
    /// </summary>
    private async Task RecordAsync(string flags, string directory)
    {
        await AcceptAsync($"init {flags}", directory);
        await AcceptAsync("serve", directory);
    }

    private async Task AcceptAsync(string command, string directory)
    {
        CliRun run = await CliRun.OnAsync(_machine, $"{command} --data-dir {PathOf(directory)}");
        Succeed(run);
        if (run.Served is { } options)
        {
            Assert.Null(MachineRecordWriter.Save(options));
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
