using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Support;

/// <summary>
/// On a busy machine, heartbeats are late and leadership moves by itself. That breaks a test that gives the leader and a follower
/// different parts, so such a test pins the leader first.
/// </summary>
internal static class PinnedLeader
{
    /// <summary>
    /// Waits for a leader, which then stays until the test stops it, cuts it off or makes it resign: it waits patiently for
    /// replies, and the pre-votes of the others are dropped. It is therefore slow to notice an unresponsive voter or a hung disk.
    /// </summary>
    /// <returns>The leader.</returns>
    public static async Task<int> PinLeaderAsync(this ClusterUnderTest cluster)
    {
        while (true)
        {
            int leader = await cluster.WaitForLeaderAsync();
            var raft = cluster.Get<RaftNode>(leader);
            var timeout = cluster.Get<AdaptiveElectionTimeout>(leader);
            CancellationToken leading = raft.LeadershipToken;
            timeout.FloorMs = AdaptiveElectionTimeout.MaxLowerBoundMs;
            leading.Register(() => timeout.FloorMs = RaftSettings.MinElectionMs);
            cluster.Network.OnRequest += request =>
            {
                if (!leading.IsCancellationRequested && cluster.Running.Contains(leader) && IsPreVote(request))
                {
                    throw new HttpRequestException("the leader is pinned");
                }
            };

            // The timeout grows in steps. An election that had already begun shows as a higher term.
            await ClusterUnderTest.UntilAsync(
                () => leading.IsCancellationRequested || (timeout.MaxMs > AdaptiveElectionTimeout.MaxLowerBoundMs
                    && cluster.Running.All(node => cluster.Get<RaftNode>(node).Term <= raft.Term)),
                "the leader is pinned");
            if (!leading.IsCancellationRequested)
            {
                return leader;
            }
        }
    }

    private static bool IsPreVote(HttpRequestMessage request) =>
        request.Headers.TryGetValues(RaftHeaders.Type, out IEnumerable<string>? types) && types.Contains(RaftHeaders.PreVote);
}
