using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api;

/// <summary>Uploads from the dashboard.</summary>
public sealed class DashboardSendTests(Browser browser) : IClassFixture<Browser>
{
    [Fact]
    public async Task A_dropped_folder_arrives_in_one_request_and_one_batch()
    {
        using var folder = new UploadDirectory(
            [.. Enumerable.Range(1, 120).Select(number => $"photos/{number}.png"), "photos/a/b.png"]);
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await browser.OpenAsync(node.Url);
        await open.DropAsync(folder.PathOf("photos"));
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("121 files");
        await open.Field("Iterations").FillAsync("7");
        await open.Button("Send").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("About 50 s left.");
        await Expect(open.Page.GetByRole(AriaRole.List, new() { Name = "Uploads" }).GetByRole(AriaRole.Listitem))
            .ToHaveCountAsync(0);

        Assert.Equal(1, node.Enqueues);
        Assert.Equal(121, node.Jobs.Count);
        Assert.All(node.Jobs, job => Assert.Equal(("photos", 7ul), (job.Batch, job.Iterations)));
        Assert.Contains(node.Jobs, job => job.Name == "photos/a/b.png");
        Assert.Contains("the content of photos/a/b.png", node.Bodies);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_deleted_file_does_not_fail_the_rest_of_the_upload()
    {
        using var folder = new UploadDirectory("photos/1.png", "photos/2.png", "photos/3.png");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await browser.OpenAsync(node.Url);
        await open.DropAsync(folder.PathOf("photos"));
        await Expect(open.Page.GetByRole(AriaRole.Dialog)).ToContainTextAsync("3 files");
        File.Delete(folder.PathOf("photos/2.png"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.GetByText("This file cannot be read.")).ToBeVisibleAsync();
        await Expect(open.Button("Stop sending 3 files")).ToHaveCountAsync(0);
        Assert.Equal(["photos/1.png", "photos/3.png"], node.Jobs.Select(job => job.Name).Order(StringComparer.Ordinal));
        await open.Button("Dismiss: photos/2.png").ClickAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Leaving_during_an_upload_asks_for_confirmation()
    {
        using var folder = new UploadDirectory("film.mp4");
        File.WriteAllBytes(folder.PathOf("film.mp4"), new byte[20_000_000]);
        await using FakeCluster node = await FakeCluster.StartAsync();
        var mayRead = new TaskCompletionSource();
        node.BeforeEnqueue = () => mayRead.Task;
        await using OpenPage open = await browser.OpenAsync(node.Url);
        await open.DropAsync(folder.PathOf("film.mp4"));
        await open.Button("Send").ClickAsync();
        ILocator uploads = open.Page.GetByRole(AriaRole.List, new() { Name = "Uploads" });
        await Expect(uploads).ToContainTextAsync("MB of 20 MB · ");
        await Expect(uploads).ToContainTextAsync(" left");

        var question = new TaskCompletionSource<string>();
        open.Page.Dialog += async (_, dialog) =>
        {
            question.TrySetResult(dialog.Type);
            await dialog.DismissAsync();
        };
        await open.Page.CloseAsync(new() { RunBeforeUnload = true });
        Assert.Equal("beforeunload", await question.Task);

        mayRead.SetResult();
        await Expect(open.Work("film.mp4")).ToBeVisibleAsync();
        await Expect(uploads.GetByRole(AriaRole.Listitem)).ToHaveCountAsync(0);
        open.AssertNoErrors();
    }
}
