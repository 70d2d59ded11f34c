using JobNode.Protocol;

namespace JobNode.Storage;

/// <summary>
/// Raft knows the voters by names, which look like URIs. A name contains the id of the node, so it stays the same when the
/// address changes, and never passes on to another node. Up to version 0.3, the address was the name. Those voters keep it.
/// </summary>
internal static class VoterName
{
    /// <param name="node">The node's id.</param>
    public static Uri Of(string node) => new($"http://node-{node}/");

    /// <summary>Whether this name contains an id, not an address.</summary>
    public static bool HasId(Uri name) => name.IsDefaultPort && name.Host.StartsWith("node-", StringComparison.Ordinal);

    /// <summary>Returns the name that a node has, or would have as a voter.</summary>
    public static string Of(Member node) => Of(node.VoterName, node.Address);

    /// <param name="name">What the node says: a URI, or nothing up to version 0.3.</param>
    /// <param name="address">Its address.</param>
    public static string Of(string name, string address) => name.Length > 0 ? new Uri(name).Authority : address;
}
