using System.Security.Cryptography;
using JobNode.Client.Api;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>Sorting, bulk actions, and the job detail view.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardListTests
{
    [Fact]
    public async Task The_list_of_all_jobs_is_newest_first_until_a_column_sorts_it()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        (string, string, int)[] jobs =
            [("second", "pulled", 2), ("first", "completed", 1), ("last", "completed", 9), ("third", "pending", 3)];
        foreach ((string name, string state, int minute) in jobs)
        {
            node.AddJob(state, 100ul / (ulong)minute, 1, null);
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, EnqueuedAt = $"2026-12-06T10:0{minute}:00.000Z" };
        }

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#all");
        await Expect(open.Names).ToHaveTextAsync(["last", "third", "second", "first"]);
        (string Column, string Names)[] clicks =
        [
            ("Job", "first last second third"), ("Job", "third second last first"), ("Job", "last third second first"),
            ("State", "last first third second"), ("Time", "first second last third"), ("Iterations", "last third second first"),
            ("Iterations", "first second third last"),
        ];
        foreach ((string column, string names) in clicks)
        {
            await open.Button(column).PressAsync("Enter");
            await Expect(open.Names).ToHaveTextAsync(names.Split(' '));
        }

        await Expect(open.Page.Locator("#jobs [aria-sort=descending]")).ToHaveTextAsync("Iterations");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_list_too_long_to_sort_in_the_browser_is_sorted_only_by_time()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("pending", 1, 0, null);
        node.AddJobs("completed", 1001);
        node.Status = node.Status with { Queue = node.Status.Queue with { Completed = 20_000 } };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#completed");
        await Expect(open.Tab("Completed")).ToContainTextAsync("20 k");
        await open.Button("Job").ClickAsync();
        await Expect(open.Page.GetByText("can be sorted only by time")).ToBeVisibleAsync();
        await Expect(open.Names.First).ToHaveTextAsync("job 1001");
        await open.Button("Time").ClickAsync();
        await Expect(open.Names.First).ToHaveTextAsync("job 1");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_bulk_action_applies_to_all_jobs_matching_the_filter()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("pending", 1, 0, null);
        node.Jobs[^1] = node.Jobs[^1] with { Name = "x", Batch = "night/1" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#all?batch=night%2F1&search=x");
        await open.Button("Pause all that match").ClickAsync();
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("10,000 jobs would be changed.");
        await open.Button("Pause 10,000 jobs").ClickAsync();
        await Expect(open.Toast).ToHaveTextAsync("10,000 jobs changed.");
        await open.Field("Search").FillAsync("");
        await open.Button("Change the priority of the batch").ClickAsync();
        await Expect(open.Button("Change 10,000 jobs")).ToBeEnabledAsync();
        await open.Page.GetByLabel("Priority, 0 to 9").FillAsync("7");
        await Expect(open.Button("Change 10,000 jobs")).ToBeEnabledAsync();
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToHaveCountAsync(0);
        Assert.Equal(
            [
                "pause?state=pending&batch=night%2F1&client=anna&search=x&dryRunId=first",
                "priority?state=pending&batch=night%2F1&client=anna&priority=7&dryRunId=first",
            ],
            node.BulkChanges);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_job_view_shows_the_history_and_verifies_the_result()
    {
        byte[] digest = "abc"u8.ToArray();
        for (int iteration = 0; iteration < 100_000; iteration++)
        {
            digest = SHA512.HashData(digest);
        }

        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 100_000, 1, null, Convert.ToHexStringLower(digest));
        node.Jobs[0] = node.Jobs[0] with { Name = "x", Batch = "night/1", Priority = 3, Proof = true };
        node.History.Add(new JobHistoryEntry("2026-12-06T10:00:30.000Z", "Started on 10.0.0.2:5000"));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[0].Id}");
        await Expect(open.Page.GetByRole(AriaRole.List, new() { Name = "Job history" }))
            .ToContainTextAsync("Started on 10.0.0.2:5000");

        await open.Button("Verify result").ClickAsync();
        await open.Field("or the text").FillAsync("abc");
        await open.Button("Verify").ClickAsync();
        await Expect(open.Page.GetByText("The result is correct.")).ToBeVisibleAsync();
        await open.Field("or the text").FillAsync(new string('x', 1000));
        await open.Button("Verify").ClickAsync();
        await Expect(open.Page.GetByText("The result does not match.")).ToBeVisibleAsync();
        await open.Button("Close").ClickAsync();

        await open.Button("Show proof").ClickAsync();
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("proof");
        await open.Button("Close").ClickAsync();
        await open.Button("Send again").ClickAsync();
        await Expect(open.Field("Iterations")).ToHaveValueAsync("100000");
        await open.Field("or text").FillAsync("abc");
        await open.Button("Send").ClickAsync();
        await Expect(open.Row("Text typed at")).ToBeVisibleAsync();
        Assert.Equal(("night/1", 100_000ul), (node.Jobs[1].Batch, node.Jobs[1].Iterations));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_slow_response_is_not_reported_as_a_lost_connection()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        var mayRespond = new TaskCompletionSource();
        node.BeforeStatus = () => mayRespond.Task;
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Page.GetByText("No response yet.")).ToBeVisibleAsync();
        mayRespond.SetResult();
        await Expect(open.Heading).ToContainTextAsync("All is well");

        mayRespond = new();
        await Expect(open.Heading).ToHaveTextAsync("Slow to respond.");
        mayRespond.SetResult();
        await Expect(open.Heading).ToContainTextAsync("All is well");
        await open.Button("Events").ClickAsync();
        await Expect(open.Page.GetByText("No recent events")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_slow_response_does_not_move_the_drop_zone()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.HasBatch = false;
        node.Status = node.Status with { Queue = new(0, 0, 0, 0, 0) };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        ILocator sample = open.Button("Try a sample job");
        await Expect(sample).ToBeVisibleAsync();
        float top = (await sample.BoundingBoxAsync())!.Y;

        var mayRespond = new TaskCompletionSource();
        node.BeforeStatus = () => mayRespond.Task;
        await Expect(open.Heading).ToHaveTextAsync("Slow to respond.");
        float topWhileSlow = (await sample.BoundingBoxAsync())!.Y;
        mayRespond.SetResult();

        Assert.Equal(top, topWhileSlow);
    }
}
