using System.Net;
using JobNode.Bench.Soak;
using JobNode.Health;
using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Health;

/// <summary>History gives way before new work is refused.</summary>
public sealed class FullQueueTests
{
    private const long Limit = 1 << 20;

    private static readonly long Room = MemoryBudget.UsualRoomOf(Limit);
    private static readonly int JobsThatFit = (int)(Room / Table<JobRecord>.ItemBytes);

    [Fact]
    public async Task A_month_of_jobs_is_accepted_although_a_day_of_them_does_not_fit()
    {
        const int RoundsPerDay = 8;
        await using ClusterUnderTest cluster = await StartAsync();
        int jobs = JobsThatFit / (RoundsPerDay - 1);
        for (int round = 0; round < 30 * RoundsPerDay; round++)
        {
            await FillAsync(cluster, jobs, iterations: 1);
            Assert.Equal(jobs, (await cluster.PullAsync(0, top: jobs + 1)).Count);
            cluster.Clock.Skip(TimeSpan.FromDays(1) / RoundsPerDay);
            await ClusterUnderTest.UntilAsync(() => cluster.JobsOf(0).Read(tables => tables.Bytes) <= 0.8 * Room, "it has room");
        }
    }

    [Fact]
    public async Task A_refusal_names_the_node_and_what_fills_it_and_ends_ten_minutes_after_the_pull()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await FillAsync(cluster, JobsThatFit + 1, iterations: 1);
        string refusal = await UntilRefusedAsync(cluster, $"{JobsThatFit + 1} unpulled results: pulling makes room ten minutes");
        Assert.StartsWith($"{cluster.OptionsOf(0).Listen} has reached its memory limit", refusal);

        await cluster.PullAsync(0, top: JobsThatFit + 1);
        cluster.Clock.Skip(TimeSpan.FromMinutes(5));
        await cluster.PullAsync(0, top: 1);
        await UntilRefusedAsync(cluster, "pulled jobs: each is evicted ten minutes after its pull");
        Assert.InRange((await cluster.StatusAsync(0)).Queue.HistorySeconds, 299, 600);

        cluster.Clock.Skip(TimeSpan.FromMinutes(5));
        await UntilAcceptedAsync(cluster);
    }

    [Fact]
    public async Task Cancelling_makes_room_at_once()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await FillAsync(cluster, JobsThatFit + 1, iterations: 1_000);
        await UntilRefusedAsync(cluster, "unfinished jobs: cancelling makes room at once");

        (await cluster.Http.PostAsync(cluster.Api(0, "/jobs/cancel?state=pending"), null)).EnsureSuccessStatusCode();

        await UntilAcceptedAsync(cluster);
    }

    [Theory]
    [InlineData("memory limit")]
    [InlineData("disk space")]
    public async Task What_a_voter_lacked_before_it_died_refuses_no_job(string shortage)
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, node) => (shortage, node) switch
        {
            ("memory limit", 2) => options with { MaxMemoryBytes = 1 },
            ("disk space", 1 or 2) => options with { MinFreeDiskBytes = long.MaxValue },
            _ => options,
        });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.PullAsync(0, top: 1);
        await UntilRefusedAsync(cluster, shortage);

        await cluster.StopAsync(2);

        await UntilAcceptedAsync(cluster);
    }

    [Fact]
    public void The_sizing_table_follows_from_the_size_of_a_job()
    {
        string table = string.Concat(
            from gibibytes in (double[])[0.5, 1, 2, 4, 8, 16]
            let size = new Sizing((long)(gibibytes * (1 << 30)))
            select $"| {gibibytes} GiB | {Cells(size.PlainJobs, size.PlainRate)} | {Cells(size.NamedJobs, size.NamedRate)} |\n");
        Assert.True(File.ReadAllText(Repository.PathOf("docs/operations.md")).Contains(table), $"The table must be:\n{table}");

        static string Cells(long jobs, double rate) => $"{jobs / 100_000 / 10.0} million | {(int)rate / 100 * 100:N0}";
    }

    private static async Task<ClusterUnderTest> StartAsync()
    {
        var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxMemoryBytes = Limit });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    private static async Task FillAsync(ClusterUnderTest cluster, int jobs, int iterations)
    {
        using var lines = new StringContent(string.Concat(Enumerable.Repeat("{\"text\":\"x\"}\n", jobs)));
        using HttpResponseMessage response =
            await cluster.Http.PostAsync(cluster.Api(0, $"/jobs?iterations={iterations}"), lines);
        Assert.Equal(jobs, (await response.Content.ReadAsStringAsync()).AsSpan().Count("\"id\""));
    }

    /// <returns>The reason.</returns>
    private static async Task<string> UntilRefusedAsync(ClusterUnderTest cluster, string part)
    {
        string reason = "";
        await ClusterUnderTest.UntilAsync(
            async () => (reason = (await cluster.StatusAsync(0)).Node.Refusal ?? "").Contains(part, StringComparison.Ordinal),
            () => $"the refusal says '{part}', not: {reason}");
        return reason;
    }

    private static Task UntilAcceptedAsync(ClusterUnderTest cluster) => ClusterUnderTest.UntilAsync(
        async () =>
        {
            using var body = new StringContent("x");
            using HttpResponseMessage response = await cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=1"), body);
            return response.StatusCode == HttpStatusCode.OK;
        },
        () => "a job is accepted");
}
