using JobNode.Protocol;

namespace JobNode.Storage;

/// <summary>
/// Raft identifies voters by names in URI form. A name contains the node ID, so it survives address changes and is never reused
/// by another node. Up to version 0.3, the address was the name; voters from that time keep it.
/// </summary>
internal static class VoterName
{
    private const string Prefix = "node-";

    /// <param name="node">The node ID.</param>
    public static Uri Of(string node) => new($"http://{Prefix}{node}/");

    /// <summary>Whether the name contains a node ID rather than an address.</summary>
    public static bool HasId(Uri name) => name.IsDefaultPort && name.Host.StartsWith(Prefix, StringComparison.Ordinal);

    /// <summary>Returns the node ID in a node's name, or null if the name has none.</summary>
    public static string? IdOf(Member node) =>
        Uri.TryCreate(node.VoterName, UriKind.Absolute, out Uri? name) && HasId(name) ? name.Host[Prefix.Length..] : null;

    /// <summary>Returns a node's voter name, whether or not it is a voter yet.</summary>
    public static string Of(Member node) => Of(node.VoterName, node.Address);

    /// <param name="name">The name that the node reports: a URI, or empty up to version 0.3.</param>
    /// <param name="address">The node's cluster address.</param>
    public static string Of(string name, string address) => name.Length > 0 ? new Uri(name).Authority : address;
}
