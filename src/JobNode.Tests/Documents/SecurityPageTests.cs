using System.Security.Cryptography.X509Certificates;
using JobNode.Jobs;
using JobNode.Membership.Config;
using JobNode.Membership.Reports;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Documents;

/// <summary>The statements of docs/security.md and its reference that the tests of their mechanisms do not cover.</summary>
public sealed class SecurityPageTests
{
    [Fact]
    public async Task A_bare_node_listens_only_on_loopback_and_has_the_stated_limits()
    {
        NodeOptions bare = (await CliRun.OfAsync("serve")).Served!;

        Assert.Equal(("127.0.0.1:5000", "127.0.0.1:5001"), ($"{bare.Listen}", $"{bare.ClusterListen}"));
        Assert.True(bare is { ApiTokenFile: null, JoinTokenFile: null, ClusterTls: null, IsEnrolled: false });
        Assert.Equal((bare.MaxJobs / 2, 30), (bare.ClientQuota, bare.IdleTimeout.TotalSeconds));
    }

    [Fact]
    public async Task The_commands_for_an_own_CA_make_a_node_that_needs_TLS_and_a_token()
    {
        await using var cluster = new SecureCluster(1);
        NodeOptions ports = cluster.Nodes.OptionsOf(0);
        string page = await File.ReadAllTextAsync(Repository.PathOf("docs/security.md"));
        string[] lines = page[page.IndexOf("## Your own CA", StringComparison.Ordinal)..].Replace("\\\n", "")
            .Split('\n', StringSplitOptions.TrimEntries);
        await File.WriteAllTextAsync(Path.Combine(cluster.Home, "join-token"), Secrets.Create());
        await File.WriteAllTextAsync(Path.Combine(cluster.Home, "api-tokens"), $"{Secrets.Create()} admin operator");
        CliRun? run = null;
        foreach (string line in lines.Where(line => line.StartsWith("jobnode ", StringComparison.Ordinal)))
        {
            run = await RunAsync(line["jobnode ".Length..]);
            Succeed(run);
        }

        cluster.Nodes.Change(0, _ => run!.Served! with { OwnsProcess = false, Threads = 0 });
        await cluster.Nodes.StartAsync();
        await cluster.Nodes.WaitForLeaderAsync();

        Succeed(await RunAsync($"jobs --node https://{ports.Listen} --ca ca.pem --token-file api-tokens"));
        Assert.Contains("needs a token", (await RunAsync($"jobs --node https://{ports.Listen} --ca ca.pem")).Errors);
        Assert.NotEqual(0, (await RunAsync($"jobs --node http://{ports.Listen} --token-file api-tokens")).Code);
        using X509Certificate2 ca = X509CertificateLoader.LoadCertificateFromFile(Localize("ca.pem"));
        Assert.InRange((ca.NotAfter - ca.NotBefore).TotalDays, 3648, 3655);

        Task<CliRun> RunAsync(string line) =>
            CliRun.OfAsync([.. line.Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(Localize)]);

        string Localize(string word) => word switch
        {
            "." or "ca.pem" or "a.pem" or "a-key.pem" or "join-token" or "api-tokens" => Path.Combine(cluster.Home, word),
            "/var/lib/jobnode" => ports.DataDirectory,
            "0.0.0.0:5000" => $"{ports.Listen}",
            "0.0.0.0:5001" or "10.0.0.1,10.0.0.2,10.0.0.3" => $"{ports.ClusterListen}",
            "10.0.0.1" => "127.0.0.1",
            _ when word.Contains("0.0.0", StringComparison.Ordinal) => throw new FormatException($"{word} has no stand-in"),
            _ => word,
        };
    }

    [Fact]
    public async Task Only_the_scopes_priority_and_admin_put_a_job_ahead_of_other_clients()
    {
        await using SecureCluster cluster = await StartAsync(voters: 1);
        foreach (string scopes in (string[])["enqueue", "enqueue,priority", "admin"])
        {
            string token = await cluster.SucceedAsync($"tokens add client{scopes.Length} --scopes {scopes}");
            string id = Succeed(await cluster.RunAsync(
                $"enqueue {Repository.PathOf("LICENSE")} --iterations {scopes.Length} --priority 5", ("JOBNODE_TOKEN", token)));

            Assert.True(JobId.TryParse(id, out JobId job));
            Assert.Equal(scopes != "enqueue", cluster.Nodes.JobsOf(0).Read(tables => tables.Jobs.Find(job))?.IsGlobalPriority);
        }
    }

    [Fact]
    public async Task A_cluster_from_flags_keeps_its_stored_tokens_and_only_a_voter_outlives_its_certificate()
    {
        await using var cluster = new SecureCluster(2);
        await cluster.Nodes.StartAsync(0);
        (string, string) token = ("JOBNODE_TOKEN", await new TokenRemovals(cluster.Nodes).AddAsync());
        await cluster.Nodes.StopAsync(0);
        await cluster.InitAsync();
        await cluster.ServeAsync(0);
        await cluster.SucceedAsync($"login {cluster.ClientInvitation}");
        Succeed(await cluster.JoinAsync(1, Succeed(await cluster.RunAsync("invite compute-only", token))));
        await cluster.Nodes.StopAsync(0);

        Start(node: 0, afterDays: 91);
        Start(node: 1, afterDays: 89);
        Assert.Contains("jobnode join", Assert.Throws<IOException>(() => Start(node: 1, afterDays: 91)).Message);

        void Start(int node, int afterDays) => CertificateRenewal.Prepare(
            cluster.Nodes.OptionsOf(node) with { IsEnrolled = true }, cluster.Nodes.Clock.GetUtcNow().AddDays(afterDays));
    }

    [Fact]
    [SystemTest]
    public async Task A_voter_that_the_majority_needs_is_not_revoked_and_one_that_is_down_keeps_its_jobs_and_the_key()
    {
        await using SecureCluster cluster = await StartAsync(voters: 3);
        await cluster.SucceedAsync($"enqueue {Repository.PathOf("LICENSE")} --iterations 1");
        await cluster.UntilPrintedAsync("status", "All is well");
        await cluster.Nodes.AssertConvergedAsync();
        int leader = await cluster.Nodes.WaitForLeaderAsync();
        (int down, int needed) = ((leader + 1) % 3, (leader + 2) % 3);
        await cluster.Nodes.StopAsync(down);
        await Wait.UntilAsync(
            () => cluster.Nodes.Get<ClusterView>(leader).Nodes.Any(node => node.IsUnreachable), "the leader misses it");

        Assert.Contains("drain --leave", (await cluster.RunOnAsync(leader, $"members remove {cluster.ApiOf(needed)}")).Errors);
        Assert.Contains("is revoked", Succeed(await cluster.RunOnAsync(leader, $"members remove {cluster.ApiOf(down)}")));

        Assert.Contains("1 job", await cluster.SucceedAsync($"check {cluster.DataOf(down)}"));
        Assert.Equal(cluster.CredentialsOf(leader).ReadSigningKey(), cluster.CredentialsOf(down).ReadSigningKey());
    }
}
