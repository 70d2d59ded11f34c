using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

/// <summary>What the commands do for a chain that has run for days.</summary>
public sealed class LongChainTests(OneNode node) : IClassFixture<OneNode>, IDisposable
{
    /// <summary>A little over three days at the reference rate.</summary>
    private const ulong Done = 5_200_000_000_000;

    private readonly TempPath _directory = TempPath.CreateDirectory();

    private string Enqueue => $"enqueue {_directory.FullName}/sums --iterations 1e18 --proof";

    [Theory]
    [InlineData("")]
    [InlineData(" --batch archive")]
    public async Task Sending_a_cancelled_file_again_continues_its_chain_and_says_so(string flags)
    {
        string id = await StartChainAsync(flags);
        await RunAsync($"cancel {id}");
        string proof = (await RunAsync($"proof {id} --partial")).Output;

        CliRun fresh = await RunAsync($"{Enqueue}{flags} --again");
        CliRun repeated = await RunAsync(Enqueue + flags);

        Assert.Equal(1UL, (await node.ReadAsync(fresh.Output.Trim())).IterationsDone);
        Assert.DoesNotContain("continues", fresh.Errors, StringComparison.Ordinal);
        Assert.Contains($"sums continues its cancelled job from iteration {Done}.", repeated.Errors, StringComparison.Ordinal);
        CliRun continued = await RunAsync($"proof {repeated.Output.Trim()} --partial");
        Assert.Equal((0, proof, ""), (continued.Code, continued.Output, continued.Errors));
    }

    [Fact]
    public async Task The_batch_of_an_endless_chain_shows_its_iterations()
    {
        await StartChainAsync(" --batch endless");
        string row = (await RunAsync("batches")).Output.Split('\n').Single(line => line.Contains("endless"));
        Assert.Contains(" 5.2T iterations ", row, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("pause", "is paused. To resume it, run: jobnode resume")]
    [InlineData("cancel", "was cancelled")]
    public async Task The_partial_proof_of_a_stopped_chain_comes_with_a_warning(string verb, string warning)
    {
        string id = await StartChainAsync();
        CliRun running = await RunAsync($"proof {id} --partial");
        await RunAsync($"{verb} {id}");

        CliRun stopped = await RunAsync($"proof {id} --partial");

        Assert.Equal((0, running.Output, ""), (stopped.Code, stopped.Output, running.Errors));
        Assert.Contains(warning, stopped.Errors, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(Done, "", "n", true, "pending")]
    [InlineData(Done, "", "y", true, "cancelled")]
    [InlineData(Done, " --yes", "n", false, "cancelled")]
    [InlineData(Done, "", null, false, "cancelled")]
    [InlineData(1_000_000, "", "n", false, "cancelled")]
    public async Task On_a_terminal_cancel_asks_before_it_stops_much_work(
        ulong done, string flags, string? answer, bool asks, string state)
    {
        string id = await StartChainAsync(done: done);

        CliRun run = await RunAsync($"cancel {id[^12..]}{flags}", answer);

        Assert.Equal((0, asks), (run.Code, run.Errors.Contains("about 3 days of work", StringComparison.Ordinal)));
        Assert.Equal(state, (await node.ReadAsync(id)).State);
    }

    [Fact]
    public async Task One_answer_covers_all_IDs_and_an_unknown_one_is_reported_once()
    {
        string[] ids = [await StartChainAsync(), await StartChainAsync(" --again")];
        string unknown = $"{Guid.NewGuid()}";

        CliRun run = await RunAsync($"cancel {ids[0]} {unknown} {ids[1]}", "y");

        Assert.Equal((1, 2), (run.Code, run.Errors.Split(unknown).Length));
        Assert.Contains("This cancels 2 jobs", run.Errors, StringComparison.Ordinal);
        Assert.Equal(ids.Select(id => $"Job {id} was cancelled."), SharedNode.LinesOf(run));
    }

    [Theory]
    [InlineData(0, "5200000000000", "3 days", "5.2T")]
    [InlineData(Done, "10400000000000", "6 days", "10.4T")]
    public async Task An_endless_chain_shows_its_iterations_and_the_time_that_they_prove(
        ulong earlier, string total, string time, string abbreviated)
    {
        string name = earlier == 0 ? "endless" : Continuation.NameOf(earlier);
        string id = await node.EnqueueAsync("sums", $"iterations=1e18&proof=true&name={name}");
        await node.CheckpointAsync(id, Done);

        string details = (await RunAsync($"jobs {id}")).Output;

        Assert.Contains($"progress  {total} iterations of an endless chain\n", details, StringComparison.Ordinal);
        Assert.Contains($"proves    {time} of a fast core", details, StringComparison.Ordinal);
        Assert.Contains($" {abbreviated} ", (await RunAsync($"jobs --search {name}")).Output, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("999999999999", false)]
    [InlineData("1e12", true)]
    public async Task A_job_says_that_it_is_rechecked_until_it_ends(string iterations, bool isRechecked)
    {
        string id = await node.EnqueueAsync("sums", $"iterations={iterations}");

        JobView job = await node.ReadAsync(id);
        string details = (await RunAsync($"jobs {id}")).Output;
        await RunAsync($"cancel {id}");

        Assert.Equal((isRechecked, isRechecked), (job.Rechecked, details.Contains("rechecked", StringComparison.Ordinal)));
        Assert.False((await node.ReadAsync(id)).Rechecked);
    }

    [Theory]
    [InlineData(LogProtocol.Rechecks - 1, false)]
    [InlineData(LogProtocol.Rechecks, true)]
    public async Task A_running_job_is_rechecked_only_if_its_node_can_do_that(uint protocol, bool isRechecked)
    {
        await using var own = new OneNode();
        await own.InitializeAsync();
        await using var worker = new IdleWorker(own.Cluster, protocol);
        string id = await own.EnqueueAsync("sums", "iterations=1e12");
        await Wait.UntilAsync(async () => (await own.ReadAsync(id)).State == JobStates.Running, () => "the job runs");

        Assert.Equal(isRechecked, (await own.ReadAsync(id)).Rechecked);
    }

    public void Dispose() => _directory.Dispose();

    private async Task<string> StartChainAsync(string flags = "", ulong done = Done)
    {
        await File.WriteAllTextAsync($"{_directory.FullName}/sums", "a list of sums");
        string id = (await RunAsync(Enqueue + flags)).Output.Trim();
        await node.CheckpointAsync(id, done);
        return id;
    }

    private async Task<CliRun> RunAsync(string line, string? answer = null)
    {
        using StringReader? answers = answer is null ? null : new StringReader(answer);
        return await CliRun.OfAsync(new LenientClock(), answers, line.Split(' '), ("JOBNODE_NODE", node.Url));
    }
}
