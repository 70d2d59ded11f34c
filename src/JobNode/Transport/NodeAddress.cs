namespace JobNode.Transport;

/// <summary>The addresses of this node and its peers.</summary>
/// <param name="Cluster">Its cluster address, host:port.</param>
/// <param name="Listening">Where it can reach itself, even if its network has changed or lies behind a translation.</param>
/// <param name="Api">Its API address.</param>
/// <param name="Peers">The cluster addresses in <c>--peers</c>, sorted.</param>
internal sealed record NodeAddress(string Cluster, string Listening, string Api, IReadOnlyList<string> Peers);
