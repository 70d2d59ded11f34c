using System.Diagnostics;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cli.Queues;

public sealed class PullExecTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    /// <summary>Shell code that runs until the test calls <see cref="Finish"/>, or ends.</summary>
    private string Work => $"touch {_directory}/begun; while [ -e {_directory}/begun ]; do sleep 0.05; done";

    public void Dispose() => _directory.Dispose();

    [Fact]
    public async Task A_result_is_acknowledged_if_its_command_succeeds_and_otherwise_redelivered()
    {
        var results = new FakeResults(3);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        string command = $$"""
            read -r json
            echo "${json%%,*} $JOB_ID $JOB_RESULT $JOB_ITERATIONS $JOB_NAME $JOB_DELIVERIES" >>{{_directory}}/lines
            test "$JOB_ID $JOB_DELIVERIES" != "2 1"
            """;
        Task<CliRun> running = RunAsync(node, "--count=3", "--lease=60", $"--exec={command}");

        // The delay counts from the arrival of the nack.
        await Wait.UntilAsync(() => results is { Acknowledged.Count: 2, Nacks: 1 }, "every command has been reported");
        results.Time.Advance(TimeSpan.FromSeconds(60));
        CliRun run = await running;
        Assert.Equal(0, run.Code);
        Assert.Equal("jobnode: the command exited with 1 for it's 2, so it will be redelivered.\n", run.Errors);
        Assert.Equal(["1", "3", "2"], results.Acknowledged);
        Assert.Equal(
            [
                "{\"id\":\"1\" 1 ab 3 it's 1 1",
                "{\"id\":\"2\" 2 ab 3 it's 2 1",
                "{\"id\":\"2\" 2 ab 3 it's 2 2",
                "{\"id\":\"3\" 3 ab 3 it's 3 1",
            ],
            File.ReadLines($"{_directory}/lines").Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task Quick_commands_run_one_at_a_time_and_in_order_while_their_results_travel_in_bulk()
    {
        Needs.Unix();
        var results = new FakeResults(100);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        string command = $"echo $JOB_ID >>{_directory}/lines; echo done >>{_directory}/lines";
        CliRun run = await CliRun.OfAsync(
            new ManualClock(), ["pull", "--follow", "--count=64", $"--exec={command}", "--node", node.Address]);
        Assert.Equal((0, "", 64), (run.Code, run.Errors, results.Acknowledged.Count));
        Assert.Equal(
            Enumerable.Range(1, 64).SelectMany(id => (string[])[$"{id}", "done"]), File.ReadLines($"{_directory}/lines"));
        Assert.Equal(7, node.Calls.Count(call => call.StartsWith("POST /pullCompleted", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task A_slow_command_leaves_the_prefetched_results_to_other_consumers()
    {
        Needs.Unix();
        var time = new ManualClock();
        var results = new FakeResults(8);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        Task<CliRun> run = CliRun.OfAsync(
            time, ["pull", "--follow", "--count=8", $"--exec=test $JOB_ID != 5 || {{ {Work}; }}", "--node", node.Address]);
        await BegunAsync();
        await Wait.UntilAsync(
            () =>
            {
                time.Advance(TimeSpan.FromSeconds(1));
                return results.Nacks == 3;
            },
            "the three results behind the slow one are handed back");

        Assert.DoesNotContain("5", results.Acknowledged);
        Finish();
        Assert.Equal((0, 8), ((await run).Code, results.Acknowledged.Count));
    }

    [Fact]
    public async Task A_loop_in_the_command_ends_on_a_broken_pipe()
    {
        Needs.Linux();

        // The loop would run forever if SIGPIPE (bit 12 of the mask) were ignored.
        var results = new FakeResults(1);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        CliRun run = await RunAsync(node, "--count=1", "--exec=grep -q 'SigIgn.*[02468ace]...$' /proc/self/status");
        Assert.Equal((0, ""), (run.Code, run.Errors));
    }

    [Fact]
    public async Task No_other_consumer_gets_a_result_while_its_command_runs()
    {
        var time = new ManualClock();
        var results = new FakeResults(1) { Time = time };
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        Task<CliRun> run = CliRun.OfAsync(
            time, ["pull", "--follow", "--count=1", "--lease=21", $"--exec={Work}", "--node", node.Address]);
        await BegunAsync();
        for (int renewal = 0; renewal < 6; renewal++)
        {
            await time.FireAsync(TimeSpan.FromSeconds(7));
            Assert.Empty(results.Pull(1, $"other {renewal}", lease: null));
        }

        Finish();
        Assert.Equal((0, ""), ((await run).Code, (await run).Errors));
        Assert.Equal(["1"], results.Acknowledged);
    }

    [Fact]
    public async Task If_a_node_fails_while_the_command_runs_another_one_gets_the_acknowledgement()
    {
        var results = new FakeResults(1);
        await using FakeNode second = await FakeNode.StartAsync(results.Answer);
        await using FakeNode first = await FakeNode.StartAsync(
            http => http.Request.Path == "/ack" ? FakeNode.BreaksOff : results.Answer(http));
        first.Status = second.Status = TestStatus.StatusOf(
            TestStatus.Node(first.Address, "leader"), TestStatus.Node(second.Address));
        CliRun run = await RunAsync(first, "--count=1", "--exec=true");
        Assert.Equal(0, run.Code);
        Assert.Equal(
            $"jobnode: no answer from {first.Address}; trying {second.Address}. No result is lost.\n"
            + "jobnode: the cluster answers again.\n",
            run.Errors);
        Assert.Equal(["1"], results.Acknowledged);
    }

    [Fact]
    public async Task An_empty_command_is_rejected_because_it_would_succeed_with_every_result()
    {
        var results = new FakeResults(1);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        CliRun run = await RunAsync(node, "--exec", "");
        Assert.Equal(2, run.Code);
        Assert.Contains("--exec is empty", run.Errors, StringComparison.Ordinal);
        Assert.Empty(node.Calls);
    }

    [Fact]
    [BinaryTest]
    public async Task Ctrl_C_lets_the_command_finish_and_acknowledges_its_result()
    {
        var results = new FakeResults(2);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        using Process program = await StartAsync(node, $"{Work}; touch {_directory}/finished");
        await PressCtrlCAsync(program);
        Finish();
        await program.WaitForExitAsync();
        Assert.Equal(0, program.ExitCode);
        Assert.True(File.Exists($"{_directory}/finished"));
        Assert.Equal(["1"], results.Acknowledged);
    }

    [Fact]
    [BinaryTest]
    public async Task Ctrl_C_hands_back_what_was_prefetched()
    {
        var results = new FakeResults(20);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        using Process program = await StartAsync(node, $"test $JOB_ID != 5 || {{ {Work}; }}");
        await PressCtrlCAsync(program);
        Finish();
        await program.WaitForExitAsync();
        Assert.Equal(0, program.ExitCode);

        // Every other result is available at once, and this is its first delivery.
        IReadOnlyList<FakeResults.Result> left = results.Pull(20, "other", lease: null);
        Assert.Equal(20, results.Acknowledged.Count + left.Count(result => result.Deliveries == 1));
    }

    [Fact]
    [BinaryTest]
    public async Task A_second_Ctrl_C_ends_the_command_too()
    {
        var results = new FakeResults(1);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        using Process program = await StartAsync(node, $"echo $$ >{_directory}/shell; {Work}");

        // Signals within half a second count as one.
        await Wait.UntilAsync(
            async () =>
            {
                await PressCtrlCAsync(program);
                return program.HasExited;
            },
            () => "the program has ended");
        Assert.Equal(130, program.ExitCode);
        string shell = File.ReadAllText($"{_directory}/shell").Trim();
        await Wait.UntilAsync(() => !Directory.Exists($"/proc/{shell}"), "the command has ended");
        Assert.Empty(results.Acknowledged);
    }

    private static Task<CliRun> RunAsync(FakeNode node, params string[] flags)
    {
        Needs.Unix();
        return CliRun.OfAsync(["pull", "--follow", .. flags], ("JOBNODE_NODE", node.Address));
    }

    /// <summary>Starts the binary in its own process group and waits until its child command is running.</summary>
    private async Task<Process> StartAsync(FakeNode node, string command)
    {
        Needs.Linux();
        string[] flags = ["pull", "--follow", "--node", node.Address, "--exec", command];
        Process program = Process.Start(
            "env", ["--default-signal=INT", "setsid", Needs.Binary(), .. flags]);
        await BegunAsync();
        return program;
    }

    /// <summary>Sends the signal to the whole group, as a terminal does.</summary>
    private static Task<Shell> PressCtrlCAsync(Process program) => Shell.TryAsync($"kill -INT -- -{program.Id}");

    private void Finish() => File.Delete($"{_directory}/begun");

    /// <summary>Waits until the command has created a file.</summary>
    private Task BegunAsync() =>
        Wait.UntilAsync(() => File.Exists($"{_directory}/begun"), "the command has begun");
}
