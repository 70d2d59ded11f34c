using System.Net;
using Grpc.Core;
using JobNode.Api.Proxying;
using JobNode.Forwarding;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Membership;

/// <summary>Two clusters never merge, even if one knows the other's addresses.</summary>
public sealed class ForeignClusterTests
{
    [Fact]
    public async Task A_request_from_another_cluster_is_not_served_although_it_arrived_before_this_one_had_an_ID()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Greet";
        await cluster.StartAsync();
        using var foreign = new HttpClient
        {
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
            DefaultRequestHeaders = { { ClusterHeaders.ClusterId, "0123456789abcdef" } },
        };
        Task<HttpResponseMessage[]> waiting = ForwardToAllAsync("/jobs");

        // These need no leader, and follow the others on the same connections.
        await ForwardToAllAsync("/livez");
        cluster.Network.BrokenPath = null;

        Assert.DoesNotContain(await waiting, response => response.IsSuccessStatusCode);

        Task<HttpResponseMessage[]> ForwardToAllAsync(string path) => Task.WhenAll(cluster.Running.Select(
            node => foreign.GetAsync($"http://{cluster.OptionsOf(node).ClusterListen}{LeaderProxy.Prefix}{path}")));
    }

    [Fact]
    public async Task A_restored_node_keeps_its_data_beside_the_cluster_of_its_backup()
    {
        await using var cluster = new ClusterUnderTest(2, adapt: (options, node) => options with
        {
            Peers = node == 0 ? [] : [options.Peers[0]],
        });
        await cluster.StartAsync(0);
        await cluster.EnqueueAsync(0);
        string backup = Path.Combine(cluster.OptionsOf(0).DataDirectory, "backup");
        using FrozenStates.State state = cluster.JobsOf(0).Freeze().State;
        await using (FileStream stream = File.Create(backup))
        {
            state.Write(stream);
        }

        await OfflineData.RestoreAsync(backup, cluster.OptionsOf(1).DataDirectory);
        await cluster.StartAsync(1);
        await Wait.UntilAsync(
            () => cluster.HasGivenUpData(1)
                || (cluster.Get<NodeConditions>(1).Has(ConditionKind.HoldsOwnJobs)
                    && cluster.Get<ClusterView>(1).Report is not null),
            "it has found the other cluster");

        Assert.False(cluster.HasGivenUpData(1));
        Assert.False(cluster.Get<LeaderDiscovery>(1).MayFollow);
        await AssertRejectedAsync(cluster, from: 1, to: 0);
    }

    [Fact]
    public async Task A_worker_does_not_follow_another_cluster_that_took_over_the_address_of_its_leader()
    {
        await using var cluster = new ClusterUnderTest(2, adapt: (options, node) => options with
        {
            Peers = node == 0 ? [] : [options.Peers[0]],
            ComputeOnly = node == 1,
        });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(1);
        await Wait.UntilAsync(() => cluster.Get<ClusterView>(1).Report is not null, "it has joined");

        await cluster.StopAsync(0);
        cluster.Wipe(0);
        await cluster.StartAsync(0);
        await Wait.UntilAsync(
            async () => (await cluster.StatusAsync(1)).Verdict.ToString().Contains("another cluster", StringComparison.Ordinal),
            () => "the worker says so");

        await AssertRejectedAsync(cluster, from: 1, to: 0);
        Assert.NotNull(await cluster.Get<VoterSeeder>(1)
            .PrepareForPromotionAsync(new() { ClusterId = cluster.Get<RaftLog>(0).ClusterId }));
        Assert.DoesNotContain(cluster.Get<ClusterMonitor>(0).ReadFullReport()?.Members ?? [], member => !member.IsVoter);
    }

    [Fact]
    public async Task A_legacy_node_is_identified_by_its_bootstrap_IDs_or_its_name()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        var identity = cluster.Get<ClusterIdentity>(0);

        Assert.Equal((true, false), Classify(new() { BootstrapIds = { identity.Id, "b" } }));
        Assert.Equal((false, true), Classify(new() { BootstrapIds = { "a", "b" } }));
        Assert.Equal((true, false), Classify(new() { VoterName = cluster.Get<DataDirectory>(0).VoterName!.ToString() }));
        Assert.Equal((false, false), Classify(new() { VoterName = "http://node-b/" }));

        (bool IsOwn, bool IsForeign) Classify(GreetReply node) =>
            (cluster.Get<LeaderDiscovery>(0).IsOwn(node), identity.IsForeign(node));
    }

    private static async Task AssertRejectedAsync(ClusterUnderTest cluster, int from, int to)
    {
        Nodes.NodesClient other = cluster.Get<ClusterNetwork>(from).ClientOf(cluster.OptionsOf(to).ClusterListen.ToString());
        await Assert.ThrowsAsync<RpcException>(async () => await other.ShareLogbookAsync(new EventHistoryData()));
    }
}
