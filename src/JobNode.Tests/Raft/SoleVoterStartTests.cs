using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Raft;

public sealed class SoleVoterStartTests
{
    [Fact]
    public async Task A_promotion_that_is_only_in_the_log_is_applied_before_raft_starts()
    {
        await using var cluster = new ClusterUnderTest(
            2, adapt: (options, node) => options with { Peers = [.. options.Peers.Take(node)] });
        await cluster.StartAsync(0);
        await cluster.EnqueueAsync(0);
        cluster.Incidents.Allow("has restarted", node: 0);
        List<int> membersAtSave = [];
        cluster.OnSync = (node, sync) =>
        {
            if (node != 0 || Path.GetFileName(sync.Path) != "voters.new")
            {
                return;
            }

            membersAtSave.Add(cluster.Get<IRaftCluster>(0).Members.Count);
            if (membersAtSave.Count == 1)
            {
                throw new SyncFailedException(sync.Path, error: 5);
            }
        };

        await cluster.StartAsync(1);

        await cluster.UntilOneConfigurationAsync(0, 1);
        await cluster.EnqueueAsync(1);
        Assert.Equal([1, 0], membersAtSave);
    }
}
