using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>A restored backup becomes a new cluster, and never merges with another one.</summary>
[SystemTest]
public sealed class RestoreTests : IDisposable
{
    private readonly TempPath _backup = TempPath.CreateFile();

    [Fact]
    public async Task All_nodes_can_be_started_as_usual_after_a_restore()
    {
        await using ClusterUnderTest cluster = await ClusterWithBackupAsync();
        foreach (int node in cluster.Running.ToArray())
        {
            await cluster.StopAsync(node);
            cluster.Wipe(node);
        }

        await OfflineData.RestoreAsync(_backup, cluster.OptionsOf(1).DataDirectory);
        await cluster.StartAsync();

        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.AssertConvergedAsync();
        Assert.Equal(3, (await cluster.PullAsync(2, 10)).Count);
    }

    [Fact]
    public async Task A_restored_node_does_not_mix_with_the_old_cluster()
    {
        await using ClusterUnderTest cluster = await ClusterWithBackupAsync();
        await cluster.StopAsync(0);
        cluster.Wipe(0);
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(1);
        await OfflineData.RestoreAsync(_backup, cluster.OptionsOf(0).DataDirectory);

        await cluster.StartAsync(0);

        await Wait.UntilAsync(
            () => cluster.Get<NodeConditions>(0).NotReadyReason
                ?.Contains("already have another cluster", StringComparison.Ordinal) == true,
            "it reports the other cluster");
        await cluster.EnqueueAsync(2);
        Assert.Equal(3, cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
        await Wait.UntilAsync(
            () => cluster.JobsOf(1).Read(tables => tables.Jobs.Count) == 5, "the old cluster works without it");
        Assert.NotEqual(cluster.Get<RaftLog>(0).ClusterId, cluster.Get<RaftLog>(1).ClusterId);
        Assert.Equal(cluster.Get<RaftLog>(2).ClusterId, cluster.Get<RaftLog>(1).ClusterId);
    }

    public void Dispose() => _backup.Dispose();

    /// <summary>Starts three nodes with three jobs, and backs them up.</summary>
    private async Task<ClusterUnderTest> ClusterWithBackupAsync()
    {
        var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        for (int node = 0; node < 3; node++)
        {
            await cluster.EnqueueAsync(node);
        }

        await cluster.AssertConvergedAsync();
        using FrozenStates.State state = cluster.JobsOf(0).Freeze().State;
        await using FileStream stream = File.Create(_backup);
        state.Write(stream);
        return cluster;
    }
}
