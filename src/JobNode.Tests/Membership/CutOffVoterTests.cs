using JobNode.Runtime;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Membership;

/// <summary>A voter that reaches a quorum, but hears from no leader, lacks entries although no data is lost.</summary>
public sealed class CutOffVoterTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_voter_that_is_cut_off_from_the_leader_blames_neither_old_copies_nor_an_election(bool canWitnessCall)
    {
        await using var cluster = new ClusterUnderTest(3);
        (int leader, int witness, int cutOff) = await cluster.StartThreeAsync();

        cluster.Network.Cut(cluster.PortOf(leader), cluster.PortOf(cutOff));
        await cluster.EnqueueAsync(leader);
        if (!canWitnessCall)
        {
            cluster.Network.CutOneWay(cluster.PortOf(witness), cluster.PortOf(leader));
        }

        var conditions = cluster.Get<NodeConditions>(cutOff);
        long since = cluster.Clock.GetTimestamp();
        await cluster.SkipUntilAsync(() => Task.FromResult(StaysDisconnected()), () => $"it settles, not {conditions.Current}");

        cluster.Network.Heal();
        await cluster.UntilHealthyAsync();

        bool StaysDisconnected()
        {
            ConditionKind kind = conditions.Current.Kind;
            Assert.NotEqual(ConditionKind.EntriesMissing, kind);
            since = kind == ConditionKind.Disconnected ? since : cluster.Clock.GetTimestamp();
            return cluster.Clock.GetElapsedTime(since) > TimeSpan.FromSeconds(15);
        }
    }

    [Fact]
    public async Task A_voter_that_is_needed_for_an_election_but_cannot_be_called_names_its_port()
    {
        await using var cluster = new ClusterUnderTest(3);
        (int leader, int dead, int closed) = await cluster.StartThreeAsync();
        cluster.Network.CutOneWay(cluster.PortOf(leader), cluster.PortOf(closed));
        await cluster.EnqueueAsync(leader);

        await cluster.StopAsync(dead);

        var conditions = cluster.Get<NodeConditions>(closed);
        string remedy = $"Check that {cluster.OptionsOf(closed).ClusterListen} is open";
        await cluster.SkipUntilAsync(() => Task.FromResult(conditions.Current.Reason.Contains(remedy)), cluster.Describe);
        Assert.Equal("Stopped", (await cluster.StatusAsync(closed)).Verdict.Headline);
        cluster.Network.Heal();
        await cluster.EnqueueAsync(closed);
    }
}
