using JobNode.Storage;

namespace JobNode.Raft;

/// <summary>A view of the configuration on this node's disk: the voters, by <see cref="VoterName"/>. The set is empty on a node
/// that takes no part in raft.</summary>
internal sealed class VoterSet(DataDirectory directory)
{
    private readonly TaskCompletionSource _negotiated = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>This node's name, whether or not it is a voter.</summary>
    public string Self => field ??= directory.VoterName!.Authority;

    public VoterConfiguration Configuration => directory.Voters;

    /// <summary>The voters' names, sorted. A list that was returned never changes.</summary>
    public IReadOnlyList<string> Names => Configuration.Names;

    public int Count => Names.Count;

    public bool IsEmpty => Count == 0;

    public bool IsVoter => Contains(Self);

    /// <summary>
    /// Whether this node is the only voter. The count alone does not tell: a node that is joining or has left a single-node
    /// cluster also knows just one voter, but that is the other node.
    /// </summary>
    public bool IsSoleVoter => Names is [var only] && only == Self;

    /// <summary>The highest <see cref="LogProtocol"/> that all voters support, as the leader last reported it.</summary>
    public uint Protocol { get; private set; }

    /// <summary>Completes once <see cref="Protocol"/> has reached <see cref="LogProtocol.Oldest"/>.</summary>
    public Task Negotiated => _negotiated.Task;

    /// <summary>On the leader: the node that is catching up to become a voter, or null.</summary>
    public string? Learner { get; set; }

    public bool Contains(string name) => Names.Contains(name);

    /// <param name="feature">A constant of <see cref="LogProtocol"/>.</param>
    public bool Supports(uint feature) => Protocol >= feature;

    public void SetProtocol(uint protocol)
    {
        Protocol = protocol;
        if (protocol >= LogProtocol.Oldest)
        {
            _negotiated.TrySetResult();
        }
    }
}
