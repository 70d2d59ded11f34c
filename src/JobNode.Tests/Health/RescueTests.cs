using JobNode.Client.Platform;
using JobNode.Health;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cli;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Health;

public sealed class RescueTests
{
    [Fact]
    [SystemTest]
    public async Task The_only_node_saves_its_jobs_and_its_advice_brings_them_back()
    {
        Needs.Unix();
        await using SecureCluster cluster = await StartAsync(voters: 1);
        StateFolders machine = cluster.MachineOf(0);
        string job = await cluster.SucceedAsync($"enqueue {Repository.PathOf("LICENSE")} --iterations 1");

        Directory.Move(cluster.DataOf(0), $"{cluster.DataOf(0)}-gone");

        await ClusterUnderTest.UntilAsync(
            () => $"{cluster.Nodes.Get<NodeLifetime>(0).HaltReason}".Contains("has saved 1 job"), "it saves a backup");
        string restore = $"restore {Directory.GetFiles(machine.Machine!, "*.backup").Single()} --data-dir {cluster.DataOf(0)}";
        Assert.Contains(restore, cluster.Nodes.Get<NodeLifetime>(0).HaltReason);
        Assert.Contains(restore, (await CliRun.OnAsync(machine, "status", ("JOBNODE_DATA_DIR", cluster.DataOf(0)))).Errors);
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
        Assert.Contains("1 backup", Assert.Single(new RescueFiles(StateFolders.None, $"{data}-next").DescribeLeftovers()));
    }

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
        File.Delete(rescue.Saved!.Name);
        rescue.Save();
        Assert.True(File.Exists(rescue.Saved.Name));
    }
}
