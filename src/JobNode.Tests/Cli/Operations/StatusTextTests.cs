using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Operations;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Tests.Support;
using Spectre.Console;
using Spectre.Console.Rendering;
using static JobNode.Tests.Support.TestStatus;

namespace JobNode.Tests.Cli.Operations;

public sealed class StatusTextTests
{
    private static readonly ClusterStatus Busy =
        StatusOf(Node("a", "leader"), Node("b"), Unreachable("c")) with { Queue = new(40, 2, 7, 0, 0), EtaSeconds = 11_111 };

    [Fact]
    public void The_summary_says_whether_the_cluster_is_healthy_and_when_it_is_done() => Assert.Equal(
        """
        One more failure stops the cluster.
        The cluster needs 2 of its 3 voters, and has none to spare. About 3 h of work
        left.
        - c is unreachable. Restart jobnode there.
        Jobs: 2 running, 40 pending, 7 completed.

        NODE  ROLE    STATE        ITERATIONS/S
        a     leader  alive              500.0k
        b     voter   alive              500.0k
        c     voter   unreachable
        """,
        Summarize(Busy));

    [Fact]
    public void A_problem_is_followed_by_its_cause_and_not_by_the_pauses()
    {
        var queue = new QueueStatus(47, 0, 0, 0, 0, Paused: 47, PausedWork: "in batch a; b; of client c in batch d; and 2 more");
        ClusterStatus status =
            StatusOf(Node("a", "leader"), Node("b", "voter") with { Warnings = ["The CPU is starved."] }, Node("c", "voter"));

        Assert.StartsWith(
            """
            Needs attention.
            - b: The CPU is starved.
            The cluster is available. 47 jobs paused.
            Jobs: 47 paused.
            New jobs will be paused if they are in batch a; b, or of client c in batch d, or
            covered by any of 2 more.
            """,
            Summarize(status with { Queue = queue }));
    }

    [Fact]
    public void The_summary_of_a_large_cluster_is_short_and_lists_the_nodes_in_trouble()
    {
        IEnumerable<MemberStatus> workers = Enumerable.Range(0, 99).Select(i => Node($"w{i}", "worker") with { Alive = i < 98 });
        string text = Summarize(StatusOf([Node("a", "leader"), .. workers]));
        Assert.InRange(text.Split('\n').Length, 1, 15);
        Assert.Matches("w98 +worker +unreachable\na +leader", text);
        Assert.EndsWith("and 93 more alive; --verbose lists all nodes", text);
    }

    [Fact]
    public void The_summary_fits_a_screen_however_many_nodes_are_in_trouble_and_the_full_form_has_them_all()
    {
        IEnumerable<MemberStatus> workers = Enumerable.Range(0, 199).Select(i => Node($"10.0.100.{i}:5000", "worker") with
        {
            ComputeOnly = true,
            Alive = i < 120,
            Failure = i < 40 ? "The disk is full." : null,
            Warnings = ["Other processes are starving jobnode."],
        });
        ClusterStatus status = StatusOf([Node("a", "leader"), .. workers]) with { Queue = Busy.Queue };

        string text = Summarize(status);
        Assert.InRange(text.Split('\n').Sum(line => 1 + (line.Length / 80)), 1, 23);
        Assert.Contains("- 10.0.100.120:5000, 10.0.100.121:5000 and 77 more are unreachable.", text);
        Assert.Contains("- and 39 more problems; --verbose lists all\n", text);

        string full = Print(StatusText.Render(status, []));
        Assert.All(status.Nodes, node => Assert.Contains($"\n{node.ApiAddress} ", full));
        Assert.DoesNotContain("more", full);
    }

    [Fact]
    public void Nodes_that_need_attention_come_before_workers_that_were_shut_down()
    {
        MemberStatus[] nodes =
        [
            Node("a", "leader"),
            .. Enumerable.Range(0, 20).Select(i => Node($"w{i}", "worker") with { Alive = false, Draining = true }),
            Node("slow", "worker") with { Warnings = ["Other processes are starving jobnode."] },
            Node("stuck", "worker") with { Stalled = true },
        ];
        Assert.Matches("ITERATIONS/S\nstuck .*\nslow .*\nw0 ", Summarize(StatusOf(nodes)));
    }

    [Fact]
    public void The_summary_says_when_each_client_is_done_or_that_it_is_paused() => Assert.Matches(
        "ana +30 +7 +about 3 h\nbob +12 +0 +paused", Summarize(Busy, new("ana", 30, 7, 11_111), new("bob", 12, 0, null, 12)));

    [Theory]
    [InlineData("status")]
    [InlineData("status --verbose")]
    public async Task Piped_output_has_the_term_the_log_index_and_the_kernels(string line)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "[]");
        string output = (await node.RunAsync(line)).Output;
        Assert.Contains("\nleader  a, term 1, log index 1\n", output);
        Assert.Matches("NODE +ROLE +STATE +KERNEL +LANES +JOBS +NOW/S +FULL/S\n", output);
    }

    [Fact]
    public void The_memory_line_moves_no_other_line_of_the_full_form() => Assert.Equal(
        $"{Print(StatusText.Render(Busy, []))}\n\nmemory  the queue takes 1 MiB, 25.0% of its room",
        Print(StatusText.Render(Busy with { Queue = Busy.Queue with { MemoryBytes = 1 << 20, RoomBytes = 4 << 20 } }, [])));

    [Fact]
    public void The_status_says_if_the_disks_set_the_room()
    {
        var queue = new QueueStatus(
            0, 0, 0, Pulled: 1, 0, HistorySeconds: 9, MemoryBytes: 3 << 20, RoomBytes: 4 << 20, RoomLimit: "disk");
        Assert.Contains("Disk: the queue takes 3 MiB, 75.0% of its room on the", Summarize(Busy with { Queue = queue }));
    }

    [Fact]
    public void A_queue_without_room_has_no_percentage()
    {
        var queue = new QueueStatus(0, 0, 0, 1, 0, HistorySeconds: 9, MemoryBytes: 3 << 20, RoomBytes: 0, RoomLimit: "disk");
        Assert.Contains("Disk: the queue takes 3 MiB, more than its room on the", Summarize(Busy with { Queue = queue }));
    }

    [Fact]
    public async Task Top_lists_the_running_jobs_before_an_older_backlog_and_its_JSON_has_the_oldest()
    {
        string running = PageOf(JobStates.Running, 39, 50);
        string oldest = PageOf(JobStates.Pending, [.. Enumerable.Range(0, 40)]);
        await using FakeNode node = await FakeNode.StartAsync(
            http => http.Request.Query["state"] == JobStates.Running ? running : oldest);

        string[] rows = (await node.RunAsync("top")).Output.Split("\njob-")[1..];
        Assert.Equal([39, 50, .. Enumerable.Range(0, 38)], rows.Select(row => int.Parse(row[..2])));
        Assert.EndsWith($"\"jobs\":{oldest}}}\n", (await node.RunAsync("top --json")).Output);

        static string PageOf(string state, params int[] ids) => JsonSerializer.Serialize(
            new JobPage([.. ids.Select(id => new JobView($"job-{id}", state, 9, 0, 0, null, 0, "", null, null))], null),
            ApiJson.Default.JobPage);
    }

    [Fact]
    public async Task Top_stops_waiting_for_the_jobs_once_the_leader_is_lost()
    {
        var held = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            held.TrySetResult();
            http.RequestAborted.WaitHandle.WaitOne();
            return null;
        });
        var time = new ManualClock();
        Task<CliRun> run = CliRun.OfAsync(time, ["top", "--node", node.Address]);
        await held.Task;

        node.Status = node.Status with { Leader = null };
        await time.FireAsync(TimeSpan.FromMilliseconds(400));
        Assert.StartsWith("Electing a leader.", (await run).Output);
    }

    [Fact]
    [BinaryTest]
    public async Task A_watch_names_the_node_that_has_answered()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "[]");
        string watch = $"'{Needs.Binary()}' status --watch 1 --node 127.0.0.1:1,{node.Address}";
        Assert.Contains($"  {node.Address}  ", await Shell.RunAsync($"{watch} | head -n 1 || true"));
    }

    [Fact]
    public async Task Members_marks_a_dead_node_and_keeps_its_piped_columns()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "[]");
        node.Status = StatusOf(Node("a", "leader") with { EntriesBehind = 0 }, Unreachable("b") with { EntriesBehind = 30 });

        Assert.Matches("leader +alive .* 0\n.* voter +unreachable .* 30$", Print(MemberVerbs.BuildTable(node.Status)));
        Assert.Matches("^ID +NODE +ROLE +ZONE +VERSION +THREADS +BEHIND\n.* 0\n.* 30\n", (await node.RunAsync("members")).Output);
    }

    [Fact]
    public void Members_drops_a_column_without_values_first()
    {
        MemberStatus node = Unreachable("10.0.0.123:5000") with { Id = "12c4edaab82b4bf7", Zone = "", Version = "0.32.0" };
        Assert.Matches("^ID +NODE +ROLE +STATE +VERSION +THREADS +BEHIND\n", Print(MemberVerbs.BuildTable(StatusOf(node))));
    }

    [Fact]
    public void The_full_form_ends_with_short_IDs_and_marks_paused_jobs_on_a_terminal()
    {
        JobView job = new(FakeNode.NewId, JobStates.Pending, 9, 0, 0, null, 0, "", null, null) { Paused = true, Name = "a.jpg" };
        string text = Print(StatusText.Render(Busy with { ClusterId = "c" }, [job], isTerminal: true));
        Assert.Matches($"\n{FakeNode.NewId[^12..]} +paused .* a.jpg$", text);
    }

    [Fact]
    public void A_long_event_keeps_what_happened_and_loses_the_advice()
    {
        const string Happened = "Status: Stopped. Only 1 of 3 voters are reachable, and 2 are needed. Accepted jobs are safe, "
            + "but no job can be accepted or completed now. 10.0.0.2:5000 and 10.0.0.3:5000 are unreachable.";
        Assert.Equal($"{Happened} …", EventsVerb.Summarize($"{Happened} Restart jobnode there."));
        Assert.Equal(Happened, EventsVerb.Summarize(Happened));
        Assert.Equal("Refused. No leader.", EventsVerb.Summarize("Refused. No leader."));
    }

    private static string Summarize(ClusterStatus status, params ClientView[] clients) =>
        Print(StatusText.RenderSummary(status, [], clients));

    [Fact]
    public void A_live_screen_has_no_line_that_is_wider_than_the_terminal()
    {
        string full = new('a', 80);

        string text = Print(new HardWrap(new Rows(new Message(full), new Message(""), new Message($"see {full}{full}b"))));

        Assert.Equal([full, "", "see", full, full, "b"], text.Split(Environment.NewLine));
    }

    private static string Print(IRenderable screen)
    {
        using var text = new StringWriter();
        IAnsiConsole console = Terminal.Open(text);
        console.Profile.Width = 80;
        console.Write(screen);
        return text.ToString().TrimEnd();
    }
}
