using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>A node's details, and the actions on it.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardNodeTests
{
    [Fact]
    public async Task A_node_that_returns_before_its_removal_is_confirmed_stays_a_member_with_its_certificate()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1, spares: 1);
        SecureCluster.Succeed(await cluster.JoinAsync(1, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(1);
        await cluster.UntilPrintedAsync("members", "compute-only");
        string token = await cluster.SucceedAsync("tokens add operator --scopes admin");
        await using OpenPage open = await Browser.OpenAsync(
            $"https://{cluster.ApiOf(0)}/", script: $"sessionStorage.setItem('jobnode-token', '{token}')");
        await cluster.Nodes.StopUntilMissedAsync(1);
        await open.Page.Locator("#nodes li.bad button").ClickAsync();
        await open.Button("Remove").ClickAsync();
        await cluster.Nodes.StartAsync(1);
        await Expect(open.Page.Locator("#nodes li.bad")).ToHaveCountAsync(0);

        await open.Page.Locator("#confirm-yes").ClickAsync();

        await Expect(open.Dialog).ToContainTextAsync("is back, so it was not removed.");
        Assert.DoesNotContain("revoked", await cluster.SucceedAsync("events"));
        await Expect(open.Page.Locator("#nodes li")).ToHaveCountAsync(2);
    }
}
