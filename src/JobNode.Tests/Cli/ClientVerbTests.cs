using System.Security.Cryptography;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Cli;
using JobNode.Cli.Operations;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;

namespace JobNode.Tests.Cli;

public sealed class ClientVerbTests
{
    private const string Id = "0198c0de-0000-7000-8000-000000000000";

    [Theory]
    [InlineData("disconnected", 4)]
    [InlineData("diskLow", 0)]
    public async Task The_status_of_a_node_that_knows_its_leader_fails_only_if_it_cannot_reach_it(string state, int code)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        node.Status = node.Status with { Node = node.Status.Node with { State = state } };

        Assert.Equal(code, (await node.RunAsync("status")).Code);
    }

    [Fact]
    public async Task An_unreachable_node_exits_with_3_and_no_leader_with_4()
    {
        CliRun run = await CliRun.OfAsync("status --node 127.0.0.1:1");
        Assert.Equal(3, run.Code);
        Assert.Contains("jobnode serve", run.Errors, StringComparison.Ordinal);

        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        node.Status = node.Status with { Leader = null };
        run = await node.RunAsync("status");
        Assert.Equal(4, run.Code);
        Assert.StartsWith("Electing a leader.", run.Output, StringComparison.Ordinal);
        run = await node.RunAsync($"cancel {Id}");
        Assert.Equal(4, run.Code);
        Assert.Contains("Title: Detail.", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task AirPlay_on_the_port_is_named_with_the_flag_that_avoids_it()
    {
        await using WebApplication airPlay = await LocalServer.StartAsync(app => app.Run(http =>
        {
            (http.Response.StatusCode, http.Response.Headers.Server) = (403, "AirTunes/775.3.1");
            return Task.CompletedTask;
        }));
        CliRun run = await CliRun.OfAsync($"status --node {airPlay.Urls.Single()}");
        Assert.Equal(3, run.Code);
        Assert.Contains("AirPlay Receiver of macOS. Start a node with 'jobnode serve --listen", run.Errors);
    }

    [Theory]
    [InlineData(true, "Its status: Electing a leader. See")]
    [InlineData(false, "It cannot reach c. Restart jobnode there, or see")]
    public async Task A_request_that_waits_for_a_leader_prints_a_warning(bool areAllAlive, string cause)
    {
        using var mayRespond = new ManualResetEventSlim();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            mayRespond.Wait(http.RequestAborted);
            return null;
        });
        node.Status = node.Status with
        {
            Leader = null,
            Nodes = [TestStatus.Node("a"), TestStatus.Node("b"), TestStatus.Node("c") with { Alive = areAllAlive, Name = "c" }],
        };
        var time = new ManualClock();
        using var errors = new StringWriter();
        using TextWriter locked = TextWriter.Synchronized(errors);
        var cli = new CommandLine((_, _) => Task.FromResult(0)) { Output = TextWriter.Null, Error = locked, Time = time };
        Task<int> run = cli.RunAsync(["cancel", Id, "--node", node.Address]);
        await Wait.UntilAsync(() => node.Calls.Count > 0, "the node has received the request");
        await time.FireAsync(TimeSpan.FromSeconds(1));
        await Wait.UntilAsync(() => errors.GetStringBuilder().Length > 0, "the wait is explained");

        mayRespond.Set();
        Assert.Equal(4, await run);
        Assert.Equal(
            $"jobnode: waiting for {node.Address}, which has no leader. {cause} 'jobnode status'.",
            errors.ToString().Split('\n')[0]);
        Assert.Equal(0, (await node.RunAsync("top")).Output.IndexOf("Electing a leader.", StringComparison.Ordinal));
    }

    [Fact]
    public async Task An_unresponsive_node_times_out_after_15_seconds()
    {
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.RequestAborted.WaitHandle.WaitOne();
            return null;
        });
        var time = new ManualClock();
        Task<CliRun> run = CliRun.OfAsync(time, ["events", "--node", node.Address]);
        await time.FireAsync(TimeSpan.FromSeconds(15));
        Assert.Equal((3, $"jobnode: no answer from {node.Address} within 15 s.\n"), ((await run).Code, (await run).Errors));
    }

    [Fact]
    public async Task Events_are_listed_with_their_time_and_the_node_that_saw_them()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => System.Text.Json.JsonSerializer.Serialize(
            new EventHistoryView([new("2026-12-21T03:00:00.000Z", "lost", "12ab", "c is unreachable", "a:5000")], []),
            ApiJson.Default.EventHistoryView));
        string time = Terminal.ToLocalTime("2026-12-21T03:00:00.000Z", "yyyy-MM-dd HH:mm:ss");
        Assert.Equal(
            $"TIME                 SEEN BY  EVENT\n{time}  a:5000   c is unreachable\n",
            string.Join('\n', (await node.RunAsync("events --last 12h")).Output.Split('\n').Select(line => line.TrimEnd())));
        Assert.Equal("GET /events?last=43200s ", Assert.Single(node.Calls));
        Assert.StartsWith("{\"events\":[{\"time\":\"2026", (await node.RunAsync("events --json")).Output);
    }

    [Fact]
    public async Task Several_jobs_can_be_cancelled_or_awaited_and_one_that_fails_does_not_stop_the_others()
    {
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string id = http.Request.Path.Value!.Split('/')[^1];
            http.Response.StatusCode = id is "b" or "jobs" or "results" ? 404 : 200;
            return http.Response.StatusCode == 404 ? FakeNode.ProblemOf("job-not-found", 404)
                : http.Request.Method == "DELETE" ? $"{{\"detail\":\"{id} is cancelled.\"}}"
                : $"{{\"id\":\"{id}\",\"state\":\"completed\",\"iterations\":3,\"result\":\"result of {id}\"}}";
        });
        const string Error = "jobnode: b: Title: Detail.\n";
        Assert.Equal(new CliRun(1, "a is cancelled.\nc is cancelled.\n", Error, null), await node.RunAsync("cancel a b a c"));
        Assert.Equal(new CliRun(1, "result of a\nresult of c\n", Error, null), await node.RunAsync("wait a b c"));
        Assert.Equal(2, (await node.RunAsync("cancel a --batch b")).Code);
        Assert.Equal(2, (await node.RunAsync("cancel")).Code);
    }

    [Theory]
    [InlineData("pause --batch b")]
    [InlineData("cancel --search b")]
    public async Task A_change_whose_response_is_lost_is_retried_with_the_same_key(string line)
    {
        int calls = 0;
        await using FakeNode node = await FakeNode.StartAsync(_ => ++calls == 1 ? FakeNode.BreaksOff : "{\"detail\":\"Done.\"}");
        Assert.Equal("Done.\n", (await node.RunAsync(line)).Output);
        Assert.Contains(" cli-", Assert.Single(node.Calls.Distinct()), StringComparison.Ordinal);
    }

    [Fact]
    public async Task Json_is_the_nodes_own_response_on_one_line()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"detail\":\"Job is cancelled.\"}\n");
        Assert.Equal("{\"detail\":\"Job is cancelled.\"}\n", (await node.RunAsync($"cancel {Id} --json")).Output);
        Assert.Equal("Job is cancelled.\n", (await node.RunAsync($"cancel {Id}")).Output);
        Assert.StartsWith("[{\"id\":\"a\"", (await node.RunAsync("members --json")).Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_next_leader_can_be_named_by_its_address()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"detail\":\"b is the leader now.\"}");
        node.Status = TestStatus.StatusOf(TestStatus.Node("a", "leader"), TestStatus.Node("b") with { Id = "1f2e" });
        Assert.Equal("b is the leader now.\n", (await node.RunAsync("transfer --to b")).Output);
        await node.RunAsync("transfer");
        Assert.Equal(["POST /transfer?to=1f2e ", "POST /transfer "], node.Calls);
        Assert.Contains("no node has the ID or address 'c'", (await node.RunAsync("transfer --to c")).Errors);
    }

    [Fact]
    public async Task A_proxy_can_serve_the_API_under_a_path_prefix()
    {
        string status = System.Text.Json.JsonSerializer.Serialize(
            TestStatus.StatusOf(TestStatus.Node("a:5000", "leader"), TestStatus.Node("b:5000")), ApiJson.Default.ClusterStatus);
        await using FakeNode proxy = await FakeNode.StartAsync(
            http => http.Request.Path == "/queue/status" ? status : "{\"detail\":\"b:5000 is the leader now.\"}");
        CliRun run = await CliRun.OfAsync($"transfer --to http://B:5000/ --node http://{proxy.Address}/queue");
        Assert.Equal("b:5000 is the leader now.\n", run.Output);
        Assert.Equal(["GET /queue/status ", "POST /queue/transfer?to=b%3A5000 "], proxy.Calls);
    }

    [Fact]
    public async Task A_token_tolerates_quotes_comments_and_CRLF()
    {
        string? sent = null;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            sent = http.Request.Headers.Authorization;
            return "{\"detail\":\"Done.\"}";
        });
        foreach (string token in new[] { "a-secret-token\r", "\"a-secret-token\"", "Bearer a-secret-token # of the shop" })
        {
            CliRun run = await CliRun.OfAsync(
                $"cancel {Id}", ("JOBNODE_NODE", node.Address), ("JOBNODE_TOKEN", token));
            Assert.Equal((0, "Bearer a-secret-token"), (run.Code, sent));
        }

        CliRun wrong = await CliRun.OfAsync($"cancel {Id}", ("JOBNODE_NODE", node.Address), ("JOBNODE_TOKEN", "a-sécret"));
        Assert.Equal(2, wrong.Code);
        Assert.StartsWith("jobnode: JOBNODE_TOKEN is not a token", wrong.Errors);
        Assert.DoesNotContain("a-s", wrong.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task All_jobs_are_read_page_by_page()
    {
        await using FakeNode node = await FakeNode.StartAsync(http => PageOf(
            http.Request.Query.ContainsKey("cursor") ? null : "next", JobOf("pending", 0.2), JobOf("completed", 1)));
        string[] lines = (await node.RunAsync("jobs --all --state completed")).Output.Split('\n');
        Assert.Equal(6, lines.Length);
        Assert.StartsWith($"{Id}  pending     20.0%    1.0k  ", lines[1], StringComparison.Ordinal);
        Assert.All(lines, line => Assert.InRange(line.Length, 0, 80));
        Assert.Equal(
            ["GET /jobs?limit=1000&state=completed ", "GET /jobs?limit=1000&state=completed&cursor=next "],
            node.Calls);

        CliRun first = await node.RunAsync("jobs");
        Assert.Contains("there are more jobs", first.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Waiting_ends_with_the_result_or_a_timeout()
    {
        int asked = 0;
        await using FakeNode node = await FakeNode.StartAsync(
            _ => JsonOf(++asked < 3 ? JobOf("running", 0.5) : JobOf("completed", 1)));
        Assert.Equal("ab\n", (await node.RunAsync($"wait {Id}")).Output);
        asked = 0;
        CliRun run = await node.RunAsync($"wait {Id} --timeout 0");
        Assert.Equal(1, run.Code);
        Assert.Contains("50.0%", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Waiting_outlasts_a_restart_of_the_node()
    {
        int asked = 0;
        await using FakeNode node = await FakeNode.StartAsync(_ => ++asked switch
        {
            1 => JsonOf(JobOf("running", 0.5)),
            2 => FakeNode.BreaksOff,
            3 => null,
            _ => JsonOf(JobOf("completed", 1)),
        });
        CliRun run = await node.RunAsync($"wait {Id}");
        Assert.Equal((0, "ab\n"), (run.Code, run.Output));
        Assert.Single(run.Errors.Split("Still waiting").Skip(1));
    }

    [Fact]
    public async Task Only_its_owner_can_read_a_backup()
    {
        Needs.Unix();
        using var directory = TempPath.CreateDirectory();
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.BackupOf("results"));
        Assert.Equal(0, (await node.RunAsync($"backup {directory}/jobs.backup")).Code);
        Assert.Equal(UnixFileMode.UserRead | UnixFileMode.UserWrite, File.GetUnixFileMode($"{directory}/jobs.backup"));
    }

    [Fact]
    public async Task Several_backups_to_one_file_do_not_mix()
    {
        using var directory = TempPath.CreateDirectory();
        int count = 0;
        await using FakeNode node = await FakeNode.StartAsync(
            _ => FakeNode.BackupOf(new string((char)('a' + Interlocked.Increment(ref count)), 99), copies: 50_000));
        CliRun[] runs = await Task.WhenAll(
            Enumerable.Range(0, 8).Select(_ => node.RunAsync($"backup {directory}/jobs.backup")));
        Assert.All(runs, run => Assert.Equal((0, ""), (run.Code, run.Errors)));
        string saved = await File.ReadAllTextAsync(Assert.Single(Directory.GetFiles(directory)));
        Assert.Equal(FakeNode.BackupOf(new string(saved[^1], 99), copies: 50_000), saved);
    }

    [Fact]
    public async Task A_failed_backup_leaves_only_the_old_one()
    {
        using var directory = TempPath.CreateDirectory();
        await File.WriteAllTextAsync($"{directory}/jobs.backup", "old");
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.BreaksOff);
        CliRun run = await node.RunAsync($"backup {directory}/jobs.backup");
        Assert.Equal((3, ""), (run.Code, run.Output));
        Assert.Equal("old", await File.ReadAllTextAsync(Assert.Single(Directory.GetFiles(directory))));
    }

    [Fact]
    public async Task A_backup_can_go_into_a_pipe_or_through_a_link()
    {
        Needs.Unix();
        using var directory = TempPath.CreateDirectory();
        await using FakeNode node = await FakeNode.StartAsync(_ => FakeNode.BackupOf("results"));
        await Subprocess.RunAsync("mkfifo", $"{directory}/pipe");

        Task<string> read = Task.Run(() => File.ReadAllText($"{directory}/pipe"));
        CliRun run = await node.RunAsync($"backup {directory}/pipe");
        Assert.Equal((0, "", ""), (run.Code, run.Output, run.Errors));
        Assert.Equal(FakeNode.BackupOf("results"), await read);

        await File.WriteAllTextAsync($"{directory}/tuesday.backup", "old");
        File.CreateSymbolicLink($"{directory}/latest", "tuesday.backup");
        Assert.Equal(0, (await node.RunAsync($"backup {directory}/latest")).Code);
        Assert.Equal(FakeNode.BackupOf("results"), await File.ReadAllTextAsync($"{directory}/tuesday.backup"));
        Assert.Equal("tuesday.backup", new FileInfo($"{directory}/latest").LinkTarget);
    }

    [Fact]
    public async Task Verify_recomputes_the_result()
    {
        using var file = TempPath.CreateFile();
        byte[] digest = SHA512.HashData(SHA512.HashData("payload"u8));
        await File.WriteAllTextAsync(file, "payload");
        await using FakeNode node = await FakeNode.StartAsync(_ => JsonOf(
            JobOf("completed", 1) with { Iterations = 2, Result = Convert.ToHexStringLower(digest) }));
        CliRun run = await node.RunAsync($"verify {file} {Id}");
        Assert.Equal(0, run.Code);
        Assert.StartsWith("Right", run.Output, StringComparison.Ordinal);
        digest[0]++;
        run = await node.RunAsync($"verify {file} {Id}");
        Assert.Equal(1, run.Code);
        Assert.StartsWith("WRONG", run.Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Following_asks_another_node_for_the_same_results_when_one_fails(bool breaksOff)
    {
        // The first node processes the pull but fails. The second returns the results pulled with that key.
        await using FakeNode second = await FakeNode.StartAsync(
            _ => $"[{{\"id\":\"{Id}\",\"result\":\"ab\",\"iterations\":1,\"completedAt\":\"\"}}]");
        await using FakeNode first = await FakeNode.StartAsync(_ => breaksOff ? FakeNode.BreaksOff : null);
        ClusterStatus status = TestStatus.StatusOf(
            TestStatus.Node(first.Address, "leader"), TestStatus.Node(second.Address));
        first.Status = status with { Queue = new(0, 0, 1, 0, 0) };
        second.Status = first.Status;
        CliRun run = await first.RunAsync("pull --follow --count 1");
        Assert.Equal($"ab  {Id}\n", run.Output);
        Assert.Contains("No result is lost", run.Errors, StringComparison.Ordinal);
        Assert.Contains(breaksOff ? "no answer from" : "Title: Detail.", run.Errors, StringComparison.Ordinal);
        Assert.Equal(Assert.Single(first.Changes), Assert.Single(second.Changes));
    }

    [Fact]
    public async Task Following_says_that_a_node_has_no_leader()
    {
        await using FakeNode second = await FakeNode.StartAsync(_ => $"[{{\"id\":\"{Id}\",\"result\":\"ab\"}}]");
        await using FakeNode first = await FakeNode.StartAsync(_ => null);
        ClusterStatus status = TestStatus.StatusOf(TestStatus.Node(second.Address, "leader"), TestStatus.Node(first.Address));
        second.Status = status with { Queue = new(0, 0, 1, 0, 0) };
        first.Status = status with { Leader = null };

        CliRun run = await CliRun.OfAsync($"pull --follow --count 1 --node {first.Address},{second.Address}");

        Assert.Equal($"ab  {Id}\n", run.Output);
        Assert.StartsWith($"jobnode: {first.Address} has no leader", run.Errors);
    }

    [Theory]
    [InlineData("12ab", "12ab")]
    [InlineData("12", null)]
    [InlineData("a:5000", "12ab")]
    [InlineData("b:5001", "12cd")]
    [InlineData("c", null)]
    public void A_node_can_be_named_by_its_address_or_an_ID_prefix(string text, string? id)
    {
        MemberStatus[] nodes =
        [
            TestStatus.Node("a:5000") with { Id = "12ab" },
            TestStatus.Node("b:5000") with { Id = "12cd", Address = "b:5001" },
        ];
        if (id is not null)
        {
            Assert.Equal(id, MemberLookup.Find(nodes, text).Id);
            return;
        }

        CliException failure = Assert.Throws<CliException>(() => MemberLookup.Find(nodes, text));
        Assert.Contains("12cd (b:5000)", failure.Message, StringComparison.Ordinal);
    }

    private static JobView JobOf(string state, double progress) => new(
        Id,
        state,
        1000,
        (ulong)(1000 * progress),
        progress,
        null,
        0,
        "2026-01-01T00:00:00.000Z",
        null,
        progress < 1 ? null : "ab");

    private static string JsonOf(JobView job) =>
        System.Text.Json.JsonSerializer.Serialize(job, ApiJson.Default.JobView);

    private static string PageOf(string? next, params JobView[] jobs) =>
        System.Text.Json.JsonSerializer.Serialize(new JobPage(jobs, next), ApiJson.Default.JobPage);
}
