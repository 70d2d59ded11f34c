using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

/// <summary>The dashboard with a chain that has run for days.</summary>
[SystemTest(Browser.Program)]
public sealed class DashboardChainTests(OneNode node) : IClassFixture<OneNode>
{
    [Fact]
    public async Task An_endless_chain_shows_its_iterations_the_time_that_they_prove_and_its_recheck()
    {
        string id = await node.EnqueueAsync("sums", "iterations=1e18&proof=true&name=extend-from-1000000000000&batch=archive");
        await node.CheckpointAsync(id, 5_800_000_000_000);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#active");
        await Expect(open.Row("extend-from")).ToContainTextAsync("6.8 T done");

        await open.Page.GetByRole(AriaRole.Link, new() { Name = "extend-from" }).ClickAsync();

        await Expect(open.Page.Locator("#job-outlook")).ToHaveTextAsync("6.8 T done · endless");
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("3 days of a fast core");
        await Expect(open.Page.Locator("#job-facts")).ToContainTextAsync("Every iteration is computed twice.");

        await open.Page.Locator("#job-facts").GetByRole(AriaRole.Link, new() { Name = "archive" }).ClickAsync();

        await Expect(open.Page.Locator("#batch-detail")).ToHaveTextAsync("1 pending or running · 5.8 T iterations computed");
        open.AssertNoErrors();
    }
}
