using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

[SystemTest]
public sealed class AdviceTests
{
    [Fact]
    public async Task After_most_voters_have_lost_their_disks_the_advised_recovery_brings_back_all_jobs_and_nodes()
    {
        await using SecureCluster cluster = await StartAsync(voters: 2, spares: 1);
        Succeed(await cluster.JoinAsync(2, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(2);
        await cluster.UntilPrintedAsync("members", "compute-only");
        string file = Path.Combine(cluster.Home, "input");
        await File.WriteAllTextAsync(file, "x");
        await cluster.SucceedAsync($"enqueue {file} --iterations 3");

        await cluster.Nodes.StopAsync(1);
        cluster.Nodes.Wipe(1);
        await UntilDownAsync(cluster, 0, $"'jobnode recover' on {cluster.Nodes.OptionsOf(0).ClusterListen}");
        await cluster.Nodes.StopAsync(0);
        await UntilDownAsync(cluster, 2, "--peers");
        await cluster.Nodes.StopAsync(2);

        Succeed(await cluster.RunOnAsync(0, "recover --yes"));
        await cluster.ServeAsync(0);
        Succeed(await cluster.JoinAsync(1, Succeed(await cluster.RunOnAsync(0, "invite node"))));
        await cluster.ServeAsync(1);
        await cluster.ServeAsync(2);

        await cluster.UntilPrintedAsync("status", "3 nodes");
        Assert.Equal(1, cluster.Nodes.JobsOf(0).Read(tables => tables.Jobs.Count));
    }

    [Fact]
    public async Task Data_that_was_set_aside_without_its_credentials_is_served_after_the_advised_init()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string file = Path.Combine(cluster.Home, "input");
        await File.WriteAllTextAsync(file, "x");
        await cluster.SucceedAsync($"enqueue {file} --iterations 3");
        await cluster.Nodes.StopAsync(0);
        Succeed(await cluster.RunOnAsync(0, "recover --yes"));
        string aside = Assert.Single(Directory.GetDirectories(cluster.DataOf(0), "set-aside-*"));
        string copy = Path.Combine(cluster.Home, "copy");
        Directory.Move(aside, copy);
        cluster.Nodes.Wipe(0);
        ClusterUnderTest.CopyDirectory(copy, cluster.DataOf(0));

        Assert.EndsWith($"jobnode init --data-dir {cluster.DataOf(0)}", Succeed(await cluster.RunOnAsync(0, "recover --yes")));
        await cluster.InitAsync();
        await cluster.ServeAsync(0);

        Assert.Contains("input", Succeed(await cluster.RunOnAsync(0, "jobs")));
    }

    [Fact]
    public async Task A_client_that_does_not_know_the_CA_is_told_to_log_in()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);

        CliRun run = await CliRun.OfAsync($"status --node https://{cluster.ApiOf(0)}");

        Assert.Contains("run 'jobnode login' with an invitation", run.Errors);
    }

    private static async Task UntilDownAsync(SecureCluster cluster, int node, string remedy)
    {
        ClusterStatus? status = null;
        await Wait.UntilAsync(
            () => (status = cluster.Nodes.Get<StatusView>(node).Describe()).Node.Condition == "no_quorum", "it has no quorum");
        Assert.Equal(ClusterHealth.Down, status!.Verdict.Health);
        Assert.Contains(remedy, status.Node.Reason);
    }
}
