using System.Text.RegularExpressions;
using JobNode.Client.Api;
using JobNode.Settings.Text;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>The page's wording, and how its text is laid out.</summary>
[SystemTest(Browser.Program)]
public sealed partial class DashboardTextTests
{
    [Fact]
    public async Task Estimates_are_rounded_as_the_node_rounds_them()
    {
        double[] estimates = [1, 23, 56, 100, 700, 2000, 3400, 5000, 11_000, 40_000, 90_000, 130_000, 4e6, 3.3e7, 2e8, 1e12];
        await using FakeCluster node = await FakeCluster.StartAsync();
        Array.ForEach(estimates, seconds => node.AddJob("running", 9, 0.5, seconds));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        await Expect(open.Page.Locator("#jobs td.time"))
            .ToHaveTextAsync(estimates.Select(seconds => $"{HumanFormat.Estimate(seconds)} left"));
    }

    [Fact]
    public async Task Wavering_estimates_hold_still_and_paused_jobs_are_counted_apart()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        Set(hours: 3.4, running: 1);
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Row("night/1")).ToContainTextAsync("about 3 h left");
        await Expect(open.Heading).ToContainTextAsync(" h left");
        string headline = (await open.Heading.TextContentAsync())!;

        Set(hours: 3.8, running: 2);
        await Expect(open.Row("night/1")).ToContainTextAsync("2 of 362");
        await Expect(open.Page.Locator("#running")).ToHaveTextAsync("2");
        await Expect(open.Row("night/1")).ToContainTextAsync("about 3 h left");
        await Expect(open.Heading).ToHaveTextAsync(headline);

        Set(hours: 2, running: 3);
        await Expect(open.Row("night/1")).ToContainTextAsync("about 2 h left");
        await Expect(open.Heading).Not.ToHaveTextAsync(headline);

        node.Status = node.Status with { Queue = node.Status.Queue with { Pending = 12, Paused = 5 } };
        await Expect(open.Page.Locator("#pending")).ToHaveTextAsync("7");
        await Expect(open.Page.Locator("#reason")).ToContainTextAsync("5 jobs paused.");

        void Set(double hours, int running)
        {
            node.Batch = node.Batch with { EtaSeconds = hours * 3600, Completed = running, Pulled = 0 };
            node.Status = node.Status with { EtaSeconds = hours * 3600, Queue = node.Status.Queue with { Running = running } };
        }
    }

    [Fact]
    public async Task A_problem_is_followed_by_its_cause_with_a_link_to_the_manual()
    {
        const string Page = $"{FakeCluster.ManualUrl}/docs/sizing.md#disk";
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Status = node.Status with
        {
            Queue = new(47, 0, 0, 0, 0, Paused: 47),
            Node = node.Status.Node with { Warnings = [$"The disk is full: see {Page}."] },
        };

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#cluster");

        await Expect(open.Page.Locator("#verdict")).ToHaveTextAsync("Needs attention.");
        await Expect(open.Page.Locator("#reason")).ToContainTextAsync($"see {Page}. The cluster is available. 47 jobs paused.");
        await Expect(open.Page.Locator("#reason a")).ToHaveAttributeAsync("href", Page);
    }

    [Theory]
    [InlineData(1280)]
    [InlineData(390)]
    public async Task A_message_with_a_link_stays_one_paragraph_and_links_only_to_this_manual(int width)
    {
        const string Page = $"{FakeCluster.ManualUrl}/docs/troubleshooting.md#the-disk-is-full";
        const string Message = $"Batch https://other.example/docs/recovery.md fills the disk: see {Page}. Then try again.";
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Status = node.Status with { Nodes = [node.Status.Nodes[0] with { Warnings = [Message] }] };
        node.EventsResponse = new([new($"{DateTime.UtcNow.AddHours(-1):O}", "refusing", "", Message, "10.0.0.1:5000")], []);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#events", width);

        await AssertReadableAsync("#events li:has(a)");
        await open.Button("10.0.0.1:5000").ClickAsync();
        await AssertReadableAsync("#node-problems li");

        async Task AssertReadableAsync(string selector)
        {
            await Expect(open.Page.Locator($"{selector} a")).ToHaveAttributeAsync("href", Page);
            await Expect(open.Page.Locator($"{selector} > span")).ToHaveTextAsync(Message);
            Assert.InRange((await open.Page.Locator(selector).BoundingBoxAsync())!.Height, 1, 250);
        }
    }

    [Fact]
    public async Task A_job_without_a_name_shows_the_short_id_of_the_cli()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("pending", 1000, 0, null);

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");

        await Expect(open.Names).ToHaveTextAsync(JobNode.Cli.Queues.ShortIds.Of(node.Jobs[0].Id));
    }

    [Fact]
    public async Task A_row_shows_the_priority_unless_that_is_the_default()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJobs("pending", 2);
        node.Jobs[0] = node.Jobs[0] with { Priority = 7 };

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");

        await Expect(open.Row("job 1")).ToContainTextAsync("priority 7");
        await Expect(open.Row("job 2")).Not.ToContainTextAsync("priority");
    }

    [Fact]
    public async Task The_words_of_the_API_have_no_synonyms()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 9, 1, null, "00");
        node.AddJobs("pending", 1);
        node.Batch = node.Batch with { Pending = 0, State = "done" };
        node.Lose(quorum: false);
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        (string Fragment, string Text)[] views =
        [
            ("batches", "140 of 140"), ("all", "Copy result"), ($"job/{node.Jobs[0].Id}", "Enqueued"), ("work", "140 results"),
            ("all?batch=night/1", "Download sums"),
        ];
        foreach ((string fragment, string text) in views)
        {
            await open.Page.GotoAsync($"{node.Url}/#{fragment}");
            await Expect(open.Page.Locator("main")).ToContainTextAsync(text, new() { UseInnerText = true });
            string shown = await open.Page.Locator("main").InnerTextAsync();
            Assert.Contains("completed", shown);
            Assert.DoesNotMatch(SynonymRegex(), shown);
        }
    }

    [Theory]
    [InlineData(1280)]
    [InlineData(1000)]
    [InlineData(390)]
    [InlineData(320)]
    public async Task The_names_of_batches_folders_and_files_are_never_cut(int width)
    {
        const string Long = "photos-of-the-wedding-and-of-the-party-after-it-2026-originals";
        const string File = $"trip/2026-07-01/{Long}.jpg";
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.OtherBatches.Add(node.Batch with { Name = $"{Long}/raw" });
        node.OtherBatches.Add(node.Batch with { Name = "wedding-photos-2026" });
        node.AddJob("running", 9, 0.5, 60);
        node.Jobs[^1] = node.Jobs[^1] with { Name = File, Batch = "wedding-photos-2026" };
        await using OpenPage open = await Browser.OpenAsync(node.Url, width);
        foreach (string view in (string[])["batches", "active"])
        {
            await open.Page.GotoAsync($"{node.Url}/#{view}");
            await Expect(open.Link(view == "batches" ? $"{Long}/raw" : File)).ToBeVisibleAsync();
            Assert.Empty(await open.Page.EvaluateAsync<string[]>("""
                () => [...document.querySelectorAll("tbody th, .name, .name *, td.batch")]
                    .filter(box => box.scrollWidth > box.clientWidth).map(box => box.textContent)
                """));
        }
    }

    [Theory]
    [InlineData(1280)]
    [InlineData(320)]
    public async Task The_headline_takes_one_line_and_the_header_fits(int width)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Authorization = "Bearer token";
        node.Caller = (new string('w', 60), ["enqueue", "cancel", "pull", "admin"]);
        await using OpenPage open = await Browser.OpenAsync(
            node.Url, width, script: "sessionStorage.setItem('jobnode-token', 'token')");
        await Expect(open.Heading).ToContainTextAsync("About 3 min left");
        Assert.True(await open.Heading.EvaluateAsync<bool>(
            "heading => heading.offsetHeight < 2 * parseFloat(getComputedStyle(heading).fontSize)"));
        await Expect(open.Button("Sign out")).ToBeInViewportAsync(new() { Ratio = 1 });
        Assert.True(await open.Page.Locator("header").EvaluateAsync<bool>("header => header.scrollWidth <= header.clientWidth"));
    }

    [Theory]
    [InlineData("\u202Egpj.exe")]
    [InlineData("\u2069\u202Egpj.exe")]
    [InlineData("דוח שנתי")]
    [InlineData("تقرير")]
    [InlineData("\U00010900\U00010901")]
    public async Task A_right_to_left_name_does_not_reorder_the_sentence_around_it(string name)
    {
        // Whether the Latin letters and the digits are drawn from left to right, line by line.
        const string IsInOrder =
            """
            element => {
              const texts = document.createTreeWalker(element, NodeFilter.SHOW_TEXT), range = new Range(), boxes = [];
              while (texts.nextNode()) {
                for (const { index } of texts.currentNode.data.matchAll(/[a-z\d]/gi)) {
                  range.setStart(texts.currentNode, index);
                  range.setEnd(texts.currentNode, index + 1);
                  boxes.push(range.getBoundingClientRect());
                }
              }
              return boxes.every((box, i) => i === 0 || box.left > boxes[i - 1].left || box.top > boxes[i - 1].top + 5);
            }
            """;
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("pending", 9, 0, null);
        node.Jobs[0] = node.Jobs[0] with { Name = name };
        node.History.Add(new JobHistoryEntry("2026-12-06T10:00:30.000Z", $"Paused by {name}: 1, 2 or 3 jobs"));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[0].Id}");
        Assert.True(await open.Page.Locator("#job-history li").EvaluateAsync<bool>(IsInOrder));
        await open.Button("Cancel").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("will be lost.");
        Assert.True(await open.Page.Locator("#confirm-message").EvaluateAsync<bool>(IsInOrder));
    }

    [Fact]
    public async Task A_jobs_history_merges_repeated_lines()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("running", 9, 0, null);
        string[] texts = ["Enqueued", "Assigned to a", "Assigned to a", "Assigned to b", "Assigned to a"];
        node.History.AddRange(texts.Select((text, second) => new JobHistoryEntry($"2026-12-06T10:00:0{second}.000Z", text)));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[0].Id}");
        ILocator lines = open.Page.Locator("#job-history li");
        await Expect(lines).ToHaveCountAsync(3);
        await Expect(lines).ToContainTextAsync(["Enqueued", "Assigned to a · 3 times, last at", "Assigned to b"]);
    }

    [Theory]
    [InlineData(1, "12,000 of 12,001")]
    [InlineData(0, "12 k of 12 k")]
    public async Task Rounding_never_makes_a_batch_look_complete(int pending, string count)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = node.Batch with { Pending = pending, Completed = 12_000, Pulled = 0 };

        await using OpenPage open = await Browser.OpenAsync(node.Url);

        await Expect(open.Row("night/1")).ToContainTextAsync(count);
    }

    [GeneratedRegex(
        @"\b(done|ready|finished|waiting|owner|size|lost|disconnected)\b",
        RegexOptions.IgnoreCase | RegexOptions.ExplicitCapture,
        1000)]
    private static partial Regex SynonymRegex();
}
