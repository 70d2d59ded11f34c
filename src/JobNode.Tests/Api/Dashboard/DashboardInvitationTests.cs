using System.Collections.Concurrent;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

[SystemTest(Browser.Program)]
public sealed class DashboardInvitationTests
{
    /// <summary>A sign-out gives the other tabs half a second, which is too little on a machine that runs many tests.</summary>
    private const string PatientWithTabs =
        "{ const wait = setTimeout; setTimeout = (action, ms) => wait(action, ms === 500 ? 4000 : ms); }";

    [Fact]
    public async Task A_clients_invitation_signs_in_and_signing_out_revokes_its_token()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string page = $"https://{cluster.ApiOf(0)}/";
        CliRun invite = await cluster.RunAsync("invite client colleague --scopes enqueue,pull,own");
        Assert.Contains(page, invite.Errors);
        string word = SecureCluster.Succeed(invite);
        Invitation invitation = Invitation.Parse(word)!;
        await using OpenPage open = await Browser.OpenAsync(page);
        (string Text, string Error)[] mistakes =
        [
            (cluster.NodeInvitation, "is for a node"),
            (word[..^3], "mistyped or incomplete"),
            ((invitation with { Fingerprint = Secrets.Hash("other") }).Word, "for another cluster"),
            ((invitation with { Secret = Secrets.Create() }).Word, "it has been revoked"),
        ];
        foreach ((string text, string error) in mistakes)
        {
            await PasteAsync(open, text);
            await Expect(open.Dialog).ToContainTextAsync(error);
        }

        await PasteAsync(open, $"Hello\n{cluster.NodeInvitation}\n> jobnode login {word[..50]}\n> {word[50..]}\nBest wishes");

        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("colleague");
        await Expect(open.Page.Locator("#curl")).ToContainTextAsync("curl --cacert ca.pem -H");
        Assert.Contains("colleague", await cluster.SucceedAsync("tokens list"));
        await open.Button("Sign out").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("Paste the invitation");
        Assert.DoesNotContain("colleague", await cluster.SucceedAsync("tokens list"));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task After_a_revocation_or_a_sign_out_in_another_tab_nothing_of_the_former_user_is_left()
    {
        using var folder = new UploadDirectory("private/salaries");
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string ana = await cluster.SucceedAsync("tokens add ana --scopes enqueue,pull,own");
        string bob = await cluster.SucceedAsync("tokens add bob --scopes enqueue,pull,own");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");
        await PasteAsync(open, ana);
        await SendAsync("of-ana");
        string jobOfAna = open.Page.Url;
        await cluster.SucceedAsync("tokens remove ana");
        await AssertOnlySignInAsync("no longer accepts your token", "of-ana");

        await open.Page.GetByLabel("Stay signed in").CheckAsync();
        await PasteAsync(open, bob);
        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("bob");
        await open.Page.GotoAsync(jobOfAna);
        await Expect(open.Page.Locator("#job-error")).ToContainTextAsync("Job not found. Your token shows only the jobs of bob.");
        await SendAsync("of-bob");
        OpenPage other = await open.DuplicateAsync();
        await other.Button("Sign out").ClickAsync();
        await AssertOnlySignInAsync("Paste the invitation", "of-bob");
        open.AssertNoErrors();

        async Task SendAsync(string batch)
        {
            await open.DropAsync(folder.PathOf("private"));
            await Expect(open.Page.Locator("#batch")).ToHaveValueAsync("private");
            await open.Page.Locator("#batch").FillAsync(batch);
            await open.Button("Send").ClickAsync();
            await open.Link("private/salaries").ClickAsync();
            await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync(batch);
        }

        async Task AssertOnlySignInAsync(string reason, string batch)
        {
            await Expect(open.Page.Locator("#reason")).ToHaveTextAsync("Sign in to see this cluster.");
            await Expect(open.Dialog).ToContainTextAsync(reason);
            await Expect(open.Page.Locator("#job-error")).ToBeEmptyAsync();
            Assert.Equal("", await open.Page.EvaluateAsync<string>("() => location.hash"));
            string all = await open.Page.EvaluateAsync<string>("() => document.title + document.body.innerHTML");
            Assert.All((string[])[batch, "salaries", "unreachable"], text => Assert.DoesNotContain(text, all));
        }
    }

    [Fact]
    public async Task A_sign_in_while_the_page_still_tries_a_revoked_token_does_not_reload_it()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string ana = await cluster.SucceedAsync("tokens add ana --scopes enqueue,pull,own");
        string bob = await cluster.SucceedAsync("tokens add bob --scopes enqueue,pull,own");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");
        await PasteAsync(open, ana);
        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("ana");
        await cluster.SucceedAsync("tokens remove ana");
        await Expect(open.Page.Locator("#reason")).ToHaveTextAsync("Sign in to see this cluster.");
        IRoute withRevokedToken = await await open.HoldNextAsync("/caller");
        await open.Page.EvaluateAsync("() => { window.isSameLoad = true; }");

        await PasteAsync(open, bob);
        await Expect(open.Dialog).ToBeHiddenAsync();
        await withRevokedToken.ContinueAsync();

        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("bob");
        for (int polls = 0; polls < 2; polls++)
        {
            await open.Page.WaitForResponseAsync("**/status");
        }

        Assert.True(await open.Page.EvaluateAsync<bool>("() => window.isSameLoad === true"), "the page was reloaded");
    }

    [Fact]
    public async Task During_an_upload_a_sign_out_asks_first_and_a_revocation_shows_the_sign_in_without_asking()
    {
        using var folder = new UploadDirectory("f/1");
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/", script: Browser.StallUploads);
        var questions = new ConcurrentQueue<string>();
        open.Page.Dialog += async (_, dialog) =>
        {
            questions.Enqueue(dialog.Type);
            await dialog.DismissAsync();
        };
        await PasteAsync(open, await cluster.SucceedAsync("tokens add ana --scopes enqueue,pull,own"));
        await Expect(open.Button("Sign out")).ToBeVisibleAsync();
        await open.DropAsync(folder.PathOf("f"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Button("Stop sending f")).ToBeVisibleAsync();

        await open.Button("Sign out").ClickAsync();
        await Wait.UntilAsync(() => !questions.IsEmpty, "the page has asked");
        await Expect(open.Button("Stop sending f")).ToBeVisibleAsync();
        await cluster.SucceedAsync("tokens remove ana");

        await Expect(open.Page.Locator("#reason")).ToHaveTextAsync("Sign in to see this cluster.");
        Assert.Equal(["confirm"], questions);
    }

    [Theory]
    [InlineData("tokens add ana --scopes enqueue,pull,own", true)]
    [InlineData("invite client ana --scopes enqueue,pull,own", true)]
    [InlineData("invite client ana --scopes enqueue,pull,own", false)]
    public async Task A_sign_out_tells_the_batch_that_its_sender_has_stopped(string command, bool isInAnotherTab)
    {
        using var folder = new UploadDirectory("f/1");
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        await using OpenPage open = await Browser.OpenAsync(
            $"https://{cluster.ApiOf(0)}/",
            script: $"{Browser.StallUploads} confirm = () => true; {PatientWithTabs}");
        await open.Page.GetByLabel("Stay signed in").CheckAsync();
        await PasteAsync(open, await cluster.SucceedAsync(command));
        await open.DropAsync(folder.PathOf("f"));
        await open.Button("Send").ClickAsync();
        await Expect(open.Page.Locator("#batch-card")).ToContainTextAsync("ana is sending f");

        OpenPage leaving = isInAnotherTab ? await open.DuplicateAsync() : open;
        await leaving.Button("Sign out").ClickAsync();

        await Wait.UntilAsync(
            async () => (await cluster.SucceedAsync("batches --json")).Contains("\"stopped\":true"),
            () => "the sender has stopped");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_sign_out_asks_first_while_another_tab_has_pulled_results_that_are_not_saved(bool hasOwnToken)
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        using var folder = new UploadDirectory("1");
        await cluster.SucceedAsync($"enqueue --iterations 1 --wait {folder.PathOf("1")}");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/#completed", script: PatientWithTabs);
        OpenPage leaving = await open.DuplicateAsync();
        if (hasOwnToken)
        {
            await PasteAsync(leaving, await cluster.SucceedAsync("tokens add bob --scopes enqueue,pull,own"));
            await Expect(leaving.Page.Locator("#caller")).ToHaveTextAsync("bob");
        }

        await open.Page.GetByLabel("Stay signed in").CheckAsync();
        await PasteAsync(open, await cluster.SucceedAsync("tokens add ana --scopes admin"));
        await open.Button("Download").ClickAsync();
        await open.Page.GetByText("Pull results from the queue").ClickAsync();
        await open.Page.GetByLabel("Include other clients' results").CheckAsync();
        await open.Button("Pull").ClickAsync();
        await Expect(open.Button("Save as JSON")).ToBeVisibleAsync();
        var questions = new ConcurrentQueue<string>();
        leaving.Page.Dialog += async (_, dialog) =>
        {
            await dialog.DismissAsync();
            questions.Enqueue(dialog.Message);
        };

        await leaving.Button("Sign out").ClickAsync();
        await Wait.UntilAsync(() => !questions.IsEmpty, "the page has asked");
        Assert.Contains("\"result\"", await open.DownloadAsync("Save as JSON"));
        await leaving.Button("Sign out").ClickAsync();

        await Expect(open.Dialog).ToContainTextAsync("Paste the invitation");
        Assert.EndsWith("Another tab has such work.", Assert.Single(questions));
    }

    [Fact]
    public async Task A_sign_out_also_signs_out_the_tabs_that_have_their_own_copy_of_the_token_but_not_another_token()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string ana = await cluster.SucceedAsync("tokens add ana --scopes enqueue,pull,own");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");
        OpenPage same = await open.DuplicateAsync();
        OpenPage other = await open.DuplicateAsync();
        string invitation = await cluster.SucceedAsync("invite client ana --scopes enqueue,pull,own");
        foreach ((OpenPage tab, string text) in ((OpenPage, string)[])[(open, ana), (same, ana), (other, invitation)])
        {
            await PasteAsync(tab, text);
            await Expect(tab.Page.Locator("#caller")).ToHaveTextAsync("ana");
        }

        await open.Button("Sign out").ClickAsync();

        await Expect(same.Dialog).ToContainTextAsync("Paste the invitation");
        await Expect(same.Page.Locator("#caller")).ToBeEmptyAsync();
        await other.Page.ReloadAsync();
        await Expect(other.Page.Locator("#caller")).ToHaveTextAsync("ana");
    }

    [Fact]
    public async Task Staying_signed_in_signs_in_the_other_tabs()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");
        await Expect(open.Dialog).ToBeVisibleAsync();
        OpenPage other = await open.DuplicateAsync();

        await other.Page.GetByLabel("Stay signed in").CheckAsync();
        await PasteAsync(other, await cluster.SucceedAsync("tokens add ana --scopes enqueue,pull,own"));

        await Expect(open.Page.Locator("#caller")).ToHaveTextAsync("ana");
        await Expect(open.Dialog).ToBeHiddenAsync();
        await Expect(open.Button("Sign out")).ToBeVisibleAsync();
        open.AssertNoErrors();
    }

    [Fact]
    public async Task Without_a_quorum_an_invitation_is_referred_to_the_saved_token_which_signs_in()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 3);
        await cluster.Nodes.CrashAsync(1, 2);
        await Wait.UntilAsync(() => cluster.Nodes.Get<NodeConditions>(0).Has(ConditionKind.NoQuorum), "the quorum is missed");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");

        await PasteAsync(open, cluster.ClientInvitation);
        await Expect(open.Dialog).ToContainTextAsync("'jobnode login' before, yours is in ~/.config/jobnode/login/token.");
        await Expect(open.Dialog).ToContainTextAsync("'jobnode status' has the remedy.");
        await Expect(open.Dialog).Not.ToContainTextAsync("--peers");

        await PasteAsync(open, await File.ReadAllTextAsync(Path.Combine(cluster.LoginFolder, "token")));
        await Expect(open.Dialog).ToBeHiddenAsync();
    }

    [Fact]
    public async Task The_page_leads_only_to_nodes_that_may_vote()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Status = node.Status with
        {
            Nodes = [.. node.Status.Nodes, FakeCluster.Node("10.0.0.4", "worker", 0, 0) with { ComputeOnly = true }],
        };
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        foreach ((string name, int links) in new[] { ("10.0.0.2:5000", 1), ("10.0.0.4:5000", 0) })
        {
            await open.Button(name).ClickAsync();
            await Expect(open.Dialog).ToContainTextAsync(name);
            await Expect(open.Link("Open its page")).ToHaveCountAsync(links);
            await open.Button("Close").ClickAsync();
        }
    }

    [Fact]
    public async Task A_sign_out_that_the_cluster_does_not_answer_names_the_command_that_revokes_the_token()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        await using OpenPage open = await Browser.OpenAsync(
            $"https://{cluster.ApiOf(0)}/", script: "alert = text => { localStorage.alert = text; };");
        await PasteAsync(open, await cluster.SucceedAsync("invite client colleague --scopes enqueue"));
        await open.Page.RouteAsync("**/logout", route => route.AbortAsync("timedout"));

        await open.Button("Sign out").ClickAsync();

        await Expect(open.Dialog).ToContainTextAsync("Paste the invitation");
        string message = await open.Page.EvaluateAsync<string>("() => localStorage.alert");
        Assert.DoesNotContain("unreachable", message);
        Assert.Contains("colleague", await cluster.SucceedAsync("tokens list"));
        await cluster.SucceedAsync(message.Split("\njobnode ")[1]);
        Assert.DoesNotContain("colleague", await cluster.SucceedAsync("tokens list"));
    }

    [Fact]
    public async Task A_sign_out_also_revokes_the_lasting_token_of_another_tab_because_it_forgets_that_too()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string invitation = await cluster.SucceedAsync("invite client colleague --scopes enqueue");
        await using OpenPage open = await Browser.OpenAsync($"https://{cluster.ApiOf(0)}/");
        OpenPage lasting = await open.DuplicateAsync();
        await lasting.Page.GetByLabel("Stay signed in").CheckAsync();
        foreach (OpenPage tab in (OpenPage[])[open, lasting])
        {
            await PasteAsync(tab, invitation);
            await Expect(tab.Page.Locator("#caller")).ToHaveTextAsync("colleague");
        }

        await open.Button("Sign out").ClickAsync();

        await Expect(lasting.Dialog).ToContainTextAsync("Paste the invitation");
        Assert.DoesNotContain("colleague", await cluster.SucceedAsync("tokens list"));
    }

    private static async Task PasteAsync(OpenPage open, string text)
    {
        await open.Field("Invitation or token").FillAsync("");
        await open.PasteAsync(text);
        await open.Page.Keyboard.PressAsync("Enter");
    }
}
