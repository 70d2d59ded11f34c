using JobNode.Client.Api;

namespace JobNode.Client.Settings;

/// <summary>
/// What people call a node: its API address, as <c>--node</c> expects it. If that could mean another node too, the name is the
/// cluster address, which is unique in a cluster. Every command that takes a member accepts either.
/// </summary>
internal static class NodeName
{
    /// <summary>Names a node without knowing the others. Every machine has a loopback address, so that names none.</summary>
    public static string Of(string? api, string cluster) => string.IsNullOrEmpty(api) || IsApiLocal(api, cluster) ? cluster : api;

    /// <summary>Whether other machines can reach a node's cluster port, but not its API.</summary>
    public static bool IsApiLocal(string api, string cluster) =>
        Parse(api) is { IsLoopback: true } or { IsWildcard: true } && Parse(cluster) is { IsLoopback: false };

    /// <summary>Names all nodes of a cluster. Those behind one NAT address may report the same API address too.</summary>
    public static List<MemberStatus> Assign(IReadOnlyList<MemberStatus> nodes)
    {
        bool isOneMachine = nodes.DistinctBy(node => Parse(node.Address)?.Host).Count() == 1;
        ILookup<string?, string> byApi = nodes.ToLookup(node => node.ApiAddress, node => node.Address);
        return [.. nodes.Select(node => node with { Name = NameOf(node) })];

        string NameOf(MemberStatus node)
        {
            // A node and its replacement have both addresses in common, so the other would not tell them apart either.
            if (node.ApiAddress is null || byApi[node.ApiAddress].Any(address => address != node.Address))
            {
                return node.Address;
            }

            return isOneMachine ? node.ApiAddress : Of(node.ApiAddress, node.Address);
        }
    }

    private static HostPort? Parse(string address) =>
        HostPort.TryParse(address, HostPort.DefaultApiPort, out HostPort parsed, out _) ? parsed : null;
}
