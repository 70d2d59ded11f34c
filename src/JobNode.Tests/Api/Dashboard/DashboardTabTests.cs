using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>More tabs than the six connections that a browser opens to a node.</summary>
/// <remarks>The tabs' reads take turns, so beside other tests their delays add up to a timeout. These tests run alone.</remarks>
[SystemTest(Browser.Program)]
[Collection(nameof(DashboardTabTests))]
[CollectionDefinition(nameof(DashboardTabTests), DisableParallelization = true)]
public sealed class DashboardTabTests
{
    private const int Tabs = 8;

    /// <summary>The page then hashes no file of over 128 KiB, and uploads it instead.</summary>
    private const string LittleMemory = "Object.defineProperty(navigator, 'deviceMemory', { value: 1 / 1024 })";

    [Fact]
    public async Task Over_TLS_all_tabs_stay_current_while_one_uploads_a_folder()
    {
        const int Files = 8;
        using var folder = new UploadDirectory("films/0");
        for (int file = 0; file < Files; file++)
        {
            // The first file outlasts the throttling. The others are just large enough to be uploaded.
            File.WriteAllBytes(folder.PathOf($"films/{file}"), new byte[file == 0 ? 1_000_000 : 140_000]);
        }

        using var certificates = new CertificateFolder();
        await using var cluster = new ClusterUnderTest(
            1, adapt: (options, _) => options with { ApiTls = certificates.Make("a"), ApiAlsoPlain = true });
        await cluster.StartIdleAsync();
        await using OpenPage sender = await Browser.OpenAsync($"https://{cluster.OptionsOf(0).Listen}/", script: LittleMemory);
        OpenPage[] others = await Task.WhenAll(Enumerable.Range(1, Tabs - 1).Select(_ => sender.DuplicateAsync()));
        foreach (OpenPage tab in others)
        {
            // A tab lists jobs only if its first read finds no batch.
            await Expect(tab.Page.Locator("[data-view=all]")).ToHaveAttributeAsync("aria-pressed", "true");

            // A tab whose first status arrives after the send opens on "My work" instead.
            await Expect(tab.Button("Try a sample job")).ToBeVisibleAsync();
        }

        ICDPSession link = await sender.Page.Context.NewCDPSessionAsync(sender.Page);
        await link.SendAsync("Network.enable");
        await LimitUploadsAsync(bytesPerSecond: 1000);

        await sender.DropAsync(folder.PathOf("films"));
        await sender.Dialog.GetByLabel("Iterations").FillAsync("1");
        await sender.Button("Send").ClickAsync();
        await Expect(sender.Runs).ToContainTextAsync("uploaded");
        await others[0].Button("Try a sample job").ClickAsync();
        await others[0].Button("Send").ClickAsync();
        foreach (OpenPage tab in others[1..])
        {
            await Expect(tab.Row("Hello, jobnode")).ToBeVisibleAsync();
        }

        await Expect(sender.Runs).ToContainTextAsync($"0 of {Files} files");

        // All tabs take turns at three reads, so on a slow node each of the sender's would wait for a round of the others'.
        foreach (OpenPage tab in others)
        {
            tab.AssertNoErrors();
            await tab.Page.CloseAsync();
        }

        await LimitUploadsAsync(bytesPerSecond: -1);
        await Expect(sender.BatchCount).ToHaveTextAsync($"{Files} of {Files} completed");
        sender.AssertNoErrors();

        Task LimitUploadsAsync(int bytesPerSecond) => link.SendAsync("Network.emulateNetworkConditions", new()
        {
            ["offline"] = false,
            ["latency"] = 0,
            ["downloadThroughput"] = -1,
            ["uploadThroughput"] = bytesPerSecond,
        });
    }

    [Fact]
    public async Task Reads_that_await_a_leader_in_all_tabs_leave_a_connection_for_the_status()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJobs("pending", 1);
        var elected = new TaskCompletionSource();
        node.BeforeRequest = request => request.Path.Value is "/jobs" or "/batches" or "/clients"
            ? elected.Task.WaitAsync(request.HttpContext.RequestAborted)
            : Task.CompletedTask;

        // Otherwise, reads that time out would free their connections.
        const string WithoutTimeouts = "AbortSignal.timeout = () => new AbortController().signal";
        await using OpenPage first = await Browser.OpenAsync(node.Url, script: WithoutTimeouts);
        List<OpenPage> tabs = [first];
        while (tabs.Count < Tabs)
        {
            tabs.Add(await first.DuplicateAsync());
        }

        node.Lose(quorum: false);
        foreach (OpenPage tab in tabs)
        {
            await Expect(tab.Page.Locator("#banner-text")).ToContainTextAsync("One more failure stops");
        }

        elected.SetResult();
        foreach (OpenPage tab in tabs)
        {
            await Expect(tab.Names.First).ToBeVisibleAsync();
            tab.AssertNoErrors();
        }
    }
}
