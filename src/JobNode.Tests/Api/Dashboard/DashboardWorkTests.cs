using System.Collections.Concurrent;
using JobNode.Api;
using JobNode.Tests.Api.Sending;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>The "My work" view, sign-in, and permissions.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardWorkTests
{
    private const string Digest = "0123456789abcdef";

    [Theory]
    [InlineData(1280, ColorScheme.Light)]
    [InlineData(390, ColorScheme.Dark)]
    public async Task A_sender_lands_on_their_own_batches_with_ETAs(int width, ColorScheme scheme)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Caller = ("anna", ["enqueue", "cancel", "pull"]);
        foreach ((string name, string client) in ((string, string)[])[("mine.txt", "anna"), ("yours.txt", "bob")])
        {
            node.AddJob("completed", 3, 1, null, Digest);
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, Client = client };
        }

        node.AddJob("completed", 3, 1, null, Digest);
        node.Jobs[^1] = node.Jobs[^1] with { Name = "a", Batch = "night/1", Client = "anna" };
        node.AddJob("running", 3, 0.5, 30);
        node.Jobs[^1] = node.Jobs[^1] with { Name = "b", Batch = "night/1", Client = "anna" };

        await using OpenPage open = await Browser.OpenAsync(node.Url, width, scheme);
        await Expect(open.Heading).ToHaveTextAsync("About 50 s left.");
        await Expect(open.Work("night/1")).ToContainTextAsync("140 of 500");
        await Expect(open.Work("night/1")).ToContainTextAsync("about 50 s left");
        await Expect(open.Work("mine.txt")).ToBeVisibleAsync();
        await Expect(open.Work("yours.txt")).ToHaveCountAsync(0);
        await open.AuditAsync();

        // The button exports exactly the batch's jobs.
        string[] results = (await open.DownloadAsync("Download 140 results: night/1")).Split("\r\n");
        Assert.Equal(4, results.Length);
        Assert.Contains(Digest, results[1]);
        await open.Button("Close").ClickAsync();

        node.Batch = node.Batch with { Owners = ["bob"] };
        await Expect(open.Work("night/1")).ToHaveCountAsync(0);
        await Expect(open.Heading).ToHaveTextAsync("Nothing left to do.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_job_without_a_batch_is_listed_however_many_batched_ones_surround_it()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await EnqueueBatchAsync("before");
        string id = await cluster.EnqueueAsync(0);
        await EnqueueBatchAsync("after");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}#work");
        await Expect(open.Names).ToHaveTextAsync(["after", "before", id[^12..]]);
        open.AssertNoErrors();

        async Task EnqueueBatchAsync(string batch)
        {
            string lines = string.Concat(Enumerable.Repeat("{\"data\":\"eA==\"}\n", 100));
            using var body = new StringContent(lines, null, "application/x-ndjson");
            (await cluster.Http.PostAsync(cluster.Api(0, $"/jobs?iterations=9&batch={batch}"), body)).EnsureSuccessStatusCode();
        }
    }

    [Fact]
    public async Task A_batch_raises_a_notification_if_enabled_but_is_not_completed_while_it_has_a_sender()
    {
        const string Notifications =
            """
            window.news = [];
            window.Notification = class {
              static permission = "granted";
              static requestPermission = async () => "granted";
              constructor(title, { body }) { news.push(`${title}: ${body}`); }
            };
            """;
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url, script: Notifications);
        await open.Link("My work").ClickAsync();
        await Expect(open.Work("night/1")).ToBeVisibleAsync();
        await open.Page.GetByLabel("Notify me").CheckAsync();
        node.Batch = node.Batch with { Pending = 0, State = "sending", Senders = [new("anna", "photos", 500, Stopped: false)] };
        await Expect(open.Work("night/1")).ToContainTextAsync("140 of 500");
        await Expect(open.Work("night/1")).ToContainTextAsync("sending");
        await Expect(open.Heading).ToHaveTextAsync("In progress.");
        node.Batch = node.Batch with { Completed = 490, State = "done", Senders = [] };
        await Expect(open.Heading).ToHaveTextAsync("Nothing left to do.");
        Assert.Equal(["night/1: Completed: 500 results"], await open.Page.EvaluateAsync<string[]>("() => news"));

        node.Batch = node.Batch with { State = "sending", Senders = [new("anna", "more", 0, Stopped: false)] };
        await Expect(open.Heading).ToHaveTextAsync("In progress.");
        node.Batch = node.Batch with { State = "incomplete", Senders = [new("anna", "more", 0, Stopped: true)] };
        await Expect(open.Heading).ToHaveTextAsync("1 batch is incomplete.");
        Assert.Equal(
            ["night/1: Incomplete: anna stopped sending more"], await open.Page.EvaluateAsync<string[]>("() => news.slice(1)"));
        await open.Page.ReloadAsync();
        await Expect(open.Page.GetByLabel("Notify me")).ToBeCheckedAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Reads_that_await_a_leader_are_sent_once_and_leave_a_connection_for_the_status()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        ClusterStatus healthy = node.Status;
        var elected = new TaskCompletionSource();
        var held = new ConcurrentQueue<string>();
        node.Lose(quorum: true);
        node.BeforeRequest = async request =>
        {
            if (request.Path.Value is "/jobs" or "/batches" or "/clients")
            {
                held.Enqueue($"{request.Path}{request.QueryString}");
                await elected.Task.WaitAsync(request.HttpContext.RequestAborted);
            }
        };

        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Heading).ToHaveTextAsync("Stopped.");
        await Expect(open.Page.Locator("#empty")).ToHaveTextAsync("Jobs cannot be read without a leader.");
        await open.Tab("Events").ClickAsync();
        await Expect(open.Page.Locator("#empty")).ToHaveTextAsync("No recent events.");

        // This view needs more reads than there are connections left.
        await open.Link("My work").ClickAsync();
        node.Status = healthy;
        await Expect(open.Page.Locator("#banner")).ToBeHiddenAsync();
        node.Lose(quorum: false);
        await Expect(open.Page.Locator("#banner")).ToBeVisibleAsync();
        Assert.Distinct(held);

        elected.SetResult();
        await Expect(open.Work("night/1")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_jobs_page_changes_its_priority_until_it_is_completed()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("pending", 3, 0, null);
        string id = node.Jobs[0].Id;
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{id}");
        await open.Button("Priority").ClickAsync();
        await open.Page.Locator("#confirm-yes").ClickAsync();
        await Expect(open.Toast).ToContainTextAsync("changed");
        Assert.Equal([$"priority?id={id}&priority=5&dryRunId=first"], node.BulkChanges);

        node.Change(id, "completed", Digest);
        await Expect(open.Button("Priority")).ToHaveCountAsync(0);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Actions_that_the_token_does_not_permit_are_hidden()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Caller = ("reader", []);
        node.AddJob("pending", 3, 0, null);
        node.Jobs[^1] = node.Jobs[^1] with { Name = "x" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active?search=x");
        await Expect(open.Row("x")).ToBeVisibleAsync();
        await Expect(open.Button("Download")).ToBeVisibleAsync();
        foreach (string hidden in (string[])["New job", "Cancel: x", "Pause all that match"])
        {
            await Expect(open.Button(hidden)).ToHaveCountAsync(0);
        }

        await open.Button("Download").ClickAsync();
        await Expect(open.Button("CSV")).ToBeVisibleAsync();
        await Expect(open.Page.GetByText("Pull results from the queue")).ToBeHiddenAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Staying_signed_in_covers_new_tabs_and_the_status_link()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Authorization = "Bearer the-right-token";
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Field("Invitation or token").FillAsync("the-right-token");
        await open.Page.GetByLabel("Stay signed in").CheckAsync();
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Heading).ToContainTextAsync("All is well");
        await open.Tab("Unfinished").ClickAsync();
        await Expect(open.Page.Locator("#empty").GetByText(
            $"curl -H \"Authorization: Bearer $TOKEN\" -T FILE \"{node.Url}/enqueue?iterations=1000\"")).ToBeVisibleAsync();

        await open.Link("Status").ClickAsync();
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("\"apiAddress\": \"10.0.0.1:5000\"");

        IPage other = await open.Page.Context.NewPageAsync();
        await other.GotoAsync(node.Url);
        await Expect(other.GetByRole(AriaRole.Heading, new() { Level = 1 })).ToContainTextAsync("All is well");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Superseded_jobs_that_still_run_have_a_lasting_note_until_they_are_cancelled()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await EarlierRunTests.SendAsync(cluster, "f", "f/1", "iterations=1e12");
        await EarlierRunTests.SendAsync(cluster, "f", "f/1", "iterations=1", replaces: true);
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}#all?batch=mine");
        await Expect(open.Page.Locator("#batch-superseded")).ToContainTextAsync("1 superseded job still runs");

        await open.Link("My work").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("1 superseded job is unfinished.");
        await open.Button("Cancel superseded jobs").ClickAsync();
        await open.Button("Cancel 1 job").ClickAsync();

        await Expect(open.Heading).ToHaveTextAsync("Nothing left to do.");
        await Expect(open.Page.Locator("#own-superseded li")).ToHaveCountAsync(0);
        open.AssertNoErrors();
    }
}
