using System.Net;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Raft;

/// <summary>A voter that is recorded with an old protocol, and opens no session, stands in for one of an old version.</summary>
[SystemTest]
public sealed class ProtocolFloorTests
{
    private const string Sessions = "/jobnode.Nodes/Work";

    [Fact]
    public async Task Nothing_is_logged_until_a_majority_has_reached_the_floor()
    {
        await using var cluster = new ClusterUnderTest(3);
        await CreateOldDataAsync(cluster);
        cluster.Network.BrokenPath = Sessions;
        await cluster.StartAsync();
        int before = cluster.Running.Max(node => EntriesOf(cluster, node).Length);
        HttpResponseMessage response = new();

        // Without sessions, only the leader knows the other nodes, and leadership may move.
        await Wait.UntilAsync(
            async () => (response = await EnqueueAsync()).StatusCode != HttpStatusCode.ServiceUnavailable,
            () => "the leader knows the others");
        await OneNode.AssertProblemAsync(response, 501, "node-outdated", "version yet. Nothing was changed. Upgrade that");
        Task own = cluster.Get<Proposer>(await cluster.WaitForLeaderAsync()).ProposeAsync([new() { Release = "x" }], default);
        await EnqueueAsync();

        Assert.False(own.IsCompletedSuccessfully);
        Assert.Equal(before, cluster.Running.Max(node => EntriesOf(cluster, node).Length));

        cluster.Network.BrokenPath = null;
        await Wait.UntilAsync(async () => (await EnqueueAsync()).IsSuccessStatusCode, () => "a job is accepted");

        async Task<HttpResponseMessage> EnqueueAsync() => await cluster.Http.PutAsync(
            cluster.Api(await cluster.WaitForLeaderAsync(), "/enqueue?iterations=3"), new StringContent("x"));
    }

    [Fact]
    public async Task A_voter_that_replays_an_old_log_may_snapshot_only_once_a_majority_has_reached_the_floor()
    {
        await using var cluster = new ClusterUnderTest(3);
        await CreateOldDataAsync(cluster);

        await cluster.StartAsync(0);
        Assert.False(cluster.Get<DowngradeGuard>(0).MaySnapshot);

        await cluster.StartAsync(1);
        await Wait.UntilAsync(() => cluster.Get<DowngradeGuard>(0).MaySnapshot, "a majority has reported");
    }

    [Fact]
    public async Task Entries_begin_with_a_command_that_stops_an_old_voter_until_the_last_one_has_reported()
    {
        await using var cluster = new ClusterUnderTest(3);
        await CreateOldDataAsync(cluster);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        int leader = await cluster.WaitForLeaderAsync();

        await cluster.EnqueueAsync(leader);

        var stop = new Command { ExpireTombstones = new Expire { Max = 1 }, Protocol = LogProtocol.Oldest };
        Assert.Equal(stop, EntriesOf(cluster, leader)[^1].Commands[0]);

        await cluster.StartAsync(2);
        await Wait.UntilAsync(() => cluster.Get<VoterSet>(leader).Names.All(HasReported), "all have reported");
        await cluster.EnqueueAsync(leader);

        Assert.DoesNotContain(stop, EntriesOf(cluster, leader)[^1].Commands);

        bool HasReported(string voter) => cluster.Get<AddressBook>(leader).ProtocolOf(voter) == LogProtocol.Current;
    }

    /// <summary>Leaves the voters stopped, and each recorded as the version below the floor records it.</summary>
    private static async Task CreateOldDataAsync(ClusterUnderTest cluster)
    {
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.CrashAsync(0, 1, 2);
        cluster.Network.Heal();
        for (int node = 0; node < cluster.Count; node++)
        {
            using var directory = new DataDirectory(cluster.OptionsOf(node).DataDirectory);
            VoterLine[] voters = VoterLine.ParseAll(directory.KnownVoters);
            directory.KnownVoters = [.. voters.Select(voter => (voter with { Protocol = LogProtocol.Oldest - 1 }).Text)];
        }
    }

    private static Entry[] EntriesOf(ClusterUnderTest cluster, int node)
    {
        RaftLog log = cluster.Get<RaftLog>(node);
        return [.. log.Read(1, log.LastIndex)!.Select(entry => entry.Commands).Where(entry => entry.Commands.Count > 0)];
    }
}
