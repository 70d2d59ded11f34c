using JobNode.Api.Endpoints;
using JobNode.Tests.Support;
using Microsoft.Playwright;
using static Microsoft.Playwright.Assertions;

namespace JobNode.Tests.Api.Dashboard;

[SystemTest(Browser.Program)]
public sealed class DashboardDayTests
{
    [Fact]
    public async Task The_page_shows_past_events_and_highlights_the_one_clicked()
    {
        DateTime loss = DateTime.UtcNow.AddHours(-5);
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.EventsResponse = new(
            [
                new(Iso(loss), "lost", "b", "10.0.0.2:5000 is unreachable", "10.0.0.1:5000"),
                new(Iso(loss.AddMinutes(7)), "returned", "b", "10.0.0.2:5000 is back", "10.0.0.1:5000"),
            ],
            [.. Enumerable.Range(1, 600).Select(i => new MinuteView(
                Iso(loss.AddMinutes(i - 300)), 120, 3, 0, i < 300 ? 15.8e6 : 4e6, i < 300 ? 3 : 2))]);
        await using OpenPage open = await Browser.OpenAsync(node.Url);

        await open.Button("Events").ClickAsync();
        ILocator events = open.Page.GetByRole(AriaRole.List, new() { Name = "Events" }).GetByRole(AriaRole.Listitem);
        await Expect(events).ToContainTextAsync(["10.0.0.2:5000 is back", "10.0.0.2:5000 is unreachable"]);
        await events.Last.GetByRole(AriaRole.Button).ClickAsync();

        await Expect(open.Page.Locator("#chart text.bad")).ToContainTextAsync("10.0.0.2:5000 is unreachable");
        await Expect(open.Page.Locator("figure")).ToContainTextAsync("4 M/s, 123 jobs remaining, 2 nodes");
        await open.AuditAsync();

        await open.Button("Show 15 min").ClickAsync();
        await Expect(open.Page.Locator("figure")).ToContainTextAsync("min ago");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task An_open_list_has_the_nodes_events_and_none_that_the_page_has_derived_from_the_status()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        EventView past = new(Iso(DateTime.UtcNow.AddHours(-1)), "request", "", "anna started a backup", "10.0.0.1:5000");
        node.EventsResponse = new([past], []);
        await using OpenPage open = await Browser.OpenAsync($"{node.Url}/#events");
        await open.Page.Clock.InstallAsync();
        ILocator events = open.Page.Locator("#events li > span");
        await Expect(events).ToHaveTextAsync([past.Text]);

        // A new leader has not heard of every node yet.
        node.Status = node.Status with { Nodes = [node.Status.Nodes[0], node.Status.Nodes[2]] };
        await Expect(open.Page.Locator("#nodes li")).ToHaveCountAsync(2);
        EventView down = past with { Time = Iso(DateTime.UtcNow), Kind = "down", Text = "Status: Stopped." };
        node.EventsResponse = new([past, down], []);
        await open.Page.Clock.FastForwardAsync("00:04");

        await Expect(events).ToHaveTextAsync([down.Text, past.Text]);
        await Expect(open.Page.Locator("#chart text.bad")).ToHaveTextAsync("stopped");
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_chart_opens_with_the_nodes_history_right_after_sign_in()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Authorization = "Bearer the-right-token";
        DateTime now = DateTime.UtcNow;
        node.EventsResponse = new(
            [], [.. Enumerable.Range(-30, 30).Select(i => new MinuteView(Iso(now.AddMinutes(i)), 1, 1, 0, 90e6, 3))]);

        // Without the long timers, only the sign-in itself can bring the history.
        await using OpenPage open = await Browser.OpenAsync(
            node.Url, script: "{ const set = setTimeout; window.setTimeout = (run, ms) => ms > 2000 ? 0 : set(run, ms); }");
        await open.Field("Invitation or token").FillAsync("the-right-token");
        await open.Button("Sign in").ClickAsync();
        await Expect(open.Page.Locator("#chart-caption")).ToHaveTextAsync("peak 90 M/s");
        await Expect(open.Page.Locator("#chart text")).ToHaveTextAsync(["0", "50 M/s", "100 M/s"]);
        await open.Page.Locator("#chart").PressAsync("ArrowLeft");
        await Expect(open.Page.Locator("#chart-caption")).ToContainTextAsync(" M/s");
        await Expect(open.Page.Locator("#chart-caption")).Not.ToContainTextAsync("peak");
        Assert.True(await open.Page.Locator("#chart").EvaluateAsync<bool>(
            "chart => chart.querySelector('.rate').getBBox().width > 0.8 * chart.clientWidth"));
        open.AssertNoErrors();
    }

    [Fact]
    public async Task The_average_of_a_minute_is_a_step_that_does_not_lead_to_the_present_rate()
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        node.Status = node.Status with { IterationsPerSecondNow = 5e6 };
        DateTime now = DateTime.UtcNow;
        double[] rates = [0, 9e6, 0, 9e6];
        node.EventsResponse = new(
            [], [.. rates.Select((rate, i) => new MinuteView(Iso(now.AddMinutes(i - 5)), 0, 0, 0, rate, 3))]);
        await using OpenPage open = await Browser.OpenAsync(node.Url);
        await Expect(open.Page.Locator("#chart-caption")).ToHaveTextAsync("peak 9 M/s");

        string path = (await open.Page.Locator("#chart .rate").First.GetAttributeAsync("d"))!;
        string[][] corners = [.. path[1..].Split('L').Select(corner => corner.Split(' '))];
        Assert.Equal(2, corners.DistinctBy(corner => corner[1]).Count());
        Assert.DoesNotContain(
            corners.Zip(corners.Skip(1)), line => line.First[0] != line.Second[0] && line.First[1] != line.Second[1]);
    }

    [Theory]
    [InlineData(10, 50, 2)]
    [InlineData(40, 80, 2)]
    [InlineData(0, 120, 1)] // the other nodes have recorded these minutes, so only the observer was cut off
    public async Task An_outage_of_less_than_a_minute_is_a_gap_in_the_chart_of_a_new_page(int from, int to, int lines)
    {
        await using FakeCluster node = await FakeCluster.StartAsync();
        DateTime start = DateTime.UtcNow.AddMinutes(-10);
        EventView down = new(Iso(start.AddSeconds(60 + from)), "down", "", "Status: Stopped.", "10.0.0.1:5000");
        node.EventsResponse = new(
            [down, down with { Time = Iso(start.AddSeconds(60 + to)), Kind = "well", Text = "Status: All is well." }],
            [.. Enumerable.Range(0, 4).Select(i => new MinuteView(Iso(start.AddMinutes(i)), 0, 1, 0, 90e6, 3))]);

        await using OpenPage open = await Browser.OpenAsync(node.Url);

        await Expect(open.Page.Locator("#chart-caption")).ToHaveTextAsync("peak 90 M/s");
        Assert.Equal(lines, await open.Page.Locator("#chart").EvaluateAsync<int>(
            "chart => [...chart.querySelectorAll('.rate')].filter(line => line.getBBox().x < chart.clientWidth / 2).length"));
    }

    private static string Iso(DateTime time) => time.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'");
}
