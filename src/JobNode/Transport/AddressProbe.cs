using System.Net;
using Grpc.Net.Client;
using JobNode.Client.Runtime;
using JobNode.Protocol;
using JobNode.Runtime;

namespace JobNode.Transport;

/// <summary>Finds out which node an address leads to. Every version answers. The greeting names no caller, so that the other node
/// learns no address from it.</summary>
internal sealed class AddressProbe(
    ClusterNetwork network, Greeter greeter, OwnAddresses self, [FailureClock] TimeProvider failureClock)
{
    /// <summary>This allows for a new connection with its handshakes.</summary>
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(3);

    /// <summary>Describes an address at which another node answers, with the remedy.</summary>
    public static string DescribeMisdirection(string address, GreetReply other)
    {
        string node = other.Address == address ? "which advertises the same address" : $"which advertises {other.Address}";
        return $"The advertised address {address} leads to another node, {other.Node}, {node}. Set --advertise to this node's "
            + "own address.";
    }

    /// <summary>Uses a connection of its own, so that the leader does not keep one open to every worker.</summary>
    /// <returns>Null if no node of this cluster's credentials answers.</returns>
    public Task<GreetReply?> GreetAsync(string address, CancellationToken token) => GreetAsync(address, onConnected: null, token);

    /// <summary>Also reports the local address of the connection.</summary>
    /// <inheritdoc cref="GreetAsync(string, CancellationToken)"/>
    public async Task<GreetReply?> GreetAsync(string address, Action<IPAddress>? onConnected, CancellationToken token)
    {
        if (!Uri.TryCreate($"{self.Scheme}://{address}/", UriKind.Absolute, out Uri? node))
        {
            return null;
        }

        var request = new GreetRequest { IsCallback = true };
        using var timeout = new TimeoutTokenSource(Timeout, failureClock, token);
        using GrpcChannel channel = network.OpenChannel(node, onConnected: onConnected);
        try
        {
            return await greeter.GreetAsync(new Nodes.NodesClient(channel), node, request, timeout.Token);
        }
        catch (Exception error) when (ClusterNetwork.IsTransportError(error))
        {
            token.ThrowIfCancellationRequested();
            return null;
        }
    }
}
