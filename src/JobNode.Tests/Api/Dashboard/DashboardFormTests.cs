using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>What the form for new jobs offers, keeps and says before it sends.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardFormTests
{
    [Fact]
    public async Task A_count_above_2_to_the_53_is_shown_sorted_and_sent_again_exactly()
    {
        const ulong Count = 9_007_199_254_740_993;
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        string id = await cluster.EnqueueAsync(0, Count);
        string smaller = await cluster.EnqueueAsync(0, Count - 1);
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}#active?sort=iterations");
        await Expect(open.Names).ToHaveTextAsync([smaller[^12..], id[^12..]]);
        await open.Link(id).ClickAsync();
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync(" of 9,007,199,254,740,993");

        await open.Button("Send again").ClickAsync();
        await open.Field("or text").FillAsync("x");
        await open.Button("Send").ClickAsync();

        await Expect(open.Work("Text typed at")).ToBeVisibleAsync();
        Assert.Equal([Count, Count - 1, Count], (await ListAsync(cluster)).Select(job => job.Iterations));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Send_again_keeps_the_proof_and_asks_for_what_the_job_was_made_of()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Button("New job").ClickAsync();
        await open.Field("or text").FillAsync("seed");
        await open.Page.Locator("#proof").CheckAsync();
        await open.Button("Send").ClickAsync();
        await open.Work("Text typed at").Locator("a.name").ClickAsync();
        await open.Page.ReloadAsync();

        await open.Button("Send again").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("does not keep text: type it again.");
        await open.Page.Keyboard.TypeAsync("seed");
        await open.Button("Send").ClickAsync();

        await Expect(open.Work("Text typed at")).ToHaveCountAsync(2);
        Assert.Equal([true, true], (await ListAsync(cluster)).Select(job => job.Proof));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_text_that_files_take_the_place_of_is_kept_for_the_next_job()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Button("New job").ClickAsync();
        await open.Field("or text").FillAsync("seed");

        foreach (int runs in (int[])[1, 2])
        {
            await open.ChooseAsync("Choose folder", folder.PathOf("f"));
            await Expect(open.Dialog).ToContainTextAsync("Your text is not sent now");
            await open.Button("Send").ClickAsync();
            await Wait.UntilAsync(() => node.SenderRequests.Count(line => line.Contains("DELETE")) == runs, "the run has ended");
            await open.Button("New job").ClickAsync();
            await Expect(open.Field("or text")).ToHaveValueAsync("seed");
        }

        Assert.Equal(["f/1", "f/1"], node.Jobs.Select(job => job.Name));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_folder_names_the_batch_unless_a_name_was_typed_for_it()
    {
        using var folder = new UploadDirectory("f/1", "g/1", "h/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Button("New job").ClickAsync();
        await open.Page.Locator("#batch").FillAsync("mine");
        await open.ChooseAsync("Choose folder", folder.PathOf("f"));
        await Expect(open.Dialog).ToContainTextAsync("f: 1 file");
        await open.Button("Send").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("mine");

        // A drop is lost if the upload's row goes away under the pointer just then.
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("f: 1 file sent.");
        await open.DropAsync(folder.PathOf("g"));
        await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("g");
        await open.Page.Locator("#batch").FillAsync("other");
        await open.Button("Close").ClickAsync();
        await open.DropAsync(folder.PathOf("h"));
        await Expect(open.Dialog).ToContainTextAsync("h: 1 file");
        await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("h");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_sample_job_leaves_a_typed_text_in_the_form()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Button("New job").ClickAsync();
        await open.Field("or text").FillAsync("seed");
        await open.Button("Close").ClickAsync();

        await open.Page.Locator("#sample").ClickAsync();
        await open.Button("Send").ClickAsync();
        await Expect(open.Heading).ToHaveTextAsync("“Hello, jobnode”");

        await Expect(open.Page.Locator("#text")).ToHaveValueAsync("seed");
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData("x1.txt", "sa/␛09/x1.txt")]
    [InlineData("1.txt", "1.txt")]
    public async Task Send_again_gives_a_file_of_a_folder_its_old_name_and_any_other_file_its_own(string file, string name)
    {
        using var folder = new UploadDirectory(file);
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.AddJob("cancelled", 3, 0, null);
        node.Jobs[0] = node.Jobs[0] with { Name = "sa/␛09/x1.txt", Batch = "sa" };
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#job/{node.Jobs[0].Id}");

        await open.Button("Send again").ClickAsync();
        await open.ChooseAsync("Choose files", folder.PathOf(file));
        await open.Button("Send").ClickAsync();

        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync("1 file sent.");
        Assert.Equal((name, "sa"), (node.Jobs[^1].Name, node.Jobs[^1].Batch));
    }

    [Fact]
    public async Task The_form_looks_busy_until_its_text_has_a_job_and_keeps_a_refused_text_for_a_retry_with_the_same_key()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Button("New job").ClickAsync();
        await open.Page.Locator("#text").FillAsync("seed");
        Task<IRoute> held = await open.HoldNextAsync("/jobs?iterations");

        await open.Button("Send").ClickAsync();
        IRoute first = await held;
        await Expect(open.Button("Sending …")).ToBeVisibleAsync();
        await Expect(open.Page.Locator("#settings")).ToHaveAttributeAsync("inert", "");
        await first.FulfillAsync(new() { Status = 403, Body = """{"detail":"This is not allowed."}""" });

        await Expect(open.Dialog).ToContainTextAsync("This is not allowed.");
        await Expect(open.Page.Locator("#text")).ToHaveValueAsync("seed");
        IRequest second = await open.Page.RunAndWaitForRequestAsync(
            () => open.Button("Send").ClickAsync(), request => request.Method == "POST");
        Assert.Equal(first.Request.PostData, second.PostData);
        await Expect(open.Dialog).ToBeHiddenAsync();
        await Expect(open.Page.Locator("#text")).ToHaveValueAsync("");
        open.AssertNoErrors();
    }

    internal static async Task<IReadOnlyList<JobView>> ListAsync(ClusterUnderTest cluster) =>
        (await cluster.RequestAsync(HttpMethod.Get, 0, "/jobs?order=first-sent", ApiJson.Default.JobPage)).Jobs;
}
