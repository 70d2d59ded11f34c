using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Status;

[Collection(OneNode.Metrics)]
public sealed class StatusViewTests
{
    [Fact]
    public async Task After_a_power_failure_the_first_voter_to_return_shows_the_jobs_on_its_disk()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.EnqueueAsync(0, iterations: 1000);
        await cluster.EnqueueAsync(0, iterations: 1000);
        await Wait.UntilAsync(
            async () => (await cluster.StatusAsync(1)).Queue is { Pending: 2, LastKnown: false },
            () => "the leader reports both");

        // The commit index is persisted once a second.
        long committed = cluster.Running.Max(node => cluster.JobsOf(node).AppliedIndex);
        await cluster.SkipUntilAsync(
            () => Task.FromResult(ReadDurableCommitIndex(cluster.DiskOf(1)) >= committed), () => "both are committed on disk");
        await cluster.CrashAsync(0, 1, 2);
        cluster.Network.Heal();
        await cluster.StartAsync(1);

        ClusterStatus status = await cluster.StatusAsync(1);
        await Wait.UntilAsync(
            async () => (status = await cluster.StatusAsync(1)).Queue != QueueStatus.Unknown, () => "it has read its disk");
        Assert.Equal(new QueueStatus(2, 0, 0, 0, 0, LastKnown: true), status.Queue);

        // The receiving node computes the first iteration when it hashes the body.
        Assert.Equal(2 * 999, status.IterationsRemaining);
    }

    [Fact]
    public async Task The_iterations_left_follow_each_change_as_promptly_as_the_job_counts()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        string id = await cluster.EnqueueAsync(0, iterations: 1001);
        await AssertLeftAsync(jobs: 1, iterations: 1000);
        await cluster.EnqueueAsync(0, iterations: 501);
        await AssertLeftAsync(jobs: 2, iterations: 1500);
        (await cluster.Http.DeleteAsync(cluster.Api(0, $"/jobs/{id}"))).EnsureSuccessStatusCode();
        await AssertLeftAsync(jobs: 1, iterations: 500);

        async Task AssertLeftAsync(long jobs, double iterations)
        {
            ClusterStatus status = await cluster.StatusAsync(0);
            Assert.Equal((jobs, iterations), (status.Queue.Pending, status.IterationsRemaining));
        }
    }

    [Fact]
    public async Task An_unreachable_node_shows_no_load()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.EnqueueAsync(0, iterations: 1_000_000_000_000);
        MemberStatus? busy = null;
        await Wait.UntilAsync(
            async () => (busy = (await cluster.StatusAsync(0)).Nodes.FirstOrDefault(node => node.LanesBusy > 0)) is not null,
            () => "a node computes the job");
        int dead = Enumerable.Range(0, 3).Single(node => $"{cluster.OptionsOf(node).Listen}" == busy!.ApiAddress);
        await cluster.CrashAsync(dead);

        MemberStatus? lost = null;
        await Wait.UntilAsync(
            async () => (lost = (await cluster.StatusAsync((dead + 1) % 3)).Nodes.FirstOrDefault(node => !node.Alive)) != null,
            () => "it is unreachable");
        Assert.Equal((0, 0, 0.0), (lost!.LanesBusy, lost.JobsHeld, lost.IterationsPerSecondNow));
    }

    [Fact]
    public async Task A_node_that_has_never_had_a_leader_does_not_report_an_empty_queue()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync(0);

        ClusterStatus status = await cluster.StatusAsync(0);
        Assert.Equal(QueueStatus.Unknown, status.Queue);
        Assert.Equal(-1, status.IterationsRemaining);
        string metrics = await cluster.Http.GetStringAsync(cluster.Api(0, "/metrics"));
        Assert.Contains("jobnode_has_leader", metrics, StringComparison.Ordinal);
        Assert.DoesNotContain("jobnode_jobs{", metrics, StringComparison.Ordinal);
        Assert.DoesNotContain("jobnode_iterations_remaining{", metrics, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_node_shows_that_its_leader_is_saturated_and_stays_ready()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        var reports = cluster.Get<ReportReceiver>(0);
        var view = cluster.Get<StatusView>(0);
        Assert.Equal("0", await ReadMetricAsync());

        // The real leader replaces the report once a second.
        await Wait.UntilAsync(
            async () =>
            {
                var report = new Report(cluster.Get<ClusterView>(0).Report) { FedShare = 0.25 };
                reports.OnReport($"{cluster.OptionsOf(0).ClusterListen}", report);
                return view.Describe() is { Node.State: "ready", FedShare: > 0 } && await ReadMetricAsync() == "1";
            },
            () => "the leader is the limit");

        async Task<string> ReadMetricAsync()
        {
            string metrics = await cluster.Http.GetStringAsync(cluster.Api(0, "/metrics"));
            return metrics.Split('\n')
                .Single(line => line.StartsWith("jobnode_leader_saturated", StringComparison.Ordinal))
                .Split(' ')[1];
        }
    }

    private static long ReadDurableCommitIndex(SimulatedDisk disk)
    {
        using var copy = TempPath.CreateDirectory();
        disk.CopySurvivors(copy);
        using var journal = new Journal(Path.Combine(copy, "journal"), _ => { });
        return journal.CommitIndex;
    }
}
