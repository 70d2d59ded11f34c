using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Tests.Support;
using static JobNode.Tests.Support.OneNode;

namespace JobNode.Tests.Api;

/// <summary>Several clients on one cluster.</summary>
[SystemTest]
public sealed class SharedClusterTests
{
    private const string Own = "Prefer: own-jobs";
    private const string Unknown = "0198c0de-0000-7000-8000-000000000000";

    [Fact]
    public async Task Clients_pull_their_own_results_and_a_consumer_pulls_anybodys()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync(nodes: 3);
        string first = await shared.EnqueueAsync("production", "iterations=1&batch=photos");
        string second = await shared.EnqueueAsync("dev", "iterations=1&batch=photos");
        Assert.Equal([second], await shared.PullAsync("dev", "batch=photos", Own));
        Assert.Empty(await shared.PullAsync("dev", "", Own));
        Assert.Empty(await shared.PullAsync("consumer", "client=dev"));
        Assert.Equal([second], (await shared.ListAsync("dev", "", Own)).Select(job => job.Id));

        Task<string[]> waiting = shared.PullAsync("dev", "wait=60s", Own);
        await shared.EnqueueAsync("production", "iterations=1");
        string third = await shared.EnqueueAsync("dev", "iterations=1");
        Assert.Equal([third], await waiting);
        Assert.Equal([first], await shared.PullAsync("consumer", "batch=photos", Own));
    }

    [Theory]
    [InlineData("POST /jobs/pause?batch=b")]
    [InlineData("POST /jobs/priority?batch=b&priority=1")]
    [InlineData("POST /jobs/cancel?batch=b")]
    [InlineData("DELETE /batches/b")]
    public async Task The_same_key_from_another_client_is_another_request(string request)
    {
        const string Key = "Idempotency-Key: 2026-12-26";
        await using SharedCluster shared = await SharedCluster.StartAsync();
        var ids = new Dictionary<string, string>();
        foreach (bool isRetry in (bool[])[false, true])
        {
            foreach (string client in (string[])["guest", "visitor"])
            {
                string id = (await shared.SendAsync(client, "PUT /enqueue?iterations=9&batch=b", "x", Key))
                    .Read(ApiJson.Default.EnqueuedJob).Id;
                Assert.Equal(!isRetry, ids.TryAdd(id, client));
                Assert.Equal(id, (await shared.ReadAsync(client, "GET /jobs/key:2026-12-26", ApiJson.Default.JobView)).Id);
                HttpResponseMessage response = (await shared.SendAsync(client, request, "", Key)).EnsureSuccessStatusCode();
                Assert.Equal(isRetry, response.Headers.Contains("Idempotent-Replayed"));
            }
        }

        Assert.DoesNotContain(await shared.ListAsync("op"), job => job is { State: "pending", Paused: false, Priority: 0 });
    }

    [Fact]
    public async Task A_dry_run_does_not_cover_a_job_that_took_the_place_of_a_counted_one()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        string counted = await shared.EnqueueAsync("dev");
        await shared.EnqueueAsync("dev");
        string dryRun = (await shared.ChangeAsync("dev", "cancel?state=pending&dryRun=true")).DryRunId!;
        await shared.ChangeAsync("dev", $"cancel?id={counted}");
        await shared.Cluster.Get<CommandRouter>(0).SendAsync(
            new Command { Expire = new Expire { FinishedBeforeMs = long.MaxValue, Max = 100 } }, default);
        string newer = await shared.EnqueueAsync("dev");
        Assert.Equal(1, (await shared.ChangeAsync("dev", $"cancel?state=pending&dryRunId={dryRun}")).Jobs);
        Assert.Equal([newer], (await shared.ListAsync("dev", "state=pending")).Select(job => job.Id));
    }

    [Fact]
    public async Task A_batch_knows_its_owners_and_its_state_and_keeps_its_totals_when_jobs_expire()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.EnqueueAsync("dev", "iterations=1&batch=night");
        await shared.EnqueueAsync("dev", "iterations=1&batch=night");
        await shared.PullAsync("dev");
        Assert.Equal("done", (await ReadAsync()).State);

        await shared.EnqueueAsync("dev", "iterations=2&batch=night");
        await shared.EnqueueAsync("production", "iterations=2&batch=night");
        await shared.ChangeAsync("dev", "pause?batch=night");
        await shared.Cluster.Get<CommandRouter>(0).SendAsync(
            new Command { Expire = new Expire { FinishedBeforeMs = long.MaxValue, Max = 100 } }, default);
        (BatchView whole, BatchView own) = (await ReadAsync(), await ReadAsync(Own));
        Assert.Equal(2, (await shared.ListAsync("op")).Count);
        Assert.Equal(["dev", "production"], whole.Owners);
        Assert.Equal(("running", 4, 2, 4 / 6.0), (whole.State, whole.Total, whole.Pulled, whole.Progress));
        Assert.Equal(("paused", 3, 2, 3 / 4.0), (own.State, own.Total, own.Pulled, own.Progress));

        await shared.ChangeAsync("op", "cancel?batch=night");
        Assert.Equal("cancelled", (await ReadAsync()).State);
        await AssertProblemAsync(await shared.SendAsync("dev", "GET /batches/nigth"), 404, "batch-unknown", "mean \"night\"");

        Task<BatchView> ReadAsync(params string[] headers) =>
            shared.ReadAsync("dev", "GET /batches/night", ApiJson.Default.BatchView, headers);
    }

    [Fact]
    public async Task An_operators_pause_covers_a_clients_first_job_and_only_an_operator_lifts_it()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        ChangedJobs paused = await shared.ChangeAsync("op", "pause?client=production");
        Assert.Contains("has no jobs", paused.Detail, StringComparison.Ordinal);
        string id = await shared.EnqueueAsync("production");
        await shared.EnqueueAsync("dev");
        foreach (string selection in (string[])["state=paused", $"id={id}", "client=production"])
        {
            await AssertProblemAsync(
                await shared.SendAsync("production", $"POST /jobs/resume?{selection}"), 403, "forbidden", "operator");
        }

        string later = await shared.EnqueueAsync("production");
        Assert.Equal([id, later], (await shared.ListAsync("op", "state=paused")).Select(job => job.Id));
        Assert.Equal(2, (await shared.ChangeAsync("op", "resume?client=production")).Jobs);
    }

    [Theory]
    [InlineData("op", "batch=night")]
    [InlineData("op", "state=paused")]
    [InlineData("dev", "batch=night")]
    public async Task A_pause_made_before_the_callers_first_job_ends_with_its_resume(string caller, string selection)
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.ChangeAsync(caller, "pause?batch=night", Own);
        await shared.EnqueueAsync(caller, "iterations=9&batch=night");
        Assert.Equal(1, (await shared.ChangeAsync(caller, $"resume?{selection}", Own)).Jobs);
        await shared.EnqueueAsync(caller, "iterations=9&batch=night");
        Assert.Empty(await shared.ListAsync("op", "state=paused"));
    }

    [Fact]
    public async Task An_action_that_names_a_missing_or_foreign_job_or_has_an_empty_value_changes_nothing()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        (string own, string foreign) = (await shared.EnqueueAsync("dev"), await shared.EnqueueAsync("production"));
        await RejectAsync($"pause?id={own},{Unknown}", 404, "job-unknown");
        await RejectAsync($"pause?id={own},{foreign}", 403, "forbidden");
        await RejectAsync($"pause?id={own[..^1]}", 400, "job-id-invalid");
        await RejectAsync("cancel?state=pending&allClients=true", 403, "forbidden");
        await RejectAsync("cancel?state=pending&dryRunId=0123", 409, "dry-run-expired");
        string dryRun = (await shared.ChangeAsync("dev", "pause?state=pending&dryRun=true")).DryRunId!;
        await RejectAsync($"cancel?state=pending&dryRunId={dryRun}", 400, "parameter-invalid");
        foreach (string empty in (string[])["client=", "batch=", "search=%20", "id=", "dryRun=", "dryRunId=", "priority="])
        {
            await RejectAsync($"priority?state=pending&{empty}", 400, "page-invalid");
        }

        Assert.All(await shared.ListAsync("op"), job => Assert.Equal(("pending", false), (job.State, job.Paused)));

        async Task RejectAsync(string call, int status, string type) =>
            await AssertProblemAsync(await shared.SendAsync("dev", $"POST /jobs/{call}"), status, type);
    }

    [Fact]
    public async Task An_action_that_matches_nothing_says_why_and_a_cancellation_names_its_caller()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        string id = await shared.EnqueueAsync("dev", "iterations=9&batch=photos");
        await ExplainAsync("dev", "cancel?batch=phtos", "did you mean \"photos\"");
        await ExplainAsync("production", "cancel?batch=photos", "only jobs of other clients");
        await ExplainAsync("op", "cancel?client=dve", "did you mean \"dev\"");
        await ExplainAsync("dev", "resume?batch=photos", "No matching job is paused");

        Assert.Equal(1, (await shared.ChangeAsync("production", "cancel?batch=photos&allClients=true")).Jobs);
        List<JobHistoryEntry> steps =
            await shared.ReadAsync("dev", $"GET /jobs/{id}/history", ApiJson.Default.ListJobHistoryEntry);
        Assert.Equal(["Enqueued by dev", "Cancelled by production"], steps.Select(step => step.Text));

        async Task ExplainAsync(string caller, string call, string reason) =>
            Assert.Contains(reason, (await shared.ChangeAsync(caller, call)).Detail, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_scope_own_hides_the_jobs_of_other_clients_from_every_route()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync(nodes: 3);
        await shared.EnqueueAsync("dev", "iterations=1");
        await shared.PullAsync("dev", "", "Idempotency-Key: theirs");
        string pending = await shared.EnqueueAsync("dev", "iterations=9&batch=both");
        string result = await shared.EnqueueAsync("dev", "iterations=1&batch=theirs&proof=true");
        string own = await shared.EnqueueAsync("guest", "iterations=9&batch=both");
        string[] hidden =
        [
            $"GET /jobs/{result}", $"GET /jobs/{result}/history", $"GET /jobs/{result}/proof", $"GET /jobs/{pending}?wait=5m",
            $"DELETE /jobs/{pending}", $"POST /jobs/cancel?id={pending}",
        ];
        foreach (string request in hidden)
        {
            await AssertProblemAsync(await shared.SendAsync("guest", request), 404, "job-unknown");
        }

        string[] forbidden =
        [
            "GET /jobs?client=dev", "GET /batches?client=dev", "POST /pullCompleted?top=1&client=dev",
            "POST /jobs/cancel?batch=both&allClients=true",
        ];
        foreach (string request in forbidden)
        {
            await AssertProblemAsync(await shared.SendAsync("guest", request), 403, "forbidden", "scope own");
        }

        await AssertProblemAsync(await shared.SendAsync("guest", "GET /batches/theirs"), 404, "batch-unknown");
        Assert.Equal([own], (await shared.ListAsync("guest", $"id={own},{pending}")).Select(job => job.Id));
        BatchView batch = Assert.Single(await shared.ReadAsync("guest", "GET /batches", ApiJson.Default.ListBatchView));
        ClientView client = Assert.Single(await shared.ReadAsync("guest", "GET /clients", ApiJson.Default.ListClientView));
        Assert.Equal(("guest", "guest"), (Assert.Single(batch.Owners!), client.Name));
        Assert.Empty(await shared.PullAsync("guest", "batch=theirs"));
        Assert.Empty(await shared.PullAsync("guest", "", "Idempotency-Key: theirs"));
        Assert.Empty((await shared.SendAsync("guest", "POST /ack", $"[\"{result}\"]")).Read(ApiJson.Default.ListString));
        (await shared.SendAsync("guest", "DELETE /batches/both")).EnsureSuccessStatusCode();
        Assert.Equal([own], (await shared.ListAsync("op", "state=cancelled")).Select(job => job.Id));
    }
}
