// Needed for running clusters of version 0.13 or older, which this version must not join.
using System.Net;
using Grpc.Core;
using JobNode.Api.Endpoints;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Hosting.Legacy;

/// <summary>
/// Looks for nodes that are too old before this one opens its log or its ports. Afterwards, it might already have voted, been
/// sent entries or been promoted.
/// </summary>
internal sealed class OldPeers(IServiceProvider node)
{
    private readonly ClusterNetwork _network = node.GetRequiredService<ClusterNetwork>();
    private readonly AddressBook _addresses = node.GetRequiredService<AddressBook>();
    private readonly NodeAddress _self = node.GetRequiredService<NodeAddress>();
    private readonly Uri _name = node.GetRequiredService<DataDirectory>().VoterName!;

    private enum Peer
    {
        Other,
        Old,
        SupportedLeader,
    }

    /// <exception cref="IOException">This node's cluster is running, and is too old.</exception>
    public async Task RequireNoneAsync()
    {
        // This voter has already run a supported version with the others.
        if (_addresses.ProtocolOf(_name.Authority) >= LogProtocol.Oldest)
        {
            return;
        }

        string[] voters = [.. _addresses.VoterAddresses.Where(address => address != _self.Cluster)];
        string[] others = [.. voters.Union(_self.Peers).Where(address => address != _self.Cluster)];
        Peer[] peers = await Task.WhenAll(others.Select(address => ProbeAsync(address, knowsVoters: voters.Length > 0)));

        // Under a supported leader, the old node is the one that is refused.
        if (Array.IndexOf(peers, Peer.Old) is >= 0 and int old && !peers.Contains(Peer.SupportedLeader))
        {
            throw new IOException($"This node cannot run beside {others[old]}: {Upgrades.DescribeOld()}");
        }
    }

    private async Task<Peer> ProbeAsync(string address, bool knowsVoters)
    {
        using TimeoutTokenSource timeout = _network.CreateCallTimeout(CancellationToken.None);
        try
        {
            GreetReply reply = await _network.ClientOf(address).GreetAsync(
                new GreetRequest { Address = _self.Cluster, VoterName = _name.ToString() }, cancellationToken: timeout.Token);

            // A node of another cluster may have taken over a voter's address.
            return knowsVoters && !_addresses.IsVoter(VoterName.Of(reply.VoterName, reply.Address)) ? Peer.Other
                : reply.Protocol < LogProtocol.Oldest && await LacksSendersAsync(address, timeout.Token) ? Peer.Old
                : reply.Leader == reply.Address ? Peer.SupportedLeader
                : Peer.Other;
        }
        catch (Exception error) when (error is RpcException or HttpRequestException or OperationCanceledException)
        {
            // With a join token, a node up to 0.9 fails the handshake.
            return node.GetRequiredService<PeerAuthFailures>().Current.GetValueOrDefault(address) == Upgrades.DescribeOld()
                ? Peer.Old
                : Peer.Other;
        }
    }

    /// <summary>A greeting has no protocol up to 0.14, so 0.14 is told from older versions by a route that it added.</summary>
    private async Task<bool> LacksSendersAsync(string address, CancellationToken token)
    {
        using var request = new HttpRequestMessage(
            HttpMethod.Get, new Uri(_network.UriOf(address), $"{LeaderProxy.Prefix}/senders"))
        {
            Version = HttpVersion.Version20,
            VersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        using HttpResponseMessage response = await _network.Http.SendAsync(request, token);
        return response.StatusCode == HttpStatusCode.NotFound;
    }
}
