using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using Grpc.Core;
using JobNode.Client.Http;
using JobNode.Protocol;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

[SystemTest]
public sealed class SecureClusterTests
{
    [Fact]
    public async Task It_survives_its_first_machine_enrolls_a_fourth_and_refuses_a_removed_token_on_every_node()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3, spares: 2);
        await cluster.UntilPrintedAsync("status", "All is well");
        string job = await cluster.SucceedAsync($"enqueue {Repository.PathOf("LICENSE")} --iterations 1");

        await cluster.Nodes.StopAsync(0);
        await cluster.UntilPrintedAsync($"jobs {job}", "completed");
        Succeed(await cluster.JoinAsync(3, await cluster.SucceedAsync("invite node")));
        Succeed(await cluster.JoinAsync(4, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(3);
        await cluster.ServeAsync(4);
        await cluster.UntilPrintedAsync($"members --node {cluster.ApiOf(3)}", "compute-only");
        await cluster.UntilPrintedAsync($"members --node {cluster.ApiOf(4)}", cluster.ApiOf(3));

        (string, string) token = ("JOBNODE_TOKEN", await cluster.SucceedAsync("tokens add shop --scopes enqueue,pull"));
        foreach (int node in cluster.Nodes.Running)
        {
            Succeed(await cluster.RunAsync($"jobs --node {cluster.ApiOf(node)}", token));
        }

        await cluster.SucceedAsync("tokens remove shop");
        foreach (int node in cluster.Nodes.Running)
        {
            await Wait.UntilAsync(
                async () => (await cluster.RunAsync($"status --node {cluster.ApiOf(node)}", token)).Errors.Contains("removed"),
                () => $"node {node} refuses the token");
        }

        string events = await cluster.SucceedAsync("events");
        Assert.Contains("operator removed 1 token of shop", events);
        Assert.Contains("as a compute-only node, with the invitation", events);
    }

    [Fact]
    public async Task A_voter_whose_directory_was_emptied_returns_at_its_address_by_joining_again()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        string job = await cluster.SucceedAsync($"enqueue {Repository.PathOf("LICENSE")} --iterations 1");

        await cluster.Nodes.StopAsync(0);
        cluster.Nodes.Wipe(0);
        await cluster.UntilPrintedAsync($"jobs {job}", "completed");
        Succeed(await cluster.JoinAsync(0, await cluster.SucceedAsync("invite node")));
        await cluster.ServeAsync(0);

        await cluster.UntilPrintedAsync("status", "All is well");
        await cluster.Nodes.AssertConvergedAsync();
    }

    [Fact]
    public async Task Certificates_renew_themselves_and_follow_a_changed_address()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(1);
        DateTime firstEnd = cluster.CertificateOf(0).NotAfter;

        for (int month = 1; month <= 4; month++)
        {
            cluster.Nodes.Clock.Skip(TimeSpan.FromDays(30));
            DateTime end = firstEnd.AddDays((30 * month) - 1);
            await cluster.Nodes.SkipUntilAsync(
                () => Task.FromResult(cluster.Nodes.Running.All(node => cluster.CertificateOf(node).NotAfter > end)),
                () => "both certificates are renewed");
        }

        await cluster.Nodes.StopAsync(1);
        Assert.False(cluster.CertificateOf(1).MatchesHostname("moved.example"));
        await cluster.ServeAsync(1, "--allow-host moved.example");
        await Wait.UntilAsync(() => cluster.CertificateOf(1).MatchesHostname("moved.example"), "it has the new name");
        await cluster.UntilPrintedAsync("status", "All is well");
    }

    [Fact]
    public async Task A_removed_node_is_cut_off_says_so_and_returns_only_with_an_invitation()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        cluster.Nodes.Incidents.Allow(Incidents.Removed);
        await cluster.UntilPrintedAsync("status", "All is well");
        int leader = await cluster.Nodes.WaitForLeaderAsync();
        int removed = leader == 1 ? 2 : 1;
        Assert.Contains("is running", (await cluster.RunAsync($"members remove {cluster.ApiOf(leader)}")).Errors);

        Assert.Contains("remove itself", (await cluster.RunOnAsync(removed, $"members remove {cluster.ApiOf(removed)}")).Errors);
        string list = Path.Combine(cluster.LoginFolder, "nodes");
        string[] removedFirst = [cluster.ApiOf(removed), cluster.ApiOf(leader)];
        File.WriteAllLines(list, removedFirst);

        Assert.Contains("is revoked", await cluster.SucceedAsync($"members remove {cluster.ApiOf(removed)}"));

        await Wait.UntilAsync(() => cluster.Nodes.Get<NodeLifetime>(removed).HaltReason is not null, "it halts");
        Assert.Contains("jobnode join", (await cluster.RunOnAsync(removed, "status")).Output);
        File.WriteAllLines(list, removedFirst);
        await cluster.SucceedAsync("config set retention 2d");
        await cluster.Nodes.StopAsync(removed);
        await cluster.SucceedAsync($"invite revoke {cluster.NodeInvitation}");
        Assert.Contains("revoked", (await cluster.JoinAsync(removed, cluster.NodeInvitation)).Errors);
        Assert.Contains("has joined", Succeed(await cluster.JoinAsync(removed, await cluster.SucceedAsync("invite node"))));
    }

    [Fact]
    public async Task A_node_that_has_left_can_still_be_revoked()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));

        Assert.Contains("is revoked", await cluster.SucceedAsync($"members remove {cluster.ApiOf(1)}"));

        await cluster.ServeAsync(1);
        await Wait.UntilAsync(() => cluster.Nodes.Get<NodeLifetime>(1).HaltReason is not null, "it halts");
    }

    [Fact]
    public async Task A_compute_only_node_has_no_way_to_the_signing_key()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 1);
        Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(1);
        await cluster.UntilPrintedAsync("members", "compute-only");
        var network = cluster.Nodes.Get<ClusterNetwork>(1);
        string leader = $"{cluster.Nodes.OptionsOf(0).ClusterListen}";
        using var raft = new HttpRequestMessage(HttpMethod.Post, new Uri(network.UriOf(leader), DotNextSetup.Path))
        {
            Version = HttpVersion.Version20,
            Headers = { { RaftHeaders.Type, RaftHeaders.PreVote } },
        };
        using AsyncDuplexStreamingCall<Proposals, Outcomes> proposals = network.ClientOf(leader).Propose();

        await proposals.RequestStream.WriteAsync(new() { Commands = { new Command { ChangeRules = new() { Revoke = "a" } } } });

        await Assert.ThrowsAsync<RpcException>(() => proposals.ResponseStream.MoveNext(default));
        Assert.False(cluster.CredentialsOf(1).HasSigningKey);
        Assert.Empty((await network.ClientOf(leader).ReadSigningKeyAsync(new())).Pem);
        Assert.Equal(HttpStatusCode.Forbidden, (await network.Http.SendAsync(raft)).StatusCode);
        Assert.Contains("lacks the scope admin", (await cluster.RunOnAsync(1, "invite node")).Errors);
        Succeed(await cluster.RunOnAsync(1, $"jobs --node localhost:{cluster.Nodes.OptionsOf(1).Listen.Port}"));
        Succeed(await cluster.RunOnAsync(1, "healthcheck"));
        Assert.NotEqual(0, (await cluster.RunOnAsync(1, $"jobs --node {cluster.ApiOf(0)}")).Code);
        Assert.Contains("never votes", (await cluster.JoinAsync(1, cluster.NodeInvitation)).Errors);
    }

    [Fact]
    public async Task No_secret_is_in_a_backup_the_journal_or_the_log()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        string backup = Path.Combine(cluster.LoginFolder, "backup");
        string token = Succeed(await cluster.RunOnAsync(1, "tokens add shop --scopes pull"));
        await cluster.SucceedAsync($"backup {backup}");
        string[] secrets =
        [
            token, cluster.CredentialsOf(1).ReadSigningKey().Split('\n')[2], cluster.CredentialsOf(1).ReadLocalToken(),
            JobNode.Security.Enrollment.Invitation.Parse(cluster.NodeInvitation)!.Secret,
        ];
        string events = await cluster.SucceedAsync("events");
        await cluster.Nodes.StopAsync(0);

        string[] files =
            [backup, Path.Combine(cluster.DataOf(0), "rules"), .. Directory.GetFiles($"{cluster.DataOf(0)}/journal")];
        string[] texts =
            [events, .. cluster.Nodes.Log.Format(), .. files.Select(file => File.ReadAllText(file, Encoding.Latin1))];

        Assert.All(texts, text => Assert.DoesNotContain(secrets, text.Contains));
    }

    [Fact]
    public async Task Init_keeps_the_jobs_of_a_lone_node_and_neither_it_nor_join_does_harm_if_repeated()
    {
        await using var cluster = new SecureCluster(2);
        await cluster.Nodes.StartAsync(0);
        string job = await cluster.Nodes.EnqueueAsync(0);
        await cluster.Nodes.StopAsync(0);
        await cluster.InitAsync();
        await cluster.ServeAsync(0);
        Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        string identity = cluster.CredentialsOf(1).ReadIdentity().Name;

        Assert.Contains("already belongs", Succeed(await cluster.RunOnAsync(0, "init")));
        Assert.Contains(job[^12..], Succeed(await cluster.RunOnAsync(0, "jobs")));
        Assert.Contains("already belongs", Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation)));
        await cluster.Nodes.StopAsync(0);
        Assert.Contains("already belongs", Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation)));
        Assert.Equal(identity, cluster.CredentialsOf(1).ReadIdentity().Name);
    }

    [Fact]
    public async Task Join_refuses_to_lose_jobs_or_to_change_clusters()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1, spares: 2);
        await cluster.Nodes.StartAsync(1);
        await cluster.Nodes.EnqueueAsync(1);
        await cluster.Nodes.StopAsync(1);
        string invitation = cluster.NodeInvitation;
        await cluster.InitAsync(2);

        Assert.Contains("holds 1 job of another cluster", (await cluster.JoinAsync(1, invitation)).Errors);
        Assert.Contains("belongs to another cluster", (await cluster.JoinAsync(2, invitation)).Errors);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_restored_cluster_keeps_its_tokens_only_with_its_CA(bool keepsCredentials)
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        string backup = Path.Combine(cluster.LoginFolder, "backup");
        await cluster.SucceedAsync("config set retention 30d");
        await cluster.SucceedAsync($"backup {backup}");
        await cluster.Nodes.StopAsync(0);
        foreach (FileSystemInfo entry in new DirectoryInfo(cluster.DataOf(0)).GetFileSystemInfos())
        {
            Action delete = entry is DirectoryInfo folder ? () => folder.Delete(recursive: true) : entry.Delete;
            if (entry.Name != SavedLogin.NodeFolder || !keepsCredentials)
            {
                delete();
            }
        }

        string advice = Succeed(await cluster.RunOnAsync(0, $"restore {backup}"));
        Assert.Equal(!keepsCredentials, advice.Contains("jobnode init"));
        await (keepsCredentials ? Task.CompletedTask : cluster.InitAsync());
        await cluster.ServeAsync(0);

        Assert.Equal("30d", Succeed(await cluster.RunOnAsync(0, "config get retention")));
        Assert.Equal(keepsCredentials, Succeed(await cluster.RunOnAsync(0, "tokens list")).Contains("operator"));
    }

    [Fact]
    public async Task A_login_says_how_to_follow_a_moved_cluster_only_if_no_node_answers()
    {
        const string Advice = "If all its addresses have changed, run 'jobnode login'";
        await using SecureCluster cluster = await StartAsync(voters: 1);
        var library = new OptionsParser(name => name == "XDG_CONFIG_HOME" ? cluster.Home : null, new());
        Assert.DoesNotContain(Advice, (await cluster.RunAsync($"jobs {Guid.CreateVersion7()}")).Errors);

        await cluster.Nodes.StopAsync(0);

        Assert.Contains(Advice, (await cluster.RunAsync("status")).Errors);
        Assert.Contains(Advice, library.Parse(new()).Login!.UnreachableAdvice);
        Assert.DoesNotContain(Advice, (await cluster.RunOnAsync(0, "status")).Errors);
    }

    [Fact]
    public async Task If_no_node_of_a_login_answers_the_error_names_them_all_first()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        await cluster.UntilPrintedAsync("status", "All is well");
        await cluster.Nodes.CrashAsync(0, 1, 2);

        CliRun run = await cluster.RunAsync("status");

        Assert.Equal(3, run.Code);
        Assert.StartsWith("jobnode: none of the 3 nodes answers: ", run.Errors);
        Assert.All([0, 1, 2], node => Assert.Contains(cluster.ApiOf(node), run.Errors.Split(". ")[0]));
        Assert.DoesNotContain("--node", run.Errors);
    }

    [Fact]
    public async Task A_saved_login_is_private_goes_only_to_its_cluster_and_ends_with_logout()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        List<string> received = [];
        await using FakeNode other = await FakeNode.StartAsync(http =>
        {
            received.Add($"{http.Request.Headers.Authorization}");
            return """{"jobs":[]}""";
        });
        string token = File.ReadAllText(Path.Combine(cluster.LoginFolder, "token")).Trim();
        var library = new OptionsParser(name => name == "XDG_CONFIG_HOME" ? cluster.Home : null, new());

        await cluster.RunAsync($"jobs --node {other.Address}");
        CliRun unknown = await cluster.RunAsync($"jobs {Guid.CreateVersion7()}");
        CliRun rejected = await cluster.RunAsync("jobs --token not-a-token-of-this-cluster");

        Assert.Equal([""], received.Distinct());
        Assert.Contains($"This is the cluster at {cluster.ApiOf(0)}, from 'jobnode login'", rejected.Errors);
        Assert.Equal(1, unknown.Code);
        Assert.DoesNotContain("jobnode logout", unknown.Errors);
        Assert.Equal(UnixFileMode.None, File.GetUnixFileMode(cluster.LoginFolder) & (UnixFileMode)0b_000_111_111);
        Assert.Equal(token, library.Parse(new()).Token);
        Assert.Equal(token, library.Parse(new() { Nodes = cluster.ApiOf(0) }).Token);
        Assert.Null(library.Parse(new() { Nodes = other.Address }).Token);
        Assert.Null(library.Parse(new() { Nodes = $"http://{cluster.ApiOf(0)}" }).Token);

        await cluster.SucceedAsync("logout");
        Assert.False(Directory.Exists(cluster.LoginFolder));
        Assert.Empty(JsonNode.Parse(Succeed(await cluster.RunOnAsync(0, "tokens list --json")))!.AsArray());
    }

    [Fact]
    public async Task Init_prints_the_address_of_the_page()
    {
        await using var cluster = new SecureCluster(1);

        CliRun run = await cluster.RunOnAsync(
            0, $"init --listen {cluster.ApiOf(0)} --cluster-listen {cluster.Nodes.OptionsOf(0).ClusterListen}");

        Assert.Contains($"the page at https://{cluster.ApiOf(0)}/", Succeed(run));
    }

    [Fact]
    public async Task Flags_for_other_credentials_are_refused()
    {
        await using var cluster = new SecureCluster(1);
        await cluster.InitAsync();

        CliRun run = await cluster.RunOnAsync(0, "serve --api-cert a.pem --api-key a-key.pem");

        Assert.Equal((2, null), (run.Code, run.Served));
        Assert.Contains("Remove --api-cert", run.Errors);
    }
}
