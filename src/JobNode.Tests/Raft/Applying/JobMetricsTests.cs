using System.Diagnostics.Metrics;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Raft.Applying;

public sealed class JobMetricsTests
{
    [Fact]
    public async Task Only_the_leader_counts_and_a_replayed_log_counts_nothing()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = cluster.Leader();
        await cluster.EnqueueAsync((leader + 1) % 3);
        await cluster.EnqueueAsync(leader);
        Assert.Single(await cluster.PullAsync(leader, top: 1));
        await cluster.AssertConvergedAsync();

        Assert.All(cluster.Running, node => Assert.Equal(node == leader ? [2, 2, 0, 1] : [0, 0, 0, 0], Read(cluster, node)));

        await cluster.StopAsync(leader);
        await cluster.StartAsync(leader);
        await cluster.AssertConvergedAsync();
        Assert.Equal([0, 0, 0, 0], Read(cluster, leader));
    }

    /// <returns>The jobs that were enqueued, completed and cancelled, and the results that were delivered.</returns>
    private static List<long> Read(ClusterUnderTest cluster, int node)
    {
        using var meter = new Meter("test");
        using var listener = new MeterListener();
        var values = new List<long>();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Meter == meter)
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<long>((_, value, _, _) => values.Add(value));
        listener.Start();
        cluster.JobsOf(node).Metrics.AddTo(meter);
        listener.RecordObservableInstruments();
        return values;
    }
}
