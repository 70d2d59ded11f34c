using JobNode.Client.Api;
using JobNode.Runtime;

namespace JobNode.Api.Status;

/// <summary>Derives events by diffing successive status samples, taken once a second.</summary>
internal sealed class StatusChangeDetector
{
    /// <summary>A change must persist for this many samples, since a new leader needs a moment to hear from every node.</summary>
    private const int DebounceSamples = 3;

    /// <summary>A node that starts during an outage learns of the workers within this many samples with a leader.</summary>
    private const int OutageBaselineSamples = 5;

    /// <summary>The known nodes, by cluster address.</summary>
    private readonly Dictionary<string, TrackedNode> _nodes = [];

    /// <summary>While this is positive, a node that appears has not just joined.</summary>
    private int _baselineSamples;
    private string? _leader;

    /// <summary>Whether the last reported event was a rejection of new jobs; null until one is reported.</summary>
    private bool? _reportedRejecting;
    private bool _wasRejecting;
    private int _stableSamples;

    public IReadOnlyList<ClusterEvent> Detect(ClusterStatus status, DateTimeOffset now)
    {
        // A node that is starting, draining or halted has no reliable view of the others.
        if (status.Node.State is NodeStates.Starting or NodeStates.Draining or NodeStates.Halted)
        {
            return [];
        }

        var events = new List<ClusterEvent>();

        // During an election, no node has a reliable view of the others.
        if (status.Leader is not null || status.Verdict.Health == ClusterHealth.Down)
        {
            if (_nodes.Count == 0)
            {
                _baselineSamples = status.Leader is null ? OutageBaselineSamples : 1;
            }

            foreach ((EventKind kind, MemberStatus node, string text) in CompareNodes(status.Nodes, _baselineSamples > 0))
            {
                // The topic has the address, because after a restart no node knows the ID of an unreachable peer.
                string topic = kind == EventKind.Voter ? $"vote of {node.Address}" : node.Address;
                events.Add(new(kind, now, node.Id, text, topic));
            }

            _baselineSamples -= _baselineSamples > 0 && status.Leader is not null ? 1 : 0;
        }

        if (status.Nodes.FirstOrDefault(node => node.IsLeader) is { ApiAddress: not null } leader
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

    private IEnumerable<(EventKind Kind, MemberStatus Node, string Text)> CompareNodes(
        IReadOnlyList<MemberStatus> nodes, bool isBaseline)
    {
        foreach (TrackedNode tracked in _nodes.Values)
        {
            tracked.Current = null;
        }

        foreach (MemberStatus node in nodes)
        {
            if (!_nodes.TryGetValue(node.Address, out TrackedNode? tracked))
            {
                // The nodes of the baseline have not just joined, but one that is down is still reported.
                MemberStatus? reported = isBaseline ? node with { Alive = true } : null;
                tracked = TakeMoved(node, nodes) ?? new TrackedNode { Reported = reported };
                _nodes[node.Address] = tracked;
            }

            // A node that lost its data may rejoin before the leader removes its old identity. Prefer the live entry.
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

    /// <summary>Removes and returns the entry for this node under its previous address, if it has moved.</summary>
    private TrackedNode? TakeMoved(MemberStatus node, IReadOnlyList<MemberStatus> nodes)
    {
        (string? address, TrackedNode? moved) = _nodes.FirstOrDefault(
            tracked => node.Id.Length > 0
                && tracked.Value.Reported?.Id == node.Id
                && nodes.All(other => other.Address != tracked.Key));
        if (moved is not null)
        {
            _nodes.Remove(address);
        }

        return moved;
    }

    /// <summary>A node's last reported state and its current state. Null means not a member.</summary>
    private sealed class TrackedNode
    {
        public MemberStatus? Reported { get; set; }

        public MemberStatus? Current { get; set; }

        public int ChangedSamples { get; set; }

        public IEnumerable<(EventKind Kind, string Text)> Compare()
        {
            if (Reported is null)
            {
                return Current is { Alive: true } ? [(EventKind.Joined, $"{Verdict.NameOf(Current)} has joined")] : [];
            }

            if (Current is null)
            {
                return [(EventKind.Left, $"{Verdict.NameOf(Reported)} is no longer a member")];
            }

            // The ID is empty for a voter that the leader has never heard from.
            bool areIdsKnown = Current.Id.Length > 0 && Reported.Id.Length > 0;
            string name = Verdict.NameOf(Current);
            if (areIdsKnown && Current.Id != Reported.Id)
            {
                return [(EventKind.Replaced, $"{name} is a new node, {Current.Id}. It replaces {Reported.Id}")];
            }

            return CompareStates(Reported, Current, name);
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
                yield return current switch
                {
                    { Alive: true } => (EventKind.Returned, $"{name} is back"),
                    { Draining: true } => (EventKind.Left, $"{name} has stopped"),
                    _ => (EventKind.Lost, $"{name} is unreachable"),
                };
            }

            if (current.IsVoter != previous.IsVoter)
            {
                yield return (EventKind.Voter, current.IsVoter ? $"{name} is now a voter" : $"{name} is no longer a voter");
            }
        }
    }
}
