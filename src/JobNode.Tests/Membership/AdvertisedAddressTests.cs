using JobNode.Client.Settings;
using JobNode.Harness;
using JobNode.Membership.Addresses;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Membership;

[SystemTest]
public sealed class AdvertisedAddressTests
{
    [Theory]
    [InlineData("voter", "own", "")]
    [InlineData("voter", "other", "leads to another node, other, which advertises b:5001")]
    [InlineData("voter", null, "")]
    [InlineData("spare", "own", "")]
    [InlineData("spare", null, "cannot reach this worker at a:5001")]
    [InlineData("compute-only", null, "")]
    [InlineData("compute-only", "other", "")]
    [InlineData("compute-only", "twin", "which advertises the same address")]
    public void An_address_must_lead_to_no_other_node_and_that_of_a_spare_must_answer(string role, string? answers, string part)
    {
        var node = new Member { Id = "own", Address = "a:5001", ComputeOnly = role == "compute-only" };
        GreetReply? reply = answers is null ? null : new() { Node = answers, Address = answers == "twin" ? "a:5001" : "b:5001" };
        string? problem = ReachabilityCheck.FindProblem(node, isVoter: role == "voter", reply);
        Assert.Equal(part.Length == 0, problem is null);
        Assert.Contains(part, problem ?? "");
    }

    [Fact]
    public async Task A_spare_that_the_leader_cannot_call_is_a_finding_on_every_node_until_it_can()
    {
        await using ClusterUnderTest cluster = await StartVotersAsync();
        foreach (int voter in cluster.Running)
        {
            cluster.Network.CutOneWay(cluster.PortOf(voter), cluster.PortOf(3));
        }

        await cluster.StartAsync(3);
        await cluster.UntilFindingAsync($"{cluster.OptionsOf(3).Listen}: The leader cannot reach this worker at ");

        cluster.Network.Heal();
        await cluster.UntilHealthyAsync();
    }

    [Fact]
    public async Task A_worker_whose_address_is_another_name_of_a_voter_is_a_finding()
    {
        await using ClusterUnderTest cluster = await StartVotersAsync();
        cluster.Change(3, options => options with { Advertise = new HostPort("localhost", cluster.PortOf(0)) });

        await cluster.StartAsync(3);

        await cluster.UntilFindingAsync($"which advertises {cluster.OptionsOf(0).ClusterListen}. Set --advertise");
        cluster.AssertNoneHasExited();
    }

    [Fact]
    public async Task A_node_with_the_address_of_the_leader_is_refused_at_its_start_and_later()
    {
        await using ClusterUnderTest cluster = await StartVotersAsync();
        int leader = await cluster.WaitForLeaderAsync();
        cluster.Change(3, options => options with { Advertise = cluster.OptionsOf(leader).ClusterListen });

        string refusal = await cluster.RunUntilExitAsync(3);

        Assert.Contains("which advertises the same address. Set --advertise", refusal);
        Assert.DoesNotContain(cluster.Log.Lines, line => line.Node == 3);
        cluster.Network.Cut(cluster.PortOf(3));
        await cluster.StartAsync(3);
        cluster.Network.Heal();
        Assert.Equal(refusal, await cluster.WaitForExitAsync(3));
    }

    [Fact]
    public async Task A_node_that_cannot_reach_its_own_address_may_start()
    {
        var closed = new HostPort("127.0.0.1", FreePorts.Take(1)[0]);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { Advertise = closed });

        await cluster.StartAsync();

        await cluster.UntilHealthyAsync();
    }

    [Fact]
    public async Task A_voter_that_advertises_a_dead_address_keeps_the_one_that_works_and_is_a_finding()
    {
        await using ClusterUnderTest cluster = await StartVotersAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int voter = (leader + 1) % 3;
        HostPort dead = cluster.OptionsOf(3).ClusterListen;
        await cluster.StopAsync(voter);
        cluster.Change(voter, options => options with { Advertise = dead });

        await cluster.StartAsync(voter);

        await cluster.UntilFindingAsync($"The voter at {cluster.OptionsOf(voter).ClusterListen} advertises {dead}");
        await cluster.EnqueueAsync(leader);
        await cluster.AssertConvergedAsync();
    }

    [Fact]
    public async Task A_voter_that_only_the_leader_reaches_is_named_until_its_address_has_worked()
    {
        await using ClusterUnderTest cluster = await StartVotersAsync();
        int leader = await cluster.WaitForLeaderAsync();
        (int caller, int hidden) = ((leader + 1) % 3, (leader + 2) % 3);
        var moves = cluster.Get<MoveVerifier>(caller);
        KnownVoter voter = cluster.Get<AddressBook>(leader).KnownVoters
            .Single(known => known.Address == $"{cluster.OptionsOf(hidden).ClusterListen}");

        cluster.Network.CutOneWay(cluster.PortOf(caller), cluster.PortOf(hidden));
        await UntilNamedAsync(true);

        cluster.Network.Heal();
        await UntilNamedAsync(false);

        Task UntilNamedAsync(bool isNamed) => cluster.SkipUntilAsync(
            () =>
            {
                moves.Verify(voter.Name, voter.Address);
                return Task.FromResult($"{moves.Warning}".Contains($"{voter.Address} is running") == isNamed);
            },
            () => $"the warning changes from '{moves.Warning}'");
    }

    /// <summary>Starts three voters, and leaves a fourth node to the test.</summary>
    private static async Task<ClusterUnderTest> StartVotersAsync()
    {
        var cluster = new ClusterUnderTest(4);
        HostPort[] voters = [.. cluster.OptionsOf(0).Peers.Take(3)];
        for (int node = 0; node < cluster.Count; node++)
        {
            cluster.Change(node, options => options with { Peers = voters });
        }

        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1), cluster.StartAsync(2));
        await cluster.UntilHealthyAsync();
        return cluster;
    }
}
