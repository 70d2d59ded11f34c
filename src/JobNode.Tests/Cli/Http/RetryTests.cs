using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Http;

public sealed class RetryTests
{
    private const string Job = "{\"id\":\"1\",\"state\":\"completed\",\"iterations\":3,\"result\":\"r\"}";
    private const string Id = "0198c0de-0000-7000-8000-000000000000";

    [Theory]
    [InlineData("pull --all", "[]", 503, "7", 7)]
    [InlineData("pull --all", "[]", 429, "7", 7)]
    [InlineData("pull --all", "[]", 503, null, 1)]
    [InlineData("pull --all", "[]", 503, "0", 0.1)]
    [InlineData("pull --follow --count 1", $"[{Job}]", 503, "7", 7)]
    [InlineData($"wait {Id}", Job, 503, "7", 7)]
    [InlineData($"wait {Id}", Job, 429, "40", 40)]
    public async Task A_command_retries_after_the_delay_that_the_node_asks_for(
        string command, string answer, int status, string? retryAfter, double seconds)
    {
        (CliRun run, double[] delays) = await RunAsync(command, answer, status, retryAfter, failures: 2);
        Assert.Equal(0, run.Code);
        Assert.Equal([seconds, seconds], delays);
    }

    [Theory]
    [InlineData(503, "2", 4, 5)]
    [InlineData(429, "30", 1, 0)]
    [InlineData(429, null, 1, 0)]
    [InlineData(507, "30", 1, 0)]
    [InlineData(507, "2", 1, 5)]
    [InlineData(500, null, 1, 5)]
    public async Task A_request_gives_up_after_six_attempts_or_if_waiting_is_unlikely_to_help(
        int status, string? retryAfter, int code, int retries)
    {
        (CliRun run, double[] delays) = await RunAsync("pull --all", "[]", status, retryAfter, failures: int.MaxValue);
        Assert.Equal((code, retries), (run.Code, delays.Length));
    }

    [Theory]
    [InlineData($"wait {Id}")]
    [InlineData("pull --follow")]
    public async Task A_command_that_outlasts_any_outage_still_ends_if_a_node_keeps_failing(string command)
    {
        (CliRun run, _) = await RunAsync(command, "[]", 500, retryAfter: null, failures: int.MaxValue);
        Assert.Equal(1, run.Code);
    }

    [Theory]
    [InlineData("batches", "{\"batches\":[]}")]
    [InlineData("jobs --json", "{\"jobs\":[]}")]
    [InlineData("events --json", "[]")]
    public async Task A_listing_repeats_a_read_that_was_crowded_out_but_no_other(string command, string answer)
    {
        (CliRun served, _) = await RunAsync(command, answer, 503, "1", failures: 2, "overloaded");
        (CliRun crowded, double[] delays) = await RunAsync(command, answer, 503, "1", int.MaxValue, "overloaded");
        (CliRun down, double[] none) = await RunAsync(command, answer, 503, "1", int.MaxValue, "no-quorum");

        Assert.Equal(0, served.Code);
        Assert.Contains("is busy with other large requests. Retrying.", served.Errors);
        Assert.Equal((4, 2), (crowded.Code, delays.Length));
        Assert.Equal((4, 0), (down.Code, none.Length));
    }

    [Theory]
    [InlineData("results --batch b")]
    [InlineData("config get")]
    public async Task A_command_with_retries_of_its_own_makes_no_more_attempts_under_overload(string command)
    {
        (CliRun run, double[] delays) = await RunAsync(command, "[]", 503, "1", int.MaxValue, "overloaded");
        Assert.Equal((4, 5), (run.Code, delays.Length));
    }

    private static async Task<(CliRun, double[] Delays)> RunAsync(
        string command, string answer, int status, string? retryAfter, int failures, string problem = "busy")
    {
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            if (failures-- <= 0)
            {
                return answer;
            }

            http.Response.Headers.RetryAfter = retryAfter;
            return FakeNode.ProblemOf(problem, http.Response.StatusCode = status);
        });
        node.Status = TestStatus.StatusOf(TestStatus.Node(node.Address, "leader")) with { Queue = new(0, 0, 1, 0, 0) };
        var clock = new RecordingClock();
        return (await CliRun.OfAsync(clock, command.Split(' '), ("JOBNODE_NODE", node.Address)), [.. clock.Delays]);
    }

    /// <summary>Records each delay in seconds, and ends it at once. No timeout ever expires.</summary>
    private sealed class RecordingClock : TimeProvider
    {
        public ConcurrentQueue<double> Delays { get; } = new();

        // Task.Delay passes its task as its timer's state.
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            bool isDelay = state is Task;
            if (isDelay)
            {
                Delays.Enqueue(dueTime.TotalSeconds);
            }

            return base.CreateTimer(callback, state, isDelay ? TimeSpan.Zero : Timeout.InfiniteTimeSpan, period);
        }
    }
}
