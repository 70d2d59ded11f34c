using System.Diagnostics;
using System.Net;
using JobNode.Api.Status;
using JobNode.Client.Settings;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Health;

/// <summary>What the remaining nodes of an unhealthy cluster report in <c>jobnode status</c> and on the dashboard.</summary>
[SystemTest]
public sealed class HealthTests
{
    [Fact]
    public async Task A_dead_leader_is_reported_by_every_other_node_with_its_API_address()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        int dead = await cluster.WaitForLeaderAsync();
        await cluster.StopAsync(dead);

        foreach (int node in cluster.Running)
        {
            await WaitForVerdictAsync(
                cluster, node, "One more failure stops", $"{cluster.OptionsOf(dead).Listen} is unreachable.");
        }
    }

    [Fact]
    public async Task A_dead_leader_is_not_forgotten_while_the_next_one_takes_over()
    {
        const int Reports = 3;
        await using ClusterUnderTest cluster = await StartAsync();
        await cluster.StopAsync(await cluster.WaitForLeaderAsync());
        int[] nodes = [.. cluster.Running];
        foreach (int node in nodes)
        {
            await WaitForVerdictAsync(cluster, node, "is unreachable");
        }

        // Poll continuously through the next leader's first reports, because any window in which it is missing is short.
        HashSet<Report?>[] reports = [.. nodes.Select(_ => new HashSet<Report?>(ReferenceEqualityComparer.Instance))];
        for (var watch = Stopwatch.StartNew(); reports.Any(seen => seen.Count <= Reports);)
        {
            Assert.True(watch.Elapsed < TimeSpan.FromMinutes(2), $"the next leader sends no reports\n{cluster.Describe()}");
            foreach ((int node, HashSet<Report?> seen) in nodes.Zip(reports))
            {
                seen.Add(cluster.Get<ClusterView>(node).Report);
                Assert.NotEqual(ClusterHealth.Well, (await cluster.StatusAsync(node)).Verdict.Health);
            }
        }
    }

    [Fact]
    public async Task The_last_voter_lists_the_unreachable_ones()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await cluster.StopAsync(0);
        await cluster.StopAsync(1);

        string lost = $"{cluster.OptionsOf(0).Listen} and {cluster.OptionsOf(1).Listen}";
        await WaitForVerdictAsync(cluster, 2, "Stopped. Only 1 of 3 voters", $"{lost} are unreachable.");
    }

    [Fact]
    public async Task A_full_disk_is_reported_by_the_other_nodes_too()
    {
        await using ClusterUnderTest cluster = await StartAsync(
            (options, node) => node == 1 ? options with { MinFreeDiskBytes = long.MaxValue } : options);
        foreach (int node in cluster.Running)
        {
            await WaitForVerdictAsync(cluster, node, "Needs attention.", $"{cluster.OptionsOf(1).Listen}: The disk of");
        }
    }

    [Fact]
    public async Task A_node_that_has_restarted_after_a_failure_is_reported_by_the_other_nodes_too()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        cluster.Get<NodeLifetime>(1).Restart("the log failed: No space left on device");
        await cluster.UntilRestartedAsync(1);

        // The finding lasts for twenty seconds.
        await Task.WhenAll(cluster.Running.Select(node => WaitForVerdictAsync(
            cluster, node, "One more failure stops", $"{cluster.OptionsOf(1).Listen} restarted after a failure")));
    }

    [Fact]
    public async Task New_jobs_are_rejected_with_two_full_disks_but_not_with_one()
    {
        static NodeOptions WithFullDisk(NodeOptions options) => options with { MinFreeDiskBytes = long.MaxValue };
        await using ClusterUnderTest cluster = await StartAsync((options, node) => node == 1 ? WithFullDisk(options) : options);
        foreach (int node in cluster.Running)
        {
            await WaitForVerdictAsync(cluster, node, $"{cluster.OptionsOf(1).Listen}: The disk of");
            await cluster.EnqueueAsync(node);
        }

        await cluster.StopAsync(2);
        cluster.Change(2, WithFullDisk);
        await cluster.StartAsync(2);
        foreach (int node in cluster.Running)
        {
            HttpResponseMessage response = null!;
            await Wait.UntilAsync(
                async () =>
                {
                    response = await cluster.Http.PutAsync(cluster.Api(node, "/enqueue?iterations=3"), new StringContent("x"));
                    return response.StatusCode == HttpStatusCode.InsufficientStorage;
                },
                () => $"node {node} rejects jobs instead of returning {response.StatusCode}");
            await OneNode.AssertProblemAsync(response, 507, "disk-low");
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Nodes_that_reject_each_other_report_why_instead_of_advising_a_restart(bool isRestarted)
    {
        using TempPath first = TempPath.CreateFile(), second = TempPath.CreateFile(), third = TempPath.CreateFile();
        string[] files = [first, second, third];
        Array.ForEach(files, file => File.WriteAllText(file, "the-first-of-the-tokens"));
        await using ClusterUnderTest cluster = await StartAsync(
            (options, node) => options with { JoinTokenFile = files[node] });
        await cluster.UntilHealthyAsync();

        if (isRestarted)
        {
            await cluster.StopAsync(2);
        }

        await File.WriteAllTextAsync(files[2], "the-second-of-the-tokens");
        if (isRestarted)
        {
            await cluster.StartAsync(2);
        }

        const string Reason = "unreachable: it has a different join token. Use the same --join-token-file on all nodes.";
        await WaitForVerdictAsync(cluster, 0, "One more failure stops", $"{cluster.OptionsOf(2).Listen} is {Reason}");
        await WaitForVerdictAsync(cluster, 1, "One more failure stops", $"{cluster.OptionsOf(2).Listen} is {Reason}");

        // A node that has just started does not know the API addresses of the others yet.
        string[] others = [.. Enumerable.Range(0, 2).Select(node => cluster.OptionsOf(node)).Select(
            options => isRestarted ? $"{options.ClusterListen} (cluster port)" : $"{options.Listen}")];
        await WaitForVerdictAsync(cluster, 2, "Stopped.", $"{string.Join(" and ", others)} are {Reason}");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task API_ports_in_peers_are_reported_as_a_mistake(bool hasTls)
    {
        using var certificates = new CertificateFolder();
        TlsFiles? tls = hasTls ? certificates.Make("a") : null;
        await using var cluster = new ClusterUnderTest(3);
        HostPort[] wrong = [.. Enumerable.Range(0, 3).Select(node => cluster.OptionsOf(node).Listen)];
        for (int node = 0; node < 3; node++)
        {
            cluster.Change(
                node, options => options with { Peers = wrong, ClusterTls = tls, ApiTls = tls, ApiAlsoPlain = hasTls });
        }

        await cluster.StartAsync();
        foreach (int node in cluster.Running)
        {
            await WaitForVerdictAsync(cluster, node, "Starting.", "is the API port of a node. Use its cluster port");
        }
    }

    [Fact]
    public async Task The_command_line_recognizes_a_cluster_port()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        CliRun run = await CliRun.OfAsync($"status --node {cluster.OptionsOf(0).ClusterListen}");
        Assert.Contains("is the port for the other nodes of the cluster", run.Errors, StringComparison.Ordinal);
    }

    private static async Task<ClusterUnderTest> StartAsync(Func<NodeOptions, int, NodeOptions>? adapt = null)
    {
        var cluster = new ClusterUnderTest(3, adapt: adapt);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        for (int node = 0; node < 3; node++)
        {
            // Wait until every node knows all others.
            await Wait.UntilAsync(
                async () => (await cluster.StatusAsync(node)).Nodes.Count(member => member.ApiAddress is not null) == 3,
                () => $"node {node} knows all others");
        }

        return cluster;
    }

    private static async Task WaitForVerdictAsync(ClusterUnderTest cluster, int node, params string[] parts)
    {
        Verdict verdict = null!;
        await Wait.UntilAsync(
            async () =>
            {
                verdict = (await cluster.StatusAsync(node)).Verdict;
                return parts.All(part => verdict.ToString().Contains(part, StringComparison.Ordinal));
            },
            () => $"node {node} says {string.Join(" and ", parts)}, not: {verdict}");
    }
}
