using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Runner;

public sealed class SelfQuarantineTests
{
    [Fact]
    public async Task A_node_that_contradicts_itself_on_a_long_chain_is_quarantined()
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Threads = 1 }) { FaultyNode = 0 };
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        Assert.True(JobId.TryParse(await cluster.EnqueueAsync(0, iterations: 1_000_000_000_000), out JobId id));

        await Wait.UntilAsync(() => ReadQuarantines().Length > 0, "the node is quarantined");
        Assert.Contains("twice, with different results", Assert.Single(ReadQuarantines()).Reason, StringComparison.Ordinal);
        Assert.Equal(1UL, cluster.JobsOf(0).Read(tables => tables.Jobs.Find(id)!.Value.Done));

        Quarantine[] ReadQuarantines() => cluster.JobsOf(0).Read(tables => tables.Quarantines.All.ToArray());
    }
}
