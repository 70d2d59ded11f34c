using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>Finds the nodes with which this one can form a new cluster, and says what they are waiting for.</summary>
internal sealed class Founding(
    ClusterNetwork network, Refusals refusals, DataFolder folder, NodeAddress self, NodeOptions options)
{
    /// <summary>Addresses of the nodes with which this one would form a cluster, itself included; empty until known.</summary>
    public IReadOnlyList<string> Partners { get; private set; } = [];

    /// <summary>Returns why this node cannot form a cluster with the others in <c>--peers</c> yet, or null.</summary>
    public async Task<string?> FindObstacleAsync(string[] others, GreetingReply?[] replies, CancellationToken token)
    {
        Partners = FindPartners(others, replies);
        return FindMember(replies)
            ?? (Partners.Count == 0 ? await FindSilentAsync(others, replies, token) : FindDifference(replies));
    }

    /// <summary>Returns the ids of the partners, in the same order on each of them.</summary>
    public IReadOnlyList<string> FoundersIn(GreetingReply?[] replies) =>
    [
        .. replies.OfType<GreetingReply>()
            .Where(reply => Partners.Contains(reply.Address))
            .Select(reply => reply.Node)
            .Append(folder.NodeId)
            .Distinct()
            .Order(StringComparer.Ordinal),
    ];

    /// <summary>Returns the first nodes in <c>--peers</c>, which form a cluster together, or none if they are not known yet.
    /// Their own addresses count, because the lists may use other names for them, or lack the node that was started with
    /// it.</summary>
    private string[] FindPartners(string[] others, GreetingReply?[] replies)
    {
        // Usually, all nodes have the same list with these addresses. Then the others need not run yet.
        string[] first = [.. self.Peers.Take(RaftSettings.Founders)];
        if (self.Peers.Contains(self.Cluster)
            && first.All(peer => peer == self.Cluster || replies[Array.IndexOf(others, peer)]?.Address == peer))
        {
            return first;
        }

        IEnumerable<string?> all = replies.Select(reply => reply?.Address).Append(self.Cluster).Distinct();
        return all.Contains(null) ? [] : [.. all.OfType<string>().Order().Take(RaftSettings.Founders)];
    }

    private async Task<string?> FindSilentAsync(string[] others, GreetingReply?[] replies, CancellationToken token)
    {
        string[] silent = [.. others.Where((_, i) => replies[i] is null)];
        Dictionary<string, string> refused = refusals.Current;
        foreach (string address in silent)
        {
            if (refused.TryGetValue(address, out string? refusal))
            {
                return $"No contact with {address}: {refusal}";
            }

            if (await network.IsApiPortAsync(address, token))
            {
                return $"--peers names {address}, which is the API port of a node. Use its cluster port instead "
                    + $"({HostPort.DefaultClusterPort} by default).";
            }
        }

        string[] needed = [.. self.Peers.Take(RaftSettings.Founders).Where(silent.Contains)];
        return $"Waiting for {string.Join(" and ", needed.Length > 0 ? needed : silent)} to form a cluster. Start jobnode there "
            + "with the same --peers.";
    }

    /// <summary>A new cluster must not replace one that still has data.</summary>
    private static string? FindMember(GreetingReply?[] replies) =>
        replies.FirstOrDefault(reply => reply?.IsMember == true) is not { } member ? null
            : member.Obstacle.Length > 0 ? $"{member.Address} reports: {member.Obstacle}"
            : $"{member.Address} belongs to a cluster that has no leader. Start the other nodes of that cluster.";

    /// <summary>Returns why this node cannot form a cluster with its partners yet, or null.</summary>
    private string? FindDifference(GreetingReply?[] replies)
    {
        GreetingReply[] partners = [.. replies.OfType<GreetingReply>()
            .Where(reply => reply.Node != folder.NodeId && Partners.Contains(reply.Address))];
        if (options.ComputeOnly
            || !Partners.Contains(self.Cluster)
            || (partners.Length > 0 && partners.All(
                partner => partner.Partners.Count > 0 && !partner.Partners.Contains(self.Cluster))))
        {
            return "The nodes in --peers have no leader yet. Run 'jobnode status' there to see what they are waiting for.";
        }

        if (self.Peers.Count < options.BootstrapExpect)
        {
            return $"--bootstrap-expect needs {options.BootstrapExpect} nodes, but --peers names {self.Peers.Count}. List "
                + "them all there.";
        }

        foreach (GreetingReply partner in partners)
        {
            if (partner.VoterName != VoterName.Of(partner.Node).ToString())
            {
                return $"{partner.Address} runs an older version of jobnode. Install the same version on all nodes of a new "
                    + "cluster.";
            }

            if (!partner.Partners.SequenceEqual(Partners))
            {
                return $"{partner.Address} was started with --peers {string.Join(',', partner.Peers)}, but this node with "
                    + $"{string.Join(',', self.Peers)}. Start all nodes with the same list.";
            }
        }

        return null;
    }
}
