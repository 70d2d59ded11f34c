using System.Security.Cryptography;
using System.Text;
using JobNode.Harness;
using JobNode.Settings.Text;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;

using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>Sending files from the dashboard.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardSendTests
{
    /// <summary>As on a page that was loaded over plain HTTP from another machine.</summary>
    private const string WithoutWebCrypto = "delete Crypto.prototype.subtle";

    /// <summary>Leaves 8 MiB for a file.</summary>
    private const string LittleMemory = "Object.defineProperty(navigator, 'deviceMemory', { value: 1 / 16 })";

    /// <summary>Until the page is reloaded, its second upload hangs.</summary>
    private const string HangingUpload =
        """
        if (performance.getEntriesByType("navigation")[0].type !== "reload") {
          const send = XMLHttpRequest.prototype.send;
          let uploads = 0;
          XMLHttpRequest.prototype.send = function (body) { if (++uploads !== 2) send.call(this, body); };
        }
        """;

    [Fact]
    public async Task A_newcomer_sends_a_folder_reloads_halfway_and_downloads_the_sums_of_a_plain_loop()
    {
        string[] names = [.. Enumerable.Range(1000, 600).Select(number => $"photos/{number / 100}/{number}.jpg")];
        using var folder = new UploadDirectory(names);
        await using ClusterUnderTest cluster = await StartClusterAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: HangingUpload);
        open.Page.Dialog += async (_, dialog) => await dialog.AcceptAsync();
        await Expect(open.Button("Try a sample job")).ToBeVisibleAsync();
        await Expect(open.Tab("Batches").Or(open.Page.Locator("#figures:visible"))).ToHaveCountAsync(0);
        await open.AuditAsync();

        await open.ChooseAsync("Choose folder", folder.PathOf("photos"));
        ILocator estimate = open.Page.Locator("#estimate");
        await open.Field("Iterations").FillAsync("2,5k");
        await open.Button("Send").ClickAsync();
        await Expect(estimate).ToContainTextAsync("write 2.5k");
        await open.Field("Iterations").FillAsync("2.5k");
        await Expect(estimate).ToContainTextAsync("600 jobs of 2,500 iterations will take ");
        await open.Button("Send").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("photos");
        await Expect(open.BatchCount).ToHaveTextAsync("500 of 600 completed");

        await open.Page.ReloadAsync();
        await Expect(open.Page.GetByText("Batch photos is incomplete")).ToBeVisibleAsync();
        await Expect(open.Page.GetByText("100 not sent")).ToBeVisibleAsync();
        await open.AuditAsync();

        // A later run to another batch does not change where the button sends the folder.
        await open.Page.EvaluateAsync("""
            () => {
              const key = Object.keys(localStorage).find(name => name.startsWith("jobnode-runs"));
              const later = { source: "photos", fields: { iterations: "7", batch: "later" }, replaces: false };
              localStorage[key] = JSON.stringify([later, ...JSON.parse(localStorage[key])]);
            }
            """);
        await open.ChooseAsync("Choose folder again", folder.PathOf("photos"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 500: 100 new jobs.");
        await Expect(open.BatchCount).ToHaveTextAsync("600 of 600 completed");

        Assert.Equal(string.Concat(names.Select(name => $"{SumOf(name)}  {name}\n")), await open.DownloadAsync("Download sums"));
        await Expect(open.Toast).ToHaveTextAsync("Saved 600 jobs.");
        Assert.Equal(
            "jobnode verify --check photos-sha512-2500-iterations.txt --iterations 2500", await open.CopyAsync("Copy command"));
        await Expect(open.Page.Locator("#batch-origin")).ToContainTextAsync("2,500 iterations of SHA-512.");
        await Expect(open.Row(names[0])).ToContainTextAsync(SumOf(names[0]));
        open.AssertNoErrors();

        string SumOf(string name)
        {
            byte[] data = File.ReadAllBytes(folder.PathOf(name));
            for (int i = 0; i < 2500; i++)
            {
                data = SHA512.HashData(data);
            }

            return Convert.ToHexStringLower(data);
        }
    }

    [Fact]
    public async Task A_dropped_folder_arrives_sorted_and_as_digests_while_its_batch_has_a_sender()
    {
        string[] names = [.. Enumerable.Range(1000, 600).Select(number => $"photos/{number}"), "photos/a.b", "photos/a/b",
            "photos/\uFF21", "photos/\U0001F600"];
        using var folder = new UploadDirectory(names);
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await SendAsync(open, folder.PathOf("photos"));
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("photos: 604 files sent.");

        Assert.Equal(names, node.Jobs.Select(job => job.Name));
        Assert.All(node.Jobs, job => Assert.Equal(("photos", 1ul), (job.Batch, job.Iterations)));
        Assert.Equal((2, 604, 0), (node.Enqueues, node.Digests.Count, node.Bodies.Count));
        Assert.StartsWith("POST ?batch=photos&source=photos&files=604&lease=150s&run=", node.SenderRequests.First());
        Assert.Equal("DELETE ?batch=photos&source=photos&run=r", node.SenderRequests.Last());
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData("sha512")]
    [InlineData("sha256")]
    public async Task A_folder_sent_again_in_another_way_creates_only_the_missing_jobs_and_its_sums_check(string hash)
    {
        using var folder = new UploadDirectory("f/Icon\r", "f/two\nlines", "f/␛0A", "f/a\\b", "f/Cafe\u0301 ", "f/\u0085\t");
        File.WriteAllBytes(folder.PathOf("f/empty"), []);
        File.WriteAllBytes(folder.PathOf("f/empty too"), []);
        File.WriteAllBytes(folder.PathOf("f/large"), new byte[2_000_000]);
        await using ClusterUnderTest cluster = await StartClusterAsync();
        await using OpenPage uploading = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: WithoutWebCrypto);
        await SendAsync(uploading, folder.PathOf("f"), hash);
        await Expect(uploading.Runs).ToContainTextAsync("9 files sent.");
        await Expect(uploading.Runs).ToContainTextAsync("Files are uploaded, because the browser can hash them only");

        File.WriteAllText(folder.PathOf("f/new"), "new");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await SendAsync(open, folder.PathOf("f"), hash);
        await Expect(open.Runs).ToContainTextAsync("10 files sent. The cluster already had 9: 1 new job.");
        await Expect(open.Runs).Not.ToContainTextAsync("uploaded");
        await Expect(open.BatchCount).ToHaveTextAsync("10 of 10 completed");
        await cluster.PullAsync(0, 3);

        string sums = await open.SaveAsync("Download sums");
        await Expect(open.Toast).ToHaveTextAsync("Saved 10 jobs.");
        await RunAsync(folder, $"{hash}sum", "--check", "--strict", "--quiet", sums);
        uploading.AssertNoErrors();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_folder_supersedes_its_earlier_run_even_after_a_retry_but_a_loose_file_supersedes_nothing()
    {
        using var folder = new UploadDirectory("f/deleted", "f/edited", "f/kept", "loose");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await DropAsync("f", "loose");
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("f: 4 files sent.");

        File.Delete(folder.PathOf("f/deleted"));
        File.WriteAllText(folder.PathOf("f/edited"), "edited");
        File.WriteAllText(folder.PathOf("loose"), "another");
        await open.Page.RouteAsync(
            url => url.Contains("/senders?") && !url.Contains("lease="),
            route => route.FulfillAsync(new() { Status = 409, Body = """{"detail":"The run has ended."}""" }),
            new() { Times = 1 });
        await DropAsync("f", "loose");
        await Expect(open.Runs).ToContainTextAsync("The run has ended.");
        File.Delete(folder.PathOf("f/kept")); // its digest is known
        await open.Button("Try again").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("2 jobs are superseded");
        await Expect(open.Names).ToHaveTextAsync(["loose", "loose", "f/edited", "f/kept"]);
        await open.AuditAsync();

        await open.Button("Cancel superseded jobs").ClickAsync();
        await open.Button("Cancel 2 jobs").ClickAsync();
        await open.Tab("Superseded 2").ClickAsync();
        await Expect(open.Names).ToHaveTextAsync(["f/deleted", "f/edited"]);
        await Expect(open.Page.Locator("#batch-detail")).ToContainTextAsync("4 pending");

        File.WriteAllText(folder.PathOf("other"), "other");
        await open.DropAsync([folder.PathOf("other")]);
        await open.Page.Locator("#batch").FillAsync("f");
        await open.Page.Locator("#replace").CheckAsync();
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("This replaces all that you had in the batch: 4 jobs are superseded");
        await Expect(open.Names).ToHaveTextAsync(["other"]);
        open.AssertNoErrors();

        async Task DropAsync(params string[] names)
        {
            await open.DropAsync([.. names.Select(folder.PathOf)]);
            await open.Button("Send").ClickAsync();
        }
    }

    [Fact]
    public async Task Loose_files_have_a_sender_without_a_run()
    {
        using var folder = new UploadDirectory("1", "2");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.DropAsync([folder.PathOf("1"), folder.PathOf("2")]);
        await open.Page.Locator("#batch").FillAsync("b");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync("2 files sent.");
        Assert.Matches(@"^POST \?batch=b&source=[^&]+&files=2&lease=150s$", node.SenderRequests.First());
        Assert.Matches(@"^DELETE \?batch=b&source=[^&]+$", node.SenderRequests.Last());
    }

    [Fact]
    public async Task The_page_follows_the_client_that_owns_its_run()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Page.RouteAsync(
            url => url.Contains("&machine="),
            route => route.FulfillAsync(new() { Body = """{"client":"before","warning":"this machine has moved."}""" }));
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("This machine has moved.");
        await Expect(open.Page).ToHaveURLAsync($"{node.Url}/#all?batch=f&client=before");
    }

    [Fact]
    public async Task Long_names_are_shortened_as_the_CLI_does_and_stay_distinct()
    {
        string tail = $"{new string('é', 100)}/{new string('\t', 20)}x";
        string[] paths = [$"f/a/{tail}", $"f/b/{tail}"];
        using var folder = new UploadDirectory(paths);
        Array.ForEach(paths, path => File.WriteAllText(folder.PathOf(path), "the same"));
        await using ClusterUnderTest cluster = await StartClusterAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("2 names had more than 255 bytes");
        await Expect(open.BatchCount).ToHaveTextAsync("2 of 2 completed");
        string expected = StoredName.Shorten(StoredName.Escape(Encoding.UTF8.GetBytes(paths[0])));
        Assert.Equal([expected, expected], (await cluster.PullAsync(0, 2)).Select(job => job.Name));
    }

    [Fact]
    public async Task The_sample_typed_text_and_Send_again_create_new_jobs()
    {
        using var folder = new UploadDirectory("a.txt");
        await using ClusterUnderTest cluster = await StartClusterAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Button("Try a sample job").ClickAsync();
        await open.Field("Iterations").FillAsync("9");
        await open.Button("Send").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("“Hello, jobnode”");
        await Expect(open.Button("Copy result")).ToBeVisibleAsync();
        await Expect(open.Button("Show proof")).ToHaveCountAsync(0);
        foreach (int count in (int[])[1, 2])
        {
            await open.Button("New job").ClickAsync();
            await open.Field("or text").FillAsync("two\nlines");
            await open.Button("Send").ClickAsync();
            await Expect(open.Work("Text typed at")).ToHaveCountAsync(count);
        }

        Assert.DoesNotContain("lines", await cluster.Http.GetStringAsync(cluster.Api(0, "/jobs")));
        await SendAsync(open, folder.PathOf("a.txt"));
        await open.Link("a.txt").ClickAsync();
        await open.Button("Send again").ClickAsync();
        await open.ChooseAsync("Choose files", folder.PathOf("a.txt"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Work("a.txt")).ToHaveCountAsync(2);
        await SendAsync(open, folder.PathOf("a.txt"));
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 0 new jobs.");
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData(null, 10)]
    [InlineData(WithoutWebCrypto, 10)]
    [InlineData(WithoutWebCrypto, 2_000_000)]
    public async Task A_deleted_file_is_named_and_leaves_the_batch_incomplete_until_the_folder_is_sent_again(
        string? script, int size)
    {
        using var folder = new UploadDirectory("photos/1.png", "photos/3.png");
        File.WriteAllBytes(folder.PathOf("photos/2.png"), new byte[size]);
        await using ClusterUnderTest cluster = await StartClusterAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: script);
        await open.DropAsync(folder.PathOf("photos"));
        await Expect(open.Dialog).ToContainTextAsync("3 files");
        await open.Field("Iterations").FillAsync("1");
        File.Delete(folder.PathOf("photos/2.png"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("2 of 3 files sent.");
        await Expect(open.Page.GetByText("photos/2.png: cannot be read")).ToBeVisibleAsync();
        await Expect(open.Button("Try again")).ToHaveCountAsync(0);
        await open.Link("My work").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("1 batch is incomplete.");
        await Expect(open.Page.Locator("#own-incomplete")).ToContainTextAsync("stopped sending photos (3 files)");

        await SendAsync(open, folder.PathOf("photos"));
        await Expect(open.Runs).ToContainTextAsync(["2 files sent. The cluster already had 2"]);
        await Expect(open.BatchCount).ToHaveTextAsync("2 of 2 completed");
        await Expect(open.Runs).ToHaveCountAsync(1);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Names_that_the_browser_cannot_decode_are_reported()
    {
        using var folder = new UploadDirectory("f/plain");
        await RunAsync(folder, "sh", "-c", @"mkdir ""$(printf 'f/caf\351')""");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("f/: has a name in it that the browser cannot decode");
        Assert.Equal("f/plain", Assert.Single(node.Jobs).Name);
        Assert.Equal("PUT ?batch=f&source=f&run=r&lease=0", node.SenderRequests.Last());

        // .NET cannot spell the name either.
        await RunAsync(folder, "rm", "-r", "f");
    }

    [Fact]
    public async Task After_a_response_that_ends_early_only_the_rest_is_sent_but_another_attempt_sends_all()
    {
        using var folder = new UploadDirectory("f/1", "f/2", "f/3");
        await using FakeCluster node = await FakeCluster.StartAsync();
        int attempts = 0;
        node.Refuse = name => name != "f/2" ? null : ++attempts switch
        {
            1 => new("/problems/no-quorum", "No quorum", 503, "There is no quorum.", "a"),
            2 => new("/problems/forbidden", "Not allowed", 403, "This is not allowed.", "a"),
            _ => null,
        };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("Stopped: 1 of 3 files sent.");
        await Expect(open.Runs).ToContainTextAsync("This is not allowed.");
        Assert.Equal("PUT ?batch=f&source=f&run=r&lease=0", node.SenderRequests.Last());

        await open.Button("Try again").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("f: 3 files sent.");
        Assert.Equal(["f/1", "f/1", "f/2", "f/3"], node.Jobs.Select(job => job.Name));
        Assert.Equal("DELETE ?batch=f&source=f&run=r", node.SenderRequests.Last());
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_slow_upload_holds_back_no_other_file_and_its_end_is_reported_to_the_batch(bool isLeaving)
    {
        using var folder = new UploadDirectory("f/text");
        File.WriteAllBytes(folder.PathOf("f/film.mp4"), new byte[20_000_000]);
        await using FakeCluster node = await FakeCluster.StartAsync();
        var mayRead = new TaskCompletionSource();
        node.BeforeEnqueue = () => mayRead.Task;
        await using OpenPage open = await Browser.OpenAsync(node.Url, script: LittleMemory);
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("1 of 2 files");
        await Expect(open.Runs).ToContainTextAsync("MB of 20 MB · ");
        await Expect(open.Runs).ToContainTextAsync("Files that do not fit in the browser's memory are uploaded.");

        var questions = new List<string>();
        open.Page.Dialog += async (_, dialog) =>
        {
            questions.Add(dialog.Type);
            await dialog.AcceptAsync();
        };
        await (isLeaving ? open.Page.ReloadAsync() : open.Button("Stop sending f").ClickAsync());
        await Wait.UntilAsync(
            () => node.SenderRequests.Contains("PUT ?batch=f&source=f&run=r&lease=0"), "the sender has stopped");
        Assert.Equal(isLeaving ? ["beforeunload"] : [], questions);
        Assert.DoesNotContain("DELETE ?batch=f&source=f&run=r", node.SenderRequests);
        mayRead.SetResult();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_long_run_renews_its_lease()
    {
        using var folder = new UploadDirectory("f/text");
        File.WriteAllBytes(folder.PathOf("f/film.mp4"), new byte[9_000_000]);
        await using FakeCluster node = await FakeCluster.StartAsync();
        var mayRead = new TaskCompletionSource();
        node.BeforeEnqueue = () => mayRead.Task;
        await using OpenPage open = await Browser.OpenAsync(node.Url, script: LittleMemory);
        await open.Page.Clock.InstallAsync();
        await SendAsync(open, folder.PathOf("f"));
        await Expect(open.Runs).ToContainTextAsync("1 of 2 files");
        await open.Page.Clock.FastForwardAsync("01:00");
        await Wait.UntilAsync(
            () => node.SenderRequests.Contains("PUT ?batch=f&source=f&run=r&lease=150s"), "a heartbeat has arrived");
        mayRead.SetResult();
        await Expect(open.Runs).ToContainTextAsync("2 files sent.");
    }

    private static async Task<ClusterUnderTest> StartClusterAsync()
    {
        var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartIdleAsync();
        return cluster;
    }

    private static async Task RunAsync(UploadDirectory folder, string program, params string[] arguments)
    {
        Subprocess run = await Subprocess.TryAsync(program, arguments, folder.Root);
        Assert.True(run.Code == 0, run.Output + run.Errors);
    }

    private static async Task SendAsync(OpenPage open, string path, string hash = "sha512")
    {
        await open.DropAsync(path);
        await open.Dialog.GetByLabel("Iterations").FillAsync("1");
        await open.Dialog.GetByLabel("Function").SelectOptionAsync(hash);
        await open.Button("Send").ClickAsync();
    }
}
