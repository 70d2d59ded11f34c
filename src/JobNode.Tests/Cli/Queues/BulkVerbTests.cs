using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

public sealed class BulkVerbTests(SharedNode node) : IClassFixture<SharedNode>
{
    [Theory]
    [InlineData("ana", "", 1)]
    [InlineData("ana", " --all-clients", 3)]
    [InlineData("op", " --all-clients", 3)]
    [InlineData("op", " --client bob", 2)]
    public async Task Cancelling_a_shared_batch_changes_the_jobs_that_it_asked_about(string caller, string flags, int count)
    {
        string batch = $"{Guid.NewGuid():N}";
        await node.EnqueueAsync("ana", batch, 1);
        await node.EnqueueAsync("bob", batch, 2);
        using var yes = new StringReader("Y");
        CliRun run = await node.RunAsync(caller, $"cancel --batch {batch}{flags}", yes);
        Assert.StartsWith($"{count} job", run.Errors, StringComparison.Ordinal);
        Assert.Equal(count, await node.CountAsync(batch, "cancelled"));
    }

    [Theory]
    [InlineData("thiers", "did you mean \"theirs\"")]
    [InlineData("theirs", "add --all-clients")]
    public async Task Cancelling_a_batch_fails_if_it_does_not_exist_or_belongs_to_others(string batch, string advice)
    {
        await node.EnqueueAsync("bob", "theirs", 1);
        CliRun run = await node.RunAsync("ana", $"cancel --batch {batch}");
        Assert.Equal((1, 0), (run.Code, await node.CountAsync("theirs", "cancelled")));
        Assert.Contains(advice, run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("cancel")]
    [InlineData("pause")]
    [InlineData("resume")]
    [InlineData("prioritize --priority 3")]
    public async Task If_only_other_clients_jobs_match_a_change_names_the_flag_and_fails_for_a_batch(string verb)
    {
        string batch = $"{Guid.NewGuid():N}";
        await node.EnqueueAsync("bob", batch, 1);
        Assert.Equal(0, (await node.RunAsync("bob", $"pause --batch {batch}")).Code);
        foreach ((string filter, int code) in ((string, int)[])[("--state pending", 0), ($"--batch {batch}", 1)])
        {
            CliRun run = await node.RunAsync("op", $"{verb} {filter}");
            Assert.Equal(code, run.Code);
            Assert.Contains("add --all-clients", run.Output + run.Errors, StringComparison.Ordinal);
        }

        Assert.StartsWith("1 job", (await node.RunAsync("op", $"{verb} --batch {batch} --all-clients")).Output);
    }

    [Theory]
    [InlineData("cancel --state pending", "POST /jobs/cancel?state=pending ")]
    [InlineData("pause --batch b", "POST /jobs/pause?batch=b ")]
    [InlineData("cancel --state pending --all-clients", "POST /jobs/cancel?state=pending&allClients=true ")]
    public async Task A_change_names_its_caller_so_that_an_older_leader_does_not_widen_it(string line, string request)
    {
        await using FakeNode fake = await FakeNode.StartAsync(_ => """{"jobs":0,"detail":"None."}""");
        await fake.RunAsync(line);
        Assert.StartsWith(request, Assert.Single(fake.Changes));
    }

    [Fact]
    public async Task A_job_that_arrives_during_the_question_is_not_cancelled()
    {
        await node.EnqueueAsync("ana", "late", 1);
        using var yes = new SlowAnswer(() => node.EnqueueAsync("ana", "late", 1));
        Assert.Equal(0, (await node.RunAsync("ana", "cancel --batch late", yes)).Code);
        Assert.Equal((1, 1), (await node.CountAsync("late", "cancelled"), await node.CountAsync("late", "pending")));
    }

    [Theory]
    [InlineData("n")]
    [InlineData("")]
    public async Task Anything_but_yes_changes_nothing(string answer)
    {
        await node.EnqueueAsync("ana", "kept", 1);
        using var answers = new StringReader(answer);
        Assert.EndsWith("nothing was changed.\n", (await node.RunAsync("ana", "cancel --batch kept", answers)).Errors);
        Assert.Equal(0, await node.CountAsync("kept", "cancelled"));
    }

    [Fact]
    public async Task An_expired_dry_run_is_repeated_and_confirmed_again()
    {
        int dryRuns = 0;
        await using FakeNode fake = await FakeNode.StartAsync(http =>
        {
            http.Response.StatusCode = http.Request.Query["dryRunId"] == "1" ? 409 : 200;
            return http.Request.Query.ContainsKey("dryRun") ? $"{{\"jobs\":2,\"detail\":\"Two.\",\"dryRunId\":\"{++dryRuns}\"}}"
                : dryRuns == 1 ? FakeNode.ProblemOf("dry-run-expired", 409) : "{\"detail\":\"Done.\"}";
        });
        using var answers = new StringReader("y\ny");
        CliRun run = await CliRun.OfAsync(TimeProvider.System, answers, ["pause", "--batch", "b", "--node", fake.Address]);
        Assert.Equal(("Done.\n", 3), (run.Output, run.Errors.Split("(y/n)").Length));
        Assert.Contains("dryRunId=2", fake.Calls[^1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("pause")]
    [InlineData("resume")]
    [InlineData("prioritize --priority 3")]
    public async Task An_ID_must_be_that_of_one_of_the_callers_jobs(string verb)
    {
        string id = (await node.EnqueueAsync("ana", "ids", 1))[0];
        Assert.Equal(1, (await node.RunAsync("bob", $"{verb} {id}")).Code);
        Assert.Equal(1, (await node.RunAsync("ana", $"{verb} {Guid.NewGuid()}")).Code);
        Assert.Contains("is not a job ID", (await node.RunAsync("ana", $"{verb} {id[^5..]}")).Errors, StringComparison.Ordinal);
        Assert.Equal(1, (await node.RunAsync("bob", $"{verb} {id[^12..]}")).Code);
        Assert.Equal(0, (await node.RunAsync("ana", $"{verb} {id[^12..]}")).Code);
        Assert.Equal(0, (await node.RunAsync("ana", $"{verb} {id}")).Code);
    }

    [Theory]
    [InlineData("cancel|--client||--state|pending")]
    [InlineData("cancel|--client=|--yes")]
    [InlineData("pause|--search| |--batch|b")]
    [InlineData("pause|")]
    [InlineData("pause|--batch|--yes")]
    [InlineData("resume|--batch=|--state=paused")]
    [InlineData("pull|--batch|")]
    [InlineData("pull|--client|")]
    [InlineData("wait|--batch|")]
    [InlineData("jobs|--batch|")]
    [InlineData("batches|--client|")]
    [InlineData("batches|--close|")]
    public async Task An_empty_value_never_selects_everything(string words)
    {
        CliRun run = await CliRun.OfAsync(words.Split('|'), ("JOBNODE_NODE", node.Address));
        Assert.Equal(2, run.Code);
        Assert.Contains("is empty", run.Errors, StringComparison.Ordinal);
    }

    /// <summary>Says yes after something else has happened.</summary>
    private sealed class SlowAnswer(Func<Task> meanwhile) : TextReader
    {
        public override string ReadLine()
        {
            meanwhile().GetAwaiter().GetResult();
            return "y";
        }
    }
}
