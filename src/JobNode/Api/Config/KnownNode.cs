using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Storage;

namespace JobNode.Api.Config;

/// <summary>A node as the leader knows it: as a member, by its certificates, or both.</summary>
/// <param name="Id">Its node ID, or what stands for that while it is unknown.</param>
/// <param name="Info">Null if it is no member: it has left, was replaced, or has not started.</param>
/// <param name="Certificates">Those that have not expired, the newest last. Each join of its directory adds one.</param>
internal sealed record KnownNode(string Id, NodeInfo? Info, EnrolledNode[] Certificates)
{
    public IEnumerable<EnrolledNode> Valid => Certificates.Where(certificate => !certificate.IsRevoked);

    /// <summary>
    /// Whether the leader is still waiting to hear from this voter. Within seconds, it will know the voter's API address, or that
    /// it is down.
    /// </summary>
    private bool IsAwaited => Info is { IsUnreachable: false, Member.ApiAddress: "" };

    private string State => Info switch
    {
        null => "no member, but its certificate is valid",
        { IsConnected: true, IsUnreachable: false } => "running",
        _ => "unreachable",
    };

    public static KnownNode[] List(IReadOnlyCollection<NodeInfo> members, IEnumerable<EnrolledNode> enrolled, DateTimeOffset now)
    {
        // Group the certificates by node ID, or by their own identity while that ID is unknown. A copied directory joins without
        // an ID, and reports its new one only when its node starts.
        ILookup<string, EnrolledNode> certificates = enrolled
            .Where(node => !node.IsComputeOnly || node.ExpiresMs >= now.ToUnixTimeMilliseconds())
            .ToLookup(node => node.Node.Length > 0 ? node.Node : node.Identity);
        return
        [
            .. members.Select(member => new KnownNode(IdOf(member), member, [.. certificates[IdOf(member)]])),
            .. certificates.ExceptBy(members.Select(IdOf), own => own.Key).Select(own => new KnownNode(own.Key, null, [.. own])),
        ];
    }

    /// <summary>Finds a node by its ID or an address. One that is removed and revoked counts only if no other matches.</summary>
    /// <exception cref="ProblemException">The address could mean several nodes.</exception>
    /// <exception cref="LeaderLostException">The leader is too new to tell. The proxy asks again.</exception>
    public static KnownNode? Find(KnownNode[] nodes, string name)
    {
        KnownNode[] named = Array.FindAll(nodes, node => node.Id == name || node.HasAddress(name));
        KnownNode[] current = Array.FindAll(named, node => node.Info is not null || node.Valid.Any());
        if (current.Length > 1)
        {
            string choices = string.Join(" or ", current.Select(node => $"{node.Id} ({node.State})"));
            throw new ProblemException(Problems.MembershipRefused(
                $"{name} could mean {choices}, so nothing was changed. Name the node by its ID."));
        }

        if (named.Length == 0 && (nodes.Length == 0 || Array.Exists(nodes, node => node.IsAwaited)))
        {
            throw new LeaderLostException(mayBeLogged: false);
        }

        return current.Concat(named).FirstOrDefault();
    }

    /// <summary>Like <see cref="Find"/>, for routes that concern only the current members.</summary>
    public static KnownNode? FindMember(IReadOnlyCollection<NodeInfo> members, string name) =>
        Find([.. members.Select(member => new KnownNode(IdOf(member), member, []))], name);

    /// <summary>
    /// Returns a member's node ID. If the leader has never heard from a voter, the ID is taken from its voter name, and failing
    /// that, its address stands in.
    /// </summary>
    private static string IdOf(NodeInfo node) =>
        node.Member.Id.Length > 0 ? node.Member.Id : VoterName.IdOf(node.Member) ?? node.Member.Address;

    private bool HasAddress(string address)
    {
        // What a member reports is newer than the record of its certificate.
        if (Info?.Member is { ApiAddress.Length: > 0 } member)
        {
            return member.Address == address || member.ApiAddress == address;
        }

        return Info?.Member.Address == address
            || Array.Exists(Certificates, certificate => certificate.Address == address || certificate.ApiAddress == address);
    }
}
