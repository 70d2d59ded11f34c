using JobNode.Api;
using JobNode.Tests.Api.Sending;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>What the form for new jobs offers and says when a folder has been sent before.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardEarlierRunTests
{
    private const string Switched = "The form took settings from the earlier run in batch";
    private const string Lookup = "dashboard/runs";
    private const string Looking = "Looking for an earlier run …";

    [Fact]
    public async Task A_folder_is_not_offered_the_batch_of_another_with_its_name_but_a_typed_batch_brings_its_settings()
    {
        using var folder = new UploadDirectory("a/scans/1", "b/scans/2");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        (string, string, string)[] runs = [("a", "scans", "5"), ("b", "bob", "6")];
        foreach ((string path, string batch, string count) in runs)
        {
            await open.DropAsync(folder.PathOf($"{path}/scans"));
            await open.Page.Locator("#batch").FillAsync(batch);
            await open.Field("Iterations").FillAsync(count);
            await open.Button("Send").ClickAsync();
            await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("scans: 1 file sent.");
            await open.Page.ReloadAsync();
        }

        await open.DropAsync(folder.PathOf("a/scans"));
        await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("scans");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("5");
        await open.Page.Locator("#batch").FillAsync("bob");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("6");
        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("replaces an earlier one with the same name");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_folder_is_offered_its_earlier_settings_and_any_others_get_a_warning()
    {
        using var folder = new UploadDirectory("f/edited", "f/kept");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("1M");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("f: 2 files sent.");

        await open.Page.ReloadAsync();
        File.WriteAllText(folder.PathOf("f/edited"), "edited");
        await open.DropAsync(folder.PathOf("f"));
        await Expect(open.Field("Iterations")).ToHaveValueAsync("1000000");
        ILocator note = open.Page.Locator("#earlier-run");
        (string Field, string Other, string Same)[] changes =
            [("#iterations", "5", "1e6"), ("#priority", "1", "0"), ("#batch", "g", "f")];
        foreach ((string field, string other, string same) in changes)
        {
            await open.Page.Locator(field).FillAsync(other);
            await Expect(note).ToContainTextAsync("both sets of jobs will stay");
            await open.Page.Locator(field).FillAsync(same);
            await Expect(note).ToContainTextAsync("unchanged files keep their jobs, unless those were cancelled or have expired");
        }

        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 1 new job.");
        await Expect(open.Names).ToHaveTextAsync(["f/edited", "f/kept"]);

        await open.Button("New job").ClickAsync();
        await open.Field("Iterations").FillAsync("7");
        await open.ChooseAsync("Choose folder", folder.PathOf("f"));
        await Expect(note).ToContainTextAsync("had other settings (iterations 1000000, SHA-512, priority 0, no proof)");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await open.AuditAsync();
        await open.Page.Locator("#replace").CheckAsync();
        await Expect(note).ToBeHiddenAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Another_nodes_page_offers_the_settings_that_the_folder_has_in_its_batch()
    {
        using var folder = new UploadDirectory("f/edited", "f/kept", "of/1");
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "f", "9007199254740993");
        await SendToBatchAsync(cluster, folder, "of", "7");
        File.WriteAllText(folder.PathOf("f/edited"), "edited");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(1, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");

        await open.DropAsync(folder.PathOf("f"));
        await open.Page.Locator("#batch").FillAsync("mine");

        await Expect(open.Field("Iterations")).ToHaveValueAsync("9007199254740993");
        await Expect(note).ToContainTextAsync("unchanged files keep their jobs");
        await open.Page.Locator("#priority").FillAsync("1");
        await Expect(note).ToContainTextAsync("had other settings (iterations 9007199254740993, SHA-512, priority 0, no proof)");
        await open.Page.Locator("#priority").FillAsync("0");
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 1 new job.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Another_browser_offers_the_priority_that_the_folder_was_sent_with()
    {
        using var folder = new UploadDirectory("mine/edited", "mine/kept");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", "7");
        await cluster.RequestAsync(HttpMethod.Post, 0, "/jobs/priority?batch=mine&priority=5", ApiJson.Default.ChangedJobs);
        File.WriteAllText(folder.PathOf("mine/edited"), "edited");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");

        await open.DropAsync(folder.PathOf("mine"));
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await open.Button("Send").ClickAsync();

        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 1 new job.");
        await Expect(open.Names).ToHaveTextAsync(["mine/edited", "mine/kept"]);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_run_of_another_source_gets_a_warning_even_with_the_settings_that_the_browser_remembers()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.DropAsync(folder.PathOf("mine"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
        await EarlierRunTests.SendAsync(cluster, "/data/mine", "mine/1", "iterations=1000", replaces: true);

        await open.DropAsync(folder.PathOf("mine"));

        await Expect(open.Page.Locator("#earlier-run.wait")).ToContainTextAsync("so it stays, and files may be listed twice");
        await open.Page.Locator("#replace").CheckAsync();
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("1 job is superseded");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_run_whose_names_lack_the_folder_is_said_to_stay_and_does_not_change_the_settings()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await EarlierRunTests.SendAsync(cluster, "/data/mine", "./1", "iterations=7");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");

        await open.DropAsync(folder.PathOf("mine"));

        await Expect(note).ToContainTextAsync("Your other jobs in this batch stay.");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("1000");
        await open.Page.Locator("#batch").FillAsync("empty");
        await Expect(note).Not.ToContainTextAsync("other jobs");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_same_count_in_other_notation_is_no_change_of_settings()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("1M");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");

        await open.DropAsync(folder.PathOf("f"));

        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("unchanged files keep their jobs");
        Assert.DoesNotContain(Switched, await open.Page.Locator("#earlier-run").InnerTextAsync());
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_cancelled_run_brings_no_warning_unless_it_belongs_to_a_former_address()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("mine"));
        await open.Field("Iterations").FillAsync("1e12");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
        await cluster.RequestAsync(HttpMethod.Delete, 0, "/batches/mine", ApiJson.Default.Done);

        await open.DropAsync(folder.PathOf("mine"));
        await open.Field("Iterations").FillAsync("1M");
        await Expect(open.Page.Locator("#estimate")).ToContainTextAsync("1 job of");
        await Expect(note).ToContainTextAsync("The batch no longer lists the earlier run.");

        await open.Page.RouteAsync(
            "**/caller", route => route.FulfillAsync(new() { Body = """{"name":"10.0.0.9","may":["enqueue","cancel"]}""" }));
        await open.Page.ReloadAsync();
        await open.Page.RunAndWaitForRequestFinishedAsync(
            () => open.DropAsync(folder.PathOf("mine")), new() { Predicate = request => request.Url.Contains(Lookup) });
        await open.Field("Iterations").FillAsync("1M");
        await Expect(note).ToContainTextAsync("both sets of jobs will stay");
    }

    [Fact]
    public async Task The_next_folder_inherits_what_the_user_has_typed_but_not_what_the_form_has_offered()
    {
        using var folder = new UploadDirectory("f/1", "g/1", "h/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        (string Folder, string Offered, string? Typed)[] runs =
            [("f", "1000", "5"), ("g", "5", "6k"), ("f", "5", null), ("h", "6k", null), ("f", "5", "7")];
        foreach ((string name, string offered, string? typed) in runs)
        {
            await open.Page.RunAndWaitForRequestFinishedAsync(
                () => open.DropAsync(folder.PathOf(name)), new() { Predicate = request => request.Url.Contains(Lookup) });
            await Expect(open.Page.Locator("#batch")).ToHaveValueAsync(name);
            await Expect(open.Field("Iterations")).ToHaveValueAsync(offered);
            if (typed is not null)
            {
                await open.Field("Iterations").FillAsync(typed);
            }

            await open.Button("Send").ClickAsync();
            await Expect(open.Page.Locator("#announcer")).ToContainTextAsync($"{name}: 1 file sent.");
        }

        await open.Button("New job").ClickAsync();
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await Expect(open.Page.Locator("#batch")).ToBeEmptyAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Once_replace_is_ticked_the_form_keeps_its_settings_and_says_if_they_are_an_earlier_runs()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "f", "7");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("f"));
        await open.Page.Locator("#batch").FillAsync("mine");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await open.Page.Locator("#replace").CheckAsync();
        await Expect(note).ToHaveTextAsync($"{Switched} mine.");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await open.Button("Close").ClickAsync();

        await open.DropAsync(folder.PathOf("f"));
        await open.Page.Locator("#replace").CheckAsync();
        await open.Page.RunAndWaitForRequestFinishedAsync(
            () => open.Page.Locator("#batch").FillAsync("mine"),
            new() { Predicate = request => request.Url.Contains($"{Lookup}?batch=mine") });
        await Expect(note).ToBeHiddenAsync();
        await open.Button("Send").ClickAsync();

        await Expect(open.Runs).ToContainTextAsync("1 job is superseded");
        Assert.Equal(1000ul, (await DashboardFormTests.ListAsync(cluster))[^1].Iterations);
        open.AssertNoErrors();
    }

    [Fact]
    public async Task With_replace_ticked_a_folder_brings_no_settings_and_those_of_another_batch_are_named()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("5");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
        await open.Page.ReloadAsync();

        await open.Button("New job").ClickAsync();
        await open.Page.Locator("#replace").CheckAsync();
        await open.ChooseAsync("Choose folder", folder.PathOf("f"));
        await Expect(open.Dialog).ToContainTextAsync("f: 1 file");
        Assert.Equal(("1000", ""), (await open.Field("Iterations").InputValueAsync(), await note.TextContentAsync()));
        await open.Button("Close").ClickAsync();

        await open.DropAsync(folder.PathOf("f"));
        await Expect(open.Field("Iterations")).ToHaveValueAsync("5");
        await open.Page.Locator("#replace").CheckAsync();
        await open.Page.Locator("#batch").FillAsync("final");
        await Expect(note).ToHaveTextAsync($"{Switched} f.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task With_replace_ticked_an_interrupted_run_still_brings_its_settings()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url, script: Browser.StallUploads);
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("5");
        await open.Button("Send").ClickAsync();
        await open.Button("Stop sending f").ClickAsync();
        await open.Page.ReloadAsync();

        await open.Button("New job").ClickAsync();
        await open.Page.Locator("#replace").CheckAsync();
        await open.ChooseAsync("Choose folder", folder.PathOf("f"));

        await Expect(open.Field("Iterations")).ToHaveValueAsync("5");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_samples_count_is_not_said_to_be_an_earlier_runs()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Page.Locator("#sample").ClickAsync();

        IFileChooser chooser = await open.Page.RunAndWaitForFileChooserAsync(
            () => open.Dialog.GetByRole(AriaRole.Button, new() { Name = "Choose folder" }).ClickAsync());
        await chooser.SetFilesAsync(folder.PathOf("f"));

        await Expect(open.Dialog).ToContainTextAsync("f: 1 file");
        Assert.DoesNotContain("took settings", await open.Page.Locator("#earlier-run").TextContentAsync());
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_leader_that_cannot_report_earlier_runs_is_named_as_the_cause()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.Page.RouteAsync(url => url.Contains(Lookup), route => route.FulfillAsync(new() { Status = 404 }));

        await open.DropAsync(folder.PathOf("f"));

        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("other settings. The leader is too old.");
    }

    [Fact]
    public async Task Send_shows_the_settings_of_an_earlier_run_that_the_cluster_reports_only_after_the_click()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", "1M");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        Task<IRoute> search = await open.HoldNextAsync(Lookup);
        await open.DropAsync(folder.PathOf("mine"));
        await open.Field("Iterations").FillAsync("5");
        await Expect(open.Page.Locator("#estimate")).ToContainTextAsync("of 5 iterations");

        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#earlier-run")).ToHaveTextAsync(Looking);
        await (await search).ContinueAsync();

        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("had other settings (iterations 1000000");
        await open.Field("Iterations").FillAsync("1M");
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 0 new jobs.");
        Assert.Equal(1_000_000ul, Assert.Single(await DashboardFormTests.ListAsync(cluster)).Iterations);
        open.AssertNoErrors();
    }

    [Theory]
    [InlineData("1000", false)]
    [InlineData("7", true)]
    public async Task Settings_that_arrive_after_the_click_hold_the_folder_back_only_if_they_change_the_form(
        string iterations, bool isHeldBack)
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", iterations);
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        Task<IRoute> search = await open.HoldNextAsync(Lookup);
        await open.DropAsync(folder.PathOf("mine"));

        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#earlier-run")).ToHaveTextAsync(Looking);
        await (await search).ContinueAsync();

        if (isHeldBack)
        {
            await Expect(open.Page.Locator("#send-error")).ToContainTextAsync("Not sent yet.");
            await Expect(open.Page.Locator("#estimate")).ToContainTextAsync($"of {iterations} iterations");
            await open.Button("Send").ClickAsync();
        }

        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 0 new jobs.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task If_the_cluster_cannot_report_an_earlier_run_the_form_says_so_before_it_sends()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.Page.RouteAsync(url => url.Contains(Lookup), route => route.AbortAsync());
        Task<IRoute> search = await open.HoldNextAsync(Lookup);
        await open.DropAsync(folder.PathOf("f"));

        await open.Button("Send").ClickAsync();
        await Expect(note).ToHaveTextAsync(Looking);
        await (await search).AbortAsync();

        await Expect(note).ToHaveTextAsync("The batch may have an earlier run with other settings. The node is unreachable.");
        await Expect(open.Page.Locator("#send-error")).ToContainTextAsync("Not sent yet.");
        await open.Field("Iterations").FillAsync("5");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync("1 file sent.");
        Assert.Equal(5ul, Assert.Single(await DashboardFormTests.ListAsync(cluster)).Iterations);
    }

    [Fact]
    public async Task The_form_asks_for_the_earlier_run_until_the_cluster_answers()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", "7");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.Page.RouteAsync(url => url.Contains(Lookup), route => route.AbortAsync(), new() { Times = 1 });

        await open.DropAsync(folder.PathOf("mine"));

        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("With these settings of the earlier run");
    }

    [Fact]
    public async Task The_remembered_settings_stand_as_long_as_their_jobs_are_listed_whatever_their_priority_is_now()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.DropAsync(folder.PathOf("mine"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
        await cluster.RequestAsync(HttpMethod.Post, 0, "/jobs/priority?batch=mine&priority=5", ApiJson.Default.ChangedJobs);
        Assert.Equal(5, Assert.Single(await DashboardFormTests.ListAsync(cluster)).Priority);
        await using OpenPage other = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await other.DropAsync(folder.PathOf("mine"));
        await other.Field("Iterations").FillAsync("7");
        await Expect(other.Page.Locator("#earlier-run")).ToContainTextAsync("had other settings");
        await Expect(other.Page.Locator("#estimate")).ToContainTextAsync("of 7 iterations");
        await other.Button("Send").ClickAsync();
        await Expect(other.Page.Locator("#announcer")).ToContainTextAsync(" sent.");

        await open.DropAsync(folder.PathOf("mine"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 0 new jobs.");
        await Expect(open.Runs).Not.ToContainTextAsync("superseded");

        await other.DropAsync(folder.PathOf("mine"));
        await other.Page.Locator("#replace").CheckAsync();
        await other.Button("Send").ClickAsync();
        await Expect(other.Runs).ToContainTextAsync("1 job is superseded");
        await open.DropAsync(folder.PathOf("mine"));
        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task After_a_sign_in_the_form_says_that_the_jobs_sent_without_a_token_will_stay()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Caller = ("127.0.0.1", ["enqueue", "pull"]);
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Page.Locator("body.anonymous")).ToBeAttachedAsync();
        await open.DropAsync(folder.PathOf("f"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");

        // The fake node accepts either a token or none, but this one must accept both.
        string status = await open.Page.EvaluateAsync<string>("async () => (await fetch('status')).text()");
        node.Caller = ("ana", ["enqueue", "cancel", "pull"]);
        node.Jobs.Clear();
        await open.Page.RouteAsync("**/status", route => route.FulfillAsync(new() { Body = status }));
        await open.Page.Locator("#sign-in").ClickAsync();
        await open.Field("Invitation or token").FillAsync("the-token-of-ana");
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("ana");
        await open.DropAsync(folder.PathOf("f"));

        await Expect(open.Page.Locator("#earlier-run"))
            .ToHaveTextAsync("The earlier run was sent without a token. If it is still listed, both sets of jobs will stay.");
    }

    [Fact]
    public async Task Of_several_folders_any_one_may_have_the_earlier_settings()
    {
        using var folder = new UploadDirectory("mine/1", "new/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", "7");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");

        await open.DropAsync(folder.PathOf("new"), folder.PathOf("mine"));
        await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("new");
        await open.Page.Locator("#batch").FillAsync("mine");

        await Expect(open.Field("Iterations")).ToHaveValueAsync("7");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_folder_keeps_its_settings_whether_it_is_sent_alone_or_with_others()
    {
        using var folder = new UploadDirectory("f/1", "g/1", "h/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("5");
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToHaveTextAsync("f: 1 file sent.");
        await open.Page.ReloadAsync();

        await open.DropAsync(folder.PathOf("f"), folder.PathOf("g"));
        await Expect(note).ToContainTextAsync("or have expired. That run had other folders");
        await open.Button("Send").ClickAsync();
        await Expect(open.Runs).ToContainTextAsync("The cluster already had 1: 1 new job.");
        await open.Page.ReloadAsync();

        await open.DropAsync(folder.PathOf("h"), folder.PathOf("g"));
        await Expect(open.Field("Iterations")).ToHaveValueAsync("5");
        await Expect(note).ToHaveTextAsync($"{Switched} f. The earlier run went to batch f, so both sets of jobs will stay.");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Choose_folder_again_offers_the_interrupted_run_whatever_was_typed_since_and_recalls_its_replace()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: Browser.StallUploads);
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("5");
        await open.Page.Locator("#replace").CheckAsync();
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#batch-card")).ToContainTextAsync("is sending f");
        await open.Button("Stop sending f").ClickAsync();
        await open.Button("New job").ClickAsync();
        await open.Field("Iterations").FillAsync("9");
        await open.Page.Locator("#batch").FillAsync("typo");
        await open.Button("Close").ClickAsync();

        await open.ChooseAsync("Choose folder again", folder.PathOf("f"));

        await Expect(open.Page.Locator("#earlier-run")).ToContainTextAsync("Tick it again, or the older jobs will stay.");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("5");
        await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("f");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task An_interrupted_run_does_not_hide_a_complete_one_with_other_settings()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await SendToBatchAsync(cluster, folder, "mine", "100");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: Browser.StallUploads);
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("mine"));
        await open.Field("Iterations").FillAsync("10");
        await Expect(note).ToContainTextAsync("had other settings");
        await open.Button("Send").ClickAsync();
        await open.Button("Stop sending mine").ClickAsync();
        Task<IRoute> search = await open.HoldNextAsync(Lookup);

        await open.DropAsync(folder.PathOf("mine"));
        await open.Button("Send").ClickAsync();
        await Expect(note).ToContainTextAsync(Looking);
        await (await search).ContinueAsync();

        await Expect(open.Page.Locator("#send-error")).ToContainTextAsync("Not sent yet.");
        await Expect(note).ToContainTextAsync("also lists a run with other settings (iterations 100,");
        await Expect(open.Field("Iterations")).ToHaveValueAsync("10");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_latest_run_in_a_batch_does_not_hide_an_older_one_with_other_settings()
    {
        using var folder = new UploadDirectory("mine/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await EarlierRunTests.SendAsync(cluster, "mine", "mine/1", "iterations=100");
        await EarlierRunTests.SendAsync(cluster, "mine", "mine/1", "iterations=10");
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");

        await open.DropAsync(folder.PathOf("mine"));

        await Expect(open.Field("Iterations")).ToHaveValueAsync("10");
        ILocator note = open.Page.Locator("#earlier-run");
        await Expect(note).ToContainTextAsync("also lists a run with other settings (iterations 100,");
        await Expect(note).ToContainTextAsync("a folder replaces an earlier one with the same name and settings");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task A_count_that_was_sent_as_typed_during_an_outage_is_the_same_as_its_digits()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}", script: Browser.StallUploads);
        ILocator note = open.Page.Locator("#earlier-run");
        await open.Page.RouteAsync(url => url.Contains("dashboard/estimate"), route => route.AbortAsync());
        await open.DropAsync(folder.PathOf("f"));
        await open.Field("Iterations").FillAsync("2k");
        await open.Button("Send").ClickAsync();
        await open.Button("Stop sending f").ClickAsync();
        await open.Page.UnrouteAllAsync();

        await open.DropAsync(folder.PathOf("f"));

        await Expect(open.Page.Locator("#estimate")).ToContainTextAsync("of 2,000 iterations");
        await Expect(note).ToContainTextAsync("With these settings of the interrupted run");
    }

    [Fact]
    public async Task A_failed_lookup_does_not_hide_the_other_settings_of_a_remembered_run()
    {
        using var folder = new UploadDirectory("f/1");
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartIdleAsync();
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("f"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
        await open.Page.RouteAsync(url => url.Contains(Lookup), route => route.AbortAsync());
        await open.DropAsync(folder.PathOf("f"));
        await Expect(note).ToContainTextAsync("The node is unreachable.");

        await open.Field("Iterations").FillAsync("5");

        await Expect(note).ToContainTextAsync("had other settings (iterations 1000,");
    }

    [Fact]
    public async Task After_a_cluster_gets_its_first_token_the_form_says_that_the_jobs_sent_without_one_will_stay()
    {
        using var folder = new UploadDirectory("f/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await open.DropAsync(folder.PathOf("f"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");

        node.Authorization = "Bearer the-token-of-ana";
        node.Caller = ("ana", ["enqueue", "cancel", "pull"]);
        node.Jobs.Clear();
        await open.Page.ReloadAsync();
        await open.Field("Invitation or token").FillAsync("the-token-of-ana");
        await open.Page.Keyboard.PressAsync("Enter");
        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("ana");
        await open.DropAsync(folder.PathOf("f"));

        await Expect(open.Page.Locator("#earlier-run"))
            .ToHaveTextAsync("The earlier run was sent without a token. If it is still listed, both sets of jobs will stay.");
    }

    [Fact]
    public async Task One_of_the_folders_of_an_interrupted_run_is_not_said_to_finish_it()
    {
        using var folder = new UploadDirectory("f/1", "g/1");
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await Browser.OpenAsync(node.Url, script: Browser.StallUploads);
        ILocator note = open.Page.Locator("#earlier-run");
        await open.DropAsync(folder.PathOf("f"), folder.PathOf("g"));
        await open.Page.Locator("#replace").CheckAsync();
        await open.Button("Send").ClickAsync();
        await open.Runs.GetByRole(AriaRole.Button, new() { Name = "Stop sending" }).ClickAsync();

        await open.DropAsync(folder.PathOf("g"));
        await Expect(note).ToContainTextAsync("This will not finish the interrupted run");
        await open.Button("Close").ClickAsync();
        await open.DropAsync(folder.PathOf("f"), folder.PathOf("g"));
        await Expect(note).ToContainTextAsync("Tick it again");
        open.AssertNoErrors();
    }

    /// <summary>Sends a folder to the batch "mine", from a new browser at the first node.</summary>
    private static async Task SendToBatchAsync(ClusterUnderTest cluster, UploadDirectory folder, string name, string iterations)
    {
        await using OpenPage open = await Browser.OpenAsync($"{cluster.Api(0, "/")}");
        await open.DropAsync(folder.PathOf(name));
        await open.Page.Locator("#batch").FillAsync("mine");
        await open.Field("Iterations").FillAsync(iterations);
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#announcer")).ToContainTextAsync(" sent.");
    }
}
