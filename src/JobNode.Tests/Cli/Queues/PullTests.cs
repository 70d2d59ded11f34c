using System.Text.RegularExpressions;
using JobNode.Cli;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

public sealed partial class PullTests
{
    private const string Response = "[{\"id\":\"a\",\"result\":\"ab\",\"iterations\":1,\"completedAt\":\"\"}]";

    [Fact]
    public async Task Results_that_could_not_be_written_can_be_pulled_again()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => Response);
        using var errors = new StringWriter();
        using var full = new FullDisk();
        var cli = new CommandLine((_, _) => Task.FromResult(0)) { Output = full, Error = errors, Time = new LenientClock() };
        Assert.Equal(1, await cli.RunAsync(["pull", "--batch", "it's", "--node", node.Address]));
        Assert.Contains("No space left", errors.ToString(), StringComparison.Ordinal);
        Match advice = Advice().Match(errors.ToString());
        Assert.EndsWith(advice.Groups["key"].Value, Assert.Single(node.Calls), StringComparison.Ordinal);
        Assert.Equal($@"'it'\''s' --node {node.Address}", advice.Groups["batch"].Value);
    }

    [Fact]
    public async Task A_pull_without_a_response_says_how_to_retry()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => null);
        CliRun run = await node.RunAsync("pull");
        Assert.Equal(4, run.Code);
        Assert.Contains($"jobnode pull --idempotency-key {node.Calls[0].Split(' ')[^1]}", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Pulling_everything_takes_page_after_page_and_outlasts_an_election()
    {
        var results = new FakeResults(5000);
        int pulls = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string json = http.Request.Method == "GET" ? "[]" : results.Answer(http);
            return ++pulls == 2 ? null : json;
        });
        CliRun run = await node.RunAsync("pull --all");
        Assert.Equal((0, ""), (run.Code, run.Errors));
        Assert.Equal(5000, SharedNode.LinesOf(run).Distinct().Count());
    }

    [Fact]
    public async Task Following_says_once_that_its_jobs_are_paused()
    {
        int pulls = 0;
        await using FakeNode node = await FakeNode.StartAsync(http => http.Request.Method == "GET"
            ? "{\"name\":\"b\",\"pending\":2,\"paused\":2}"
            : ++pulls < 3 ? "[]" : Response);
        node.Status = node.Status with { Queue = new(2, 0, 1, 0, 0, Paused: 2) };
        Assert.Equal(
            "jobnode: 2 jobs are paused. To resume them, run: jobnode resume --batch b\n",
            (await node.RunAsync("pull --follow --count 1 --batch b")).Errors);
    }

    [GeneratedRegex(@"jobnode pull --idempotency-key (?<key>once:cli-\w+) --batch (?<batch>.*)")]
    private static partial Regex Advice();

    private sealed class FullDisk : StringWriter
    {
        public override void Write(string? value) => throw new IOException("No space left on device");
    }
}
