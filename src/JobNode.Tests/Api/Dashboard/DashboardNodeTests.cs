using JobNode.Client.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>A node's details, and the actions on it.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardNodeTests
{
    [Theory]
    [InlineData(true, "is back, so it was not removed.")]
    [InlineData(false, "The leader cannot tell whether")]
    public async Task A_node_that_returns_before_its_removal_or_is_unknown_to_a_new_leader_stays(bool returns, string answer)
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
        if (!returns)
        {
            await cluster.Nodes.StopAsync(0);
        }

        await cluster.Nodes.StartAsync(returns ? 1 : 0);
        await Expect(open.Page.Locator("#nodes li.bad")).ToHaveCountAsync(0);

        await open.Page.Locator("#confirm-yes").ClickAsync();

        await Expect(open.Dialog).ToContainTextAsync(answer);
        Assert.DoesNotContain("revoked", await cluster.SucceedAsync("events"));
        await Expect(open.Page.Locator("#nodes li")).ToHaveCountAsync(returns ? 2 : 1);
    }

    [Theory]
    [InlineData(true, "10.0.0.3:5000 keeps the cluster running, as its only voter.")]
    [InlineData(false, "so the cluster stops.")]
    public async Task Draining_one_of_two_voters_stops_the_cluster_only_if_the_other_is_down(bool isOtherAlive, string effect)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await OpenAtOwnAddressAsync(node, node.Status.Nodes[2] with { Alive = isOtherAlive });

        await open.Button(new Uri(node.Url).Authority).ClickAsync();
        await open.Button("Drain").ClickAsync();

        await Expect(open.Dialog).ToContainTextAsync(effect);
    }

    [Theory]
    [InlineData(503, "Remove: The answer.")]
    [InlineData(200, "The answer.")]
    public async Task A_late_answer_to_a_closed_dialog_does_not_touch_the_next_one(int status, string toast)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        await using OpenPage open = await OpenAtOwnAddressAsync(node, node.Status.Nodes[1] with { Alive = false });
        Task<IRoute> removal = await open.HoldNextAsync("/members/");
        await open.Button("10.0.0.2:5000").ClickAsync();
        await open.Button("Remove").ClickAsync();
        await open.Page.Locator("#confirm-yes").ClickAsync();
        await open.Button("Close").ClickAsync();
        await open.Button(new Uri(node.Url).Authority).ClickAsync();
        await open.Button("Drain").ClickAsync();

        await (await removal).FulfillAsync(new() { Status = status, Body = """{"detail":"The answer."}""" });

        await Expect(open.Toast).ToHaveTextAsync(toast);
        await Expect(open.Dialog).ToContainTextAsync("Drain");
        await Expect(open.Page.Locator("#confirm-error")).ToBeEmptyAsync();
    }

    [Fact]
    public async Task A_nodes_card_and_details_show_each_GPU_beside_its_threads()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        DeviceStatus[] gpus = [new(0, "H200", 4096, 1024, 2e9, 500e6, null), new(1, "", 0, 0, 0, 0, "It was not found.")];
        node.Status = node.Status with { Nodes = [node.Status.Nodes[0] with { Devices = gpus }] };
        await using OpenPage open = await Browser.OpenAsync(node.Url);

        await Expect(open.Page.Locator("#nodes b")).ToHaveTextAsync("512.4 M/s");
        await Expect(open.Page.Locator("#nodes p"))
            .ToHaveTextAsync("12 of 16 lanes busy · GPU 0: 1,024 of 4,096 lanes busy · GPU 1: does not compute");
        await open.Button("10.0.0.1:5000").ClickAsync();
        await Expect(open.Dialog).ToContainTextAsync("H200, 500 M/s now, 2 G/s at full load");
        open.AssertNoErrors();
    }

    /// <summary>Gives the first node the page's address, so that it can be drained.</summary>
    private static Task<OpenPage> OpenAtOwnAddressAsync(FakeCluster node, params MemberStatus[] others)
    {
        MemberStatus own = node.Status.Nodes[0] with { ApiAddress = new Uri(node.Url).Authority };
        node.Status = node.Status with { Nodes = [own, .. others] };
        return Browser.OpenAsync(node.Url);
    }
}
