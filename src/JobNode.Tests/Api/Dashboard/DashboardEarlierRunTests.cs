using JobNode.Tests.Api.Sending;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>What the form for new jobs lists and says when its batch has earlier runs.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardEarlierRunTests : IAsyncLifetime
{
    private const string Lookup = "dashboard/runs";
    private const string Differs = "An earlier run has other settings";
    private const string Keeps = "Unchanged files keep their jobs";

    private readonly UploadDirectory _folder = new("mine/edited", "mine/kept");
    private readonly ClusterUnderTest _cluster = new(1);
    private OpenPage _open = null!;

    private ILocator Note => _open.Page.Locator("#earlier-run");

    private ILocator Listed => _open.Page.Locator("#earlier-runs li");

    private ILocator Iterations => _open.Field("Iterations");

    public async ValueTask InitializeAsync()
    {
        await _cluster.StartIdleAsync();
        _open = await Browser.OpenAsync($"{_cluster.Api(0, "/")}");
    }

    public async ValueTask DisposeAsync()
    {
        await _open.DisposeAsync();
        await _cluster.DisposeAsync();
        _folder.Dispose();
    }

    [Fact]
    public async Task The_form_keeps_its_settings_and_warns_until_the_user_takes_those_of_the_earlier_run()
    {
        await DropAsync();
        await Iterations.FillAsync("9007199254740993");
        await _open.Page.Locator("#priority").FillAsync("3");
        await SendAsync("mine: 2 files sent.");
        Assert.DoesNotContain("jobnode-runs", await _open.Page.EvaluateAsync<string>("() => Object.keys(localStorage).join()"));
        await _open.Page.ReloadAsync();
        File.WriteAllText(_folder.PathOf("mine/edited"), "edited");

        await DropAsync();
        await Expect(Listed).ToContainTextAsync("mine: 9,007,199,254,740,993 iterations of SHA-512, priority 3, no proof");
        await Expect(Note).ToContainTextAsync(Differs);
        await Expect(Iterations).ToHaveValueAsync("1000");
        await _open.AuditAsync();
        await _open.Button("Use these settings").ClickAsync();

        await Expect(Note).ToContainTextAsync(Keeps);
        await SendAsync("The cluster already had 1: 1 new job.");
        _open.AssertNoErrors();
    }

    [Fact]
    public async Task Every_run_of_the_named_batch_is_listed_and_other_settings_warn_unless_the_folder_has_these()
    {
        await EarlierRunTests.SendAsync(_cluster, "/data/mine", "./kept", "iterations=2000");
        await DropAsync();
        await Iterations.FillAsync("2k");
        await Expect(Note).ToContainTextAsync("Another source's jobs stay");
        await EarlierRunTests.SendAsync(_cluster, "mine", "mine/kept", "iterations=7");

        await _open.Page.Locator("#batch").FillAsync("empty");
        await Expect(Listed).ToHaveCountAsync(0);
        await _open.Page.Locator("#batch").FillAsync("mine");

        await Expect(Listed).ToContainTextAsync(["mine: 7 iterations", "Another source: 2,000 iterations"]);
        await Expect(Note).ToContainTextAsync(Differs);
        await Expect(Iterations).ToHaveValueAsync("2k");
        await Iterations.FillAsync("7");
        await Expect(Note).ToContainTextAsync(Keeps);
        await _open.Page.Locator("#replace").CheckAsync();
        await Expect(Note).ToBeHiddenAsync();
        _open.AssertNoErrors();
    }

    [Fact]
    public async Task A_run_that_was_sent_while_the_form_was_open_holds_it_back_once()
    {
        await _open.Page.RunAndWaitForRequestFinishedAsync(DropAsync, new() { Predicate = each => each.Url.Contains(Lookup) });
        await EarlierRunTests.SendAsync(_cluster, "mine", "mine/kept", "iterations=7");

        await _open.Button("Send").ClickAsync();

        await Expect(_open.Page.Locator("#send-error")).ToContainTextAsync("Not sent yet.");
        await Expect(Note).ToContainTextAsync(Differs);
        Assert.Single(await DashboardFormTests.ListAsync(_cluster));
        await SendAsync("2 files sent.");
    }

    [Fact]
    public async Task Send_waits_for_the_lookup_and_if_that_fails_says_so_before_it_sends()
    {
        await FailAsync(Lookup);
        Task<IRoute> lookup = await _open.HoldNextAsync(Lookup);
        await DropAsync();

        await _open.Button("Send").ClickAsync();
        await (await lookup).AbortAsync();

        await Expect(Note).ToContainTextAsync("The batch may have a run with other settings.");
        await Expect(_open.Page.Locator("#send-error")).ToContainTextAsync("Not sent yet.");
        await SendAsync("2 files sent.");
    }

    [Fact]
    public async Task Send_does_not_wait_for_a_node_that_has_frozen_since_it_answered()
    {
        await EarlierRunTests.SendAsync(_cluster, "mine", "mine/kept", "iterations=1000");
        await DropAsync();
        await Expect(Note).ToContainTextAsync(Keeps);
        await _open.Page.RouteAsync(url => url.Contains(Lookup), _ => { });

        await SendAsync("2 files sent.");
    }

    [Fact]
    public async Task A_dismissed_run_that_has_reached_no_node_is_forgotten()
    {
        await FailAsync("/senders");
        await DropAsync();
        await _open.Button("Send").ClickAsync();
        await _open.Button("Stop sending mine").ClickAsync();

        await _open.Button("Dismiss: mine").ClickAsync();

        Assert.DoesNotContain("jobnode-runs", await _open.Page.EvaluateAsync<string>("() => Object.keys(localStorage).join()"));
    }

    [Fact]
    public async Task The_form_asks_until_the_cluster_answers()
    {
        await EarlierRunTests.SendAsync(_cluster, "mine", "mine/kept", "iterations=7");
        await _open.Page.RouteAsync(url => url.Contains(Lookup), route => route.AbortAsync(), new() { Times = 1 });

        await DropAsync();

        await Expect(Listed).ToContainTextAsync("7 iterations");
    }

    [Fact]
    public async Task A_run_without_jobs_is_listed_after_an_outage_with_its_batch_and_only_for_its_own_user()
    {
        await FailAsync("dashboard/estimate");
        await DropAsync();
        await Iterations.FillAsync("2k");
        await _open.Page.Locator("#batch").FillAsync("other");
        await InterruptAsync();
        await _open.Page.UnrouteAllAsync();
        await _open.Page.ReloadAsync();

        await DropAsync();
        await Expect(Listed).ToContainTextAsync("Interrupted, in batch other: 2k iterations");
        await Expect(_open.Page.Locator("#batch")).ToHaveValueAsync("mine");
        await Expect(Note).Not.ToContainTextAsync(Differs);
        await _open.Button("Use these settings").ClickAsync();
        await Expect(_open.Page.Locator("#estimate")).ToContainTextAsync("of 2,000 iterations");
        await Expect(Note).ToContainTextAsync(Keeps);

        await _open.Page.RouteAsync(
            "**/caller", route => route.FulfillAsync(new() { Body = """{"name":"bob","may":["enqueue"]}""" }));
        await _open.Page.EvaluateAsync("() => sessionStorage.setItem('jobnode-token', 'of-bob')");
        await Expect(_open.Page.Locator("#caller")).ToHaveTextAsync("bob");
        await Iterations.FillAsync("5");
        await Expect(Listed).ToHaveCountAsync(0);
    }

    [Fact]
    public async Task Choose_folder_again_resumes_with_the_settings_of_the_interrupted_run()
    {
        await DropAsync();
        await Iterations.FillAsync("5");
        await _open.Page.Locator("#replace").CheckAsync();
        await InterruptAsync();
        await _open.Page.ReloadAsync();

        await _open.ChooseAsync("Choose folder again", _folder.PathOf("mine"));

        await Expect(Iterations).ToHaveValueAsync("5");
        await Expect(_open.Page.Locator("#replace")).ToBeCheckedAsync();
        await SendAsync("2 files sent.");
        await Expect(_open.Page.Locator("#batch-incomplete li")).ToHaveCountAsync(0);
        _open.AssertNoErrors();
    }

    private Task DropAsync() => _open.DropAsync(_folder.PathOf("mine"));

    private async Task FailAsync(string part) => await _open.Page.RouteAsync(url => url.Contains(part), r => r.AbortAsync());

    private async Task SendAsync(string outcome)
    {
        await _open.Button("Send").ClickAsync();
        await Expect(_open.Page.Locator("#announcer")).ToContainTextAsync(outcome);
    }

    /// <summary>Begins a run, and stops it before it has a job. Uploads stall until the page is reloaded.</summary>
    private async Task InterruptAsync()
    {
        await _open.Page.EvaluateAsync($"() => {{ {Browser.StallUploads} }}");
        await _open.Button("Send").ClickAsync();
        await Expect(_open.Page.Locator("#batch-card")).ToContainTextAsync("is sending mine");
        await _open.Button("Stop sending mine").ClickAsync();
        await Expect(_open.Runs).ToContainTextAsync("Stopped");
    }
}
