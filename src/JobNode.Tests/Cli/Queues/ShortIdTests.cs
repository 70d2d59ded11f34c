using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

public sealed class ShortIdTests(SharedNode node) : IClassFixture<SharedNode>
{
    private const string First = "0198c0de-0000-7000-8000-aaaaaa123456";
    private const string Second = "0198c0de-0000-7000-8000-bbbbbb123456";
    private const string Namesake = "0198c0de-0000-7000-8000-cccccccccccc";

    [Fact]
    public async Task The_end_of_an_ID_stands_for_the_whole()
    {
        string directory = node.MakeFiles(1);
        string id = (await node.RunAsync("ana", $"enqueue {directory} -i 1")).Output.Trim();
        foreach (string verb in (string[])["jobs", "wait", "wait --sums", $"verify {directory}/0"])
        {
            CliRun whole = await node.RunAsync("ana", $"{verb} {id}");
            Assert.Equal((0, whole), (whole.Code, await node.RunAsync("ana", $"{verb} {id[^12..].ToUpperInvariant()}")));
        }

        string pending = (await node.EnqueueAsync("ana", "short", 1))[0];
        Assert.Equal($"Job {pending} was cancelled.\n", (await node.RunAsync("ana", $"cancel {pending[^8..]}")).Output);
    }

    [Fact]
    public async Task An_unknown_ID_fails_the_command_but_not_the_other_IDs()
    {
        string id = (await node.EnqueueAsync("ana", "unknown", 1, iterations: 1))[0];
        CliRun run = await node.RunAsync("ana", $"wait {id[..8]} 123 {id[^12..]}");
        Assert.Equal((1, 128), (run.Code, run.Output.Trim().Length));
        Assert.Contains("the end of an ID, not its start", run.Errors, StringComparison.Ordinal);
        Assert.Contains("123: that is not a job ID", run.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("results photos", "photos")]
    [InlineData("pull photos", "photos")]
    [InlineData("wait photos", "photos")]
    [InlineData("wait 20261227", "20261227")]
    [InlineData("jobs photos", "photos")]
    [InlineData("cancel photos", "photos")]
    [InlineData("pause photos", "photos")]
    [InlineData("results --batch photos more", null)]
    [InlineData("results --bach photos", null)]
    [InlineData("status photos", null)]
    [InlineData($"wait {First}", null)]
    public async Task A_word_that_may_name_a_batch_suggests_the_flag(string line, string? batch)
    {
        CliRun run = await node.RunAsync("ana", line);
        Assert.NotEqual(0, run.Code);
        Assert.Equal(batch is not null, run.Errors.Contains($"Did you mean --batch {batch}", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData("123456", $"2 jobs have an ID that ends in 123456. Specify more of it: {First}, {Second}.", null)]
    [InlineData("b123456", "", Second)]
    [InlineData("a123456", "", First)]
    public async Task Every_page_is_searched_and_only_a_unique_ID_is_used(string end, string error, string? cancelled)
    {
        await using FakeNode fake = await FakeNode.StartAsync(http => http.Request.Method != "GET" ? "{\"detail\":\"\"}"
            : $"{http.Request.Query["cursor"]}" switch
            {
                "" => PageOf("1", First, Namesake),
                "1" => PageOf("2"),
                _ => PageOf(null, First, Second),
            });
        Assert.Contains(error, (await fake.RunAsync($"cancel {end}")).Errors, StringComparison.Ordinal);
        Assert.Equal(cancelled is null ? [] : [$"DELETE /jobs/{cancelled} "], fake.Changes);
    }

    private static string PageOf(string? next, params string[] ids) => JsonSerializer.Serialize(
        new JobPage([.. ids.Select(id => new JobView(id, "pending", 9, 0, 0, null, 0, "", null, null, "a123456", null))], next),
        ApiJson.Default.JobPage);
}
