using System.Net;
using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Health;

/// <summary>History is evicted before new work is refused.</summary>
[SystemTest]
public sealed class FullQueueTests
{
    private const long Limit = 1 << 20;

    private static readonly long Room = new MemoryShares(Heap: 0, Limit).UsualRoom;
    private static readonly int JobsThatFit = (int)(Room / Footprint.BytesOf(0, hasKey: false, hasBatch: false, name: ""));

    [Fact]
    public async Task A_month_of_jobs_is_accepted_although_a_day_of_them_does_not_fit()
    {
        const int RoundsPerDay = 8;
        await using ClusterUnderTest cluster = await StartAsync();

        // A pulled job is smaller than a new one, but six rounds of them exceed the soft limit, long before they expire.
        int jobs = JobsThatFit / 5;
        for (int round = 0; round < 30 * RoundsPerDay; round++)
        {
            await FillAsync(cluster, jobs, iterations: 1);
            Assert.Equal(jobs, (await cluster.PullAsync(0, top: jobs + 1)).Count);
            cluster.Clock.Skip(TimeSpan.FromDays(1) / RoundsPerDay);
            await Wait.UntilAsync(
                () => cluster.JobsOf(0).Read(tables => tables.Footprint.Bytes) <= 0.8 * Room, "it has room");
        }

        await UntilEvictionIsReportedAsync(cluster);
    }

    [Fact]
    public async Task A_refusal_names_the_node_and_what_fills_it_and_ends_ten_minutes_after_the_pull()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await FillAsync(cluster, JobsThatFit, iterations: 1);
        string refusal = await UntilRefusedAsync(cluster, $"{JobsThatFit} unpulled results: pulling makes room ten minutes");
        Assert.StartsWith($"{cluster.OptionsOf(0).Listen} has reached its memory limit", refusal);
        Assert.Equal("memoryLow", (await cluster.StatusAsync(0)).Node.State);

        // The pull releases what each job has reserved for it.
        await cluster.PullAsync(0, top: JobsThatFit);
        await UntilAcceptedAsync(cluster);
        await SendListAsync(cluster, JobsThatFit, iterations: 1_000);
        cluster.Clock.Skip(TimeSpan.FromMinutes(5));
        await cluster.PullAsync(0, top: 1);
        await UntilRefusedAsync(cluster, "pulled jobs: each is evicted ten minutes after its pull");
        Assert.InRange((await cluster.StatusAsync(0)).Queue.HistorySeconds, 299, 600);

        cluster.Clock.Skip(TimeSpan.FromMinutes(5));
        await UntilAcceptedAsync(cluster);
    }

    [Fact]
    public async Task A_lower_memory_limit_keeps_pulled_results_until_a_job_needs_their_room()
    {
        await using ClusterUnderTest cluster = await StartAsync(4 * Limit);
        await FillAsync(cluster, 2 * JobsThatFit, iterations: 1);
        await cluster.PullAsync(0, top: JobsThatFit);
        await cluster.PullAsync(0, top: JobsThatFit);
        await cluster.StopAsync(0);
        cluster.Change(0, options => options with { MaxMemoryBytes = Limit });
        await cluster.StartAsync(0);
        await UntilWarnedAsync("Give it more memory, or shorten the retention");

        cluster.Clock.Skip(TimeSpan.FromHours(1));
        await UntilWarnedAsync("the next job will evict");
        Assert.Equal(2 * JobsThatFit, cluster.JobsOf(0).Read(tables => tables.Queues.Pulled.Count));

        await UntilAcceptedAsync(cluster);
        await UntilEvictionIsReportedAsync(cluster);

        Task UntilWarnedAsync(string text) => Wait.UntilAsync(
            async () => string.Concat((await cluster.StatusAsync(0)).Node.Warnings).Contains(text), () => $"it warns: {text}");
    }

    [Fact]
    public async Task Cancelling_makes_room_at_once()
    {
        await using ClusterUnderTest cluster = await StartAsync();
        await FillAsync(cluster, JobsThatFit, iterations: 1_000);
        await UntilRefusedAsync(cluster, "unfinished jobs: cancelling makes room at once");

        (await cluster.Http.PostAsync(cluster.Api(0, "/jobs/cancel?state=pending"), null)).EnsureSuccessStatusCode();

        await UntilAcceptedAsync(cluster);
        await FillAsync(cluster, JobsThatFit - 1, iterations: 1_000);
    }

    [Fact]
    public async Task Jobs_with_proofs_get_the_room_of_any_number_of_cancelled_jobs_and_an_event_says_so()
    {
        await using ClusterUnderTest cluster = await StartAsync(32 * Limit);
        await SendListAsync(cluster, 32 * JobsThatFit, iterations: 1_000);
        (await cluster.Http.PostAsync(cluster.Api(0, "/jobs/cancel?state=pending"), null)).EnsureSuccessStatusCode();
        Command[] proofs = [.. Enumerable.Range(1, (int)(32 * Room / Footprint.MaxJobBytes)).Select(id => new Command
        {
            EnqueueWithProof = new Job { Id = Number(id), Digest = Digest(0), Iterations = Limits.MaxIterations },
        })];

        IReadOnlyList<Outcome> outcomes = await cluster.Get<Proposer>(0).ProposeAsync(proofs, default);

        Assert.All(outcomes, outcome => Assert.Equal(Code.Ok, outcome.Code));
        await UntilEvictionIsReportedAsync(cluster);
    }

    [Fact]
    public async Task A_long_list_ends_where_the_room_does_whichever_node_takes_it()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, node) => options with
        {
            MaxMemoryBytes = node == 2 ? Limit : 100 * Limit,
        });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        string[][] responses =
            await Task.WhenAll(cluster.Running.Select(node => SendListAsync(cluster, 10 * JobsThatFit, iterations: 1, node)));

        Assert.Equal(JobsThatFit, responses.Sum(lines => lines.Count(line => line.Contains("\"id\""))));
        Assert.All(responses, lines => Assert.Contains($"{cluster.OptionsOf(2).Listen} has reached its memory limit", lines[^1]));
        Assert.All(responses, lines => Assert.InRange(lines.Length, 1, 2 * JobsThatFit));
    }

    [Fact]
    public async Task A_failed_snapshot_refuses_jobs_until_a_retry_succeeds_and_restarts_nothing()
    {
        bool isBroken = true;
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { EntriesPerSnapshot = 20 });
        cluster.OnSync = (_, sync) => FailSnapshot(sync, Volatile.Read(ref isBroken));
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        string id = await cluster.EnqueueAsync(0);
        ReplicatedJobs jobs = cluster.JobsOf(0);
        await WriteEntriesAsync(cluster, leader: 0, count: 20);

        await UntilRefusedAsync(cluster, "could not write a snapshot");
        Assert.Contains("No space left on device", string.Concat((await cluster.StatusAsync(0)).Node.Warnings));
        Assert.Equal(id, Assert.Single(await cluster.PullAsync(0, top: 1)).Id);

        Volatile.Write(ref isBroken, false);
        await cluster.SkipUntilAsync(() => Task.FromResult(jobs.Snapshot is not null), () => "the snapshot is retried");
        await UntilAcceptedAsync(cluster);
        Assert.Same(jobs, cluster.JobsOf(0));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_spare_replaces_a_voter_whose_snapshots_keep_failing(bool isLeader)
    {
        await using var cluster = new ClusterUnderTest(4, adapt: (options, _) => options with
        {
            EntriesPerSnapshot = 20,
            ReplaceAfter = TimeSpan.FromSeconds(10),
        });
        cluster.Incidents.Allow(Incidents.Removed);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int broken = isLeader ? leader : (leader + 1) % 3;
        cluster.OnSync = (node, sync) => FailSnapshot(sync, node == broken);
        if (isLeader)
        {
            cluster.UseRealTimeouts();
        }

        await WriteEntriesAsync(cluster, leader, count: 20);
        await UntilRefusedAsync(cluster, $"{cluster.OptionsOf(broken).Listen} could not write a snapshot");

        await cluster.SkipUntilAsync(
            async () => (await cluster.StatusAsync(3)).Node is { Refusal: null, IsVoter: true },
            () => "the spare votes, and jobs are accepted again");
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
        Assert.True(File.ReadAllText(Repository.PathOf("docs/sizing.md")).Contains(table), $"The table must be:\n{table}");

        static string Cells(long jobs, double rate) => $"{jobs / 100_000 / 10.0} million | {(int)rate / 100 * 100:N0}";
    }

    private static Task UntilEvictionIsReportedAsync(ClusterUnderTest cluster) => Wait.UntilAsync(
        () => cluster.Get<EventHistory>(0).Read().Events.Any(entry => entry.Kind == "evicted" && entry.Text.Contains("memory")),
        "an event reports the eviction");

    private static async Task<ClusterUnderTest> StartAsync(long memory = Limit)
    {
        var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxMemoryBytes = memory });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        return cluster;
    }

    private static void FailSnapshot(SyncRequest sync, bool isBroken)
    {
        if (isBroken && Path.GetFileName(sync.Path).StartsWith("snapshot-", StringComparison.Ordinal))
        {
            throw new IOException("No space left on device");
        }
    }

    private static async Task WriteEntriesAsync(ClusterUnderTest cluster, int leader, int count)
    {
        for (int i = 0; i < count; i++)
        {
            await cluster.Get<Proposer>(leader).ProposeAsync([], default);
        }
    }

    private static async Task FillAsync(ClusterUnderTest cluster, int jobs, int iterations) =>
        Assert.Equal(jobs, (await SendListAsync(cluster, jobs, iterations)).Count(line => line.Contains("\"id\"")));

    /// <returns>The lines of the response.</returns>
    private static async Task<string[]> SendListAsync(ClusterUnderTest cluster, int jobs, int iterations, int node = 0)
    {
        using var lines = new StringContent(string.Concat(Enumerable.Repeat("{\"text\":\"x\"}\n", jobs)));
        using HttpResponseMessage response =
            await cluster.Http.PostAsync(cluster.Api(node, $"/jobs?iterations={iterations}"), lines);
        return (await response.Content.ReadAsStringAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
    }

    /// <returns>The reason.</returns>
    private static async Task<string> UntilRefusedAsync(ClusterUnderTest cluster, string part)
    {
        string reason = "";
        await Wait.UntilAsync(
            async () => (reason = (await cluster.StatusAsync(0)).Node.Refusal ?? "").Contains(part, StringComparison.Ordinal),
            () => $"the refusal says '{part}', not: {reason}");
        return reason;
    }

    private static Task UntilAcceptedAsync(ClusterUnderTest cluster) => Wait.UntilAsync(
        async () =>
        {
            using var body = new StringContent("x");
            using HttpResponseMessage response = await cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=1"), body);
            return response.StatusCode == HttpStatusCode.OK;
        },
        () => "a job is accepted");
}
