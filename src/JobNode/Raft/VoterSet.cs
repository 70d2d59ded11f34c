using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>The voters according to the last configuration that this node has applied, by <see cref="VoterName"/>. The set is
/// empty on a node that takes no part in raft.</summary>
internal sealed class VoterSet(DataDirectory directory)
{
    private volatile Configuration _current = new([], []);

    /// <summary>This node's name, whether or not it is a voter.</summary>
    public string Self => field ??= directory.VoterName!.Authority;

    /// <summary>Sorted. A list that was returned never changes.</summary>
    public IReadOnlyList<string> Names => _current.Names;

    /// <summary>The same names as the URIs that raft uses.</summary>
    public IReadOnlyList<Uri> Uris => _current.Uris;

    public int Count => Names.Count;

    public bool IsEmpty => Count == 0;

    public bool IsVoter => Contains(Self);

    /// <summary>A node that joins or has left a single-node cluster also knows only one voter, but that is the other node.
    /// </summary>
    public bool IsSoleVoter => Names is [var only] && only == Self;

    /// <summary>The highest <see cref="LogProtocol"/> that all voters support, as the leader last reported it.</summary>
    public uint Protocol { get; private set; }

    /// <summary>On the leader: the node that is catching up to become a voter, or null.</summary>
    public string? Learner { get; set; }

    public bool Contains(string name) => _current.Names.Contains(name);

    /// <param name="feature">A constant of <see cref="LogProtocol"/>.</param>
    public bool Supports(uint feature) => Protocol >= feature;

    public void Replace(IEnumerable<Uri> voters)
    {
        Uri[] uris = [.. voters.OrderBy(voter => voter.Authority, StringComparer.Ordinal)];
        _current = new([.. uris.Select(voter => voter.Authority)], uris);
    }

    public void SetProtocol(uint protocol) => Protocol = protocol;

    private sealed record Configuration(string[] Names, Uri[] Uris);
}
