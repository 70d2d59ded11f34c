using JobNode.Cli.Enrollment;
using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Security.Enrollment;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

public sealed class JoinAddressTests
{
    private readonly HostPort _closed = new("127.0.0.1", FreePorts.Take(1)[0]);

    [Fact]
    public void Init_lists_the_other_addresses_if_it_has_to_choose()
    {
        Assert.Null(InitVerb.DescribeChoice(["a"]));
        Assert.Matches("advertises a, .* b, c.* --advertise", InitVerb.DescribeChoice(["a", "b", "c"]));
    }

    [Fact]
    [SystemTest]
    public async Task A_silent_API_port_is_announced_at_once_and_may_be_a_firewall()
    {
        await using var cluster = new SecureCluster(2);
        await cluster.InitAsync();

        CliRun run = await cluster.JoinAsync(1, cluster.NodeInvitation);

        Assert.NotEqual(0, run.Code);
        Assert.Matches("(?s)trying again.*firewall", run.Errors);
    }

    [Fact]
    [SystemTest]
    public async Task A_compute_only_node_that_nobody_can_call_joins_and_follows_its_cluster_by_joining_again()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        string invitation = await cluster.SucceedAsync("invite compute-only");
        Succeed(await cluster.JoinAsync(1, invitation, $"--advertise {_closed}"));
        await cluster.Nodes.StopAsync(0);
        await cluster.ServeAsync(0, $"--cluster-listen 127.0.0.1:{FreePorts.Take(1)[0]}");

        Assert.Contains("already belongs", Succeed(await cluster.JoinAsync(1, invitation)));

        await cluster.ServeAsync(1);
        await cluster.UntilPrintedAsync("members", "compute-only");
    }

    [Fact]
    [SystemTest]
    public async Task A_sole_voter_that_has_moved_calls_its_workers()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        await cluster.Nodes.StopAsync(0);

        await cluster.ServeAsync(0, $"--cluster-listen {_closed}");
        await cluster.ServeAsync(1);

        await cluster.UntilPrintedAsync("members", "compute-only");
    }

    [Fact]
    public async Task A_newcomer_finds_a_leader_that_advertises_the_wrong_host()
    {
        Needs.Linux();
        await using var cluster = new SecureCluster(2);
        await cluster.InitAsync();
        await cluster.ServeAsync(0, $"--advertise 127.0.0.2:{cluster.Nodes.PortOf(0)}");

        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));

        await cluster.ServeAsync(1);
        Succeed(await cluster.RunOnAsync(1, "jobs"));
    }

    [Fact]
    [SystemTest]
    public async Task A_copy_of_a_running_node_joins_as_a_new_node()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 2);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        foreach (string file in Directory.GetFiles(cluster.DataOf(1), "*", SearchOption.AllDirectories))
        {
            string copy = Path.Combine(cluster.DataOf(2), Path.GetRelativePath(cluster.DataOf(1), file));
            Directory.CreateDirectory(Path.GetDirectoryName(copy)!);
            File.Copy(file, copy);
        }

        await cluster.ServeAsync(1);
        await cluster.UntilPrintedAsync("members", cluster.ApiOf(1));

        Assert.Contains("already belongs", Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation)));
        Assert.Contains("has joined", Succeed(await cluster.JoinAsync(2, cluster.NodeInvitation)));

        Assert.NotEqual(cluster.CredentialsOf(1).ReadIdentity(), cluster.CredentialsOf(2).ReadIdentity());
        await cluster.ServeAsync(2);
        await cluster.Nodes.UntilVotersAsync(0, 1, 2);
    }

    [Fact]
    [SystemTest]
    public async Task A_copy_of_a_worker_that_is_off_joins_as_a_new_node()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 2);
        string invitation = await cluster.SucceedAsync("invite compute-only");
        Succeed(await cluster.JoinAsync(1, invitation));
        await cluster.ServeAsync(1);
        await cluster.UntilPrintedAsync("members", cluster.ApiOf(1));
        await cluster.Nodes.StopAsync(1);
        ClusterUnderTest.CopyDirectory(cluster.DataOf(1), cluster.DataOf(2));
        Listening.WritePreferred(cluster.CredentialsOf(2), "203.0.113.9");

        Assert.Contains("has joined", Succeed(await cluster.JoinAsync(2, invitation)));

        Assert.NotEqual(cluster.CredentialsOf(1).ReadIdentity(), cluster.CredentialsOf(2).ReadIdentity());
    }

    [Fact]
    public async Task An_invitation_passes_over_nodes_that_are_down_removed_or_compute_only()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 3);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        Succeed(await cluster.JoinAsync(2, await cluster.SucceedAsync("invite compute-only")));
        await cluster.SucceedAsync($"members remove {cluster.ApiOf(1)}");
        await cluster.ServeAsync(1);
        await cluster.ServeAsync(2);
        await Wait.UntilAsync(() => cluster.Nodes.Get<Revocation>(1).IsRevoked, "it learns of its removal");
        string via = $"--via {_closed},{cluster.ApiOf(1)},{cluster.ApiOf(2)},{cluster.ApiOf(0)}";

        Assert.Contains($"at {cluster.ApiOf(0)}", await cluster.SucceedAsync($"login {cluster.ClientInvitation} {via}"));
        Assert.Contains($"of {cluster.ApiOf(0)}", Succeed(await cluster.JoinAsync(3, cluster.NodeInvitation, via)));
    }

    [Fact]
    [SystemTest]
    public async Task Voters_that_have_lost_each_others_addresses_find_them_in_the_log()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        await cluster.Nodes.AssertConvergedAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.Nodes.StopAsync));
        for (int node = 0; node < 3; node++)
        {
            using var directory = new DataDirectory(cluster.DataOf(node));
            directory.KnownVoters = [.. directory.KnownVoters.Select(line => $"{line[..line.LastIndexOf(' ')]} {_closed}")];
        }

        await cluster.Nodes.StartAsync(0);
        await cluster.UntilPrintedAsync("status", "Only 1 of 3 voters");
        await cluster.UntilPrintedAsync("status", "--peers");
        await cluster.Nodes.StartAsync(1);
        await cluster.Nodes.StartAsync(2);

        await cluster.UntilPrintedAsync("status", "All is well");
    }
}
