using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Joining;

/// <summary>Selects the members of a new cluster from <c>--peers</c>, and explains what is blocking its bootstrap.</summary>
internal sealed class Bootstrap(
    PeerDiagnosis diagnosis,
    AddressBook addresses,
    ClusterIdentity identity,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    TimeProvider time)
{
    /// <summary>A cluster that has no leader for this long is not merely electing one.</summary>
    private static readonly TimeSpan ElectionTime = TimeSpan.FromSeconds(5);

    /// <summary>The timestamp since which this node waits for the leader of an existing cluster, or null.</summary>
    private long? _waitingSince;

    /// <summary>Cluster addresses of the bootstrap members; empty until they are known.</summary>
    public IReadOnlyList<string> Peers { get; private set; } = [];

    /// <summary>Whether this node expects to be a bootstrap member.</summary>
    public bool IncludesSelf => !addresses.HasVoters && (IsListedFirst || Peers.Contains(self.Cluster));

    private bool IsListedFirst => !options.ComputeOnly && self.Peers.Take(RaftSettings.BootstrapVoters).Contains(self.Cluster);

    /// <summary>Returns the reason why this node cannot bootstrap a cluster yet, or null if it can.</summary>
    public async Task<Condition?> FindBlockerAsync(string[] others, GreetReply?[] replies, CancellationToken token)
    {
        bool hasBelonged = addresses.HasVoters || identity.Id.Length > 0;
        Peers = hasBelonged ? [] : SelectPeers(others, replies);
        string? existing = DescribeExistingCluster(replies);
        if (existing is not null || hasBelonged)
        {
            _waitingSince ??= time.GetTimestamp();
            bool isDown = time.GetElapsedTime(_waitingSince.Value) > ElectionTime;
            return QuorumAdvice.Relay(replies)
                ?? new(isDown ? ConditionKind.ClusterDown : ConditionKind.Joining, existing ?? DescribeFormerCluster());
        }

        _waitingSince = null;
        string? reason = Peers.Count == 0 ? await DescribeUnreachableAsync(others, replies, token) : DescribeMismatch(replies);
        return reason is null ? null : new(ConditionKind.Joining, reason);
    }

    /// <summary>Returns the node IDs of the bootstrap members, sorted so that all of them get the same list.</summary>
    public IReadOnlyList<string> IdsOf(GreetReply?[] replies) =>
    [
        .. replies.OfType<GreetReply>()
            .Where(reply => Peers.Contains(reply.Address))
            .Select(reply => reply.Node)
            .Append(directory.NodeId)
            .Distinct()
            .Order(StringComparer.Ordinal),
    ];

    /// <summary>Explains why a peer has not selected the same bootstrap members as this node.</summary>
    internal static string DescribeDisagreement(GreetReply other, OwnAddresses self, IReadOnlyList<string> selected)
    {
        // A node's --peers may omit that node itself, so add each node's own address before comparing the lists.
        bool isSameList = other.Peers.Append(other.Address).ToHashSet().SetEquals(self.Peers.Append(self.Cluster))
            || other.Peers.SequenceEqual(self.Peers);
        bool hasSelected = other.BootstrapPeers.Count > 0;
        string report = hasSelected || other.NotReadyReason.Length == 0 ? "" : $" It reports: {other.NotReadyReason}";
        if (!isSameList)
        {
            return $"{other.Address} was started with --peers {string.Join(',', other.Peers)}, but this node with "
                + $"{string.Join(',', self.Peers)}. Start all nodes with the same list.{report}";
        }

        if (!hasSelected)
        {
            return $"{other.Address} has not reached all nodes in --peers yet, although this node has.{report}";
        }

        return $"The addresses in --peers lead {other.Address} to {string.Join(',', other.BootstrapPeers)}, but this node to "
            + $"{string.Join(',', selected)}. Check how both resolve them, and each node's --advertise.";
    }

    /// <summary>Returns the first nodes in <c>--peers</c>, or none if they are not known yet. Nodes are identified by their
    /// advertised addresses, because a list may use aliases or omit the node that it was given to.</summary>
    private string[] SelectPeers(string[] others, GreetReply?[] replies)
    {
        // Usually, all nodes share one list of advertised addresses, so the nodes further down it need not be running.
        string[] first = [.. self.Peers.Take(RaftSettings.BootstrapVoters)];
        if (self.Peers.Contains(self.Cluster)
            && first.All(peer => peer == self.Cluster || replies[Array.IndexOf(others, peer)]?.Address == peer))
        {
            return first;
        }

        IEnumerable<string?> all = replies.Select(reply => reply?.Address).Append(self.Cluster).Distinct();
        return all.Contains(null) ? [] : [.. all.OfType<string>().Order().Take(RaftSettings.BootstrapVoters)];
    }

    private async Task<string?> DescribeUnreachableAsync(string[] others, GreetReply?[] replies, CancellationToken token)
    {
        string[] unreachable = [.. others.Where((_, i) => replies[i] is null)];
        string[] needed = [.. self.Peers.Take(RaftSettings.BootstrapVoters).Where(unreachable.Contains)];
        string awaited = HumanFormat.List(needed.Length > 0 ? needed : unreachable);
        return await diagnosis.FindCauseAsync(unreachable, token)
            ?? $"Waiting for {awaited} to form a cluster. {PeerDiagnosis.StartThem}";
    }

    /// <summary>Blocks the bootstrap if any peer has data: a new cluster must never replace an existing one.</summary>
    private static string? DescribeExistingCluster(GreetReply?[] replies)
    {
        if (replies.FirstOrDefault(reply => reply?.IsMember == true) is not { } member)
        {
            return null;
        }

        bool knowsCause = member.NotReadyReason.Length > 0
            && ConditionTable.Find(member.Condition) is not (ConditionKind.NoLeader or ConditionKind.NoQuorum);
        return knowsCause
            ? $"{member.Address} reports: {member.NotReadyReason}"
            : $"{member.Address} belongs to a cluster that has no leader. Start the other nodes of that cluster, or follow "
                + "'jobnode status' there.";
    }

    /// <summary>Blocks the bootstrap if this node has belonged to a cluster, whose voters may merely be down.</summary>
    private string DescribeFormerCluster()
    {
        string voters = string.Join(", ", addresses.LastVoterAddresses.Order());
        string advice = voters.Length > 0
            ? $"This node belongs to a cluster that has no leader. Start its voters ({voters}), or name their new addresses in "
                + "--peers."
            : "This node lost contact with its cluster while joining. Start the nodes that it was given, or name others in "
                + "--peers.";
        return $"{advice} Otherwise, see {Manual.Link("docs/troubleshooting.md#no-leader")}.";
    }

    /// <summary>Returns the reason why this node cannot bootstrap with <see cref="Peers"/>, or null if they all agree.</summary>
    private string? DescribeMismatch(GreetReply?[] replies)
    {
        GreetReply[] peers = [.. replies.OfType<GreetReply>()
            .Where(reply => reply.Node != directory.NodeId && Peers.Contains(reply.Address))];
        bool isLeftOut = peers.Length > 0
            && peers.All(other => other.BootstrapPeers.Count > 0 && !other.BootstrapPeers.Contains(self.Cluster));
        if (options.ComputeOnly || !Peers.Contains(self.Cluster) || isLeftOut)
        {
            return "The nodes in --peers have no leader yet. Run 'jobnode status' there to see what they are waiting for.";
        }

        // If all entries of --peers are names of this node, they count as one node towards --bootstrap-expect.
        bool isAlone = peers.Length == 0;
        if ((isAlone ? 1 : self.Peers.Count) < options.BootstrapExpect)
        {
            string named = isAlone ? "no other" : $"{self.Peers.Count}";
            return $"--bootstrap-expect needs {options.BootstrapExpect} nodes, but --peers names {named}. List them all there.";
        }

        foreach (GreetReply other in peers)
        {
            if (other.Voters.Count > 0 && other.NotReadyReason.Length > 0)
            {
                // That peer remembers the voters of an earlier cluster, so it will never bootstrap a new one. Pass on its reason.
                return $"{other.Address} reports: {other.NotReadyReason}";
            }

            if (!other.BootstrapPeers.SequenceEqual(Peers))
            {
                return DescribeDisagreement(other, self, Peers);
            }
        }

        return null;
    }
}
