using Grpc.Core;
using Grpc.Net.Client;
using JobNode.Protocol;
using JobNode.Security;

namespace JobNode.Transport;

/// <summary>Greets an address at which any kind of node may answer.</summary>
/// <remarks>A gRPC reply does not show which certificate it came from. So the greeting first tries a channel that refuses
/// compute-only nodes, as all do by default, and the reply on the second channel gets the <see cref="ComputeOnlyClaims"/>.
/// </remarks>
internal sealed class Greeter(ClusterNetwork network, ComputeOnlyClaims claims)
{
    /// <param name="client">A client for the node, which refuses compute-only nodes.</param>
    /// <param name="node">The same node's URI.</param>
    /// <param name="request">The greeting.</param>
    /// <param name="token">Aborts both attempts.</param>
    /// <exception cref="RpcException">No node answers, or a compute-only one poses as a voter.</exception>
    public async Task<GreetReply> GreetAsync(Nodes.NodesClient client, Uri node, GreetRequest request, CancellationToken token)
    {
        try
        {
            return await client.GreetAsync(request, cancellationToken: token);
        }
        catch (RpcException error) when (error.Status.DebugException?.GetBaseException() is ComputeOnlyPeerException)
        {
            using GrpcChannel channel = network.OpenChannel(node, acceptsComputeOnly: true);
            return claims.Limit(await new Nodes.NodesClient(channel).GreetAsync(request, cancellationToken: token));
        }
    }
}
