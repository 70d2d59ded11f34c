using System.Security.Authentication;

namespace JobNode.Client.Security;

/// <summary>A node or client rejects the certificate or join token of a node that it connected to.</summary>
/// <param name="reason">A clause about that node, followed by the remedy.</param>
internal sealed class PeerRejectedException(string reason) : AuthenticationException(reason)
{
    /// <summary>Whether the certificate of a peer was not signed by the cluster's CA.</summary>
    public bool IsOtherCa { get; init; }
}
