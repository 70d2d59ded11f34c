namespace JobNode.Api.Status;

/// <summary>Finds the events between successive answers of <c>GET /status</c>, one a second.</summary>
internal sealed class StatusChanges
{
    /// <summary>A change counts if it lasts for this many answers. A new leader needs a moment to hear from every node.</summary>
    private const int DebounceSamples = 3;

    /// <summary>By cluster address.</summary>
    private readonly Dictionary<string, TrackedNode> _nodes = [];

    private string? _leader;

    /// <summary>Whether the last event said that jobs are refused; null before the first one.</summary>
    private bool? _reportedRejecting;
    private bool _wasRejecting;
    private int _stableSamples;

    public IReadOnlyList<ClusterEvent> Detect(ClusterStatus status, DateTimeOffset now)
    {
        // A node that is starting or stopping does not know how the others are.
        if (status.Node.State is "starting" or "draining")
        {
            return [];
        }

        var events = new List<ClusterEvent>();

        // Nor does anybody during an election.
        if (status.Leader is not null || status.Verdict.Health == "down")
        {
            // After a restart, nobody knows the id of a node that is silent.
            events.AddRange(CompareNodes(status.Nodes).Select(change => new ClusterEvent(
                change.Kind,
                now,
                change.Node.Id,
                change.Text,
                change.Kind == EventKind.Voter ? $"vote of {change.Node.Address}" : change.Node.Address)));
        }

        if (status.Nodes.FirstOrDefault(node => node.Role == "leader") is { ApiAddress: not null } leader
            && leader.Address != _leader)
        {
            _leader = leader.Address;
            events.Add(new(EventKind.Leader, now, leader.Id, $"{Verdict.NameOf(leader)} is the leader now", "leader"));
        }

        string? rejection = status.Leader is null ? "There is no leader." : status.Node.Refusal;
        bool isRejecting = rejection is not null;
        _stableSamples = isRejecting == _wasRejecting ? _stableSamples + 1 : 1;
        _wasRejecting = isRejecting;
        if (_stableSamples >= DebounceSamples && _reportedRejecting != isRejecting)
        {
            _reportedRejecting = isRejecting;
            events.Add(rejection is null
                ? new(EventKind.Accepting, now, status.Node.Id, "New jobs are accepted", "jobs")
                : new(EventKind.Refusing, now, status.Node.Id, $"New jobs are refused. {rejection}", "jobs"));
        }

        return events;
    }

    private IEnumerable<(EventKind Kind, MemberStatus Node, string Text)> CompareNodes(IReadOnlyList<MemberStatus> nodes)
    {
        bool isFirst = _nodes.Count == 0;
        foreach (TrackedNode tracked in _nodes.Values)
        {
            tracked.Current = null;
        }

        foreach (MemberStatus node in nodes)
        {
            if (!_nodes.TryGetValue(node.Address, out TrackedNode? tracked))
            {
                tracked = TakeMoved(node, nodes) ?? new TrackedNode { Reported = isFirst ? node with { Alive = true } : null };
                _nodes[node.Address] = tracked;
            }

            // A node that lost its data may return before the leader has removed the voter that it was.
            if (tracked.Current is not { Alive: true })
            {
                tracked.Current = node;
            }
        }

        foreach ((string address, TrackedNode tracked) in _nodes.ToArray())
        {
            (EventKind Kind, string Text)[] changes = [.. tracked.Compare()];
            tracked.ChangedSamples = changes.Length == 0 ? 0 : tracked.ChangedSamples + 1;
            if (tracked.ChangedSamples == DebounceSamples)
            {
                foreach ((EventKind kind, string text) in changes)
                {
                    yield return (kind, (tracked.Current ?? tracked.Reported)!, text);
                }

                tracked.Reported = tracked.Current;
                tracked.ChangedSamples = 0;
            }

            if (tracked is { Reported: null, Current: null })
            {
                _nodes.Remove(address);
            }
        }
    }

    /// <summary>Finds a node that used to have another address.</summary>
    private TrackedNode? TakeMoved(MemberStatus node, IReadOnlyList<MemberStatus> nodes)
    {
        (string? address, TrackedNode? moved) = _nodes.FirstOrDefault(
            tracked => node.Id.Length > 0 && tracked.Value.Reported?.Id == node.Id && nodes.All(other => other.Address != tracked.Key));
        if (moved is not null)
        {
            _nodes.Remove(address);
        }

        return moved;
    }

    /// <summary>A node, as the last events left it and as it is now. Null: it is not a member.</summary>
    private sealed class TrackedNode
    {
        public MemberStatus? Reported { get; set; }

        public MemberStatus? Current { get; set; }

        public int ChangedSamples { get; set; }

        public IEnumerable<(EventKind Kind, string Text)> Compare()
        {
            if (Current is null || Reported is null)
            {
                return Reported is not null ? [(EventKind.Left, $"{Verdict.NameOf(Reported)} is no longer a member")]
                    : Current is { Alive: true } ? [(EventKind.Joined, $"{Verdict.NameOf(Current)} has joined")]
                    : [];
            }

            // The leader does not know the id of a voter that it has never heard from.
            string name = Verdict.NameOf(Current);
            return Current.Id != Reported.Id && Current.Id.Length > 0 && Reported.Id.Length > 0
                ? [(EventKind.Replaced, $"{name} is a new node, {Current.Id}. It replaces {Reported.Id}")]
                : CompareStates(Reported, Current, name);
        }

        private static IEnumerable<(EventKind Kind, string Text)> CompareStates(
            MemberStatus previous, MemberStatus current, string name)
        {
            if (current.Address != previous.Address)
            {
                yield return (EventKind.Moved, $"{name} has moved from {previous.Address} to {current.Address}");
            }

            if (current.Alive != previous.Alive)
            {
                yield return current.Alive ? (EventKind.Returned, $"{name} is back")
                    : current.Draining ? (EventKind.Left, $"{name} has stopped")
                    : (EventKind.Lost, $"{name} does not answer");
            }

            if (current.Role == "worker" != (previous.Role == "worker"))
            {
                yield return (EventKind.Voter, $"{name} is {(current.Role == "worker" ? "no longer" : "now")} a voter");
            }
        }
    }
}
