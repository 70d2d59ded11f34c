using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Voters;

/// <summary>
/// One of two voters leaves the configuration when it shuts down, so that the other keeps a quorum. That one then looks like a
/// node that has always run alone. So it remembers its partner, across restarts, to greet it and to name it in the status.
/// </summary>
internal sealed class StoppedPartner(
    VoterSet voters, AddressBook addresses, DataDirectory directory, BackgroundWriter writer, NodeLifetime lifetime)
{
    /// <summary>Keeps the writes in the order of the changes.</summary>
    private readonly Lock _lock = new();
    private volatile Partner? _partner = Load(directory);

    /// <summary>Its cluster address. Null unless this node is the sole voter, and expects a partner back.</summary>
    public string? Address => voters.IsSoleVoter ? _partner?.Address : null;

    /// <summary>Remembers a voter that is being removed as the partner if it expects to return, and otherwise forgets any
    /// partner. Only the last removal matters, because that is the one that leaves this node as the sole voter.</summary>
    public void OnRemoving(Member voter) =>
        Set(voter.ExpectsToReturn ? new(voter.Id, addresses.AddressOf(VoterName.Of(voter)), voter.ApiAddress) : null);

    /// <summary>Forgets the partner once it votes again, or has returned as a compute-only node, which never will. It is
    /// recognized by its address, because it returns under a new ID.</summary>
    public void ForgetIfBack(IEnumerable<NodeInfo> nodes)
    {
        if (_partner is { } partner && nodes.Any(node => node.Member.Address == partner.Address && IsBack(node)))
        {
            Set(null);
        }

        bool IsBack(NodeInfo node) => node is { IsConnected: true, Member.Draining: false }
            && (node.Member.ComputeOnly || voters.Contains(VoterName.Of(node.Member)));
    }

    /// <param name="name">A node's ID, or one of its addresses.</param>
    /// <returns>Whether that was the partner.</returns>
    public bool Forget(string name)
    {
        bool isNamed = _partner is { } partner && partner.Names.Contains(name);
        if (isNamed)
        {
            Set(null);
        }

        return isNamed;
    }

    /// <summary>
    /// Reads the saved partner; null if there is none. The file begins with the ID of the node that wrote it, and is ignored if
    /// that is not this node's. A node gets a new ID when it is recovered or starts over, so either invalidates the file, even
    /// under a version that does not know of it.
    /// </summary>
    private static Partner? Load(DataDirectory directory) =>
        directory.StoppedPartner is [var owner, var id, var address, var api]
        && owner == directory.NodeId && AddressBook.IsAddress(address)
            ? new(id, address, api)
            : null;

    private void Set(Partner? partner)
    {
        using Lock.Scope scope = _lock.EnterScope();
        if (partner != _partner)
        {
            _partner = partner;
            writer.Post(this, () => Save(partner));
        }
    }

    private void Save(Partner? partner)
    {
        try
        {
            directory.StoppedPartner = partner is null ? [] : [directory.NodeId, .. partner.Names];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            lifetime.Warn($"Cannot record whether another voter is expected back: {error.Message}");
        }
    }

    private sealed record Partner(string Id, string Address, string ApiAddress)
    {
        public string[] Names => [Id, Address, ApiAddress];
    }
}
