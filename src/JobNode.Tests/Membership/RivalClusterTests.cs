using JobNode.Client.Settings;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>A cluster that has taken the place of a running one accepts no jobs.</summary>
[SystemTest]
public sealed class RivalClusterTests
{
    [Fact]
    public async Task The_first_node_of_a_grown_cluster_rejoins_it_with_a_new_disk()
    {
        await using ClusterUnderTest cluster = await GrownClusterAsync();
        await cluster.StopAsync(0);
        cluster.Wipe(0);

        await cluster.StartAsync(0);

        await cluster.UntilRejoinedAsync(0, voters: [0, 1, 2]);
        Assert.Single(await cluster.PullAsync(0, 10));
        Assert.Empty(SetAsideData.List(cluster.OptionsOf(0).DataDirectory));
    }

    [Fact]
    public async Task It_keeps_the_jobs_that_it_took_meanwhile_and_neither_side_advises_a_wipe()
    {
        await using ClusterUnderTest cluster = await GrownClusterAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        cluster.Wipe(0);
        await cluster.StartAsync(0);
        string id = await cluster.EnqueueAsync(0);

        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));

        await AssertRefusesAsync(cluster, 0, "It holds 1 job, which that one lacks");
        await cluster.UntilSaysAsync(1, "another cluster runs there now. Keep the data of both");
        await cluster.EnqueueAsync(1);
        Assert.False(cluster.HasGivenUpData(0));
        Assert.Equal([id], (await cluster.PullAsync(0, 10)).Select(job => job.Id));

        await Task.WhenAll(cluster.StopAsync(1), cluster.StopAsync(2));
        await cluster.UntilSaysAsync(0, "If its cluster is gone for good or has moved, restart");
    }

    [Fact]
    public async Task A_copy_from_before_the_cluster_grew_neither_accepts_jobs_nor_leads_the_others()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners();
        string copy = cluster.OptionsOf(0).DataDirectory + "-copy";
        await cluster.StartAsync(0);
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(0).DataDirectory, copy);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.StopAsync(0);
        await cluster.StopAsync(2);
        cluster.Change(0, options => options with { DataDirectory = copy });

        await cluster.StartAsync(0);

        await AssertRefusesAsync(cluster, 0, "old copy of its data");
        await cluster.StartAsync(2);
        await cluster.EnqueueAsync(1);
        Assert.DoesNotContain(cluster.Running, cluster.HasGivenUpData);
    }

    [Fact]
    public async Task Three_empty_nodes_stop_accepting_jobs_while_a_voter_of_their_predecessor_runs()
    {
        await using var cluster = new ClusterUnderTest(5);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2, 3, 4);
        await cluster.EnqueueAsync(0);
        await Task.WhenAll(Enumerable.Range(0, 5).Select(cluster.StopAsync));
        int[] first = [.. Enumerable.Range(0, 5).OrderBy(node => $"{cluster.OptionsOf(node).ClusterListen}").Take(3)];
        int survivor = Enumerable.Range(0, 5).Except(first).First();
        Array.ForEach(first, cluster.Wipe);
        await Task.WhenAll(first.Select(cluster.StartAsync));
        await cluster.UntilHealthyAsync();

        await cluster.StartAsync(survivor);

        foreach (int node in first)
        {
            await AssertRefusesAsync(cluster, node, "belongs to another cluster");
        }

        await cluster.StopAsync(survivor);
        await cluster.SkipUntilAsync(
            () => Task.FromResult(!first.Any(node => cluster.Get<NodeConditions>(node).Has(ConditionKind.Conflict))),
            () => "it is forgotten");
        await cluster.EnqueueAsync(first[0]);
    }

    [Fact]
    public async Task A_node_that_is_only_in_the_peers_of_a_cluster_says_how_to_stay_separate()
    {
        await using var cluster = new ClusterUnderTest(4);
        int last = Enumerable.Range(0, 4).MaxBy(node => $"{cluster.OptionsOf(node).ClusterListen}");
        int[] voters = [.. Enumerable.Range(0, 4).Except([last])];
        cluster.Change(last, options => options with { Peers = [] });
        await Task.WhenAll(voters.Select(cluster.StartAsync));
        await cluster.UntilVotersAsync(voters);
        await Task.WhenAll(voters.Select(cluster.StopAsync));
        await cluster.StartAsync(last);
        await cluster.EnqueueAsync(last);

        await Task.WhenAll(voters.Select(cluster.StartAsync));

        await AssertRefusesAsync(cluster, last, "remove its address from --peers");
        await cluster.EnqueueAsync(voters[0]);
    }

    [Fact]
    public async Task A_lone_node_is_not_stopped_by_another_that_wants_to_join_it()
    {
        await using var cluster = new ClusterUnderTest(2, adapt: (options, _) => options with { Peers = [] });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(1);
        await cluster.StopAsync(1);
        cluster.Change(1, options => options with { Peers = [cluster.OptionsOf(0).ClusterListen] });
        await cluster.UntilHealthyAsync();

        await cluster.StartAsync(1);

        await cluster.UntilSaysAsync(1, "That one has no jobs. To let each");
        await cluster.EnqueueAsync(0);
        Assert.False(cluster.HasGivenUpData(0));
    }

    private static ClusterUnderTest FirstAndJoiners()
    {
        HostPort? first = null;
        return new ClusterUnderTest(3, adapt: (options, node) =>
        {
            first ??= options.ClusterListen;
            return options with { Peers = node == 0 ? [] : [first.Value] };
        });
    }

    private static async Task<ClusterUnderTest> GrownClusterAsync()
    {
        ClusterUnderTest cluster = FirstAndJoiners();
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.EnqueueAsync(0);
        await cluster.AssertConvergedAsync();
        return cluster;
    }

    private static async Task AssertRefusesAsync(ClusterUnderTest cluster, int node, string cause)
    {
        await cluster.UntilSaysAsync(node, cause);
        Assert.Equal("conflict", (await cluster.StatusAsync(node)).Node.State);
        await OneNode.AssertProblemAsync(await cluster.Http.GetAsync(cluster.Api(node, "/readyz")), 503, "not-ready", cause);
        await OneNode.AssertProblemAsync(
            await cluster.Http.PutAsync(cluster.Api(node, "/enqueue?iterations=1"), new StringContent("x")),
            503,
            "not-ready",
            cause);
    }
}
