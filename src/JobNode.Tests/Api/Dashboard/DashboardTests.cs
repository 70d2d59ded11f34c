using System.Net;
using System.Security.Cryptography;
using System.Text.Json;
using System.Xml.Linq;
using JobNode.Api;
using JobNode.Client.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>End-to-end tests of the dashboard in a real browser.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardTests
{
    private const string Digest = "0123456789abcdef";

    [Fact]
    public async Task A_dropped_file_shows_its_progress_and_its_result_is_copied_pulled_and_saved()
    {
        using var folder = new UploadDirectory("dropped.bin");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Heading).ToHaveTextAsync("All is well. About 3 min left.");

        await open.DropAsync(folder.PathOf("dropped.bin"));
        await Expect(open.Field("Iterations")).ToBeFocusedAsync();
        Assert.Empty(node.Jobs);
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Work("dropped.bin")).ToContainTextAsync("25%");
        Assert.Equal(Convert.ToHexStringLower(SHA512.HashData("the content of dropped.bin"u8)), Assert.Single(node.Digests));

        node.Change(node.Jobs[0].Id, "completed", Digest);
        Assert.Equal(Digest, await open.CopyAsync("Copy result: dropped.bin"));

        // Downloading leaves results in the queue. Pulling removes them, so closing without saving warns first.
        await open.Link("Cluster").ClickAsync();
        await open.Tab("Completed").ClickAsync();
        await open.Button("Download").ClickAsync();
        using JsonDocument results = JsonDocument.Parse(await open.DownloadAsync("JSON"));
        Assert.Equal(Digest, results.RootElement[0].GetProperty("result").GetString());
        Assert.Equal("completed", node.Jobs[0].State);
        await open.Page.GetByText("Pull results from the queue").ClickAsync();
        await open.Button("Pull").ClickAsync();
        ILocator dialog = open.Page.GetByRole(AriaRole.Dialog);
        await Expect(dialog).ToContainTextAsync(Digest);
        await open.Button("Close").ClickAsync();
        await Expect(dialog).ToContainTextAsync("1 result you pulled is not saved.");
        using JsonDocument taken = JsonDocument.Parse(await open.DownloadAsync("Save as JSON"));
        Assert.Equal(Digest, taken.RootElement[0].GetProperty("result").GetString());
        await open.Button("Close").ClickAsync();
        await Expect(dialog).ToHaveCountAsync(0);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_job_has_a_detail_view_with_a_shareable_URL()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("running", 60_000_000, 0.5, 30);
        node.Jobs[0] = node.Jobs[0] with { Name = "film.mp4", Batch = "night/1", Client = "anna", Node = "10.0.0.2:5000" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        await open.Page.GetByRole(AriaRole.Link, new() { Name = "film.mp4" }).ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("film.mp4");
        string link = await open.CopyAsync("Copy link");
        Assert.Equal($"{node.Url}/#job/{node.Jobs[0].Id}", link);

        await open.Page.ReloadAsync();
        await Expect(open.Page.GetByRole(AriaRole.Progressbar, new() { Name = "Progress" })).ToHaveJSPropertyAsync("value", 0.5);
        await Expect(open.Page.GetByText("50% · about 30 s left")).ToBeVisibleAsync();
        ILocator facts = open.Page.Locator("#job-facts");
        await Expect(facts).ToContainTextAsync("30,000,000 of 60,000,000");
        await Expect(facts).ToContainTextAsync("10.0.0.2:5000");
        await open.Button("Cancel").ClickAsync();
        await open.Button("Cancel job").ClickAsync();
        await Expect(open.Page.Locator("#job-state")).ToHaveTextAsync("cancelled");

        await open.Page.GetByRole(AriaRole.Link, new() { Name = "anna" }).ClickAsync();
        await Expect(open.Row("film.mp4")).ToBeVisibleAsync();
        await open.Page.GotoAsync($"{node.Url}/#job/{Guid.Empty}");
        await Expect(open.Page.GetByText("Job not found.")).ToBeVisibleAsync();
        await open.Page.GotoAsync($"{node.Url}/#mistyped");
        await Expect(open.Page.GetByText("Drop files on this page")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Filters_and_search_combine_and_are_kept_in_the_URL()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        (string, string, string?)[] jobs =
        [
            ("a-1", "completed", "night/1"), ("a-2", "pulled", "night/1"), ("a-3", "completed", null),
            ("b-1", "completed", "night/1"),
        ];
        foreach ((string name, string state, string? batch) in jobs)
        {
            node.AddJob(state, 1, 1, null, Digest);
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, Batch = batch };
        }

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        await Expect(open.Heading).ToContainTextAsync("All is well");
        await open.Page.Keyboard.PressAsync("/");
        await open.Page.Keyboard.TypeAsync("night");
        await open.Page.GetByRole(AriaRole.Link, new() { Name = "night/1" }).ClickAsync();
        await Expect(open.Names).ToHaveTextAsync(["a-1", "a-2", "b-1"]);
        await open.Page.GetByLabel("Search").FillAsync("a-");
        await Expect(open.Names).ToHaveTextAsync(["a-1", "a-2"]);
        await open.Tab("Completed").ClickAsync();
        await Expect(open.Names).ToHaveTextAsync(["a-1"]);
        await open.Page.ReloadAsync();
        await Expect(open.Names).ToHaveTextAsync(["a-1"]);
        await open.Page.GotoAsync($"{node.Url}/#completed?search=a-");
        await Expect(open.Names).ToHaveTextAsync(["a-3", "a-1"]);
        await open.Button("Job").ClickAsync();
        await open.Page.ReloadAsync();
        await Expect(open.Names).ToHaveTextAsync(["a-1", "a-3"]);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_list_longer_than_one_page_is_shown_exported_and_refreshed()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJobs("pending", 1100);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        foreach (int shown in (int[])[25, 100, 400])
        {
            await open.ExpectJobRowsAsync(shown);
            await open.Button("Show more").ClickAsync();
        }

        await open.ExpectJobRowsAsync(1100);
        node.Change(node.Jobs[1099].Id, "completed", Digest);
        await open.ExpectJobRowsAsync(1099);
        await open.Button("Download").ClickAsync();
        Assert.Equal(1 + 1099, (await open.DownloadAsync("CSV")).Split("\r\n", StringSplitOptions.RemoveEmptyEntries).Length);
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData(1280, 3)]
    [InlineData(1280, 100)]
    [InlineData(390, 12)]
    [InlineData(390, 100)]
    public async Task However_many_nodes_there_are_the_list_is_on_the_first_screen(int width, int nodes)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("running", 60_000_000, 0.5, 30);
        node.Status = node.Status with
        {
            Nodes = [.. node.Status.Nodes, .. Enumerable.Range(4, nodes - 3).Select(
                number => FakeCluster.Node($"10.0.0.{number}", "worker", 16, 1e6) with { Alive = number != 99 })],
        };
        await using OpenPage open = await Browser.OpenAsync(node.Url, width);
        await Expect(open.Names).ToBeInViewportAsync();
        if (nodes == 100)
        {
            await Expect(open.Button("10.0.0.99:5000")).ToBeInViewportAsync();
            await open.Button("Show all 100 nodes").ClickAsync();
            await Expect(open.Page.GetByRole(AriaRole.List, new() { Name = "Nodes" }).GetByRole(AriaRole.Listitem))
                .ToHaveCountAsync(100);
        }
    }

    [Fact]
    public async Task A_batch_has_a_page_that_saves_its_results_and_no_CSV_cell_is_a_formula()
    {
        (string Name, string Cell)[] names =
        [
            ("=1+1", "'=1+1"), ("back\\slash, \"quoted\"", "\"back\\slash, \"\"quoted\"\"\""), ("a;=1+1;b", "\"a;'=1+1;b\""),
            (" @a; \"-b", "\"' @a;' \"\"-b\""), ("a-1=2", "a-1=2"),
        ];
        await using FakeCluster node = await FakeCluster.StartAsync();
        foreach ((string name, _) in names)
        {
            node.AddJob("completed", 3, 1, null, Digest);
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, Batch = "night/1" };
        }

        node.AddJob("completed", 3, 1, null, Digest);
        node.Batch = node.Batch with { Progress = 0.9, Cancelled = 50, Expired = 10 };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Link("night/1").ClickAsync();
        await Expect(open.Heading).ToBeFocusedAsync();
        await Expect(open.Page.Locator("#batch-card")).ToContainTextAsync("150 of 560 completed about 50 s left");
        await Expect(open.Page.Locator("#batch-progress")).ToHaveJSPropertyAsync("value", 0.9);
        await Expect(open.Page.Locator("#batch-gaps li")).ToContainTextAsync(["50 jobs were cancelled", "10 jobs have expired"]);
        await Expect(open.Row(Digest)).ToHaveCountAsync(names.Length);
        await Expect(open.Names.Last).ToBeInViewportAsync();

        node.Batch = node.Batch with { Expired = 0 };
        Assert.StartsWith(
            $"{Digest}  =1+1\n\\{Digest}  back\\\\slash, \"quoted\"\n{Digest}  a;=1+1;b\n",
            await open.DownloadAsync("Download sums"),
            StringComparison.Ordinal);
        string table = await open.DownloadAsync("Download CSV");
        Assert.All(names, each => Assert.Contains($",{each.Cell},completed,", table));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Node_failures_and_recoveries_are_reported()
    {
        FakeCluster node = await FakeCluster.StartAsync();
        int port = new Uri(node.Url).Port;
        ClusterStatus healthy = node.Status;
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Heading).ToContainTextAsync("All is well");

        node.Lose(quorum: false);
        await Expect(open.Heading).ToContainTextAsync("One more failure stops the cluster.");
        await Expect(open.Heading).ToHaveClassAsync("wait urgent");

        await open.Link("My work").ClickAsync();
        await Expect(open.Work("night/1")).ToBeVisibleAsync();
        await Expect(open.Page.Locator("#banner")).ToContainTextAsync("One more failure stops the cluster. The cluster needs 2");
        node.Lose(quorum: true);
        await Expect(open.Page.Locator("#banner")).ToContainTextAsync("Stopped. Only 1 of 3 voters");
        await Expect(open.Heading).ToHaveTextAsync("My work");
        await Expect(open.Page.Locator("#my-work.stale")).ToBeVisibleAsync();
        await open.Link("Details").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("Stopped.");
        await Expect(open.Page.GetByText("10.0.0.2:5000 and 10.0.0.3:5000 are unreachable.")).ToBeVisibleAsync();
        node.Status = healthy;
        await Expect(open.Heading).ToContainTextAsync("All is well");

        await node.DisposeAsync();
        await Expect(open.Heading).ToHaveTextAsync("Node unreachable.");
        await open.Button("10.0.0.2:5000").ClickAsync();
        await Expect(open.Link("Open its page")).ToHaveAttributeAsync("href", "http://10.0.0.2:5000/");
        await open.Button("Close").ClickAsync();
        await using FakeCluster again = await FakeCluster.StartAsync(port);
        await Expect(open.Heading).ToContainTextAsync("All is well");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Without_a_quorum_no_view_title_or_form_promises_a_finish_time()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        ClusterStatus healthy = node.Status;
        node.AddJob("running", 60_000_000, 0.5, 30);
        node.Jobs[0] = node.Jobs[0] with { Batch = "night/1", Client = "anna" };
        await using OpenPage work = await Browser.OpenAsync($"{node.Url}/#work");
        OpenPage[] tabs = [work, .. await Task.WhenAll(work.DuplicateAsync(), work.DuplicateAsync())];
        await tabs[1].Page.GotoAsync($"{node.Url}/#all?batch=night/1");
        await tabs[2].Page.GotoAsync($"{node.Url}/#job/{node.Jobs[0].Id}");
        await work.Page.RouteAsync(
            url => url.Contains("/estimate?"),
            route => route.FulfillAsync(new() { Body = """{"iterations":"1000","seconds":600,"isBusy":false}""" }));
        await work.Button("New job").ClickAsync();
        const string HasTime = @"/about \d/i.test(document.title + document.body.innerText)";
        await Expect(work.Dialog).ToContainTextAsync("will take about 10 min");
        await Expect(work.Page).ToHaveTitleAsync("About 50 s left · jobnode");
        await Task.WhenAll(tabs.Select(tab => tab.Page.WaitForFunctionAsync($"() => {HasTime}")));

        node.Lose(quorum: true);
        foreach (OpenPage tab in tabs)
        {
            await Expect(tab.Page.Locator("#banner")).ToContainTextAsync("Stopped.");
            Assert.False(await tab.Page.EvaluateAsync<bool>($"() => {HasTime}"), tab.Page.Url);
        }

        node.Status = healthy;
        await Expect(work.Dialog).ToContainTextAsync("will take about 10 min");
        await Task.WhenAll(tabs.Select(tab => tab.Page.WaitForFunctionAsync($"() => {HasTime}")));
        Assert.All(tabs, tab => tab.AssertNoErrors());
    }

    [Fact]
    public async Task A_node_that_is_slow_to_respond_promises_no_finish_time()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#work");
        await open.Page.Clock.InstallAsync();
        await Expect(open.Heading).ToHaveTextAsync("About 50 s left.");
        IRoute status = await await open.HoldNextAsync("/status");

        await open.Page.Clock.FastForwardAsync("00:20");

        await Expect(open.Page.Locator("#banner")).ToContainTextAsync("Slow to respond");
        Assert.False(await open.Page.EvaluateAsync<bool>(@"() => /about \d/i.test(document.title + document.body.innerText)"));
        await status.ContinueAsync();
        await Expect(open.Heading).ToHaveTextAsync("About 50 s left.");
    }

    [Fact]
    public async Task A_job_can_be_sent_and_cancelled_with_the_keyboard_alone()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Row("night/1")).ToBeVisibleAsync();
        await open.TabToAsync("Skip to the list");
        await open.Page.Keyboard.PressAsync("Enter");
        await open.Page.Keyboard.PressAsync("Tab");
        await Expect(open.Tab("Batches")).ToBeFocusedAsync();
        await open.TabToAsync("New job");
        await open.Page.Keyboard.PressAsync("Enter");
        await open.TabToAsync("or text");
        await open.Page.Keyboard.TypeAsync("typed");
        await open.TabToAsync("Iterations");
        await open.Page.Keyboard.TypeAsync("5M");
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Work("typed")).ToContainTextAsync("about 30 s left");

        await open.TabToAsync(await open.Work("typed").GetByRole(AriaRole.Link).First.InnerTextAsync());
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("5,000,000");
        await open.TabToAsync("Cancel");
        await open.Page.Keyboard.PressAsync("Enter");
        await open.TabToAsync("Cancel job");
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Page.Locator("#job-state")).ToHaveTextAsync("cancelled");
        await Expect(open.Button("Send again")).ToBeFocusedAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_node_with_tokens_asks_for_one()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Authorization = "Bearer the-right-token";
        await using OpenPage open = await Browser.OpenAsync(
            node.Url, script: "Object.defineProperty(window, 'isSecureContext', { value: false })");
        ILocator field = open.Field("Invitation or token");
        await Expect(field).ToBeFocusedAsync();
        await Expect(open.Dialog.GetByText("does not use HTTPS")).ToBeVisibleAsync();
        foreach ((string text, string error) in new[] { ("a-wrong-token", "does not know this"), ("tökén", "is not a token") })
        {
            await field.FillAsync(text);
            await open.Page.Keyboard.PressAsync("Enter");
            await Expect(open.Page.GetByRole(AriaRole.Alert)).ToContainTextAsync(error);
        }

        await open.AuditAsync();

        // A delayed 401 for a request without the token must not reopen the dialog.
        var requestArrived = new TaskCompletionSource();
        var lateResponse = new TaskCompletionSource();
        node.BeforeTokenRejection = () =>
        {
            requestArrived.TrySetResult();
            return lateResponse.Task;
        };
        await requestArrived.Task;
        await field.FillAsync("the-right-token");
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Dialog).ToHaveCountAsync(0);
        lateResponse.SetResult();
        await Expect(open.Heading).ToContainTextAsync("All is well");

        node.Authorization = "Bearer another-token";
        await Expect(open.Dialog).ToContainTextAsync("no longer accepts your token");
        await open.Dialog.GetByText("Sign out").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("Paste the invitation or the token");
    }

    [Fact]
    public async Task A_token_is_pasted_in_any_form_that_the_CLI_accepts_or_that_a_mail_gives_it()
    {
        const string Token = "Ab0-._~+/0123456789=";
        string[] ofCli =
        [
            $" {Token}\r\n", $"\uFEFF'{Token}' # mine", $"Bearer \"{Token}\"", $"\"authorization: bearer {Token}\"",
            $"{Token} enqueue, pull Anna B",
        ];
        Assert.All(ofCli, text => Assert.Equal(Token, TokenText.Parse(text)));
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Authorization = "Bearer another-token";
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        foreach (string text in ofCli.Concat([$"# tokens\n\n* pull\n{Token} admin\n", $"“{Token}”", $"\u200B`{Token}`\u00A0"]))
        {
            await open.Field("Invitation or token").FillAsync("");
            await open.PasteAsync(text);
            IRequest sent = await open.Page.RunAndWaitForRequestAsync(
                () => open.Page.Keyboard.PressAsync("Enter"), request => request.Headers.ContainsKey("authorization"));
            Assert.Equal($"Bearer {Token}", sent.Headers["authorization"]);
        }
    }

    [Fact]
    public async Task A_quarantined_node_that_has_left_is_named_and_can_be_released()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Status = node.Status with { Quarantines = [new("00000000000000aa", "2027-01-01T00:00:00.000Z")] };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#cluster");
        await Expect(open.Page.Locator("#departed")).ToContainTextAsync("Node 00000000000000aa has left, but is still");
        await open.AuditAsync();

        await open.Button("Release").ClickAsync();
        await open.Page.Locator("#confirm-yes").ClickAsync();

        await Expect(open.Dialog).ToHaveCountAsync(0);
        Assert.Equal(["POST /members/00000000000000aa/release"], node.NodeChanges);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_message_leaves_nothing_behind_when_it_goes_away()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 1, 1, null, Digest);
        node.Jobs[0] = node.Jobs[0] with { Batch = "night/1" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#all?batch=night/1");
        await open.Page.Clock.InstallAsync();
        await open.DownloadAsync("Download sums");
        await Expect(open.Toast).ToHaveTextAsync("Saved 1 job.");

        await open.Page.Clock.FastForwardAsync("00:10");

        await Expect(open.Toast).ToBeHiddenAsync();
    }

    [Fact]
    public async Task A_nodes_card_opens_its_details_and_the_actions_that_fit_its_state_and_the_token()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Lose(quorum: false);
        node.Status = node.Status with
        {
            Nodes = [.. node.Status.Nodes, FakeCluster.Node("10.0.0.4", "worker", 0, 0) with { Quarantine = "Job 7 was wrong." }],
        };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        (string Node, string Fact, string Action)[] cards =
            [("1", "12 of 16 lanes busy", "Make leader"), ("2", "unreachable", "Remove"), ("4", "Job 7 was wrong.", "Release")];
        foreach ((string number, string fact, string action) in cards)
        {
            await open.Button($"10.0.0.{number}:5000").ClickAsync();
            await Expect(open.Dialog).ToContainTextAsync(fact);
            await Expect(open.Dialog.GetByRole(AriaRole.Button)).ToHaveTextAsync([action, "Close"]);
            await open.Button(action).ClickAsync();
            await open.Page.Locator("#confirm-yes").ClickAsync();
            await Expect(open.Dialog).ToHaveCountAsync(0);
        }

        Assert.Equal(
            ["POST /transfer?to=10.0.0.1", "DELETE /members/10.0.0.2?ifUnreachable=true", "POST /members/10.0.0.4/release"],
            node.NodeChanges);

        // Only a node that is sure to be the one that answers can be drained.
        node.Status = node.Status with { Nodes = [node.Status.Nodes[0] with { Role = "leader" }] };
        await open.Button("10.0.0.1:5000").ClickAsync();
        await open.Button("Drain").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("the cluster stops");

        node.Caller = ("anna", ["enqueue", "cancel", "pull"]);
        await open.Page.GotoAsync($"{node.Url}/?#cluster");
        await open.Button("10.0.0.1:5000").ClickAsync();
        await Expect(open.Dialog.GetByRole(AriaRole.Button)).ToHaveTextAsync(["Close"]);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_answer_to_a_removal_and_its_event_name_the_node_as_its_card_does()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int dead = (leader + 1) % 3;
        string name = $"{cluster.OptionsOf(dead).Listen}";
        await cluster.StopUntilMissedAsync(dead);
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(leader, "/")}#events");

        await open.Button(name).ClickAsync();
        await open.Button("Remove").ClickAsync();
        await open.Page.Locator("#confirm-yes").ClickAsync();

        await Expect(open.Toast).ToContainTextAsync($"{name} is no longer a member");
        await open.Page.ReloadAsync();
        await Expect(open.Page.Locator("#events")).ToContainTextAsync($"removed {name}");
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData(1280, ColorScheme.Light)]
    [InlineData(390, ColorScheme.Dark)]
    public async Task Every_view_passes_axe_and_fits_the_window(int width, ColorScheme scheme)
    {
        FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("running", 60_000_000, 0.5, 30);
        node.AddJob("pending", 60_000_000, 0, null);
        node.Jobs[1] = node.Jobs[1] with { Name = $"folder/{new string('x', 200)}" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active", width, scheme);
        await Expect(open.Row(node.Jobs[0].Id[^12..])).ToContainTextAsync("50%");
        Assert.True(await open.Page.Locator("#lists nav").EvaluateAsync<bool>("tabs => tabs.scrollWidth <= tabs.clientWidth"));
        await open.Field("Select all jobs").CheckAsync();
        await open.AuditAsync();
        foreach (string button in (string[])["New job", "Download", "Pause selected", "10.0.0.2:5000"])
        {
            await open.Button(button).ClickAsync();
            await open.AuditAsync();
            await open.Page.Keyboard.PressAsync("Escape");
        }

        await open.Page.GetByRole(AriaRole.Link, new() { Name = node.Jobs[1].Name }).ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync(node.Jobs[1].Name!);
        await open.AuditAsync();
        await open.Page.GoBackAsync();
        await open.Tab("Batches").ClickAsync();
        await Expect(open.Row("night/1")).ToBeVisibleAsync();
        await open.AuditAsync();
        await open.Link("night/1").ClickAsync();
        await Expect(open.Button("Cancel the batch")).ToBeVisibleAsync();
        await open.AuditAsync();

        await open.Link("Cluster").ClickAsync();
        node.Lose(quorum: false);
        await Expect(open.Heading).ToContainTextAsync("One more failure");
        await open.AuditAsync();
        string degraded = await open.Heading.EvaluateAsync<string>("banner => getComputedStyle(banner).backgroundColor");
        node.Lose(quorum: true);
        await Expect(open.Heading).ToHaveTextAsync("Stopped.");
        await Expect(open.Heading).Not.ToHaveCSSAsync("background-color", degraded);
        await open.Button("Events").ClickAsync();
        await open.AuditAsync();
        await node.DisposeAsync();
        await Expect(open.Heading).ToHaveTextAsync("Node unreachable.");
        await open.AuditAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_page_loads_in_a_single_compressed_response()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        using var client = new HttpClient { DefaultRequestHeaders = { AcceptEncoding = { new("gzip") } } };
        using HttpResponseMessage page = await client.GetAsync(node.Url);
        Assert.Equal("gzip", Assert.Single(page.Content.Headers.ContentEncoding));
        Assert.InRange((await page.Content.ReadAsByteArrayAsync()).Length, 1_000, 80_000);

        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Heading).ToContainTextAsync("All is well");
        Assert.Empty(await open.Page.EvaluateAsync<string[]>(
            "() => performance.getEntriesByType('resource').map(file => file.name).filter(name => name.includes('dashboard'))"));

        // The URL standard drops line breaks.
        string icon = (await open.Page.Locator("link[rel=icon]").GetAttributeAsync("href"))!.ReplaceLineEndings("");
        Assert.Equal("svg", XElement.Parse(Uri.UnescapeDataString(icon.Split(',', 2)[1])).Name.LocalName);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_page_has_the_lines_of_its_sources_as_they_are_written()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        using var client = new HttpClient();
        HashSet<string> served = [.. (await client.GetStringAsync(node.Url)).Split('\n')];

        Assert.Contains("const maxInFlight = 3;", served);
        Assert.Contains("[hidden] { display: none !important; }", served);
    }

    [Fact]
    public async Task A_cached_page_is_revalidated_with_304()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        using var client = new HttpClient();
        using HttpResponseMessage first = await client.GetAsync(node.Url);
        Assert.Contains("default-src 'none'", Assert.Single(first.Headers.GetValues("Content-Security-Policy")));
        client.DefaultRequestHeaders.IfNoneMatch.Add(first.Headers.ETag!);
        using HttpResponseMessage second = await client.GetAsync(node.Url);
        Assert.Equal(HttpStatusCode.NotModified, second.StatusCode);
    }
}
