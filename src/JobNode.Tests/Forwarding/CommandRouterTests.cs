using Google.Protobuf;
using JobNode.Forwarding;
using JobNode.Protocol;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Forwarding;

public sealed class CommandRouterTests
{
    [Fact]
    public async Task Without_a_leader_a_command_waits_no_longer_than_its_client()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync(0);
        var router = cluster.Get<CommandRouter>(0);
        using var client = new CancellationTokenSource();
        Task<Outcome> abandoned = router.SendAsync(new Command { Release = "a" }, client.Token).AsTask();
        Task<Outcome> other = router.SendAsync(new Command { Release = "b" }, CancellationToken.None).AsTask();

        await client.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => abandoned);
        Assert.False(other.IsCompleted);
    }

    [Fact]
    public async Task A_command_is_not_sent_after_its_client_has_disconnected()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        var pause = new Command { Pause = new Pause { BatchKey = ByteString.CopyFrom("sixteen bytes..."u8) } };

        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => cluster.Get<CommandRouter>(0).SendAsync(pause, new CancellationToken(canceled: true)).AsTask());

        await cluster.EnqueueAsync(0);
        Assert.Empty(cluster.JobsOf(0).Read(tables => tables.Pauses.All.ToList()));
    }
}
