using System.Text.Json;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Chains;

/// <summary>Tests <c>jobnode verify --cluster</c>.</summary>
[SystemTest]
public sealed class ClusterHasherTests : IDisposable
{
    private readonly TempPath _file = TempPath.CreateFile();

    public void Dispose() => _file.Dispose();

    [Theory]
    [InlineData("sha512")]
    [InlineData("sha256")]
    public async Task Pieces_are_computed_once_and_only_other_results_are_left_to_pull(string hash)
    {
        // The quota holds only half of the pieces at a time.
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { Threads = 1, MaxClientJobs = 120 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var chain = new TestChain(hash, pieces: 250, step: 3);
        await File.WriteAllLinesAsync(_file, chain.Points);
        string other = (await RunAsync(cluster, $"enqueue {_file} --iterations 1")).Output.Trim();
        for (int run = 0; run < 2; run++)
        {
            CliRun verified = await RunAsync(cluster, $"verify {_file} --step 3 --cluster");
            Assert.EndsWith($"750 times to {chain.Points[0]} gives {chain.Points[^1]}.\n", verified.Output);
            Assert.Equal(250, (await ReadBatchAsync(cluster))?.Total);
        }

        Assert.Equal([other], (await cluster.PullAsync(0, 10)).Select(job => job.Id));
    }

    [Theory]
    [InlineData(120, "Some pieces may not be sent yet")]
    [InlineData(1000, "but the cluster continues")]
    public async Task An_interrupted_check_says_whether_the_cluster_has_all_pieces(int quota, string message)
    {
        // Without hash threads, no piece completes and makes room for another.
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxClientJobs = quota });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await File.WriteAllLinesAsync(_file, new TestChain("sha512", pieces: 250, step: 100).Points);
        using var interrupt = new CancellationTokenSource();

        Task<string> errors =
            InterruptedRun.OfAsync($"verify {_file} --step 100 --cluster --node {cluster.Api(0, "/")}", interrupt.Token);
        await Wait.UntilAsync(async () => await ReadBatchAsync(cluster) is not null, () => "the first pieces are sent");
        if (quota > 250)
        {
            await cluster.UntilReadWaitsAsync();
        }

        await interrupt.CancelAsync();

        Assert.Contains(message, await errors);
    }

    [Fact]
    public async Task The_first_wrong_piece_is_named_and_the_rest_is_cancelled()
    {
        // Without hash threads, only the pieces of one iteration complete.
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var chain = new TestChain("sha256", pieces: 9, step: 1);
        chain.FlipBit(5);
        chain.FlipBit(8);
        string proof = $"{_file}.proof";
        IEnumerable<string> lines = chain.Points.Index().Skip(1).Select(point => $"{point.Index} {point.Item}");
        await File.WriteAllLinesAsync(proof, ["jobnode-proof 1 sha256", .. lines, $"1000 {chain.Points[0]}"]);
        CliRun run = await RunAsync(cluster, $"verify {chain.SaveSeed(_file)} --iterations 1000 --proof-file {proof} --cluster");
        File.Delete(proof);

        Assert.Equal(1, run.Code);
        Assert.StartsWith(
            "WRONG: line 6 of the proof: wrong digest, or the one before it.\n"
            + "The first wrong piece is 4 of 9, from iteration 4 to 5.\n",
            run.Output);
        Assert.EndsWith($"{chain.Points[4]} {chain.Points[5]} | jobnode verify - --step 1\n", run.Output);
        Assert.True(await ReadBatchAsync(cluster) is { Pending: 0, Completed: 0, Pulled: 8, Cancelled: 1 });
    }

    [Fact]
    public async Task Cancelled_pieces_fail_the_run_and_are_sent_again_by_the_next_which_survives_a_crash()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await File.WriteAllLinesAsync(_file, new TestChain("sha256", pieces: 5, step: 7).Points);
        string verify = $"verify {_file} --step 7 --cluster";
        Task UntilPendingAsync() => Wait.UntilAsync(
            async () => await ReadBatchAsync(cluster) is { Pending: 5 }, () => "five pending pieces");

        Task<CliRun> running = RunAsync(cluster, verify);
        await UntilPendingAsync();

        // A run that is still submitting sends cancelled pieces again.
        await cluster.UntilReadWaitsAsync();
        await RunAsync(cluster, $"cancel --batch {(await ReadBatchAsync(cluster))!.Name} --yes");
        Assert.Equal((1, ""), ((await running).Code, (await running).Output));
        Assert.Contains("was cancelled. Repeat the command to resume.", (await running).Errors);

        running = RunAsync(cluster, verify);
        await UntilPendingAsync();
        await cluster.CrashAsync(0);
        cluster.Change(0, options => options with { Threads = 1 });
        await cluster.StartAsync(0);
        Assert.StartsWith("Right", (await running).Output);
    }

    [Fact]
    public async Task An_outdated_cluster_is_reported_instead_of_retried()
    {
        await using FakeNode node = await FakeNode.StartAsync(
            http => http.Request.Path == "/jobs" ? FakeNode.ProblemOf("node-outdated", 501) : null);
        await File.WriteAllLinesAsync(_file, new TestChain("sha256", pieces: 2, step: 2).Points);
        CliRun run = await node.RunAsync($"verify {_file} --step 2 --cluster");
        Assert.Equal((1, ""), (run.Code, run.Output));
        Assert.EndsWith("jobnode: Title: Detail.\n", run.Errors);
    }

    private static Task<CliRun> RunAsync(ClusterUnderTest cluster, string line) =>
        CliRun.OfAsync(line, ("JOBNODE_NODE", cluster.Api(0, "/").Authority));

    private static async Task<BatchView?> ReadBatchAsync(ClusterUnderTest cluster) => JsonSerializer
        .Deserialize(await cluster.Http.GetStringAsync(cluster.Api(0, "/batches")), ApiJson.Default.ListBatchView)!
        .SingleOrDefault();
}
