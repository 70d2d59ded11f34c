using JobNode.Api.Status;
using JobNode.Membership.Reports;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

[SystemTest]
public sealed class DifferentSettingsTests
{
    private static readonly TimeSpan Instant = TimeSpan.FromMilliseconds(1);

    [Fact]
    public async Task Results_stay_for_the_longest_retention_even_while_its_voter_is_down()
    {
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, i) => i == 0 ? options : options with { Retention = Instant, RetentionUnpulled = Instant });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(1);
        await cluster.EnqueueAsync(1);
        Assert.Single(await cluster.PullAsync(1, top: 1));
        await cluster.UntilFindingAsync($"; 1d on {cluster.OptionsOf(0).Listen}. The voter that keeps jobs longest decides.");

        await cluster.StopAsync(0);
        await UntilResolvedAsync(cluster);
        await AssertJobsStayAsync(cluster, 2);

        // After a restart, the others know nothing about the first voter.
        await Task.WhenAll(cluster.StopAsync(1), cluster.StopAsync(2));
        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));
        await AssertJobsStayAsync(cluster, 2);

        cluster.Change(0, options => options with { Retention = Instant, RetentionUnpulled = Instant });
        await cluster.StartAsync(0);
        await Wait.UntilAsync(() => CountJobs(cluster) == 0, "the jobs expire once all voters agree");
    }

    [Fact]
    public async Task A_voter_that_never_reports_holds_up_expiry_only_until_it_is_lost()
    {
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, _) => options with { ReplaceAfter = TimeSpan.FromSeconds(5) });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1), cluster.StopAsync(2));

        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));

        await UntilResolvedAsync(cluster);
        NodeInfo absent = cluster.Get<ClusterView>(await cluster.WaitForLeaderAsync()).Nodes.MaxBy(node => node.Downtime)!;
        Assert.True(absent.Downtime > TimeSpan.FromSeconds(5), $"{absent.Downtime}");
    }

    [Fact]
    public async Task A_worker_that_never_leads_needs_only_the_settings_that_it_uses()
    {
        await using var cluster = new ClusterUnderTest(2);
        cluster.Change(0, options => options with { Peers = [], Retention = Instant, MaxIterations = 1000 });
        cluster.Change(1, options => options with { ComputeOnly = true });
        await cluster.StartAsync();

        await cluster.SkipUntilAsync(
            async () => (await cluster.StatusAsync(1)).Differences is not null, () => "the difference is shown");

        Assert.Equal("max-iterations", Assert.Single((await cluster.StatusAsync(1)).Differences!).Setting);
        Assert.Equal(Instant, cluster.Get<EffectiveSettings>(0).Current.Retention);
    }

    [Fact]
    public async Task A_token_that_one_node_still_accepts_is_a_finding_and_an_event()
    {
        const string Kept = "the-token-that-stays";
        const string Revoked = "the-token-that-was-lost";
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, _) => options with { ApiTokenFile = $"{options.DataDirectory}.tokens" });
        void Write(int node, string text) => File.WriteAllText(cluster.OptionsOf(node).ApiTokenFile!, text);
        cluster.Http.DefaultRequestHeaders.Authorization = new("Bearer", Kept);
        Array.ForEach([0, 1, 2], node => Write(node, $"{Kept} admin\n{Revoked} pull"));
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        Array.ForEach([0, 1], node => Write(node, $"{Kept} admin"));
        await cluster.UntilFindingAsync($"; 2 tokens on {cluster.OptionsOf(2).Listen}. Each node accepts");
        await UntilLastVerdictEventAsync(cluster, "concern", "--api-token-file differs");
        Assert.DoesNotContain("the-token", await cluster.Http.GetStringAsync(cluster.Api(2, "/status")));

        Write(2, $"{Kept} admn");
        await cluster.UntilFindingAsync($"{cluster.OptionsOf(2).Listen}: Cannot reload the API tokens: ");

        Write(2, $"# mended\n{Kept}   admin");
        await UntilLastVerdictEventAsync(cluster, "well", "Status: All is well.");
    }

    private static int CountJobs(ClusterUnderTest cluster) => cluster.JobsOf(1).Read(tables => tables.Jobs.Count);

    private static Task UntilResolvedAsync(ClusterUnderTest cluster) => Wait.UntilAsync(
        () => cluster.Inspect(node => cluster.Get<EffectiveSettings>(node).Resolved is not null).Contains(true),
        "the leader knows the voters' settings");

    /// <summary>Lets the leader sweep for a few seconds.</summary>
    private static async Task AssertJobsStayAsync(ClusterUnderTest cluster, int count)
    {
        await cluster.WaitForLeaderAsync();
        DateTimeOffset end = cluster.Clock.GetUtcNow().AddSeconds(8);
        await cluster.SkipUntilAsync(() => Task.FromResult(cluster.Clock.GetUtcNow() > end), () => "time passes");
        await cluster.AssertConvergedAsync();
        Assert.Equal(count, CountJobs(cluster));
    }

    private static Task UntilLastVerdictEventAsync(ClusterUnderTest cluster, string kind, string part) => cluster.SkipUntilAsync(
        () => Task.FromResult(
            cluster.Get<EventHistory>(0).Read().Events.LastOrDefault(entry => entry.Topic == VerdictChangeDetector.Topic)
                is { } last && last.Kind == kind && last.Text.Contains(part, StringComparison.Ordinal)),
        () => $"the last verdict among the events is {part}");
}
