using JobNode.Client.Platform;
using JobNode.Health;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Storage.Legacy;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Health;

public sealed class RescueTests
{
    private static StateFolders OwnFiles => new() { TrustedUsers = [UserFiles.CurrentUser] };

    [Fact]
    [SystemTest]
    public async Task The_only_node_saves_its_jobs_and_its_advice_brings_them_back()
    {
        Needs.Unix();
        await using SecureCluster cluster = await StartAsync(voters: 1);
        StateFolders machine = cluster.MachineOf(0);
        string job = await cluster.SucceedAsync($"enqueue {Repository.PathOf("LICENSE")} --iterations 1");

        Directory.Move(cluster.DataOf(0), $"{cluster.DataOf(0)}-gone");

        await Wait.UntilAsync(
            () => $"{cluster.Nodes.Get<NodeLifetime>(0).HaltReason}".Contains("has saved 1 job"), "it saves a backup");
        string restore = $"restore {Directory.GetFiles(machine.Machine!, "*.backup").Single()} --data-dir {cluster.DataOf(0)}";
        Assert.Contains(restore, cluster.Nodes.Get<NodeLifetime>(0).HaltReason);
        string status = (await CliRun.OnAsync(machine, "status", ("JOBNODE_DATA_DIR", cluster.DataOf(0)))).Errors;
        Assert.Contains(restore, status);
        Assert.Contains(cluster.Nodes.Get<Rescue>(0).Saved!.Describe(), status);
        Assert.Contains("compare the backups of all voters", status);
        await cluster.Nodes.StopAsync(0);
        Succeed(await CliRun.OnAsync(machine, restore));
        Assert.Contains("'jobnode init", (await CliRun.OnAsync(machine, $"serve --data-dir {cluster.DataOf(0)}")).Errors);
        await cluster.InitAsync();
        await cluster.ServeAsync(0);
        Assert.Contains("completed", Succeed(await CliRun.OnAsync(machine, $"jobs {job} --node {cluster.ApiOf(0)}")));
    }

    [Fact]
    public async Task A_node_that_is_stopped_at_once_still_saves_and_never_into_its_data_directory()
    {
        Needs.Unix();
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { StateFolders = new() { Home = $"{options.DataDirectory}/state" } });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        string data = cluster.OptionsOf(0).DataDirectory;

        Directory.Delete(Path.Combine(data, "journal"), recursive: true);
        await cluster.StopAsync(0);

        Assert.Equal(1, BackupSummary.Read(Assert.Single(Directory.GetFiles(Path.GetDirectoryName(data)!, "*.backup")))!.Jobs);
        Assert.Contains("1 backup", Assert.Single(new RescueFiles(OwnFiles, $"{data}-next").DescribeLeftovers()));
    }

    [Theory]
    [InlineData("job", true, 0)]
    [InlineData("job", false, 1)]
    [InlineData("setting", false, 1)]
    [InlineData("nothing", false, 0)]
    public async Task A_backup_is_skipped_only_if_the_stop_came_before_the_deletion_or_there_is_nothing_to_save(
        string content, bool isStoppedFirst, int backups)
    {
        Needs.Unix();
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0);
        if (content == "job")
        {
            await cluster.EnqueueAsync(0);
        }
        else if (content == "setting")
        {
            Succeed(await CliRun.OnAsync(StateFolders.None, $"config set retention 1h --node {cluster.OptionsOf(0).Listen}"));
        }

        string data = cluster.OptionsOf(0).DataDirectory;
        NodeLifetime lifetime = cluster.Get<NodeLifetime>(0);
        DataWatch watch = cluster.Get<DataWatch>(0);
        if (isStoppedFirst)
        {
            // Callbacks run in reverse order, so this one holds up the shutdown, as a slow drain would.
            lifetime.Stopping.Register(() =>
            {
                Assert.True(SpinWait.SpinUntil(() => watch.WasIntactAtStop, TimeSpan.FromMinutes(1)));
                Directory.Move(data, $"{data}-gone");
                Assert.True(SpinWait.SpinUntil(() => lifetime.HaltReason is not null, TimeSpan.FromMinutes(1)));
            });
        }
        else
        {
            Directory.Move(data, $"{data}-gone");
        }

        lifetime.Stop("a test is over");

        Assert.Null(await cluster.WaitForExitAsync(0));
        Assert.Contains(backups == 0 ? "needs no backup" : "has saved", lifetime.HaltReason);
        Assert.Equal(backups, Directory.GetFiles(Path.GetDirectoryName(data)!, "*.backup").Length);
    }

    [Fact]
    public void The_last_readable_backup_since_the_last_start_is_described_with_its_jobs_time_and_index()
    {
        using var root = TempPath.CreateDirectory();
        var files = new RescueFiles(OwnFiles, Path.Combine(root.FullName, "data"));
        var savedAt = new DateTime(2026, 3, 4, 5, 6, 7, DateTimeKind.Utc);
        string path = Path.Combine(root.FullName, files.CreateName(new DateTimeOffset(savedAt)));
        File.Copy(FormatSamples.PathOf("0.26.backup"), path);
        File.SetLastWriteTimeUtc(path, savedAt);
        File.WriteAllText(Path.Combine(root.FullName, files.CreateName(new DateTimeOffset(savedAt))), "This is no backup.");
        BackupSummary summary = BackupSummary.Read(path)!;

        string? described = files.FindLast(savedAt.AddSeconds(-1))?.Describe();
        RescueFile? outlived = files.FindLast(savedAt.AddSeconds(1));

        Assert.Equal(
            $"It has saved {summary.Jobs} jobs to {path} at 2026-03-04 05:06:07 UTC (index {summary.Index}).", described);
        Assert.Null(outlived);
    }

    [Fact]
    [SystemTest("ip", "unshare")]
    public async Task A_backup_is_not_offered_once_the_files_have_returned_and_the_node_has_gone_on()
    {
        const string Script = """
            HOME=$(mktemp -d) && cd && trap 'kill $(jobs -p) || true; wait; rm -r "$HOME"' EXIT
            unset XDG_STATE_HOME XDG_CONFIG_HOME
            mount -t tmpfs none /var/lib
            ip link set lo up
            retry() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; cat log; return 1; }
            "$JOBNODE" init >/dev/null
            "$JOBNODE" serve --threads 0 >log 2>&1 &
            retry "$JOBNODE" enqueue /etc/passwd --iterations 1
            mv jobnode-data moved
            retry grep 'has saved' log
            mv moved jobnode-data
            retry "$JOBNODE" enqueue /etc/group --iterations 1
            kill $!
            wait
            rm -r jobnode-data/*
            "$JOBNODE" status
            """;
        Needs.Namespaces("--net", "--mount");

        Shell run = await Shell.TryAsync(
            "unshare --net --mount bash -euc \"$SCRIPT\"", ("SCRIPT", Script), ("JOBNODE", Needs.QuickBuild()));

        Assert.Contains("has lost its data", run.Output);
        Assert.DoesNotContain("jobnode-rescue-", run.Output);
    }

    [Fact]
    public void Each_node_of_the_compose_file_has_a_volume_for_its_backup() => Assert.All(
        File.ReadLines(Repository.PathOf("deploy/compose.yaml")).Where(line => line.Contains(":/data")).DefaultIfEmpty(""),
        volumes => Assert.Contains("-state:/var/lib/jobnode-state", volumes));

    [Fact]
    public async Task A_backup_that_has_failed_or_was_deleted_is_saved_again()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        string blocked = $"{cluster.OptionsOf(0).DataDirectory}-blocked";
        await File.WriteAllTextAsync(blocked, "");
        var options = new NodeOptions { DataDirectory = Path.Combine(blocked, "data") };
        var clock = new ManualClock();
        var rescue = new Rescue(cluster.Get<ReplicatedJobs>(0), cluster.Get<ClusterIdentity>(0), options, clock);

        rescue.Save();
        Assert.Contains(blocked, rescue.Failure);
        Assert.False(rescue.IsDue);
        clock.Advance(TimeSpan.FromMinutes(1));
        Assert.True(rescue.IsDue);

        File.Delete(blocked);
        rescue.Save();
        File.Delete(rescue.Saved!.Path);
        rescue.Save();
        Assert.True(File.Exists(rescue.Saved.Path));
    }
}
