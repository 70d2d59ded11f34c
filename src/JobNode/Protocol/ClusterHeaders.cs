using JobNode.Client.Api;

namespace JobNode.Protocol;

/// <summary>HTTP headers that nodes exchange.</summary>
internal static class ClusterHeaders
{
    /// <summary>On every API response: the API address of the node that sent it.</summary>
    public const string Node = ApiHeaders.Node;

    /// <summary>On every request between nodes: the sender's cluster ID.</summary>
    public const string ClusterId = "X-Jobnode-History";

    /// <summary>On raft messages: the name of the intended voter, since another node may have taken over its address.</summary>
    public const string To = "X-Jobnode-To";

    /// <summary>On raft messages and their replies: the sender's configuration, in Base64.</summary>
    public const string Voters = "X-Jobnode-Voters";
}
