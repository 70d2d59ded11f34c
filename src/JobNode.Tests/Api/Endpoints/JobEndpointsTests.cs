using System.Net;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Api.LongPolling;
using JobNode.Api.Parsing;
using JobNode.Api.Queries;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Endpoints;

/// <summary>The job endpoints of docs/http.md, exercised as real clients call them.</summary>
public sealed class JobEndpointsTests(OneNode node) : IClassFixture<OneNode>
{
    [Fact]
    public async Task The_documented_curl_commands_work()
    {
        await TakeAllAsync();
        using var file = TempPath.CreateFile();
        await File.WriteAllTextAsync(file, "payload");
        string url = $"{node.Url}/enqueue?iterations=1";
        await OneNode.CurlAsync("-X", "PUT", url, "-F", $"data=@{file}");
        await OneNode.CurlAsync("-X", "PUT", url, "-F", "file=payload");
        await OneNode.CurlAsync(url, "--data-binary", $"@{file}");
        await OneNode.CurlAsync("-T", file, url);
        string id = await OneNode.CurlAsync("-H", "Accept: text/plain", "-T", file, url);
        Assert.True(JobId.TryParse(id.AsSpan().TrimEnd('\n'), out _), id);

        string pulled = await OneNode.CurlAsync("-X", "POST", $"{node.Url}/pullCompleted?top=10");
        Assert.EndsWith("]\n", pulled, StringComparison.Ordinal);
        Assert.Equal(5, pulled.Split(Convert.ToHexStringLower(SHA512.HashData("payload"u8))).Length - 1);
    }

    [Theory]
    [InlineData("-T")]
    [InlineData("-F")]
    public async Task Curl_sees_the_problem_instead_of_a_broken_pipe_when_a_large_upload_is_rejected(string form)
    {
        using var file = TempPath.CreateFile();
        await using (FileStream large = File.OpenWrite(file))
        {
            large.SetLength(30 << 20);
        }

        foreach (string expect in new[] { "Expect: 100-continue", "Expect:" })
        {
            string text = await OneNode.CurlAsync(
                "-X", "PUT", "-H", expect, $"{node.Url}/enqueue?iterations=0", form, form == "-F" ? $"data=@{file}" : file);
            Assert.Contains("/problems/iterations-invalid", text, StringComparison.Ordinal);
        }
    }

    [Fact]
    public async Task A_job_is_read_listed_and_waited_for()
    {
        string id = await node.EnqueueAsync("a", "iterations=5&priority=7");
        JobView pending = await node.ReadAsync(id, "?wait=10ms");
        Assert.Equal(("pending", 7, 0.2, null), (pending.State, pending.Priority, pending.Progress, pending.Result));
        JobPage page = (await node.Http.GetAsync("/jobs?state=pending&limit=1000")).Read(ApiJson.Default.JobPage);
        Assert.Contains(pending, page.Jobs);

        Task<JobView> waiting = node.ReadAsync(id, "?wait=2m");
        await node.Cluster.UntilReadWaitsAsync();
        Assert.False(waiting.IsCompleted);
        await node.CompleteAsync(id);
        JobView done = await waiting;
        Assert.Equal(("completed", 5UL, new string('0', 128)), (done.State, done.IterationsDone, done.Result));
        Assert.Matches(@"^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$", done.CompletedAt);
    }

    [Fact]
    public async Task Expired_long_polls_leave_no_waiters_behind()
    {
        string id = await node.EnqueueAsync("b");
        await Task.WhenAll(Enumerable.Range(0, 20).Select(i => node.ReadAsync(id, $"?wait={i}ms")));
        Assert.Equal(0, node.Cluster.Get<JobWaiters>(0).Count);
    }

    [Fact]
    public async Task Pages_add_up_to_the_whole_list()
    {
        for (int i = 0; i < 5; i++)
        {
            await node.EnqueueAsync($"page {i}", "iterations=3&batch=pages");
        }

        JobPage whole = (await node.Http.GetAsync("/jobs?batch=pages&limit=1000")).Read(ApiJson.Default.JobPage);
        var joined = new List<JobView>();
        for (string? cursor = ""; cursor is not null;)
        {
            string from = cursor.Length == 0 ? "" : $"&cursor={cursor}";
            JobPage page = (await node.Http.GetAsync($"/jobs?batch=pages&limit=2{from}")).Read(ApiJson.Default.JobPage);
            joined.AddRange(page.Jobs);
            cursor = page.NextCursor;
        }

        Assert.Equal(5, joined.Count);
        Assert.Equal(whole.Jobs, joined);
    }

    [Fact]
    public async Task A_search_can_be_limited_to_a_batch_and_a_state()
    {
        string pending = await node.EnqueueAsync("g", "iterations=3&batch=found&name=Report-1");
        string completed = await node.EnqueueAsync("g", "iterations=1&batch=found&name=report-2");
        string other = await node.EnqueueAsync("g", "iterations=3&name=report-3");
        Assert.Equal([pending, other, completed], await SearchAsync("search=REPORT-"));
        Assert.Equal([pending, completed], await SearchAsync("search=report-&batch=found"));
        Assert.Equal([pending, other], await SearchAsync("search=report-&state=pending"));
        Assert.Equal([completed], await SearchAsync("search=report-&state=completed&batch=found"));
        Assert.Equal([pending], await SearchAsync("search=report-&limit=1"));

        async Task<IEnumerable<string>> SearchAsync(string query) =>
            (await node.Http.GetAsync($"/jobs?{query}")).Read(ApiJson.Default.JobPage).Jobs.Select(job => job.Id);
    }

    [Fact]
    public async Task Newest_first_order_is_preserved_across_pages()
    {
        string[] ids = new string[5];
        for (int i = 0; i < ids.Length; i++)
        {
            ids[i] = await node.EnqueueAsync("g", "iterations=1&batch=latest");
        }

        foreach (string query in (string[])["batch=latest", "state=completed", "state=completed&batch=latest"])
        {
            var found = new List<string>();
            for (string? cursor = ""; cursor is not null && found.Count < ids.Length;)
            {
                string from = cursor.Length == 0 ? "" : $"&cursor={cursor}";
                JobPage page = (await node.Http.GetAsync($"/jobs?{query}&order=newest&limit=2{from}"))
                    .Read(ApiJson.Default.JobPage);
                found.AddRange(page.Jobs.Select(job => job.Id));
                cursor = page.NextCursor;
            }

            Assert.Equal(ids.Reverse(), found.Take(ids.Length));
        }
    }

    [Fact]
    public async Task Jobs_of_all_states_can_be_listed_together_in_enqueue_order()
    {
        string[] ids = new string[5];
        for (int i = 0; i < ids.Length; i++)
        {
            ids[i] = await node.EnqueueAsync("g", $"iterations={1 + (i % 2)}&name=one-list");
        }

        Assert.Equal(ids.Reverse(), await ListAsync("last-sent"));
        Assert.Equal(ids, await ListAsync("first-sent"));
        Assert.NotEqual(ids, await ListAsync("oldest"));
        JobPage first = (await node.Http.GetAsync("/jobs?order=Last-Sent&limit=1")).Read(ApiJson.Default.JobPage);
        Assert.Equal(ids[^1], Assert.Single(first.Jobs).Id);

        async Task<List<string>> ListAsync(string order)
        {
            var found = new List<string>();
            for (string? cursor = ""; cursor is not null;)
            {
                string from = cursor.Length == 0 ? "" : $"&cursor={cursor}";
                JobPage page = (await node.Http.GetAsync($"/jobs?search=one-list&order={order}&limit=2{from}"))
                    .Read(ApiJson.Default.JobPage);
                found.AddRange(page.Jobs.Select(job => job.Id));
                cursor = page.NextCursor;
            }

            return found;
        }
    }

    [Fact]
    public async Task A_job_names_its_client_and_can_be_found_by_client_or_id_suffix()
    {
        string id = await node.EnqueueAsync("g", "iterations=3&name=whose");
        Assert.Equal("127.0.0.1", (await node.ReadAsync(id)).Client);
        Assert.Equal([id], await ListAsync("search=whose&client=127.0.0.1"));
        Assert.Equal([id], await ListAsync($"search={id[^12..]}&state=pending"));
        Assert.Empty(await ListAsync("search=whose&client=somebody%20else"));
        Assert.Empty(await ListAsync("search=whose&state=running"));

        async Task<IEnumerable<string>> ListAsync(string query) =>
            (await node.Http.GetAsync($"/jobs?{query}")).Read(ApiJson.Default.JobPage).Jobs.Select(job => job.Id);
    }

    [Fact]
    public async Task All_batches_are_listed_even_if_they_span_several_reads()
    {
        string[] names = [.. Enumerable.Range(0, BatchViews.BatchesPerRead + 10).Select(number => $"many {number:d4}")];
        foreach (string[] some in names.Chunk(100))
        {
            await Task.WhenAll(some.Select(name => node.EnqueueAsync("h", $"iterations=3&batch={Uri.EscapeDataString(name)}")));
        }

        List<BatchView> batches = (await node.Http.GetAsync("/batches")).Read(ApiJson.Default.ListBatchView);
        Assert.Equal(names, batches.Select(batch => batch.Name).Where(name => name.StartsWith("many", StringComparison.Ordinal)));
        foreach (string name in names.Where((_, number) => number % 100 == 0))
        {
            await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/batches/x{name}"), 404, "batch-unknown", $"\"{name}\"?");
        }
    }

    [Fact]
    public async Task A_part_of_a_batch_with_many_owners_names_only_its_own()
    {
        Command[] commands = [.. Enumerable.Range(0, 101).Select(client => new Command
        {
            Enqueue = new Job
            {
                Id = JobId.Create(DateTimeOffset.UtcNow).ToBytes(),
                Digest = default(Digest512).ToBytes(),
                Iterations = 2,
                ClientName = $"student{client}",
                Batch = "course",
                BatchKey = StoredKeys.OfBatch("course").ToBytes(),
            },
        })];
        await node.Cluster.Get<CommandRouter>(0).SendAsync(commands, default);
        Assert.Equal(101, (await node.Http.GetAsync("/batches/course")).Read(ApiJson.Default.BatchView).Owners!.Count);
        Assert.Equal(
            ["student7"], (await node.Http.GetAsync("/batches/course?client=student7")).Read(ApiJson.Default.BatchView).Owners);
    }

    [Fact]
    public async Task A_repeated_key_returns_the_same_job_and_rejects_a_different_one()
    {
        string id = await node.EnqueueAsync("c", key: "k1");
        using HttpResponseMessage again = await node.PutAsync(new StringContent("c"), key: "k1");
        Assert.Contains(id, await again.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal("true", Assert.Single(again.Headers.GetValues("Idempotent-Replayed")));
        Assert.Equal(id, (await node.ReadAsync("key:k1")).Id);
        await OneNode.AssertProblemAsync(
            await node.PutAsync(new StringContent("d"), key: "k1"), 422, "idempotency-key-reused", "new key");
        await OneNode.AssertProblemAsync(
            await node.PutAsync(new StringContent("d"), key: new string('k', 256)), 400, "idempotency-key-invalid", "255");
    }

    [Fact]
    public async Task A_pull_repeated_with_its_key_returns_the_same_results()
    {
        await TakeAllAsync();
        await node.EnqueueAsync("first", "iterations=1");
        await node.EnqueueAsync("second", "iterations=1");
        var responses = new HashSet<string>();
        for (int i = 0; i < 3; i++)
        {
            using var pull = new HttpRequestMessage(HttpMethod.Post, "/pullCompleted?top=1&order=newest");
            pull.Headers.Add("Idempotency-Key", "p1");
            using HttpResponseMessage response = await node.Http.SendAsync(pull);
            responses.Add(await response.Content.ReadAsStringAsync());
        }

        Assert.Contains(
            Convert.ToHexStringLower(SHA512.HashData("second"u8)), Assert.Single(responses), StringComparison.Ordinal);
        Assert.Single(await node.Cluster.PullAsync(0, 10));
    }

    [Fact]
    public async Task Polling_with_one_key_finds_a_later_result_and_then_replays_it()
    {
        await TakeAllAsync();
        Assert.Equal("[]\n", await PollAsync("batch=poll"));
        Assert.Equal("[]\n", await PollAsync("batch=poll"));
        string id = await node.EnqueueAsync("poll", "iterations=1&batch=poll");

        // A new leader needs a moment to negotiate the protocol version.
        string found = "";
        await Wait.UntilAsync(async () => (found = await PollAsync("batch=poll")) != "[]\n", () => "a poll finds it");
        Assert.Contains(id, found, StringComparison.Ordinal);
        await node.EnqueueAsync("poll", "iterations=1&batch=poll");
        Assert.Equal(found, await PollAsync("batch=poll"));

        async Task<string> PollAsync(string query)
        {
            using var pull = new HttpRequestMessage(HttpMethod.Post, $"/pullCompleted?top=1&{query}");
            pull.Headers.Add("Idempotency-Key", "poll");
            return await (await node.Http.SendAsync(pull)).Content.ReadAsStringAsync();
        }
    }

    [Fact]
    public async Task Percent_signs_in_a_path_are_decoded_once()
    {
        string id = await node.EnqueueAsync("%", $"iterations=3&batch={Uri.EscapeDataString("50%2F50")}", key: "100%2F%");
        Assert.Equal(id, (await node.ReadAsync($"key:{Uri.EscapeDataString("100%2F%")}")).Id);
        using HttpResponseMessage other = await node.Http.DeleteAsync("/batches/50%2F50");
        Assert.Equal(HttpStatusCode.NotFound, other.StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await node.Http.DeleteAsync("/batches/50%252F50")).StatusCode);
    }

    [Theory]
    [InlineData("/livez?now")]
    [InlineData("/readyz")]
    [InlineData("/status?_=1700000000000")]
    [InlineData("/jobs?Limit=1")]
    [InlineData("/openapi.json")]
    [InlineData("/")]
    public async Task Monitors_may_send_head(string path)
    {
        using var request = new HttpRequestMessage(HttpMethod.Head, path);
        using HttpResponseMessage response = await node.Http.SendAsync(request);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        Assert.Empty(await response.Content.ReadAsByteArrayAsync());
    }

    [Fact]
    public async Task A_cancellation_a_short_wait_a_problem_type_and_the_event_stream_have_their_documented_forms()
    {
        string id = await node.EnqueueAsync("old");
        using HttpResponseMessage cancelled = await node.Http.DeleteAsync($"/jobs/{id}");
        Assert.Contains($"{{\"id\":\"{id}\",\"state\":\"cancelled\"", await cancelled.Content.ReadAsStringAsync());
        Assert.Equal("pending", (await node.ReadAsync(await node.EnqueueAsync("wait"), "?wait=0.01s")).State);
        Assert.Contains("no-quorum", await node.Http.GetStringAsync("/problems/no-quorum"));
        using var eventSource = new HttpClient { DefaultRequestHeaders = { { "Accept", "text/event-stream" } } };
        await using Stream events = await eventSource.GetStreamAsync($"{node.Url}/events");
        using var reader = new StreamReader(events);
        Assert.Equal("event: status", await reader.ReadLineAsync());
        Assert.StartsWith("data: {\"node\":", await reader.ReadLineAsync());
    }

    [Theory]
    [InlineData("GET", "/members")]
    [InlineData("POST", "/members/1/promote")]
    [InlineData("GET", "/old-runs")]
    public async Task A_removed_route_is_refused(string method, string path)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        await OneNode.AssertProblemAsync(await node.Http.SendAsync(request), 404, "path-unknown", "");
    }

    [Fact]
    public async Task A_job_can_be_cancelled_until_it_is_finished()
    {
        string id = await node.EnqueueAsync("e");
        Assert.Equal(HttpStatusCode.OK, (await node.Http.DeleteAsync($"/jobs/{id}")).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await node.Http.DeleteAsync($"/jobs/{id}")).StatusCode);
        Assert.Equal("cancelled", (await node.ReadAsync(id, "?wait=1m")).State);
        string finished = await node.EnqueueAsync("e", "iterations=1");
        await OneNode.AssertProblemAsync(await node.Http.DeleteAsync($"/jobs/{finished}"), 409, "already-finished");
    }

    [Fact]
    public async Task Batches_and_keys_may_have_slashes()
    {
        string id = await node.EnqueueAsync("f", "iterations=3&batch=night%2F1", key: "f/1");
        Assert.Equal(id, (await node.ReadAsync("key:f%2F1")).Id);
        Assert.Equal(HttpStatusCode.OK, (await node.Http.DeleteAsync("/batches/night%2F1")).StatusCode);
        Assert.Equal("cancelled", (await node.ReadAsync(id)).State);
    }

    [Theory]
    [InlineData("/")]
    [InlineData("/livez")]
    [InlineData("/readyz")]
    public async Task Monitors_may_send_options_and_responses_are_not_cached(string path)
    {
        using var request = new HttpRequestMessage(HttpMethod.Options, path);
        using HttpResponseMessage response = await node.Http.SendAsync(request);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        Assert.True(response.Headers.CacheControl is { NoStore: true } or { NoCache: true });
    }

    [Theory]
    [InlineData("/jobs?colour=red", "Unknown parameter")]
    [InlineData("/jobs", "Unknown field")]
    public async Task An_unknown_name_is_rejected_in_the_words_that_released_clients_look_for(string path, string words)
    {
        using var form = new MultipartFormDataContent { { new StringContent("red"), "bacth" } };

        using HttpResponseMessage response = await node.Http.PostAsync(path, form);

        Assert.Contains($"\"detail\":\"{words}", await response.Content.ReadAsStringAsync());
    }

    [Theory]
    [InlineData("PUT", "/enqueue", 400, "iterations-missing", "curl -X PUT")]
    [InlineData("PUT", "/enqueue?iterations=", 400, "iterations-invalid", "whole number")]
    [InlineData("PUT", "/enqueue?iterations=1.5", 400, "iterations-invalid", "whole number")]
    [InlineData("PUT", "/enqueue?iterations=-1", 400, "iterations-invalid", "whole number")]
    [InlineData("PUT", "/enqueue?iterations=10000000000000000001", 400, "iterations-invalid", "from 1 to")]
    [InlineData("PUT", "/enqueue?iterations=1&iterations=2", 400, "parameter-invalid", "send it once")]
    [InlineData("POST", "/pullCompleted?top=1&bacth=x", 400, "parameter-invalid", "did you mean \"batch\"")]
    [InlineData("POST", "/pullCompleted?top=1&batch=%20", 400, "name-invalid", "omit it")]
    [InlineData("POST", "/jobs/pause?bacth=x", 400, "parameter-invalid", "did you mean \"batch\"")]
    [InlineData("POST", "/jobs/cancel?dry-run=1", 400, "parameter-invalid", "did you mean \"dryRun\"")]
    [InlineData("GET", "/jobs?stat_e=pending", 400, "parameter-invalid", "did you mean \"state\"")]
    [InlineData("GET", "/status?colour=red", 400, "parameter-invalid", "omit it")]
    [InlineData("POST", "/drain?leave=perhaps", 400, "leave-invalid", "true or false")]
    [InlineData("GET", "/problems/nothing", 404, "path-unknown", "")]
    [InlineData("PUT", "/enqueue?iterations=1&priority=10", 400, "priority-invalid", "from 0 to 9")]
    [InlineData("POST", "/pullCompleted", 400, "top-missing", "curl -X POST")]
    [InlineData("POST", "/pullCompleted?top=0", 400, "top-invalid", "from 1 to 4096")]
    [InlineData("POST", "/pullCompleted?top=1&order=best", 400, "order-invalid", "oldest")]
    [InlineData("GET", "/jobs/not-an-id", 400, "job-id-invalid", "UUID")]
    [InlineData("GET", "/jobs/0198c0de-0000-7000-8000-000000000000", 404, "job-unknown", "expired")]
    [InlineData("GET", "/jobs/key:never-seen", 404, "job-unknown", "")]
    [InlineData("DELETE", "/jobs/0198c0de-0000-7000-8000-000000000000", 404, "job-unknown", "expired")]
    [InlineData("DELETE", "/jobs/zzz", 400, "job-id-invalid", "UUID")]
    [InlineData("GET", "/jobs/0198c0de-0000-7000-8000-000000000000?wait=soon", 400, "wait-invalid", "30s")]
    [InlineData("GET", "/jobs/0198c0de-0000-7000-8000-000000000000?wait=NaN", 400, "wait-invalid", "30s")]
    [InlineData("GET", "/jobs/0198c0de-0000-7000-8000-000000000000?wait=6m", 400, "wait-invalid", "300 seconds")]
    [InlineData("GET", "/jobs?state=done", 400, "page-invalid", "pending")]
    [InlineData("GET", "/jobs?order=best", 400, "order-invalid", "last-sent")]
    [InlineData("GET", "/jobs?limit=0", 400, "page-invalid", "from 1 to 1000")]
    [InlineData("GET", "/jobs?cursor=nonsense", 400, "page-invalid", "omit it")]
    [InlineData("GET", "/enqueue?iterations=1", 405, "method-not-allowed", "POST")]
    [InlineData("PUT", "/jobs/abc", 405, "method-not-allowed", "DELETE")]
    [InlineData("PATCH", "/enqueue", 405, "method-not-allowed", "PUT")]
    [InlineData("PATCH", "/jobs/abc", 405, "method-not-allowed", "DELETE")]
    [InlineData("GET", "/nowhere", 404, "path-unknown", "openapi.json")]
    public async Task Errors_say_what_to_send(string method, string path, int status, string type, string hint)
    {
        using var request = new HttpRequestMessage(new HttpMethod(method), path);
        request.Content = method == "GET" ? null : new StringContent("body");
        await OneNode.AssertProblemAsync(await node.Http.SendAsync(request), status, type, hint);
    }

    [Fact]
    public async Task The_status_reflects_the_callers_own_writes()
    {
        for (int i = 0; i < 3; i++)
        {
            QueueStatus before = (await node.Cluster.StatusAsync(0)).Queue;
            await node.EnqueueAsync("counted", "iterations=1");
            await node.EnqueueAsync("counted", "iterations=2");
            QueueStatus after = (await node.Cluster.StatusAsync(0)).Queue;
            Assert.Equal((before.Completed + 1, before.Pending + 1), (after.Completed, after.Pending));
        }
    }

    [Fact]
    public async Task The_status_and_the_list_agree_on_what_is_running()
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        for (int i = 0; i < 100; i++)
        {
            await cluster.EnqueueAsync(0, iterations: 1_000_000_000_000);
        }

        (long Pending, long Running) counted = default, listed = default;
        await Wait.UntilAsync(
            async () =>
            {
                QueueStatus queue = (await cluster.StatusAsync(0)).Queue;
                counted = (queue.Pending, queue.Running);
                JobPage page = (await cluster.Http.GetAsync(cluster.Api(0, "/jobs"))).Read(ApiJson.Default.JobPage);
                listed = (page.Jobs.Count(job => job.State == "pending"), page.Jobs.Count(job => job.State == "running"));
                return counted == listed && counted.Running > 0;
            },
            () => $"the status counts {counted} and the list has {listed} pending and running jobs");
        Assert.InRange(listed.Running, 1, 99);
    }

    [Fact]
    public async Task Each_port_serves_its_own_callers_only()
    {
        foreach (string path in new[] { "/cluster-consensus/raft", "/jobnode.Nodes/Greet", "/jobnode.nodes/greet" })
        {
            await OneNode.AssertProblemAsync(await node.Http.PostAsync(path, null), 404, "path-unknown");
        }

        using var http2 = new HttpClient
        {
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        string nodes = $"http://{node.Cluster.OptionsOf(0).ClusterListen}";
        foreach (string path in new[] { "/status", "/jobs", "/" })
        {
            await OneNode.AssertProblemAsync(await http2.GetAsync(nodes + path), 400, "request-malformed", "API port");
        }

        // Forwarded requests use this prefix.
        Assert.Equal(HttpStatusCode.OK, (await http2.GetAsync($"{nodes}/api/jobs")).StatusCode);
        await OneNode.AssertProblemAsync(await http2.PostAsync($"{nodes}/api/jobnode.Nodes/Greet", null), 404, "path-unknown");
    }

    [Fact]
    public async Task Any_node_serves_leader_only_requests_across_a_failover()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        string id = await cluster.EnqueueAsync(0, iterations: 3);
        for (int i = 0; i < 3; i++)
        {
            JobView job = (await cluster.Http.GetAsync(cluster.Api(i, $"/jobs/{id}?wait=1ms"))).Read(ApiJson.Default.JobView);
            Assert.Equal((id, "pending"), (job.Id, job.State));
            JobPage page = (await cluster.Http.GetAsync(cluster.Api(i, "/jobs?limit=5"))).Read(ApiJson.Default.JobPage);
            Assert.Equal(id, Assert.Single(page.Jobs).Id);
            await OneNode.AssertProblemAsync(
                await cluster.Http.GetAsync(cluster.Api(i, $"/jobs/{Guid.NewGuid()}")), 404, "job-unknown");
        }

        int leader = await cluster.WaitForLeaderAsync();
        int other = (leader + 1) % 3;
        Task<HttpResponseMessage> waiting = cluster.Http.GetAsync(cluster.Api(other, $"/jobs/{id}?wait=2m"));
        await cluster.UntilReadWaitsAsync();
        await cluster.CrashAsync(leader);
        await cluster.UntilReadWaitsAsync();
        await Wait.UntilAsync(
            async () => (await cluster.Http.DeleteAsync(cluster.Api(other, $"/jobs/{id}"))).IsSuccessStatusCode,
            () => "the job is cancelled");
        Assert.Equal("cancelled", (await waiting).Read(ApiJson.Default.JobView).State);
    }

    [Fact]
    public async Task Shutdown_does_not_wait_for_long_polls()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        string id = await cluster.EnqueueAsync(0, iterations: 3);
        Task<HttpResponseMessage> waiting = cluster.Http.GetAsync(cluster.Api(0, $"/jobs/{id}?wait=5m"));
        await cluster.UntilReadWaitsAsync();
        Task stopping = cluster.StopAsync(0);
        Assert.Equal("pending", (await waiting).Read(ApiJson.Default.JobView).State);
        await stopping;
    }

    [Theory]
    [InlineData("Content-Length: 1000\r\n\r\nonly this")]
    [InlineData("Transfer-Encoding: chunked\r\n\r\n100\r\nonly this")]
    [InlineData("Content-Type: multipart/form-data; boundary=xx\r\nContent-Length: 1000\r\n\r\n--xx\r\n"
        + "Content-Disposition: form-data; name=\"data\"\r\n\r\nonly this")]
    public async Task A_truncated_body_creates_no_job(string rest)
    {
        long before = node.Cluster.JobsOf(0).Read(tables => tables.Jobs.Count);
        using var socket = new TcpClient("127.0.0.1", node.Cluster.OptionsOf(0).Listen.Port);
        NetworkStream stream = socket.GetStream();
        await stream.WriteAsync(Encoding.ASCII.GetBytes($"PUT /enqueue?iterations=3 HTTP/1.1\r\nHost: 127.0.0.1\r\n{rest}"));
        socket.Client.Shutdown(SocketShutdown.Send);
        string response = "";
        try
        {
            using var reader = new StreamReader(stream);
            response = await reader.ReadToEndAsync();
        }
        catch (IOException)
        {
            // Kestrel may treat a half-closed connection as a disconnect and reset it.
        }

        Assert.True(response.Length == 0 || response.StartsWith("HTTP/1.1 400", StringComparison.Ordinal), response);
        Assert.Equal(before, node.Cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
    }

    private async Task TakeAllAsync()
    {
        while (await node.Cluster.PullAsync(0, Limits.MaxJobsPerCommand) is { Count: > 0 })
        {
        }
    }
}
