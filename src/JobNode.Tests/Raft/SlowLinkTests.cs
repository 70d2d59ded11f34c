using JobNode.Forwarding;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Replication;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Raft;

/// <summary>Tests that entries cross a link once, however slow it is.</summary>
[SystemTest]
public sealed class SlowLinkTests
{
    private const int Entries = 20;
    private const int EntryBytes = 40_000;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_voter_behind_a_slow_link_catches_up_and_gets_each_entry_once(bool hasNewLeader)
    {
        await using var cluster = new ClusterUnderTest(3);
        int slow = await CatchUpSlowlyAsync(cluster, hasNewLeader);

        Assert.InRange(cluster.Network.BytesTo(cluster.PortOf(slow)), Entries * EntryBytes, Entries * EntryBytes * 3 / 2);
    }

    /// <summary>This counts no bytes: a busy machine can cause an election, and the new leader repeats the message.</summary>
    [Fact]
    public async Task A_voter_catches_up_although_the_transfer_outlasts_the_election_timeout()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.UseRealTimeouts();
        int slow = await CatchUpSlowlyAsync(cluster, hasNewLeader: false);

        Assert.InRange(cluster.Get<RaftLog>(slow).Progress.Steps, 1, long.MaxValue);
    }

    [Fact]
    public async Task DotNext_does_not_resend_streamed_entries()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int port = cluster.OptionsOf((await cluster.WaitForLeaderAsync() + 1) % 3).ClusterListen.Port;

        await FillAsync(cluster);
        await cluster.AssertConvergedAsync();

        Assert.InRange(cluster.Network.BytesTo(port), 0, Entries * EntryBytes * 3 / 2);
    }

    [Fact]
    public async Task A_transfer_times_out_only_when_it_stalls()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        var time = new FakeTimeProvider();
        DateTimeOffset stall = time.GetUtcNow().AddSeconds(100);
        using var voter = new Voter(() => $"{Math.Min(time.GetUtcNow().Ticks, stall.Ticks)}");
        using var network = new ClusterNetwork(_ => voter, cluster.Get<OwnAddresses>(0), cluster.Get<AddressBook>(0), time);
        var watcher = new MessageProgressTimeout(network, new AdaptiveElectionTimeout(), time);

        // The fake voter responds synchronously, so everything runs on the thread that advances the clock.
        await Task.Run(async () =>
        {
            Task<bool> watch = watcher.WatchAsync(
                cluster.Get<VoterSet>(0).Self, new TaskCompletionSource().Task, CancellationToken.None);
            for (int second = 0; second < 1_000 && !watch.IsCompleted; second++)
            {
                time.Advance(TimeSpan.FromSeconds(1));
            }

            Assert.True(watch.IsCompleted);
            Assert.False(await watch);
        });

        Assert.InRange((time.GetUtcNow() - stall).TotalSeconds, 5, 15);
    }

    /// <returns>The voter behind the slow link.</returns>
    private static async Task<int> CatchUpSlowlyAsync(ClusterUnderTest cluster, bool hasNewLeader)
    {
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int slow = (await cluster.WaitForLeaderAsync() + 1) % 3;
        await cluster.StopAsync(slow);
        await FillAsync(cluster);
        if (hasNewLeader)
        {
            await cluster.Get<LeadershipTransfer>(await cluster.WaitForLeaderAsync()).TransferAsync([]);
        }

        int port = cluster.PortOf(slow);
        foreach (int node in cluster.Running)
        {
            cluster.Network.Limit(cluster.PortOf(node), port, bytesPerSecond: Entries * EntryBytes / 2);
        }

        await cluster.StartAsync(slow);
        await cluster.AssertConvergedAsync();
        return slow;
    }

    private static async Task FillAsync(ClusterUnderTest cluster)
    {
        for (int entry = 0; entry < Entries; entry++)
        {
            await cluster.Get<CommandRouter>(await cluster.WaitForLeaderAsync())
                .SendAsync(new Command { Release = new string('x', EntryBytes) }, default);
        }
    }

    private sealed class Voter(Func<string> progress) : HttpMessageHandler
    {
        protected override Task<HttpResponseMessage> SendAsync(HttpRequestMessage request, CancellationToken cancellationToken) =>
            Task.FromResult(new HttpResponseMessage { Headers = { { TransferProgress.Header, progress() } } });
    }
}
