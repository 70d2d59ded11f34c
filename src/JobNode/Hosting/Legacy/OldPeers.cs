// Needed for running clusters of version 0.13 or older, which this version must not join.
using System.Net;
using Grpc.Core;
using JobNode.Api.Proxying;
using JobNode.Client.Protocol;
using JobNode.Protocol;
using JobNode.Raft;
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
    /// <summary>This is generous, since a busy peer must not pass for an absent one. Connecting gives up much sooner.</summary>
    private static readonly TimeSpan ProbeTimeout = TimeSpan.FromSeconds(10);

    private readonly ClusterNetwork _network = node.GetRequiredService<ClusterNetwork>();
    private readonly AddressBook _addresses = node.GetRequiredService<AddressBook>();
    private readonly OwnAddresses _self = node.GetRequiredService<OwnAddresses>();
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
        var time = node.GetRequiredService<TimeProvider>();
        using var timeout = new CancellationTokenSource(ProbeTimeout, time);
        string? old = null;
        IEnumerable<Task<(string, Peer)>> probes = voters.Union(_self.Peers)
            .Where(address => address != _self.Cluster)
            .Select(async address => (address, await ProbeAsync(address, knowsVoters: voters.Length > 0, timeout.Token)));
        await foreach (Task<(string, Peer)> probe in Task.WhenEach(probes))
        {
            (string address, Peer peer) = await probe;
            if (peer == Peer.SupportedLeader)
            {
                // That leader refuses any old node, so the other replies do not matter.
                await timeout.CancelAsync();
                return;
            }

            if (peer == Peer.Old)
            {
                old ??= address;
            }
        }

        if (old is not null)
        {
            throw new IOException($"This node cannot run beside {old}: {Upgrades.DescribeOld()}");
        }
    }

    private async Task<Peer> ProbeAsync(string address, bool knowsVoters, CancellationToken token)
    {
        try
        {
            GreetRequest request = _self.IsUsable ? new() { Address = _self.Cluster, VoterName = _name.ToString() } : new();
            GreetReply reply = await _network.ClientOf(address).GreetAsync(request, cancellationToken: token);

            // A node of another cluster may have taken over a voter's address.
            if (knowsVoters && !_addresses.IsVoter(VoterName.Of(reply.VoterName, reply.Address)))
            {
                return Peer.Other;
            }

            if (reply.Protocol < LogProtocol.Oldest && await LacksSendersAsync(address, token))
            {
                return Peer.Old;
            }

            return reply.Leader == reply.Address ? Peer.SupportedLeader : Peer.Other;
        }
        catch (Exception error) when (error is RpcException or HttpRequestException or OperationCanceledException)
        {
            // With a join token, a node up to 0.9 fails the handshake.
            string? rejection = node.GetRequiredService<PeerAuthFailures>().Current.GetValueOrDefault(address);
            return rejection == Upgrades.DescribeOld() ? Peer.Old : Peer.Other;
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
