using System.Net.Http.Headers;
using System.Net.Http.Json;
using JobNode.Api;
using JobNode.Api.Endpoints;
using JobNode.Api.Status;
using JobNode.Protocol;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Api;

public sealed class EventsEndpointTests
{
    [Fact]
    public async Task Every_node_tells_what_happened_even_if_it_was_away_or_is_new()
    {
        await using var cluster = new ClusterUnderTest(4, adapt: (options, i) => options with { ComputeOnly = i == 3 });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.UntilWellAsync();
        cluster.Get<EventHistory>(0).Add(new EventHistoryData { Minutes = { new HistoryMinute { Minute = MinutesAgo(90), Pending = 5 } } });
        cluster.Get<EventHistory>(3).Add(new EventHistoryData { Minutes = { new HistoryMinute { Minute = MinutesAgo(80), Pending = 6 } } });
        await UntilToldAsync(cluster, "New jobs are accepted");
        int lost = cluster.Leader();
        string name = cluster.OptionsOf(lost).Listen.ToString();

        await cluster.StopAsync(lost);
        await UntilToldAsync(cluster, $"{name} does not answer");
        cluster.Wipe(lost);
        await cluster.StartAsync(lost);
        await UntilToldAsync(cluster, $"{name} has started with jobnode");
        await UntilToldAsync(cluster, $"{name} does not answer");

        foreach (int node in cluster.Running.ToArray())
        {
            await cluster.StopAsync(node);
            await cluster.StartAsync(node);
            await cluster.WaitForLeaderAsync();
        }

        await UntilToldAsync(cluster, $"{name} does not answer");
        foreach (int node in cluster.Running)
        {
            PastDay day = await ReadAsync(cluster, node);
            Assert.Single(day.Events, happened => happened is { Kind: "lost" } && happened.Text == $"{name} does not answer");
            Assert.Equal([5, 6], day.Minutes.Where(minute => minute.Pending > 0).Select(minute => minute.Pending));
        }
    }

    [Fact]
    public async Task A_silent_node_is_told_once_even_if_all_others_restart()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.UntilWellAsync();
        await UntilToldAsync(cluster, "New jobs are accepted");
        string name = cluster.OptionsOf(2).Listen.ToString();
        await cluster.StopAsync(2);
        await UntilToldAsync(cluster, $"{name} does not answer");

        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1));
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.WaitForLeaderAsync();

        // Now they notice again that it is silent, and do not know its name.
        await Task.Delay(TimeSpan.FromSeconds(6));
        await cluster.StartAsync(2);
        await UntilToldAsync(cluster, $"{name} is back");

        foreach (int node in cluster.Running)
        {
            PastDay day = await ReadAsync(cluster, node);
            string[] silent = [name, cluster.OptionsOf(2).ClusterListen.ToString()];
            Assert.Single(day.Events, happened => happened.Kind == "lost" && silent.Contains(happened.Text.Split(' ')[0]));
        }
    }

    [Fact]
    public async Task A_node_without_a_leader_still_tells_what_it_knows()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.UntilWellAsync();

        await UntilToldAsync(cluster, "New jobs are accepted");

        await cluster.StopAsync(0);
        await cluster.StopAsync(1);

        await UntilToldAsync(cluster, "New jobs are refused. There is no leader.");
    }

    private static long MinutesAgo(int minutes) => (DateTimeOffset.UtcNow.ToUnixTimeSeconds() / 60) - minutes;

    private static async Task<PastDay> ReadAsync(ClusterUnderTest cluster, int node, string query = "")
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, cluster.Api(node, $"/events{query}"));
        request.Headers.Accept.Add(new MediaTypeWithQualityHeaderValue("*/*"));
        using HttpResponseMessage answer = await cluster.Http.SendAsync(request);
        return (await answer.Content.ReadFromJsonAsync(ApiJson.Default.PastDay))!;
    }

    /// <summary>Waits until every running node lists this event.</summary>
    private static async Task UntilToldAsync(ClusterUnderTest cluster, string start)
    {
        foreach (int node in cluster.Running)
        {
            string[] told = [];
            await ClusterUnderTest.UntilAsync(
                async () =>
                {
                    told = [.. (await ReadAsync(cluster, node)).Events.Select(happened => happened.Text)];
                    return told.Any(text => text.StartsWith(start, StringComparison.Ordinal));
                },
                () => $"node {node} tells: {start}\nIt tells: {string.Join("\n", told)}");
        }
    }
}
