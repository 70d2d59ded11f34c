using JobNode.Api.Status;
using JobNode.Client.Api;
using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>Voters, spares and leaders whose processes run, but which cannot do their part.</summary>
[SystemTest]
public sealed class ReplacementTests
{
    private const int Spare = 3;

    private static readonly TimeSpan ReplaceAfter = TimeSpan.FromSeconds(5);

    public enum Defect
    {
        ClosedPort,
        FailingWrites,
        HungDisk,
        DeletedFiles,
    }

    [Fact]
    public async Task A_dead_voter_stays_while_its_only_successor_cannot_be_called()
    {
        await using ClusterUnderTest cluster = Create(4);
        (int leader, int first, int second) = await cluster.StartThreeAsync();
        long term = cluster.Get<RaftLog>(leader).Term;
        ClosePort(cluster, Spare);
        await cluster.StartAsync(Spare);

        await cluster.StopAsync(first);

        await UntilFindsAsync(cluster, leader, Spare, ": The leader cannot reach this worker");
        await Wait.UntilAsync(
            () => cluster.Get<ClusterMonitor>(leader).FailedPromotions.Values.Any(
                failure => failure.Attempts > 1 && failure.Reason.Contains("does not answer the leader's calls")),
            "it retries");
        int logged = cluster.Log.Format().Count(line => line.Contains($":{cluster.PortOf(Spare)} failed: "));
        Assert.InRange(logged, 1, 1 + cluster.Get<RaftLog>(leader).Term - term);
        Assert.Equal(3, cluster.Get<VoterSet>(leader).Count);
        await cluster.StopAsync(second);
        await cluster.StartAsync(first);
        await cluster.EnqueueAsync(leader);
    }

    [Fact]
    public async Task A_spare_that_is_prepared_but_never_catches_up_yields_to_another()
    {
        await using ClusterUnderTest cluster = Create(5);
        (int leader, int dead, int other) = await cluster.StartThreeAsync();
        cluster.Network.Hold = request =>
            request.RequestUri!.Port == cluster.PortOf(Spare) && request.Headers.Contains(RaftHeaders.Type)
                ? Task.FromException(new HttpRequestException("lost"))
                : Task.CompletedTask;
        await cluster.StartAsync(Spare);
        await cluster.StopAsync(dead);
        await UntilFindsAsync(cluster, leader, Spare, " cannot become a voter: it does not catch up");
        Assert.Equal(3, cluster.Get<VoterSet>(leader).Count);

        await cluster.StartAsync(4);

        await cluster.UntilVotersAsync(leader, other, 4);
    }

    [Theory]
    [InlineData(Defect.ClosedPort)]
    [InlineData(Defect.FailingWrites)]
    [InlineData(Defect.HungDisk)]
    [InlineData(Defect.DeletedFiles)]
    public async Task A_voter_that_is_connected_but_stores_nothing_is_replaced(Defect defect)
    {
        Needs.Unix();
        await using ClusterUnderTest cluster = Create(4);
        (int leader, int broken, int other) = await cluster.StartThreeAsync();
        cluster.Incidents.Allow(Incidents.Removed, broken);
        cluster.Incidents.Allow("No space left on device", broken);
        Inflict(cluster, broken, defect);
        await cluster.EnqueueAsync(leader);

        // A voter whose writes fail keeps restarting, so it is connected only now and then.
        bool IsStalled(NodeInfo node) => node.Stall > ReplaceAfter && (node.IsConnected || defect == Defect.FailingWrites);
        await cluster.SkipUntilAsync(
            () => Task.FromResult(cluster.Inspect(node => cluster.Get<ClusterView>(node).Nodes.Any(IsStalled)).Contains(true)),
            () => $"the voter has stalled\n{cluster.Describe()}");
        Assert.NotEqual(ClusterHealth.Well, (await cluster.StatusAsync(leader)).Verdict.Health);

        await cluster.StartAsync(Spare);

        await cluster.UntilVotersAsync(leader, other, Spare);
        await Wait.UntilAsync(() => cluster.Get<RaftNode>(leader).HasAdoptedVoters, "raft counts three voters");
        await cluster.StopAsync(other);
        await cluster.EnqueueAsync(leader);
        if (defect == Defect.ClosedPort)
        {
            await cluster.UntilRestartedAsync(broken);
            Assert.Single(SetAsideData.List(cluster.OptionsOf(broken).DataDirectory));
            Assert.False((await cluster.StatusAsync(broken)).Node.IsVoter);
            await cluster.EnqueueAsync(broken);
        }
    }

    [Fact]
    public async Task A_voter_is_not_replaced_while_a_message_to_it_is_in_flight()
    {
        await using ClusterUnderTest cluster = Create(4);
        (int leader, int slow, _) = await cluster.StartThreeAsync();
        await cluster.StartAsync(Spare);

        // The calm cluster never times out a message, as if this one were a snapshot that makes progress.
        cluster.Network.Limit(cluster.PortOf(leader), cluster.PortOf(slow), bytesPerSecond: 100);
        await cluster.EnqueueAsync(leader);
        long startedAt = cluster.Clock.GetTimestamp();
        await cluster.SkipUntilAsync(
            () => Task.FromResult(cluster.Clock.GetElapsedTime(startedAt) > 4 * ReplaceAfter), () => "time passes");

        Assert.True(cluster.Get<VoterSet>(Spare).IsEmpty);
        cluster.Network.Heal();
    }

    [Fact]
    public async Task A_leader_that_the_voters_cannot_call_hands_over()
    {
        await using ClusterUnderTest cluster = Create(3);
        (int closed, int other, _) = await cluster.StartThreeAsync();

        cluster.UseRealTimeouts();
        ClosePort(cluster, closed);

        await Wait.UntilAsync(() => cluster.Leader() is >= 0 and var next && next != closed, "another voter leads");
        await cluster.EnqueueAsync(other);
        await UntilFindsAsync(cluster, other, closed, ": The leader cannot reach this voter");
    }

    [Fact]
    public async Task Small_workers_become_voters_only_to_replace_a_lost_one()
    {
        await using ClusterUnderTest cluster = Create(5);
        for (int node = 0; node < cluster.Count; node++)
        {
            long mebibytes = node < Spare ? 4_000 : 700 - (100 * node);
            cluster.Change(node, options => options with { MaxMemoryBytes = mebibytes << 20 });
        }

        (int leader, int lost, int other) = await cluster.StartThreeAsync();

        await Task.WhenAll(cluster.StartAsync(Spare), cluster.StartAsync(4));

        await UntilFindsAsync(cluster, leader, Spare, " cannot become a voter: it has room for only");
        long startedAt = cluster.Clock.GetTimestamp();
        await cluster.SkipUntilAsync(
            () => Task.FromResult(cluster.Clock.GetElapsedTime(startedAt) > ReplaceAfter), () => "time passes");
        Assert.True(cluster.Get<VoterSet>(Spare).IsEmpty && cluster.Get<VoterSet>(4).IsEmpty);
        await cluster.StopAsync(lost);
        await cluster.UntilVotersAsync(leader, other, Spare);
    }

    private static ClusterUnderTest Create(int nodes) =>
        new(nodes, adapt: (options, _) => options with { ReplaceAfter = ReplaceAfter });

    private static void ClosePort(ClusterUnderTest cluster, int node)
    {
        foreach (int caller in Enumerable.Range(0, cluster.Count).Where(caller => caller != node))
        {
            cluster.Network.CutOneWay(cluster.PortOf(caller), cluster.PortOf(node));
        }
    }

    private static void Inflict(ClusterUnderTest cluster, int broken, Defect defect)
    {
        switch (defect)
        {
            case Defect.ClosedPort:
                ClosePort(cluster, broken);
                break;
            case Defect.FailingWrites:
                cluster.OnSync = (node, _) =>
                {
                    if (node == broken)
                    {
                        throw new IOException("No space left on device");
                    }
                };
                break;
            case Defect.HungDisk:
                cluster.UseRealTimeouts();
                cluster.DiskOf(broken).Hang();
                break;
            case Defect.DeletedFiles:
                File.Delete(Path.Combine(cluster.OptionsOf(broken).DataDirectory, "voters"));
                break;
        }
    }

    /// <summary>Waits until one node's status has a finding about another.</summary>
    private static Task UntilFindsAsync(ClusterUnderTest cluster, int node, int subject, string text)
    {
        string finding = $"{cluster.OptionsOf(subject).Listen}{text}";
        string said = "";
        return Wait.UntilAsync(
            async () => (said = $"{(await cluster.StatusAsync(node)).Verdict}").Contains(finding, StringComparison.Ordinal),
            () => $"node {node} says '{finding}', and not '{said}'");
    }
}
