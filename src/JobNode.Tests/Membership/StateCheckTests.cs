using JobNode.Api.Status;
using JobNode.Membership.Reports;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>Corrupts the in-memory state of voters, as a bug or faulty RAM would.</summary>
[SystemTest]
public sealed class StateCheckTests
{
    [Fact]
    public async Task A_diverged_voter_is_reported_until_its_data_is_replaced()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.UntilHealthyAsync();
        int odd = (await cluster.WaitForLeaderAsync() + 1) % 3;
        Corrupt(cluster, odd);
        await WaitForVerdictAsync(cluster, $"The data of {cluster.OptionsOf(odd).Listen} differs from that of most voters");
        Assert.Contains(cluster.Log.Lines, IsAlarm);

        // Divergence is also detected under load, and after a restart.
        await cluster.StopAsync(odd);
        await cluster.StartAsync(odd);
        await cluster.UntilHealthyAsync();
        Corrupt(cluster, odd);
        Task busy = EnqueueAsync(cluster, reports: 3);
        await WaitForVerdictAsync(cluster, $"The data of {cluster.OptionsOf(odd).Listen} differs from that of most voters");
        await busy;

        await ReplaceDataAsync(cluster, odd);
        await cluster.UntilHealthyAsync();
        await cluster.AssertConvergedAsync();
    }

    [Fact]
    public async Task If_all_voters_diverge_the_followers_are_resynced_from_the_leader_one_at_a_time()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        (int first, int second) = ((leader + 1) % 3, (leader + 2) % 3);
        Corrupt(cluster, first);
        Corrupt(cluster, second, by: 2);
        await WaitForVerdictAsync(cluster, "it is not clear which is right. Clients have seen the leader's responses");

        await ReplaceDataAsync(cluster, first);
        await WaitForVerdictAsync(
            cluster, $"The data of {cluster.OptionsOf(second).Listen} differs from that of most voters. On");
        await ReplaceDataAsync(cluster, second);
        await cluster.UntilHealthyAsync();
        await cluster.AssertConvergedAsync();
    }

    [Fact]
    public async Task Restarts_snapshots_elections_and_idle_periods_raise_no_false_alarm()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { EntriesPerSnapshot = 20 });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        for (int round = 0; round < 3; round++)
        {
            // The stopped node falls behind the retained log, so later leaders have been restored from a snapshot.
            int node = await cluster.WaitForLeaderAsync();
            await cluster.StopAsync(node);
            await cluster.WaitForLeaderAsync();
            await EnqueueAsync(cluster, reports: 2);
            await cluster.StartAsync(node);
            await EnqueueAsync(cluster, reports: 1);
            await cluster.UntilHealthyAsync();
        }

        Assert.DoesNotContain(cluster.Log.Lines, IsAlarm);
    }

    private static void Corrupt(ClusterUnderTest cluster, int node, ulong by = 1) =>
        cluster.JobsOf(node).Read(tables => tables.DifferentResults += by);

    private static async Task ReplaceDataAsync(ClusterUnderTest cluster, int node)
    {
        await cluster.StopAsync(node);
        cluster.Wipe(node);
        await cluster.StartAsync(node);
    }

    /// <summary>Keeps the cluster busy until the leader has compared the voters' digests this often, once per report.</summary>
    private static Task EnqueueAsync(ClusterUnderTest cluster, int reports)
    {
        int node = cluster.Running.First();
        HashSet<object?> seen = new(ReferenceEqualityComparer.Instance);
        return Wait.UntilAsync(
            async () =>
            {
                for (int i = 0; i < 20; i++)
                {
                    await cluster.EnqueueAsync(node);
                }

                seen.Add(cluster.Get<ClusterView>(node).Report);
                return seen.Count > reports;
            },
            () => $"node {node} gets {reports} reports");
    }

    private static bool IsAlarm(ClusterLog.Line line) => line.Text.Contains("differs from that of other voters");

    private static async Task WaitForVerdictAsync(ClusterUnderTest cluster, string part)
    {
        foreach (int node in cluster.Running)
        {
            Verdict verdict = null!;
            await Wait.UntilAsync(
                async () => $"{verdict = (await cluster.StatusAsync(node)).Verdict}".Contains(part, StringComparison.Ordinal),
                () => $"node {node} says {part}, not: {verdict}");
        }
    }
}
