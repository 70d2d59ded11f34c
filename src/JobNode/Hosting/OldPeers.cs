using Grpc.Core;
using JobNode.Client.Protocol;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Hosting;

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

        /// <summary>A leader whose floor is as high as ours, so that it refuses old nodes itself.</summary>
        StrictLeader,
    }

    /// <exception cref="IOException">This node's cluster is running, and is too old.</exception>
    public async Task RequireNoneAsync()
    {
        // This node's own record is not enough: the last release runs beside voters that this version refuses.
        if (_addresses.HasVoters && _addresses.KnownVoters.All(voter => _addresses.ProtocolOf(voter.Name) >= LogProtocol.Oldest))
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
            if (peer == Peer.StrictLeader)
            {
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

            if (reply.Protocol < LogProtocol.Oldest)
            {
                return Peer.Old;
            }

            return reply.Leader == reply.Address && reply.OldestProtocol >= LogProtocol.Oldest ? Peer.StrictLeader : Peer.Other;
        }
        catch (Exception error) when (error is RpcException or HttpRequestException or OperationCanceledException)
        {
            // It is down, or no node of this cluster. If an old one appears later, its report or its session reveals it.
            return Peer.Other;
        }
    }
}
