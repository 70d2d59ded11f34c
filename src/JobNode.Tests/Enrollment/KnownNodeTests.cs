using JobNode.Api;
using JobNode.Api.Config;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Storage;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

public sealed class KnownNodeTests
{
    private static readonly NodeInfo Running = new(new() { Id = "new", Address = "a:5001", ApiAddress = "a:5000" }, default);

    [Theory]
    [InlineData("a:5000")]
    [InlineData("a:5001")]
    public void An_address_is_refused_only_while_it_could_mean_two_nodes(string address)
    {
        var unheard = new NodeInfo(new() { VoterName = $"{VoterName.Of("old")}", Address = "a:5001" }, default, false);

        Assert.Throws<ProblemException>(() => Find([Running], Certificate("old")));
        Assert.Throws<ProblemException>(() => Find([Running, unheard], Certificate("old")));
        Assert.Throws<ProblemException>(() => Find([], Certificate("old"), Certificate("new")));
        Assert.Equal("old", Find([unheard], Certificate("old")));
        Assert.Equal("new", Find([Running], Certificate("new"), Certificate("new")));
        Assert.Equal("new", Find([], new EnrolledNode(Certificate("old")) { IsRevoked = true }, Certificate("new")));
        Assert.Equal("new", Find([Running], new EnrolledNode(Certificate("old")) { IsComputeOnly = true, ExpiresMs = -1 }));
        Assert.Equal("identity", Find([], Certificate("")));

        string? Find(NodeInfo[] members, params EnrolledNode[] enrolled) =>
            KnownNode.Find(KnownNode.List(members, enrolled, DateTimeOffset.UnixEpoch), address)?.Id;
    }

    [Fact]
    public void A_new_leader_calls_no_node_unknown_while_it_awaits_a_voter()
    {
        var awaited = new NodeInfo(new() { VoterName = $"{VoterName.Of("late")}", Address = "b:5001" }, default, false);
        NodeInfo down = awaited with { Downtime = TimeSpan.FromMinutes(1) };

        Assert.Equal("late", KnownNode.FindMember([Running, awaited], "b:5001")?.Id);
        Assert.Equal("late", KnownNode.FindMember([Running, awaited], "late")?.Id);
        Assert.Throws<LeaderLostException>(() => KnownNode.FindMember([Running, awaited], "b:5000"));
        Assert.Throws<LeaderLostException>(() => KnownNode.FindMember([], "b:5000"));
        Assert.Null(KnownNode.FindMember([Running, down], "b:5000"));
        Assert.Null(KnownNode.FindMember([Running, down], ""));
    }

    [Fact]
    [SystemTest]
    public async Task A_replaced_machine_is_listed_until_it_is_revoked_and_its_address_does_not_hit_its_successor()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        string old = IdOf(cluster, 1);
        cluster.Nodes.Wipe(1);

        // It has the CA's key, so its certificate's 90 days do not end it.
        cluster.Nodes.Clock.Skip(TimeSpan.FromDays(100));
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        string serial = cluster.CertificateOf(1).SerialNumber;
        await cluster.ServeAsync(1);
        string successor = IdOf(cluster, 1);
        await cluster.UntilPrintedAsync("members", successor);

        CliRun refused = await cluster.RunAsync($"members remove {cluster.ApiOf(1)}");

        Assert.Equal(1, refused.Code);
        Assert.Contains($"could mean {successor} (running) or {old} (no member", refused.Errors);
        Assert.Matches($"{old} +{cluster.ApiOf(1)} +yes", (await cluster.RunAsync("members")).Errors);
        Assert.Contains("is revoked", await cluster.SucceedAsync($"members remove {old[..8]}"));
        CliRun after = await cluster.RunAsync("members");
        Assert.Contains(successor, after.Output);
        Assert.Empty(after.Errors);
        Assert.Equal(serial, cluster.CertificateOf(1).SerialNumber);
    }

    [Fact]
    [SystemTest]
    public async Task The_status_says_that_the_flag_compute_only_keeps_the_key_and_its_steps_remove_it()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        await cluster.ServeAsync(1, "--compute-only");
        await cluster.UntilPrintedAsync("status", "this node has the CA's key");
        string[] steps = [.. (await cluster.SucceedAsync("status")).Split("'jobnode ")[1..].Select(step => step.Split('\'')[0])];

        await cluster.SucceedAsync(steps[0]);
        await cluster.Nodes.StopAsync(1);
        string join = steps[1].Replace("INVITATION", await cluster.SucceedAsync(steps[2]));
        Succeed(await CliRun.OnAsync(cluster.MachineOf(1), join));
        await cluster.ServeAsync(1, "--compute-only");

        await cluster.UntilPrintedAsync("members", cluster.ApiOf(1));
        await cluster.UntilPrintedAsync("status", "All is well");
        Assert.Empty(Directory.GetFiles(cluster.DataOf(1), "ca-key.pem", SearchOption.AllDirectories));
    }

    [Fact]
    [SystemTest]
    public async Task A_node_with_the_key_stays_listed_although_an_older_leader_has_recorded_it_only_for_a_while()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        EnrolledNode old = Certificate("replaced");
        old.ExpiresMs = cluster.Nodes.Clock.GetUtcNow().AddDays(1).ToUnixTimeMilliseconds();
        await cluster.Nodes.Get<LeaderConfig>(0).ChangeAsync([new ConfigChange { Enroll = old }], CancellationToken.None);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));

        // Each change of the config drops what has expired.
        cluster.Nodes.Clock.Skip(TimeSpan.FromDays(2));
        await cluster.SucceedAsync("invite node");

        CliRun run = await cluster.RunAsync("members");
        Assert.Matches($"replaced +a:5000 +yes +{cluster.CredentialsOf(0).ReadCa().NotAfter.Year}", run.Errors);
    }

    private static EnrolledNode Certificate(string node) =>
        new() { Identity = "identity", Node = node, Address = "a:5001", ApiAddress = "a:5000" };

    private static string IdOf(SecureCluster cluster, int node) =>
        File.ReadAllText(Path.Combine(cluster.DataOf(node), "node-id")).Trim();
}
