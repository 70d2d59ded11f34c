using System.Net;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>What an orchestrator relies on when it restarts or removes voters.</summary>
public sealed class RollingRestartTests
{
    [Fact]
    public async Task A_restarted_voter_is_not_in_service_until_the_leader_can_reach_it()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        int node = (await cluster.WaitForLeaderAsync() + 1) % 3;
        await UntilOkAsync(cluster, node, "/readyz/voter");

        await cluster.StopAsync(node);
        foreach (int other in cluster.Running)
        {
            cluster.Network.CutOneWay(cluster.PortOf(other), cluster.PortOf(node));
        }

        await cluster.StartAsync(node);
        await UntilOkAsync(cluster, node, "/readyz");
        await Wait.UntilAsync(() => cluster.Get<ClusterView>(node).Report is not null, "it has a report");
        using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(node, "/readyz/voter"));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);

        cluster.Network.Heal();
        await UntilOkAsync(cluster, node, "/readyz/voter");
    }

    [Fact]
    public async Task A_spare_node_is_in_service_until_a_voter_is_missing()
    {
        await using var cluster = new ClusterUnderTest(4);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await UntilOkAsync(cluster, 3, "/readyz/voter");

        await cluster.CrashAsync((await cluster.WaitForLeaderAsync() + 1) % 3);
        await Wait.UntilAsync(async () => !await IsOkAsync(cluster, 3, "/readyz/voter"), () => "it is needed");
    }

    [Fact]
    public async Task After_two_of_five_voters_have_shut_down_the_rest_tolerate_another_failure()
    {
        await using var cluster = new ClusterUnderTest(5);
        cluster.Incidents.Allow(Incidents.Removed);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2, 3, 4);
        int leader = await cluster.WaitForLeaderAsync();
        int[] others = [.. cluster.Running.Where(node => node != leader)];

        // A node forgets the condition if it restarts in process, which an election on a starved machine can make it do.
        await Wait.UntilAsync(() => cluster.Inspect(DrainAndCountVoters).Contains(3), "both have left the voters");
        await cluster.UntilVotersAsync([leader, .. others[2..]]);

        await cluster.CrashAsync([leader, .. others[..2]]);
        await cluster.EnqueueAsync(others[2]);

        int DrainAndCountVoters(int node)
        {
            if (others.Take(2).Contains(node))
            {
                cluster.Get<NodeConditions>(node).Set(ConditionKind.Draining, "It stops.");
            }

            return cluster.Get<VoterSet>(node).Names.Count;
        }
    }

    [Theory]
    [InlineData(5, 1, false)] // A rolling restart.
    [InlineData(5, 2, true)]
    [InlineData(4, 1, true)]
    [InlineData(5, 3, false)] // The whole cluster is stopping.
    [InlineData(3, 1, false)]
    public void Voters_that_shut_down_are_removed_only_if_that_makes_the_cluster_safer(int voters, int stopping, bool isRemoved)
    {
        NodeInfo[] nodes = [.. Enumerable.Range(0, voters).Select(i => new NodeInfo(
            new Member { VoterName = VoterName.Of($"{i}").ToString(), Draining = i >= voters - stopping }, TimeSpan.Zero))];
        string[] names = [.. nodes.Select(node => VoterName.Of(node.Member))];
        Assert.Equal(isRemoved, new VoterPlanner(names, nodes, names[0], TimeSpan.FromMinutes(2)).Plan() is not null);
    }

    private static Task UntilOkAsync(ClusterUnderTest cluster, int node, string path) =>
        Wait.UntilAsync(() => IsOkAsync(cluster, node, path), () => $"{path} is 200\n{cluster.Describe()}");

    private static async Task<bool> IsOkAsync(ClusterUnderTest cluster, int node, string path)
    {
        using HttpResponseMessage response = await cluster.Http.GetAsync(cluster.Api(node, path));
        return response.IsSuccessStatusCode;
    }
}
