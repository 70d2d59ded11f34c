using System.Net;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Transport;

/// <summary>
/// Keeps <see cref="OwnAddresses"/> current on a node that listens on all interfaces without <c>--advertise</c>. It tells an
/// <see cref="AddressChoice"/> the machine's addresses, and which of them the connections between nodes have used.
/// </summary>
internal sealed class AddressLearner
{
    private readonly OwnAddresses _self;
    private readonly AddressBook _addresses;
    private readonly Greeter _greeter;
    private readonly ClusterIdentity _identity;
    private readonly DataDirectory _directory;
    private readonly NodeOptions _options;

    /// <summary>Guards <see cref="_choice"/>. The address book's lock may be taken under it.</summary>
    private readonly Lock _lock = new();
    private readonly AddressChoice _choice;

    public AddressLearner(
        OwnAddresses self,
        AddressBook addresses,
        Greeter greeter,
        ClusterIdentity identity,
        DataDirectory directory,
        NodeOptions options)
    {
        _self = self;
        _addresses = addresses;
        _greeter = greeter;
        _identity = identity;
        _directory = directory;
        _options = options;

        // Nobody has tested the last address of a node that runs alone.
        string? last = NeedsNetwork && addresses.LastOwnAddress is { } address ? OwnAddresses.HostOf(address) : null;
        LastHost = options.PreferredHost ?? last;
        _choice = new AddressChoice([.. options.Peers.Select(peer => peer.Host)], LastHost);
    }

    /// <summary>The host that this node advertises, or did before it lost its address; null if it has never had one.</summary>
    public string? LastHost { get; private set; }

    /// <summary>The advertised host once it has worked in the direction that this node needs; otherwise null.</summary>
    public string? ConfirmedHost { get; private set; }

    /// <summary>The addresses of the other voters, and then those in <c>--peers</c>.</summary>
    public IEnumerable<string> Others => _addresses.OtherVoterAddresses.Union(_self.Peers);

    private bool NeedsNetwork => (_addresses.HasVoters ? _addresses.OtherVoterAddresses : _self.Peers)
        .Any(address => !OwnAddresses.IsLoopback(address));

    /// <summary>Chooses the address with which this node starts. Call this before any service reads it.</summary>
    public void ChooseFirst()
    {
        if (_self.IsLearned)
        {
            Update(LocalAddress.Refresh());
        }
    }

    /// <summary>Call this at regular intervals.</summary>
    /// <returns>The machine's addresses.</returns>
    public string[] Poll()
    {
        using Lock.Scope scope = _lock.EnterScope();
        string[] local = LocalAddress.List();
        _choice.Tick();
        Update(local);
        return local;
    }

    /// <summary>Cluster port middleware, for requests that have been authenticated.</summary>
    public Task ObserveAsync(HttpContext http, RequestDelegate next)
    {
        if (_self.IsLearned && FindCalledHost(http) is { } host && host != ConfirmedHost)
        {
            if (!_self.IsUsable)
            {
                // The address may have come a moment ago, and the response must already name it.
                Update(LocalAddress.Refresh());
            }

            using Lock.Scope scope = _lock.EnterScope();
            _choice.OnCalled(host);
            Apply();
        }

        return next(http);
    }

    /// <summary>Finds out from which address this node reaches another one, and tells that one nothing.</summary>
    /// <returns>Whether another node of this cluster has answered.</returns>
    public async Task<bool> TryDialAsync(string address, CancellationToken token)
    {
        IPAddress? source = null;
        if (await _greeter.ProbeAsync(address, local => source = local, token) is not { } reply
            || _identity.IsForeign(reply)
            || (reply.Node == _directory.NodeId && reply.Address == _self.Cluster))
        {
            return false;
        }

        using Lock.Scope scope = _lock.EnterScope();
        Update(LocalAddress.Refresh());
        _choice.OnDialed(LocalAddress.OfSource(source!));
        Apply();
        return true;
    }

    /// <returns>Null if the request does not show that other voters could call there.</returns>
    private string? FindCalledHost(HttpContext http)
    {
        if (http.Connection is not { LocalIpAddress: { } local, RemoteIpAddress: { } remote } || local.Equals(remote))
        {
            return null;
        }

        bool isFromOutside = http.Features.Get<NodeIdentity>() is { IsComputeOnly: true } && _addresses.OtherVoterAddresses.Any();
        return isFromOutside || _identity.IsForeign(http.Request) ? null : $"{LocalAddress.Unmap(local)}";
    }

    private void Update(string[] local)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _choice.Update(local, NeedsNetwork);
        Apply();
    }

    private void Apply()
    {
        _addresses.MoveSelf(_choice.Host);
        LastHost = _choice.Host ?? LastHost;
        ConfirmedHost = _choice.IsConfirmed || (_options.ComputeOnly && _choice.HasDialed) ? _choice.Host : null;
    }
}
