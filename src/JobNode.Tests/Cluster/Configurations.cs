using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>Checks the configurations of a cluster's voters, and prepares changes of them.</summary>
internal static class Configurations
{
    private const int EntriesPerSnapshot = 20;

    /// <summary>The voters that each cluster has had, by cluster ID and version.</summary>
    private static readonly ConditionalWeakTable<ClusterUnderTest, ConcurrentDictionary<(string, long), string>> s_seen = [];

    /// <summary>Makes the nodes compact their logs every few entries. Call this before they start.</summary>
    public static void UseSmallLogs(this ClusterUnderTest cluster)
    {
        for (int node = 0; node < cluster.Count; node++)
        {
            cluster.Change(
                node, options => options with { EntriesPerSnapshot = EntriesPerSnapshot, JournalSegmentBytes = 1_000 });
        }
    }

    /// <summary>Starts the first three nodes, and waits until all is well.</summary>
    public static async Task<(int Leader, int One, int Other)> StartThreeAsync(this ClusterUnderTest cluster)
    {
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StartAsync));
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        return (leader, (leader + 1) % 3, (leader + 2) % 3);
    }

    /// <summary>Enqueues jobs until every running voter has compacted all entries so far.</summary>
    /// <returns>Their IDs.</returns>
    public static async Task<List<string>> CompactAsync(this ClusterUnderTest cluster)
    {
        int[] voters = [];
        long last = 0;
        await Wait.UntilAsync(
            () =>
            {
                voters = [.. cluster.Running.Where(node => cluster.Get<VoterSet>(node).IsVoter)];
                last = voters.Max(node => cluster.Get<RaftLog>(node).LastIndex);
                return true;
            },
            "no node is between two runs");
        List<string> ids = [];

        // A voter whose raft stops is restarted with a new log object, so the logs are looked up each time.
        bool HasCompacted(int node) =>
            voters.Contains(node) && cluster.Get<RaftLog>(node) is var log && log.LastIndex >= last && log.FindTerm(last) is null;
        while (cluster.Inspect(HasCompacted).Count(hasCompacted => hasCompacted) < voters.Length)
        {
            Assert.True(ids.Count < 100 * EntriesPerSnapshot, $"the logs are compacted\n{cluster.Describe()}");
            ids.Add(await cluster.EnqueueAsync(cluster.Running.First(), body: $"{last} {ids.Count}"));
        }

        return ids;
    }

    /// <summary>Waits until a node has restarted, is one of these voters, and has the same jobs as they have.</summary>
    public static async Task UntilRejoinedAsync(this ClusterUnderTest cluster, int node, params int[] voters)
    {
        await cluster.UntilRestartedAsync(node);
        await cluster.UntilOneConfigurationAsync(voters);
        await cluster.AssertConvergedAsync();
    }

    /// <summary>Stops a node, and waits until a leader counts it as unreachable.</summary>
    public static async Task StopUntilMissedAsync(this ClusterUnderTest cluster, int node)
    {
        await cluster.StopAsync(node);
        string address = $"{cluster.OptionsOf(node).ClusterListen}";
        await cluster.SkipUntilAsync(
            () => Task.FromResult(NodesOf(cluster).Any(known => known.IsUnreachable && known.Member.Address == address)),
            () => $"node {node} is unreachable\n{cluster.Describe()}");
    }

    /// <summary>Fails if two voters have had different lists for one version, or if one has missed another's.</summary>
    public static void AssertOneListPerVersion(this ClusterUnderTest cluster)
    {
        View[] views = [.. ViewsOf(cluster).Where(view => view.IsVoter)];
        foreach (View view in views)
        {
            string names = string.Join(' ', view.Configuration.Names);
            Assert.Equal(s_seen.GetOrCreateValue(cluster).GetOrAdd((view.ClusterId, view.Configuration.Version), names), names);
            Assert.False(
                views.Any(other => other.ClusterId == view.ClusterId
                    && view.Configuration.HasMissed(other.Configuration, view.AppliedIndex)),
                $"node {view.Node} has missed a configuration\n{cluster.Describe()}");
        }
    }

    /// <summary>Waits until exactly these nodes vote, under one configuration that DotNext has adopted.</summary>
    public static Task UntilOneConfigurationAsync(this ClusterUnderTest cluster, params int[] voters) =>
        Wait.UntilAsync(
            () =>
            {
                cluster.AssertOneListPerVersion();
                View[] views = [.. ViewsOf(cluster).Where(view => voters.Contains(view.Node))];
                return Task.FromResult(views.Length == voters.Length
                    && views.All(view => view.IsVoter && view.IsSettled && view.Configuration.Names.Count == voters.Length)
                    && views.DistinctBy(view => (view.ClusterId, view.Configuration.Version)).Count() == 1
                    && NodesOf(cluster).Count > 0);
            },
            () => $"nodes {string.Join(", ", voters)} vote, and have a leader\n{cluster.Describe()}");

    /// <summary>What the leader knows of the nodes; empty while there is none.</summary>
    private static List<NodeInfo> NodesOf(ClusterUnderTest cluster) =>
        [.. cluster.Inspect(node => cluster.Get<ClusterView>(node).Nodes).SelectMany(nodes => nodes)];

    private static List<View> ViewsOf(ClusterUnderTest cluster) => cluster.Inspect(node =>
    {
        (RaftLog log, VoterSet voters) = (cluster.Get<RaftLog>(node), cluster.Get<VoterSet>(node));

        // The index is read first, so that a change in between cannot make the configuration look stale.
        (long applied, VoterConfiguration configuration) = (log.AppliedIndex, voters.Configuration);
        bool isRestarting = log.Failure is not null || cluster.Get<NodeLifetime>(node).Stopping.IsCancellationRequested;
        bool isSettled = !isRestarting && !log.IsChangingVoters && cluster.Get<RaftNode>(node).HasAdoptedVoters;
        bool isVoter = log.IsOpen && configuration.Names.Contains(voters.Self);
        return new View(node, log.ClusterId, applied, configuration, isVoter, isSettled);
    });

    private sealed record View(
        int Node, string ClusterId, long AppliedIndex, VoterConfiguration Configuration, bool IsVoter, bool IsSettled);
}
