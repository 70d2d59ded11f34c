using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

[SystemTest(Browser.Program)]
public sealed class DashboardInvitationTests
{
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

    private static async Task PasteAsync(OpenPage open, string text)
    {
        await open.Field("Invitation or token").FillAsync("");
        await open.Page.EvaluateAsync("text => navigator.clipboard.writeText(text)", text);
        await open.Page.Keyboard.PressAsync("ControlOrMeta+V");
        await open.Page.Keyboard.PressAsync("Enter");
    }
}
