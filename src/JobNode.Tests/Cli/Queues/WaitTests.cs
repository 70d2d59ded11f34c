using System.Text.Json;
using JobNode.Api;
using JobNode.Cli;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Client.Platform;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;
using Spectre.Console;

namespace JobNode.Tests.Cli.Queues;

public sealed class WaitTests
{
    [Fact]
    public async Task Thousands_of_jobs_take_a_request_per_hundred_and_a_few_per_round()
    {
        // Each long poll stands for a second in which 500 jobs finish.
        int finished = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            finished += http.Request.Query.ContainsKey("wait") ? 500 : 0;
            return Answer(http, id => JobOf(id, isDone: id < finished));
        });
        CliRun run = await node.RunAsync($"wait {string.Join(' ', Enumerable.Range(0, 5000))}");
        Assert.Equal(Enumerable.Range(0, 5000).Select(id => $"r{id}"), SharedNode.LinesOf(run));
        Assert.InRange(node.Calls.Count, 50, 50 + (3 * 10));
    }

    [Fact]
    public async Task A_timeout_still_prints_every_finished_job()
    {
        await using FakeNode node = await FakeNode.StartAsync(http => Answer(http, id => JobOf(id, isDone: id == 350)));
        CliRun run = await node.RunAsync($"wait {string.Join(' ', Enumerable.Range(0, 500))} --timeout 0");
        Assert.Equal((1, "r350\n"), (run.Code, run.Output));
    }

    [Fact]
    public async Task A_paused_job_among_many_is_reported_once()
    {
        int rounds = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            rounds += http.Request.Query.ContainsKey("wait") ? 1 : 0;
            return Answer(http, id => JobOf(id, isDone: rounds > 12) with { Paused = id == 350 && rounds <= 12 });
        });
        CliRun run = await node.RunAsync($"wait {string.Join(' ', Enumerable.Range(0, 500))}");
        Assert.Equal((0, "jobnode: job 350 is paused. To resume it, run: jobnode resume 350\n"), (run.Code, run.Errors));
    }

    [Fact]
    public async Task IDs_override_a_batch_from_the_environment()
    {
        await using FakeNode node = await FakeNode.StartAsync(http => Answer(http, id => JobOf(id, isDone: true)));
        Assert.Equal("r7\n", (await CliRun.OfAsync($"wait 7 --node {node.Address}", ("JOBNODE_BATCH", "b"))).Output);
    }

    [Theory]
    [InlineData(1_000_000, "Running, about 50 s left", false)]
    [InlineData(1_000_000_000_000_000_000, "Running, 5200 iterations of an endless chain", true)]
    public async Task The_bar_of_an_endless_chain_shows_its_iterations_instead_of_a_fraction(
        ulong iterations, string description, bool isIndeterminate)
    {
        JobView job = new("7", "running", iterations, 200, 0, 50, 0, "", null, null, EarlierIterations: 5000);
        await using FakeNode node = await FakeNode.StartAsync(http => Answer(http, _ => job));
        var bar = new ProgressTask(id: 0, "Checking", maxValue: 1);
        Verb verb = new Verb("wait", "").WithApiAction((parsed, api, cancellation) => Assert.ThrowsAsync<CliException>(
            () => new JobPoller(parsed, api, [job.Id], bar, timeout: TimeSpan.Zero).WaitAsync(0, cancellation)));
        var invocation = new VerbInvocation(new LenientClock(), new([])) { StateFolders = StateFolders.None, UserData = "" };

        Assert.Equal(0, await verb.Parse(["--node", node.Address]).InvokeAsync(invocation));
        Assert.Equal((description, isIndeterminate), (bar.Description, bar.IsIndeterminate));
    }

    private static JobView JobOf(int id, bool isDone) =>
        new($"{id}", isDone ? "completed" : "pending", 3, 0, 0, null, 0, "", null, isDone ? $"r{id}" : null);

    private static string Answer(HttpContext http, Func<int, JobView> read) => http.Request.Query.ContainsKey("id")
        ? JsonSerializer.Serialize(
            new JobPage([.. http.Request.Query["id"].ToString().Split(',').Select(id => read(int.Parse(id)))], null),
            ApiJson.Default.JobPage)
        : JsonSerializer.Serialize(read(int.Parse(http.Request.Path.Value!["/jobs/".Length..])), ApiJson.Default.JobView);
}
