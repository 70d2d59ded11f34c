using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Raft.Replication;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>Lets an empty node take part in raft, at a bootstrap or ahead of its promotion.</summary>
internal sealed class VoterSeeder(
    VoterSet voters, VoterStorage voterStorage, FollowerEndpoint follower, RaftLog log, ClusterIdentity identity)
{
    /// <summary>
    /// Starts raft on this node ahead of its promotion, and seeds its voter set. Its log may not list the voters yet, and DotNext
    /// grants no votes to unknown candidates. If the leader steps down right after the promotion, the others may need this node's
    /// vote for a quorum.
    /// </summary>
    /// <returns>Null if this node now accepts the leader's raft messages; otherwise the reason why it does not.</returns>
    public async Task<string?> PrepareForPromotionAsync(AdmitRequest request)
    {
        if (!log.IsOpen)
        {
            return "it is still reading its data";
        }

        if (voters.IsSoleVoter && !identity.IsForeign(request.ClusterId))
        {
            return "its address leads to a sole voter, such as the leader itself";
        }

        try
        {
            log.RequireOpen();
            if (voters.IsEmpty && !identity.IsForeign(request.ClusterId))
            {
                await SeedAsync(request.ClusterId, new(request.Version, request.Voters.Select(name => new Uri(name))));
            }
        }
        catch (LogFailedException error)
        {
            return $"its log has failed: {error.Message}";
        }

        return follower.Accepts(voters.Self, request.ClusterId) ? null : "it belongs to another cluster";
    }

    /// <summary>Gives an empty node its cluster ID and then its first configuration, with which it starts to accept raft
    /// messages. Either step can be repeated.</summary>
    public async Task SeedAsync(string clusterId, VoterConfiguration configuration)
    {
        await DedicatedThread.RunAsync(() => log.SetClusterId(clusterId));
        await voterStorage.SaveAsync(configuration);
    }
}
