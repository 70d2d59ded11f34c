using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Testing;

namespace JobNode.Tests.Api.Status;

[SystemTest]
public sealed class EventLogTests
{
    [Fact]
    public async Task Every_other_node_logs_a_lost_leader_and_the_next_one_once()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int lost = await cluster.WaitForLeaderAsync();
        await cluster.UntilHealthyAsync();
        FakeLogCollector[] logs = [.. cluster.Running.Where(node => node != lost).Select(node => Record(cluster, node))];
        string name = cluster.OptionsOf(lost).Listen.ToString();

        await cluster.StopAsync(lost);

        await Wait.UntilAsync(
            () => logs.All(log => log.Lines.Contains($"{name} is unreachable")), "the loss is logged");
        string next = $"{cluster.OptionsOf(await cluster.WaitForLeaderAsync()).Listen} is the leader now";
        await Wait.UntilAsync(() => logs.All(log => Leaders(log) is [.., var last] && last == next), next);

        // It may have taken more than one election.
        Assert.All(logs.Select(Leaders), lines => Assert.DoesNotContain(lines.Zip(lines[1..]), two => two.First == two.Second));
        Assert.All(logs, log => Assert.Single(log.Lines, line => line == $"{name} is unreachable"));

        static string[] Leaders(FakeLogCollector log) =>
            [.. log.Lines.Where(line => line.EndsWith("is the leader now", StringComparison.Ordinal))];
    }

    [Fact]
    public async Task Every_voter_logs_a_worker_that_joins_and_is_lost()
    {
        await using var cluster = new ClusterUnderTest(4, adapt: (options, i) => options with { ComputeOnly = i == 3 });
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1), cluster.StartAsync(2));
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.UntilHealthyAsync();
        FakeLogCollector[] logs = [.. cluster.Running.Select(node => Record(cluster, node))];
        string name = cluster.OptionsOf(3).Listen.ToString();

        await cluster.StartAsync(3);
        await Wait.UntilAsync(() => logs.All(log => log.Lines.Contains($"{name} has joined")), "it joined");
        await cluster.StopAsync(3);

        // A leader elected at that moment has never heard of the worker.
        string[] losses = [$"{name} is unreachable", $"{name} is no longer a member"];
        await Wait.UntilAsync(() => logs.All(log => log.Lines.Intersect(losses).Any()), "it is lost");
    }

    [Fact]
    public async Task The_log_says_who_cancelled_a_batch_and_who_made_a_backup()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        FakeLogCollector log = Record(cluster, 0);

        await cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=3&batch=photos"), new StringContent("x"));
        await cluster.Http.DeleteAsync(cluster.Api(0, "/batches/photos"));
        await cluster.Http.GetAsync(cluster.Api(0, "/backup"));

        Assert.Contains("127.0.0.1 cancelled 1 job in batch photos", log.Lines);
        Assert.Contains("127.0.0.1 started a backup", log.Lines);
    }

    private static FakeLogCollector Record(ClusterUnderTest cluster, int node)
    {
        var log = new FakeLogCollector();
        cluster.Get<ILoggerFactory>(node).AddProvider(new FakeLoggerProvider(log));
        return log;
    }
}
