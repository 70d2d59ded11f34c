using System.Text;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api;

/// <summary>The batch list, and the confirmation of bulk actions.</summary>
public sealed class DashboardBatchTests(Browser browser) : IClassFixture<Browser>
{
    [Fact]
    public async Task The_page_opens_on_the_batches_with_their_owners_state_progress_and_time_left()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Batch = node.Batch with { Owners = ["anna", "bob"], Expired = 100 };
        await using OpenPage open = await browser.OpenAsync(node.Url);
        await Expect(open.Row("night/1").GetByRole(AriaRole.Cell))
            .ToContainTextAsync(["annabob", "running", "240 of 600", "about 50 s left"]);
        await Expect(open.Row("night/1").GetByRole(AriaRole.Progressbar)).ToHaveJSPropertyAsync("value", 0.28);

        node.Batch = node.Batch with { State = "paused", Paused = 360, EtaSeconds = null };
        await Expect(open.Row("night/1")).ToContainTextAsync("paused");
        await Expect(open.Button("Resume: night/1")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_cluster_without_batches_opens_on_its_jobs()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.HasBatch = false;
        node.AddJobs("pending", 1);
        await using OpenPage open = await browser.OpenAsync(node.Url);
        await Expect(open.Names).ToHaveTextAsync(["job 1"]);
        await open.Tab("Batches").ClickAsync();
        await Expect(open.Page.GetByText("No batches.")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task One_click_saves_all_results_of_a_batch_as_CSV_with_a_byte_order_mark()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        foreach (string state in (string[])["completed", "pulled", "pending"])
        {
            node.AddJob(state, 3, 1, null, state == "pending" ? null : "00");
            node.Jobs[^1] = node.Jobs[^1] with { Name = "Müller", Batch = "night/1" };
        }

        await using OpenPage open = await browser.OpenAsync(node.Url);
        IDownload saved = await open.Page.RunAndWaitForDownloadAsync(
            () => open.Button("Download the results: night/1").ClickAsync());
        string text = Encoding.UTF8.GetString(await File.ReadAllBytesAsync(await saved.PathAsync()));
        Assert.StartsWith("\uFEFFid,name,", text, StringComparison.Ordinal);
        Assert.Equal(2, text.Split("\r\n").Count(line => line.Contains(",Müller,", StringComparison.Ordinal)));
        await Expect(open.Toast).ToHaveTextAsync("Saved 2 jobs. The other results have expired.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task An_expired_dry_run_is_repeated_and_must_be_confirmed_again()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await browser.OpenAsync(node.Url);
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
        await using OpenPage open = await browser.OpenAsync($"{node.Url}/#active");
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
        await using OpenPage open = await browser.OpenAsync($"{node.Url}/#completed");
        await open.Button("Download").ClickAsync();
        await open.Page.GetByText("Pull results from the queue").ClickAsync();
        await open.Button("Pull").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("There are no results to pull.");
        await open.Field("Include other clients' results").CheckAsync();
        await open.Button("Pull").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("of bob");
    }
}
