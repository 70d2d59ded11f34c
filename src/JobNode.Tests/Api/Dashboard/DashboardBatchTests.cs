using System.Text;
using JobNode.Client.Api;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>The batch list, and the confirmation of bulk actions.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardBatchTests
{
    [Fact]
    public async Task The_page_opens_on_the_batches_with_their_clients_state_progress_and_time_left()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = node.Batch with { Owners = ["anna", "bob"], Expired = 100 };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Row("night/1").GetByRole(AriaRole.Cell))
            .ToContainTextAsync(["annabob", "running", "240 of 600", "about 50 s left"]);
        await Expect(open.Row("night/1").GetByRole(AriaRole.Progressbar)).ToHaveJSPropertyAsync("value", 0.28);

        node.Batch = node.Batch with { State = "paused", Paused = 360, EtaSeconds = null };
        await Expect(open.Row("night/1")).ToContainTextAsync("paused");
        await Expect(open.Button("Resume: night/1")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_batch_of_a_time_lock_shows_its_progress_and_offers_no_results()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = node.Batch with { Secret = true };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Row("night/1").Locator(".download")).ToBeHiddenAsync();

        await open.Row("night/1").GetByRole(AriaRole.Link).First.ClickAsync();

        await Expect(open.Page.Locator("#batch-detail")).ToContainTextAsync("The results belong to a time lock");
        await Expect(open.Page.Locator("#batch-count")).ToContainTextAsync("140 of 500");
        await Expect(open.Button("Download sums")).ToBeDisabledAsync();
    }

    [Fact]
    public async Task A_batch_says_what_it_has_besides_its_last_run_and_a_job_when_its_proof_expires()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = node.Batch with { LastRun = new LastRunView(2, 3) };
        node.AddJob("pulled", 3, 1, null, "00");
        node.Jobs[0] = node.Jobs[0] with { Name = "will", Batch = "night/1", Proof = true, ExpiresAt = "2031-03-15T12:00:00Z" };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Row("night/1").GetByRole(AriaRole.Link).First.ClickAsync();
        await Expect(open.Page.Locator("#batch-gaps")).ToContainTextAsync("5 results: 2 from the last run, and 3 others");

        await open.Page.GetByRole(AriaRole.Link, new() { Name = "will" }).ClickAsync();
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("It expires with the job");
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("Mar, ");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_running_job_offers_its_proof_so_far()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.HasBatch = false;
        node.AddJobs("pending", 1);
        node.Jobs[0] = node.Jobs[0] with { Proof = true };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Link("job 1").ClickAsync();
        IRequest request = await open.Page.RunAndWaitForRequestAsync(
            () => open.Button("Show proof so far").ClickAsync(), request => request.Url.Contains("/proof"));

        Assert.EndsWith("/proof?partial=true", request.Url);
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("so far");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_cluster_without_batches_opens_on_its_jobs()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.HasBatch = false;
        node.AddJobs("pending", 1);
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Names).ToHaveTextAsync(["job 1"]);
        await open.Tab("Batches").ClickAsync();
        await Expect(open.Page.GetByText("No batches.")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task One_click_saves_all_results_of_a_batch_as_CSV_with_a_byte_order_mark()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        foreach (string state in (string[])["completed", "pulled"])
        {
            node.AddJob(state, 3, 1, null, "00");
            node.Jobs[^1] = node.Jobs[^1] with { Name = "Müller", Batch = "night/1" };
        }

        await using OpenPage open = await Browser.OpenAsync(node.Url);
        IDownload saved = await open.Page.RunAndWaitForDownloadAsync(
            () => open.Button("Download 140 results: night/1").ClickAsync());
        string text = Encoding.UTF8.GetString(await File.ReadAllBytesAsync(await saved.PathAsync()));
        Assert.StartsWith("\uFEFFid,name,", text, StringComparison.Ordinal);
        Assert.Equal(2, text.Split("\r\n").Count(line => line.Contains(",Müller,", StringComparison.Ordinal)));
        await Expect(open.Toast).ToHaveTextAsync("Saved 2 jobs.");

        node.IsComplete = false;
        await open.SaveAsync("Download 140 results: night/1");
        await Expect(open.Dialog).ToContainTextAsync("The results are incomplete.The batch changed while it was read");

        node.Suspect = "It has results from before a quarantine.";
        await open.SaveAsync("CSV");
        await Expect(open.Dialog).ToContainTextAsync("The results are incomplete.It has results from before a quarantine.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Among_thousands_of_batches_the_unfinished_one_is_listed_and_any_can_be_found()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.OtherBatches.AddRange(Enumerable.Range(0, 5100)
            .Select(number => new BatchView($"old-{number}", 0, 0, 1, 0, 1, State: "done", Owners: ["bob"])));
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#batches");
        await Expect(open.Row("night/1")).ToContainTextAsync("running");
        await Expect(open.Page.GetByText("There are too many batches to list them all.")).ToHaveCountAsync(1);

        await open.Page.GotoAsync($"{node.Url}/#batches?search=old-5099");
        await Expect(open.Row("old-5099")).ToContainTextAsync("completed");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_batchs_page_warns_of_results_from_before_a_quarantine()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 3, 1, null, "aa");
        node.Jobs[^1] = node.Jobs[^1] with { Batch = "night/1", CompletedAt = "2027-01-01T00:00:00.000Z" };
        node.Status = node.Status with { Quarantines = [new("00000000000000aa", "2027-01-02T00:00:00.000Z")] };
        await using OpenPage open = await Browser.OpenAsync(node.Url);

        await open.Link("night/1").ClickAsync();

        await Expect(open.Page.Locator("#batch-gaps")).ToContainTextAsync("before a node was quarantined may be wrong");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_download_says_what_is_missing_or_doubtful()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = new("night/1", 1, 2, 1, 2, 0.5, State: "incomplete", Owners: ["anna"], Expired: 7);
        node.Batch = node.Batch with { Senders = [new("bob", "/films", 9, true)] };
        (string, string, string?)[] jobs =
        [
            ("edited", "pulled", "aa"), ("slow", "running", null), ("␛…tail", "completed", "bb"), ("unwanted", "cancelled", null),
            ("edited", "cancelled", null), ("edited", "completed", "cc"),
        ];
        foreach ((string name, string state, string? result) in jobs)
        {
            node.AddJob(state, 3, 1, null, result);
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, Batch = "night/1" };
        }

        await using OpenPage open = await Browser.OpenAsync(node.Url, width: 390);
        Assert.Contains(",unwanted,cancelled,", await open.DownloadAsync("Download 3 results: night/1"));
        await Expect(open.Dialog).ToContainTextAsync("The results are incomplete.");
        Assert.Equal("aa  edited\nbb  ␛…tail\ncc  edited\n", await open.DownloadAsync("SHA-512 sums"));
        await Expect(open.Dialog).ToContainTextAsync("Saved 3 of 6 jobs.");
        await Expect(open.Dialog.Locator(".names")).ToHaveTextAsync(
        [
            "1 job is unfinishedslow", "2 jobs were cancelledunwanted\nedited", "1 name was shortened to 255 bytes␛…tail",
            "1 name has different results: the file or the settings changededited",
        ]);
        await Expect(open.Dialog).ToContainTextAsync("7 jobs have expired");
        await Expect(open.Dialog.GetByText("bob stopped sending /films (9 files).")).ToHaveCountAsync(1);
        Assert.True(await open.Dialog.EvaluateAsync<bool>("dialog => dialog.scrollWidth <= dialog.clientWidth"));
        await open.AuditAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Sums_have_the_original_bytes_of_names()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        foreach (string name in (string[])["caf␛E9", "-", "␛E2␛90␛9B0A"])
        {
            node.AddJob("completed", 1, 1, null, "00");
            node.Jobs[^1] = node.Jobs[^1] with { Name = name };
        }

        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#completed?sort=oldest");
        await open.Button("Download").ClickAsync();
        byte[] expected = [.. "00  caf"u8, 0xE9, .. "\n00  ./-\n00  ␛0A\n"u8];
        Assert.Equal(expected, await File.ReadAllBytesAsync(await open.SaveAsync("SHA-512 sums")));
    }

    [Theory]
    [InlineData(1280, ColorScheme.Light)]
    [InlineData(390, ColorScheme.Dark)]
    public async Task A_batch_with_a_sender_or_cancelled_jobs_never_looks_complete(int width, ColorScheme scheme)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Caller = ("anna", ["enqueue", "cancel", "pull"]);
        node.Batch = new("night/1", 0, 0, 0, 0, 0, State: "sending", Owners: ["anna"], Senders: [new("anna", "a", 25, false)]);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#batches", width, scheme);
        ILocator row = open.Row("night/1");
        await Expect(row.GetByRole(AriaRole.Cell)).ToContainTextAsync(["sending", "0 of 25", "still being sent"]);

        node.Batch = node.Batch with { Completed = 25, Progress = 0.99 };
        node.Batch = node.Batch with { State = "incomplete", Senders = [new("bob", "/a", 0, true)] };
        await Expect(row.GetByRole(AriaRole.Cell)).ToContainTextAsync(["incomplete", "25 so far"]);
        await Expect(row.GetByRole(AriaRole.Progressbar)).ToHaveJSPropertyAsync("value", 0.99);
        await Expect(row.GetByRole(AriaRole.Progressbar)).Not.ToHaveCSSAsync("mask-image", "none");
        await Expect(open.Page.Locator("#incomplete")).ToContainTextAsync("bob stopped sending /a. To finish, send the same");
        await Expect(open.Button("Accept as it is: night/1")).ToHaveCountAsync(0);

        node.Batch = node.Batch with { Senders = [new("anna", "photos", 30, true), new("anna", "films", 2, false)] };
        await open.Link("night/1").ClickAsync();
        await Expect(open.BatchCount).ToHaveTextAsync("25 of 32 completed");
        await Expect(open.Page.Locator("#batch-detail")).ToHaveTextAsync("7 not sent · anna is sending films (2 files)");
        await open.AuditAsync();
        await open.Button("Accept as it is: night/1").ClickAsync();
        await open.Button("Accept").ClickAsync();
        await Expect(open.Toast).ToContainTextAsync("accepted");
        Assert.Equal(["DELETE ?batch=night%2F1&source=photos"], node.SenderRequests);

        node.Batch = node.Batch with { Cancelled = 75, Progress = 0.25, State = "done", Senders = null };
        await open.Link("← Cluster").ClickAsync();
        await Expect(row.GetByRole(AriaRole.Progressbar)).ToHaveJSPropertyAsync("value", 0.25);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task An_expired_dry_run_is_repeated_and_must_be_confirmed_again()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Button("Cancel: night/1").ClickAsync();
        await Expect(open.Button("Cancel 10,000 jobs")).ToBeEnabledAsync();
        node.DryRunId = "second";
        await open.Button("Cancel 10,000 jobs").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("Please confirm again.");
        Assert.Empty(node.BulkChanges);

        await open.Button("Cancel 10,000 jobs").ClickAsync();
        await Expect(open.Toast).ToHaveTextAsync("10,000 jobs changed.");
        Assert.Equal(["cancel?state=pending&batch=night%2F1&client=anna&dryRunId=second"], node.BulkChanges);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_selection_holds_at_most_100_rows_and_only_those_on_display()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJobs("pending", 101);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        foreach (int shown in (int[])[100, 101])
        {
            await open.Button("Show more").ClickAsync();
            await Expect(open.Names).ToHaveCountAsync(shown);
        }

        await open.Field("Select all jobs").CheckAsync();
        await Expect(open.Toast).ToContainTextAsync("At most 100 rows");
        node.Change(node.Jobs[0].Id, "completed", "00");
        await Expect(open.Page.GetByText("99 jobs selected")).ToBeVisibleAsync();
        await open.Button("Cancel selected").ClickAsync();
        await open.Button("Cancel 10,000 jobs").ClickAsync();
        await Expect(open.Dialog).ToHaveCountAsync(0);
        Assert.Equal(
            [$"cancel?id={string.Join("%2C", node.Jobs[1..100].Select(job => job.Id))}&dryRunId=first"], node.BulkChanges);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_pull_takes_the_callers_own_results_unless_it_includes_other_clients()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("completed", 3, 1, null, "00");
        node.Jobs[0] = node.Jobs[0] with { Name = "of bob", Client = "bob" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#completed");
        await open.Button("Download").ClickAsync();
        await open.Page.GetByText("Pull results from the queue").ClickAsync();
        await open.Button("Pull").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("There are no results to pull.");
        await open.Field("Include other clients' results").CheckAsync();
        await open.Button("Pull").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("of bob");
    }

    [Fact]
    public async Task Results_that_were_saved_or_dismissed_are_not_part_of_the_next_pull()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#completed");
        await open.Button("Download").ClickAsync();
        await open.Page.GetByText("Pull results from the queue").ClickAsync();
        await PullAsync("first");
        await open.SaveAsync("Save as JSON");

        await PullAsync("second");
        Assert.DoesNotContain("first", await open.DownloadAsync("Save as JSON"));
        await open.Button("Close").ClickAsync();
        await open.Button("Download").ClickAsync();

        await Expect(open.Page.Locator("#pulled li")).ToHaveCountAsync(0);
        await Expect(open.Button("Save as JSON")).ToBeHiddenAsync();

        async Task PullAsync(string name)
        {
            node.AddJob("completed", 3, 1, null, "00");
            node.Jobs[^1] = node.Jobs[^1] with { Name = name, Client = "anna" };
            await open.Button("Pull").ClickAsync();
            await Expect(open.Page.Locator("#pulled span")).ToHaveTextAsync([name]);
        }
    }
}
