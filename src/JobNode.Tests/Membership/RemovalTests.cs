using System.Net;
using JobNode.Api.Status;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

[SystemTest]
public sealed class RemovalTests
{
    [Fact]
    public async Task Concurrent_removals_of_two_voters_all_succeed_and_neither_undoes_the_other()
    {
        await using var cluster = new ClusterUnderTest(5);
        await cluster.StartAsync();
        await cluster.UntilOneConfigurationAsync(0, 1, 2, 3, 4);
        await cluster.StopUntilMissedAsync(3);
        await cluster.StopUntilMissedAsync(4);

        HttpStatusCode[] codes = await Task.WhenAll(((int[])[3, 4, 3, 4]).Select(node => RemoveAsync(cluster, node)));

        // A request that arrives after the removal finds no such member.
        Assert.All(codes, code => Assert.Contains(code, (HttpStatusCode[])[HttpStatusCode.OK, HttpStatusCode.NotFound]));
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_leader_that_has_only_just_started_removes_a_voter_that_it_has_never_heard_from(bool isById)
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
        await cluster.UntilHealthyAsync();
        string id = cluster.Get<DataDirectory>(2).NodeId;
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.WaitForLeaderAsync();

        if (isById)
        {
            using HttpResponseMessage response = await cluster.Http.DeleteAsync(cluster.Api(0, $"/members/{id}"));
            Assert.Equal(HttpStatusCode.OK, response.StatusCode);
        }
        else
        {
            await Wait.UntilAsync(async () => (await cluster.StatusAsync(0)).Nodes.Count == 3, () => "it is listed");
            CliRun run = await CliRun.OfAsync(
                $"members remove {cluster.OptionsOf(2).ClusterListen} --node {cluster.OptionsOf(0).Listen}");
            Assert.True(run.Code == 0, run.Errors);
        }

        await cluster.UntilOneConfigurationAsync(0, 1);
    }

    [Fact]
    public async Task The_status_reports_a_missing_voter_while_the_preparation_of_its_successor_is_stuck()
    {
        await using var cluster = new ClusterUnderTest(4);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        await cluster.UntilOneConfigurationAsync(0, 1, 2);
        await cluster.StopUntilMissedAsync(2);
        await cluster.StartAsync(3);
        cluster.DiskOf(3).Hang();

        Assert.Equal(HttpStatusCode.OK, await RemoveAsync(cluster, 2));

        await Wait.UntilAsync(
            async () => await cluster.StatusAsync(0) is { Verdict: { Health: ClusterHealth.Concern } verdict }
                && verdict.Findings.Any(finding => finding.Contains("has 2 voters, and should have 3", StringComparison.Ordinal)),
            () => $"the status misses a voter\n{cluster.Describe()}");
        Assert.True(cluster.Get<VoterSet>(3).IsEmpty);
        cluster.DiskOf(3).Release();
        await cluster.UntilOneConfigurationAsync(0, 1, 3);
    }

    private static async Task<HttpStatusCode> RemoveAsync(ClusterUnderTest cluster, int node)
    {
        using HttpResponseMessage response =
            await cluster.Http.DeleteAsync(cluster.Api(0, $"/members/{cluster.OptionsOf(node).ClusterListen}"));
        return response.StatusCode;
    }
}
