using JobNode.Api;
using JobNode.Cli.Operations;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Tests.Support;
using Spectre.Console;
using Spectre.Console.Rendering;

namespace JobNode.Tests.Cli.Output;

public sealed class TableTests
{
    private const string Id = "0198c0de-0000-7000-8000-5f3a9c0e71b2";
    private const string ShortId = "5f3a9c0e71b2";

    private static readonly JobView Job = new(
        Id, "running", 100_000_000, 0, 0.5, 117_000, 0, "2026-01-01T00:00:00.000Z", null, null, "holiday photos.tar", "photos");

    private static readonly ClusterStatus Status = TestStatus.StatusOf(
        TestStatus.Node("node-a.example.org:5000", "leader") with { Zone = "eu-central-1a" },
        TestStatus.Node("node-b.example.org:5000") with { Alive = false, Draining = true });

    [Fact]
    public void The_priority_has_a_column_once_a_job_has_another_than_the_default()
    {
        JobView[] jobs = [Job with { Priority = 0 }, Job with { Priority = 7 }];
        Assert.DoesNotContain("PRIORITY", Draw(JobsVerb.BuildTable(jobs[..1]), 200), StringComparison.Ordinal);
        Assert.Matches("PRIORITY.*\n.*running +50.*\n.*running +7 +50", Draw(JobsVerb.BuildTable(jobs), 120));
        Assert.Contains("PRIORITY", Draw(StatusText.RenderSummary(Status, jobs, []), 120), StringComparison.Ordinal);
    }

    [Fact]
    public void The_function_has_a_column_once_a_job_uses_another_than_the_default()
    {
        Assert.DoesNotContain("HASH", Draw(JobsVerb.BuildTable([Job]), 200), StringComparison.Ordinal);
        Assert.Matches("(?s)HASH.*sha512.*sha256", Draw(JobsVerb.BuildTable([Job, Job with { Hash = "sha256" }]), 120));
    }

    [Theory]
    [InlineData(80)]
    [InlineData(120)]
    [InlineData(200)]
    public void Tables_fit_the_terminal_and_break_no_word(int width)
    {
        string top = Draw(StatusText.Render(Status, [Job, Job with { Name = null }]), width);
        string jobs = Draw(JobsVerb.BuildTable([Job]), width);

        Assert.All($"{top}\n{jobs}".Split('\n'), line => Assert.InRange(line.TrimEnd().Length, 0, width));
        Assert.Superset(new HashSet<string>(["PROGRESS", "LEFT", "32.5", "h", "holiday", "photos.tar", Id]), WordsOf(top));
        Assert.Superset(new HashSet<string>([ShortId, "running", "50.0%", "holiday", "photos.tar"]), WordsOf(jobs));
    }

    [Fact]
    public void In_80_columns_a_job_has_its_time_left_and_the_end_of_its_path()
    {
        JobView job = Job with { Name = "pictures/my holidays/2026/summer/harbor/IMG_1.jpg", EtaSeconds = 11_000 };
        string[] lines = Draw(JobsVerb.BuildTable([job, Job with { State = "completed", Name = "a" }]), 80).Split('\n');
        Assert.Matches(@"running +50.0% +~3 h  …\S*/2026/summer/harbor/IMG_1.jpg$", lines[1]);
        Assert.All(lines, line => Assert.InRange(line.Length, 0, 80));
    }

    [Fact]
    public void In_80_columns_a_batch_has_its_state_time_left_and_clients()
    {
        var batch = new BatchView("photos", 4000, 900, 100, 0, 0.2, 0, "bob", 11_000, "running", ["ana", "bob"]);
        Assert.Matches(
            "photos +running +20.0% +1000/5000 +~3 h +900 +ana, bob", Draw(BatchesVerb.BuildTable([batch], false), 80));
    }

    [Theory]
    [InlineData(false, 80, "(?s)PROGRESS.*CLIENTS.* completed ")]
    [InlineData(true, Terminal.RedirectedWidth, "(?s)DONE.*OWNERS.* done ")]
    public void Only_scripts_get_the_old_words_for_a_batch(bool isForScript, int width, string pattern)
    {
        var batch = new BatchView("photos", 0, 1, 0, 0, 1, 0, "bob", null, "done", ["bob"]);
        Assert.Matches(pattern, Draw(BatchesVerb.BuildTable([batch], isForScript), width));
    }

    [Fact]
    public void On_a_narrow_terminal_columns_are_missing_but_no_heading_breaks()
    {
        for (int width = 40; width < 80; width++)
        {
            string jobs = Draw(JobsVerb.BuildTable([Job]), width);
            string heads = jobs.Split('\n')[0];
            Assert.Subset(new HashSet<string>(["", "ID", "STATE", "PROGRESS", "ITERATIONS", "LEFT", "NAME"]), WordsOf(heads));
            Assert.StartsWith(ShortId, jobs.Split('\n')[1], StringComparison.Ordinal);
            Assert.All(jobs.Split('\n'), line => Assert.InRange(line.Length, 0, width));
        }
    }

    [Theory]
    [InlineData(2, "queue   7 unfinished, 3 completed, 1 pulled, 0 cancelled, as last known to this node")]
    [InlineData(-1, "queue   not known to this node yet")]
    public void Without_a_leader_the_status_shows_the_last_known_queue(int running, string line)
    {
        QueueStatus queue = running < 0 ? QueueStatus.Unknown : new(5, running, 3, 1, 0, LastKnown: true);
        string text = Draw(StatusText.Render(Status with { Leader = null, Queue = queue }, []), 200);
        Assert.Contains(line, text, StringComparison.Ordinal);
        Assert.DoesNotContain("/s now", text, StringComparison.Ordinal);
    }

    [Fact]
    public void A_wide_terminal_shows_more()
    {
        Assert.DoesNotContain("eu-central-1a", Draw(StatusText.Render(Status, []), 80), StringComparison.Ordinal);
        Assert.Contains("eu-central-1a", Draw(StatusText.Render(Status, []), 200), StringComparison.Ordinal);
        Assert.DoesNotContain(" photos ", Draw(JobsVerb.BuildTable([Job]), 80), StringComparison.Ordinal);
        Assert.Contains(" photos ", Draw(JobsVerb.BuildTable([Job]), 200), StringComparison.Ordinal);
    }

    [Fact]
    public void No_line_ends_with_spaces() => Assert.All(
        Draw(JobsVerb.BuildTable([Job, Job with { Name = "a" }]), 1000).Split('\n'), line => Assert.Equal(line.TrimEnd(), line));

    [Fact]
    public void If_several_clients_have_work_the_status_says_when_each_is_done()
    {
        ClientView busy = new("alice", 5, 3, 300), other = new("bob", 2, 0, null), idle = new("carol", 0, 1, null);
        string text = Draw(StatusText.Render(Status, [], [busy, other, idle]), 80);
        Assert.Matches(@"alice +5 +3 +about 5 min", text);
        Assert.Contains("bob", text, StringComparison.Ordinal);
        Assert.DoesNotContain("carol", text, StringComparison.Ordinal);
        Assert.DoesNotContain("alice", Draw(StatusText.Render(Status, [], [busy, idle]), 80), StringComparison.Ordinal);
    }

    [Fact]
    public void The_names_of_running_jobs_are_shown() =>
        Assert.Contains("holiday photos.tar", Draw(StatusText.Render(Status, [Job]), 80), StringComparison.Ordinal);

    private static HashSet<string> WordsOf(string text) => [.. text.Split([' ', '\n'])];

    private static string Draw(IRenderable table, int width)
    {
        using var text = new StringWriter();
        IAnsiConsole console = Terminal.Open(text);
        console.Profile.Width = width;
        console.Write(table);
        return text.ToString();
    }
}
