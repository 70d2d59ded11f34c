using System.Text.Json;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Cli;

public sealed class EnqueueTests : IDisposable
{
    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("jobnode-enqueue-");

    [Fact]
    public async Task A_directory_expands_to_its_files_in_order()
    {
        Make("b", 10);
        Make("a/z", 10);
        Make("a/deep/y", 0);
        await using FakeNode node = await FakeNode.StartAsync(http => Accept(http));
        CliRun run = await node.RunAsync($"enqueue {_directory} --iterations 3 --priority 2 --json");
        string[] files =
        [
            .. run.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries)
                .Select(line => JsonDocument.Parse(line).RootElement.GetProperty("file").GetString()!),
        ];
        Assert.Equal([PathOf("a/deep/y"), PathOf("a/z"), PathOf("b")], files);
        Assert.Equal(3, node.Changes.Count);
        Assert.All(node.Changes, call => Assert.Matches("^PUT /enqueue.iterations=3&priority=2&name=.*&batch= cli-3-2-", call));
    }

    [Fact]
    public async Task The_same_file_has_the_same_key_unless_new_jobs_are_wanted()
    {
        Make("a", 10);
        await using FakeNode node = await FakeNode.StartAsync(http => Accept(http));
        foreach (string flags in (string[])["3", "3", "4", "3 --again", "3 --again", "3 --idempotency-key mine"])
        {
            Assert.Equal(0, (await node.RunAsync($"enqueue {PathOf("a")} --iterations {flags}")).Code);
        }

        string[] keys = [.. node.Changes.Select(call => call.Split(' ')[^1])];
        Assert.Equal(keys[0], keys[1]);
        Assert.Equal(5, keys.Distinct().Count());
        Assert.Equal("mine", keys[^1]);
    }

    [Fact]
    public async Task A_large_file_that_the_cluster_already_has_is_not_sent()
    {
        Make("a", 64 << 10);
        await using FakeNode node = await FakeNode.StartAsync(
            _ => "{\"id\":\"known\",\"state\":\"pending\",\"iterations\":3}");
        CliRun run = await node.RunAsync($"enqueue {PathOf("a")} --iterations 3");
        Assert.Equal("known\n", run.Output);
        Assert.Contains("already had 1 of 1 file", run.Errors, StringComparison.Ordinal);
        Assert.StartsWith("GET /jobs/key:cli-3-0-", node.Calls[0], StringComparison.Ordinal);
        Assert.Empty(node.Changes);
    }

    [Theory]
    [InlineData("no-quorum")]
    [InlineData("outcome-unknown")]
    public async Task After_a_failure_the_file_is_sent_again_under_the_same_key(string problem)
    {
        Make("a", 10);
        int tries = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.Response.StatusCode = ++tries == 1 ? 503 : 200;
            return tries == 1 ? FakeNode.ProblemOf(problem, 503) : Accept(http);
        });
        CliRun run = await node.RunAsync($"enqueue {PathOf("a")} --iterations 3");
        Assert.Equal(0, run.Code);
        Assert.Equal(2, node.Changes.Count);
        Assert.Single(node.Changes.Distinct());
    }

    [Fact]
    public async Task A_rejection_says_how_many_files_are_in_the_cluster()
    {
        Make("a", 10);
        Make("b", 20);
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            bool isFirst = http.Request.ContentLength == 10;
            http.Response.StatusCode = isFirst ? 200 : 507;
            return isFirst ? Accept(http) : FakeNode.ProblemOf("queue-full", 507);
        });
        CliRun run = await node.RunAsync($"enqueue {PathOf("a")} {PathOf("b")} --iterations 3");
        Assert.Equal(1, run.Code);
        Assert.Contains("of 2 files are in the cluster; repeat the command", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_lookup_that_fails_is_repeated()
    {
        Make("a", 64 << 10);
        int tries = 0;
        await using FakeNode node = await FakeNode.StartAsync(
            _ => ++tries == 1 ? null : "{\"id\":\"known\",\"state\":\"pending\",\"iterations\":3}");
        Assert.Equal("known\n", (await node.RunAsync($"enqueue {PathOf("a")} --iterations 3")).Output);
    }

    [Fact]
    public async Task Lookups_stop_in_a_directory_of_new_files()
    {
        for (int i = 0; i < 300; i++)
        {
            Make($"{i}", 64 << 10);
        }

        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.Response.StatusCode = http.Request.Method == "GET" ? 404 : 200;
            return Accept(http);
        });
        Assert.Equal(0, (await node.RunAsync($"enqueue {_directory} --iterations 3")).Code);
        Assert.Equal(300, node.Calls.Count(call => call.StartsWith("PUT", StringComparison.Ordinal)));
        Assert.InRange(node.Calls.Count - 300, 16, 200);
    }

    [Fact]
    public async Task With_wait_each_file_gets_its_own_result_even_from_a_node_that_cannot_list_jobs_by_ID()
    {
        for (int i = 10; i < 50; i++)
        {
            Make($"{i}", i);
        }

        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            if (http.Request.Path == "/jobs")
            {
                http.Response.StatusCode = 400;
                return FakeNode.ProblemOf("parameter-invalid", 400);
            }

            string id = http.Request.Method == "PUT" ? $"{http.Request.ContentLength}" : http.Request.Path.Value![^2..];
            string result = id != "30" || http.Request.Query.ContainsKey("wait") ? $"\"r{id}\"" : "null";
            return $"{{\"id\":\"{id}\",\"state\":\"pending\",\"iterations\":3,\"result\":{result}}}";
        });
        CliRun run = await node.RunAsync($"enqueue {_directory} --iterations 3 --wait");
        Assert.Equal(string.Concat(Enumerable.Range(10, 40).Select(i => $"r{i}  {PathOf($"{i}")}\n")), run.Output);
    }

    [Fact]
    public async Task Nothing_is_sent_when_a_file_is_missing()
    {
        Make("a", 10);
        await using FakeNode node = await FakeNode.StartAsync(http => Accept(http));
        CliRun run = await node.RunAsync($"enqueue {PathOf("a")} {PathOf("none")} --iterations 3");
        Assert.Equal(2, run.Code);
        Assert.Empty(node.Calls);
    }

    [Fact]
    public async Task What_cannot_be_sent_does_not_stop_the_rest()
    {
        Make("a", 10);
        Make("b", 20);
        Make("c", 30);
        using (var make = System.Diagnostics.Process.Start("mkfifo", PathOf("pipe")))
        {
            await make.WaitForExitAsync();
        }

        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            bool isLarge = http.Request.ContentLength == 20;
            http.Response.StatusCode = isLarge ? 413 : 200;
            return isLarge ? FakeNode.ProblemOf("body-too-large", 413) : Accept(http);
        });
        CliRun run = await node.RunAsync($"enqueue {_directory} --iterations 3");
        Assert.Equal(1, run.Code);
        Assert.Equal(2, run.Output.Split('\n', StringSplitOptions.RemoveEmptyEntries).Length);
        Assert.Contains($"{PathOf("b")}: Title: Detail.", run.Errors, StringComparison.Ordinal);
        Assert.Contains($"{PathOf("pipe")} is a pipe", run.Errors, StringComparison.Ordinal);
        Assert.Contains("2 of 4 files are in the cluster", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task After_ten_rejections_the_rest_is_not_sent()
    {
        for (int i = 0; i < 100; i++)
        {
            Make($"{i}", i);
        }

        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.Response.StatusCode = 507;
            return FakeNode.ProblemOf("queue-full", 507);
        });
        Assert.Equal(1, (await node.RunAsync($"enqueue {_directory} --iterations 3")).Code);
        Assert.InRange(node.Calls.Count, 10, 14);
    }

    [Fact]
    public async Task Each_file_is_a_job_even_if_another_has_the_same_content()
    {
        Make("a", 10);
        Make("b", 10);
        await using FakeNode node = await FakeNode.StartAsync(http => Accept(http));
        await node.RunAsync($"enqueue {_directory} --iterations 3");
        await node.RunAsync($"enqueue {_directory} --iterations 3");
        Assert.Equal([2, 2], node.Changes.CountBy(call => call.Split(' ')[^1]).Select(key => key.Value));
    }

    [Theory]
    [InlineData(10)]
    [InlineData(64 << 10)]
    public async Task A_job_that_was_cancelled_runs_if_its_file_is_sent_again(int bytes)
    {
        Make("a", bytes);
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string key = http.Request.Headers["Idempotency-Key"].ToString();
            if (http.Request.Method == "GET")
            {
                http.Response.StatusCode = http.Request.Path.Value!.EndsWith("-old", StringComparison.Ordinal) ? 404 : 200;
                return "{\"id\":\"old\",\"state\":\"cancelled\",\"iterations\":3}";
            }

            bool isNew = key.EndsWith("-old", StringComparison.Ordinal);
            http.Response.Headers["Idempotent-Replayed"] = isNew ? default(string) : "true";
            return isNew ? "{\"id\":\"new\"}" : "{\"id\":\"old\"}";
        });
        Assert.Equal("new\n", (await node.RunAsync($"enqueue {PathOf("a")} --iterations 3")).Output);
        CliRun run = await node.RunAsync($"enqueue {PathOf("a")} --iterations 3 --idempotency-key mine");
        Assert.Equal(1, run.Code);
        Assert.Contains("old with this key was cancelled", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("")]
    [InlineData(" --again")]
    public async Task A_file_that_reports_no_size_is_sent_in_full(string flags)
    {
        const string File = "/proc/version";
        long? sent = null;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            sent ??= http.Request.ContentLength;
            return Accept(http);
        });
        Assert.Equal(0, new FileInfo(File).Length);
        Assert.Equal(0, (await node.RunAsync($"enqueue {File} --iterations 3{flags}")).Code);
        Assert.Equal((await System.IO.File.ReadAllBytesAsync(File)).Length, sent);
    }

    [Fact]
    public async Task A_file_that_grows_while_it_is_sent_is_cut_at_its_original_length()
    {
        Make("log", 5 << 20);
        long? sent = null;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            File.AppendAllText(PathOf("log"), "more");
            sent ??= http.Request.ContentLength;
            bool isLookup = http.Request.Method == "GET";
            http.Response.StatusCode = isLookup ? 404 : 200;
            return isLookup ? FakeNode.ProblemOf("job-not-found", 404) : Accept(http);
        });
        CliRun run = await node.RunAsync($"enqueue {PathOf("log")} --iterations 3");
        Assert.Equal((0, ""), (run.Code, run.Errors));
        Assert.Equal(5 << 20, sent);
    }

    [Fact]
    public async Task A_file_that_shrinks_while_it_is_sent_is_named()
    {
        Make("log", 5 << 20);
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            Make("log", 10);
            http.Response.StatusCode = 404;
            return FakeNode.ProblemOf("job-not-found", 404);
        });
        CliRun run = await node.RunAsync($"enqueue {PathOf("log")} --iterations 3");
        Assert.Equal(1, run.Code);
        Assert.Contains($"{PathOf("log")} became shorter", run.Errors, StringComparison.Ordinal);
    }

    public void Dispose() => _directory.Delete(recursive: true);

    private static string Accept(HttpContext http) => $"{{\"id\":\"{http.TraceIdentifier}\"}}";

    private string PathOf(string name) => Path.Combine(_directory.FullName, name);

    private void Make(string name, int bytes)
    {
        Directory.CreateDirectory(Path.GetDirectoryName(PathOf(name))!);
        File.WriteAllBytes(PathOf(name), new byte[bytes]);
    }
}
