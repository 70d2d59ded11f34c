using System.Text.Json.Nodes;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

public sealed class LoginTests
{
    [Fact]
    public async Task A_repeated_login_keeps_a_token_that_works_and_replaces_one_that_does_not()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string token = Read(cluster, "token");
        string alias = cluster.ApiOf(0).Replace("127.0.0.1", "localhost");

        string printed = await cluster.SucceedAsync($"login {cluster.ClientInvitation} --via {alias}");
        Assert.Contains($"https://{alias}/", printed);
        Assert.Equal(alias, Read(cluster, "via"));
        string another = await cluster.SucceedAsync("invite client operator --scopes admin");
        await cluster.SucceedAsync($"login {another}");
        Assert.Equal(token, Read(cluster, "token"));
        Assert.Equal(alias, Read(cluster, "via"));

        Succeed(await cluster.RunOnAsync(0, $"tokens remove {Assert.Single(await ListTokensAsync(cluster))}"));
        Assert.DoesNotContain("replaces", await cluster.SucceedAsync($"login {another}"));
        await cluster.SucceedAsync("jobs");
    }

    [Fact]
    public async Task A_login_to_another_cluster_revokes_nothing_and_leaves_no_token_if_it_cannot_be_saved()
    {
        await using SecureCluster first = await StartAsync(voters: 1);
        await using SecureCluster second = await StartAsync(voters: 1);
        string obstacle = first.LoginFolder + JobNode.Storage.DurableFile.TempSuffix;
        await File.WriteAllTextAsync(obstacle, "");

        CliRun failed = await first.RunAsync($"login {second.ClientInvitation}");
        Assert.Contains("cannot be saved", failed.Errors);
        Assert.Single(await ListTokensAsync(second));
        await first.SucceedAsync("jobs");

        File.Delete(obstacle);
        string printed = await first.SucceedAsync($"login {second.ClientInvitation}");
        Assert.Contains($"replaces the login to the cluster at {first.ApiOf(0)} as operator", printed);
        Assert.Contains($"'jobnode tokens remove {Assert.Single(await ListTokensAsync(first))}'", printed);
    }

    [Fact]
    public async Task Logins_that_run_at_once_share_one_token()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        await cluster.SucceedAsync("logout");

        await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => cluster.SucceedAsync($"login {cluster.ClientInvitation}")));

        Assert.Single(await ListTokensAsync(cluster));
        await cluster.SucceedAsync("jobs");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_removal_returns_once_neither_the_status_nor_the_login_has_the_node(bool isSavedAsVia)
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        await cluster.UntilPrintedAsync("status", "All is well");
        int removed = await cluster.Nodes.WaitForLeaderAsync() == 1 ? 2 : 1;
        string address = cluster.ApiOf(removed);
        string alias = cluster.ApiOf(0).Replace("127.0.0.1", "localhost");
        File.WriteAllLines(Path.Combine(cluster.LoginFolder, "via"), isSavedAsVia ? [alias, address] : [alias]);
        await cluster.Nodes.StopAsync(removed);

        CliRun run = await cluster.RunAsync($"members remove {address}");

        Assert.Contains("is revoked", Succeed(run));
        Assert.Empty(run.Errors);
        Assert.DoesNotContain(address, Read(cluster, "nodes"));
        Assert.Equal(alias, Read(cluster, "via"));
        Assert.DoesNotContain(address, await cluster.SucceedAsync("members"));
        Assert.DoesNotContain(address, Read(cluster, "nodes"));
    }

    [Fact]
    public async Task Revoking_a_node_that_is_no_member_drops_its_address_from_the_login()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        File.WriteAllLines(Path.Combine(cluster.LoginFolder, "via"), [cluster.ApiOf(1)]);

        await cluster.SucceedAsync($"members remove {cluster.ApiOf(1)}");

        Assert.Equal(cluster.ApiOf(0), Read(cluster, "nodes"));
        Assert.Empty(Read(cluster, "via"));
    }

    private static string Read(SecureCluster cluster, string file) =>
        File.ReadAllText(Path.Combine(cluster.LoginFolder, file)).Trim();

    private static async Task<IEnumerable<string>> ListTokensAsync(SecureCluster cluster) =>
        JsonNode.Parse(Succeed(await cluster.RunOnAsync(0, "tokens list --json")))!.AsArray().Select(token => $"{token!["id"]}");
}
