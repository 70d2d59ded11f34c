using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Voters;

/// <summary>
/// One of two voters leaves the configuration when it shuts down, so that the other keeps a quorum. That one then looks like a
/// node that has always run alone. So it remembers its partner, across restarts, for the sake of the status.
/// </summary>
internal sealed class StoppedPartner(
    VoterSet voters, AddressBook addresses, DataDirectory directory, BackgroundWriter writer, NodeLifetime lifetime)
{
    /// <summary>Keeps the writes in the order of the changes.</summary>
    private readonly Lock _lock = new();
    private volatile Partner? _partner = Load(directory);

    /// <summary>Its cluster address. Null unless this node is the sole voter, and expects a partner back.</summary>
    public string? Address => voters.IsSoleVoter ? _partner?.Address : null;

    /// <summary>A node becomes the sole voter only by removing the other one, so the last removal decides.</summary>
    public void OnRemoving(Member voter) =>
        Set(voter.ExpectsToReturn ? new(voter.Id, addresses.AddressOf(VoterName.Of(voter)), voter.ApiAddress) : null);

    /// <summary>The partner returns under a new ID. It is back once it votes, or says that it never will.</summary>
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

    /// <summary>The file begins with its owner's ID, so it expires when any version recovers the node or starts it over.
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
