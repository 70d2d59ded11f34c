using System.Text;
using JobNode.Api;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Routing;

namespace JobNode.Tests.Cli.Locks;

/// <summary>
/// Runs <c>lock --cluster</c> on real nodes without hash threads. A test completes each job with its first digest, so the lock's
/// chains have one iteration.
/// </summary>
public sealed class SecretJobsTests : IAsyncDisposable
{
    private const int Chains = 100;
    private const string Tokens = "op-0123456789abcdef admin op\nana-0123456789abcdef enqueue,own ana\n"
        + "bo-0123456789abcdef enqueue,own bo\n* enqueue,own\n";

    private readonly TempPath _directory = TempPath.CreateDirectory();
    private ClusterUnderTest _cluster = null!;
    private int _leader;

    private string Progress => $"{_directory}/progress";

    /// <summary>A follower, if there is one.</summary>
    private int Node => (_leader + 1) % _cluster.Running.Count();

    public async ValueTask DisposeAsync()
    {
        await _cluster.DisposeAsync();
        _directory.Dispose();
    }

    [Fact]
    public async Task No_route_or_backup_shows_a_digest_to_an_admin_and_the_command_erases_its_jobs()
    {
        await StartAsync(nodes: 3);
        Task<CliRun> locking = LockAsync("ana");
        await CompleteAsync(await WaitForJobsAsync(Chains), Chains / 2);
        await WaitForJobsAsync(Chains + (Chains / 2));
        JobRecord[] jobs = ListJobs();
        JobRecord completed = Array.Find(jobs, job => job.State == JobState.Completed);
        string id = $"{new JobId(completed.Id)}";
        string batch = _cluster.JobsOf(_leader).Read(tables => tables.Labels.Of(completed.Id).Batch);

        foreach (string? otherKey in (string?[])[null, new SecretKey(SecretKey.CreateText()).Preference])
        {
            foreach (string request in ListRequests(id, batch))
            {
                AssertHasNoDigest(await ReadAsync(request, otherKey, body: $"[\"{id}\"]"), jobs, request);
            }
        }

        Assert.Equal(jobs, ListJobs());
        Assert.Contains("\"secret\":true", Encoding.UTF8.GetString(await ReadAsync($"GET /jobs/{id}")));
        Assert.Contains("belongs to a time lock", (await RunAsync("op", $"wait {id}")).Errors);
        Assert.Contains("belong to a time lock", (await RunAsync("op", $"results --batch {batch}")).Errors);
        Assert.Contains("cannot hold both", Encoding.UTF8.GetString(await ReadAsync($"PUT /enqueue?iterations=1&batch={batch}")));
        Assert.Equal(0, JobSnapshot.Read(new MemoryStream(await ReadAsync("GET /backup"))).Jobs.Count);

        await FinishAsync(locking);
        AssertHasNoDigest(await ReadAsync("GET /backup"), jobs, "a later backup");
    }

    [Fact]
    public async Task The_key_finds_the_jobs_of_an_interrupted_command_under_another_name()
    {
        await StartAsync();
        Task<CliRun> first = LockAsync("ana");
        JobRecord[] sent = await WaitForSubmissionAsync();
        await ReadAsync($"DELETE /jobs/{new JobId(sent[0].Id)}");
        Assert.Contains("was cancelled", (await first).Errors);
        await CompleteAsync(sent[1..], Chains - 1);

        Task<CliRun> second = LockAsync(client: null);

        Assert.Equal(Chains + 1, await FinishAsync(second));
    }

    [Theory]
    [InlineData(0, 99, "49.5%")]
    [InlineData(0, 50, "25.0%")]
    [InlineData(50, 50, "50.0%")]
    public async Task A_repeated_command_counts_each_job_that_the_cluster_has_done_once(int before, int after, string percent)
    {
        await StartAsync();
        Task<CliRun> first = LockAsync("ana");
        JobRecord[] sent = await WaitForSubmissionAsync();
        if (before > 0)
        {
            await CompleteAsync(sent, before);
            await WaitForJobsAsync(Chains + before);
        }

        await ReadAsync($"DELETE /jobs/{new JobId(sent[before].Id)}");
        Assert.Contains("was cancelled", (await first).Errors);
        await CompleteAsync(Array.FindAll(ListJobs(), job => job.State == JobState.Pending), after);

        Task<CliRun> second = LockAsync("ana");
        await WaitForJobsAsync(Chains + before);
        await FinishAsync(second);

        Assert.Contains($"resuming at {percent}", (await second).Errors);
    }

    [Fact]
    public async Task Cancelling_the_batch_erases_its_results_too_and_ends_the_command()
    {
        await StartAsync();
        Task<CliRun> locking = LockAsync("ana");
        JobRecord[] sent = await WaitForSubmissionAsync();
        await CompleteAsync(sent[^3..], 3);
        string batch = _cluster.JobsOf(_leader).Read(tables => tables.Labels.Of(sent[0].Id).Batch);

        CliRun cancel = await RunAsync("ana", $"cancel --batch {batch}");

        Assert.True(cancel.Code == 0, cancel.Errors);
        Assert.Contains("was cancelled. Repeat the command", (await locking).Errors);
        Assert.Empty(ListJobs());
        await FinishAsync(LockAsync("ana"));
    }

    [Fact]
    public async Task An_interrupted_lock_offers_nothing_to_pull_and_a_caller_without_a_token_can_abandon_it()
    {
        await StartAsync();
        Task<CliRun> locking = LockAsync(client: null);
        JobRecord[] sent = await WaitForSubmissionAsync();
        await ReadAsync($"DELETE /jobs/{new JobId(sent[0].Id)}");
        Assert.Contains("repeat it with --abandon", (await locking).Errors);
        await CompleteAsync(sent[1..], Chains - 1);

        Assert.DoesNotContain("--all-clients", (await RunAsync("op", "pull")).Errors);
        Assert.StartsWith("jobnode: 99 results belong to a time lock", (await RunAsync("op", "pull --all-clients --all")).Errors);
        Assert.Contains("\"secret\":true", (await RunAsync("op", "batches --json")).Output);
        CliRun local = await RunAsync(client: null, $"lock {_directory}/key --for 2s --progress-file {Progress}");
        Assert.Matches("with --for 1s --cluster. To start over, .* --abandon", local.Errors);
        await File.WriteAllTextAsync($"{_directory}/key", "another secret");
        Assert.Contains("with --abandon", (await LockAsync(client: null)).Errors);
        CliRun abandoned = await RunAsync(client: null, $"lock --cluster --progress-file {Progress} --abandon");

        Assert.True(abandoned.Code == 0, abandoned.Errors);
        Assert.Empty(ListJobs());
        Assert.False(File.Exists(Progress));
        Assert.Contains("names no secret jobs", (await LockAsync(client: null, " --abandon")).Errors);
    }

    [Fact]
    public async Task Results_that_are_lost_are_computed_again()
    {
        await StartAsync();
        Task<CliRun> locking = LockAsync("ana");
        JobRecord[] sent = await WaitForJobsAsync(Chains);
        var expire = new Command { Expire = new Expire { UnpulledBeforeMs = long.MaxValue, Max = 9 } };

        await _cluster.Get<CommandRouter>(_leader).SendAsync([.. sent[..5].Select(ToCompletion), expire], default);

        Assert.Equal(2 * Chains, await FinishAsync(locking));
    }

    [Fact]
    public async Task A_quota_below_the_number_of_chains_costs_no_work()
    {
        await StartAsync(adapt: options => options with { MaxClientJobs = 70 });

        Assert.Equal(2 * Chains, await FinishAsync(LockAsync("ana")));
    }

    [Theory]
    [InlineData("POST /jobs?iterations=9&secret=true&batch=BATCH", false)]
    [InlineData("POST /jobs?iterations=9&secret=true&batch=other", true)]
    [InlineData("POST /jobs?iterations=9&secret=true&batch=BATCH&proof=true", true)]
    [InlineData("DELETE /secret-jobs", false)]
    public async Task A_request_without_its_key_or_its_batch_is_refused(string request, bool hasKey)
    {
        await StartAsync();
        var key = new SecretKey(SecretKey.CreateText());

        byte[] response =
            await ReadAsync(request.Replace("BATCH", key.Batch), hasKey ? key.Preference : null, """{"text":"a"}""");

        Assert.Contains("parameter-invalid", Encoding.UTF8.GetString(response));
        Assert.Empty(ListJobs());
    }

    [Fact]
    public async Task A_key_opens_no_other_batch_to_a_confined_token()
    {
        await StartAsync();
        await ReadAsync("PUT /enqueue?iterations=1&batch=merger&name=merger");
        string id = $"{new JobId(ListJobs()[0].Id)}";
        string preference = new SecretKey(SecretKey.CreateText()).Preference;

        foreach (string request in ListRequests(id, "merger").Where(request => !request.Contains("/events")))
        {
            string response = Encoding.UTF8.GetString(await ReadAsync(request, preference, client: "bo"));
            Assert.False(response.Contains("\"merger\""), request);
        }
    }

    private static void AssertHasNoDigest(byte[] response, JobRecord[] jobs, string request)
    {
        foreach (Digest512 digest in jobs.Select(job => job.Digest))
        {
            byte[] start = digest.Bytes[..15].ToArray();
            byte[][] forms =
                [start, Encoding.ASCII.GetBytes($"{digest}"[..30]), Encoding.ASCII.GetBytes(Convert.ToBase64String(start))];
            Assert.False(Array.Exists(forms, form => response.AsSpan().IndexOf(form) >= 0), $"{request} shows a digest");
        }
    }

    private static Command ToCompletion(JobRecord job) =>
        new() { Complete = new ChainState { Id = job.Id.ToBytes(), Digest = job.Digest.ToBytes() } };

    /// <summary>Every GET route of the router, with and without the filters, and every way to take a result.</summary>
    private IEnumerable<string> ListRequests(string id, string batch)
    {
        string[] paths =
        [
            .. _cluster.Get<EndpointDataSource>(Node).Endpoints.OfType<RouteEndpoint>()
                .Where(route => route.Metadata.GetMetadata<IHttpMethodMetadata>()?.HttpMethods.Contains("GET") == true)
                .Select(route => route.RoutePattern.RawText!.Replace("{id}", id).Replace("{name}", batch)),
        ];
        Assert.Contains($"/jobs/{id}/proof", paths);
        string[] queries = ["", $"?batch={batch}&limit=1000", $"?id={id}", "?partial=true", "?state=completed"];
        return
        [
            .. paths.SelectMany(_ => queries, (path, query) => $"GET {path}{query}"),
            "POST /pullCompleted?top=999", $"POST /pullCompleted?top=999&batch={batch}&lease=1m",
            "POST /pullCompleted?top=999&client=ana&order=newest", "POST /ack", $"DELETE /secret-jobs?id={id}",
        ];
    }

    private async Task StartAsync(int nodes = 1, Func<NodeOptions, NodeOptions>? adapt = null)
    {
        await File.WriteAllTextAsync($"{_directory}/tokens", Tokens);
        await File.WriteAllTextAsync($"{_directory}/key", "the secret");
        _cluster = new(nodes, adapt: (options, _) => (adapt?.Invoke(options) ?? options) with
        {
            ApiTokenFile = $"{_directory}/tokens",
        });
        await _cluster.StartAsync();
        _leader = await _cluster.WaitForLeaderAsync();
        await Wait.UntilAsync(
            () => _cluster.Running.All(node => _cluster.Get<VoterSet>(node).Supports(LogProtocol.Current)),
            "the voters have agreed on the protocol");
    }

    private Task<CliRun> RunAsync(string? client, string line) => CliRun.OfAsync(
        line,
        ("JOBNODE_NODE", $"{_cluster.Api(Node, "/")}"),
        ("JOBNODE_TOKEN", client is null ? "" : $"{client}-0123456789abcdef"));

    private Task<CliRun> LockAsync(string? client, string flags = "") =>
        Task.Run(() => RunAsync(client, $"lock {_directory}/key --for 1s --cluster --progress-file {Progress}{flags}"));

    private async Task<byte[]> ReadAsync(string request, string? preference = null, string body = "", string client = "op")
    {
        string[] words = request.Split(' ');
        using var message = new HttpRequestMessage(new HttpMethod(words[0]), _cluster.Api(Node, words[1]));
        message.Content = words[0] == "GET" ? null : new StringContent(body);
        message.Headers.Authorization = new("Bearer", $"{client}-0123456789abcdef");
        message.Headers.TryAddWithoutValidation("Prefer", preference);
        using HttpResponseMessage response = await _cluster.Http.SendAsync(message);
        return await response.Content.ReadAsByteArrayAsync();
    }

    private JobRecord[] ListJobs() => _cluster.JobsOf(_leader).Read(tables => QueueFixture.ListAll(tables).ToArray());

    private async Task<JobRecord[]> WaitForJobsAsync(int count)
    {
        await Wait.UntilAsync(() => ListJobs().Length == count, $"the cluster has {count} jobs");
        return ListJobs();
    }

    /// <summary>A command that is still submitting takes a cancellation for an earlier run's, and sends the job again.</summary>
    private async Task<JobRecord[]> WaitForSubmissionAsync()
    {
        await _cluster.UntilReadWaitsAsync();
        return await WaitForJobsAsync(Chains);
    }

    private async Task CompleteAsync(JobRecord[] jobs, int count) =>
        await _cluster.Get<CommandRouter>(_leader).SendAsync([.. jobs.Take(count).Select(ToCompletion)], default);

    /// <summary>Completes jobs until the command ends, and checks that the lock opens and no job is left.</summary>
    /// <returns>How many jobs that took.</returns>
    private async Task<int> FinishAsync(Task<CliRun> locking)
    {
        int computed = 0;
        await Wait.UntilAsync(
            async () =>
            {
                JobRecord[] pending = Array.FindAll(ListJobs(), job => job.State == JobState.Pending);
                computed += pending.Length;
                if (pending.Length > 0)
                {
                    await CompleteAsync(pending, pending.Length);
                }

                return locking.IsCompleted;
            },
            () => "the command has ended");
        ClusterLockTests.AssertOpens(await locking, Progress);
        Assert.Empty(ListJobs());
        return computed;
    }
}
