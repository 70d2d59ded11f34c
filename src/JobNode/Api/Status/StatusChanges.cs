namespace JobNode.Api.Status;

/// <summary>Finds the events between successive answers of <c>GET /status</c>, one a second.</summary>
internal sealed class StatusChanges
{
    /// <summary>A change counts if it lasts for this many answers. A new leader needs a moment to hear from every node.</summary>
    private const int AnswersMin = 3;

    /// <summary>By cluster address.</summary>
    private readonly Dictionary<string, Known> _nodes = [];

    private string? _leader;

    /// <summary>Whether the last event said that jobs are refused; null before the first one.</summary>
    private bool? _toldRefusing;
    private bool _wasRefusing;
    private int _answersAlike;

    public IReadOnlyList<ClusterEvent> Find(ClusterStatus status, DateTimeOffset now)
    {
        // A node that is starting or stopping does not know how the others are.
        if (status.Node.State is "starting" or "draining")
        {
            return [];
        }

        var found = new List<ClusterEvent>();

        // Nor does anybody during an election.
        if (status.Leader is not null || status.Verdict.Health == "down")
        {
            // After a restart, nobody knows the id of a node that is silent.
            found.AddRange(CompareNodes(status.Nodes).Select(change => new ClusterEvent(
                change.Kind,
                now,
                change.Node.Id,
                change.Sentence,
                change.Kind == EventKind.Voter ? $"vote of {change.Node.Address}" : change.Node.Address)));
        }

        if (status.Nodes.FirstOrDefault(node => node.Role == "leader") is { ApiAddress: not null } leader
            && leader.Address != _leader)
        {
            _leader = leader.Address;
            found.Add(new(EventKind.Leader, now, leader.Id, $"{Verdict.NameOf(leader)} is the leader now", "leader"));
        }

        string? refusal = status.Leader is null ? "There is no leader." : status.Node.Refusal;
        bool isRefusing = refusal is not null;
        _answersAlike = isRefusing == _wasRefusing ? _answersAlike + 1 : 1;
        _wasRefusing = isRefusing;
        if (_answersAlike >= AnswersMin && _toldRefusing != isRefusing)
        {
            _toldRefusing = isRefusing;
            found.Add(refusal is null
                ? new(EventKind.Accepting, now, status.Node.Id, "New jobs are accepted", "jobs")
                : new(EventKind.Refusing, now, status.Node.Id, $"New jobs are refused. {refusal}", "jobs"));
        }

        return found;
    }

    private IEnumerable<(EventKind Kind, MemberStatus Node, string Sentence)> CompareNodes(IReadOnlyList<MemberStatus> nodes)
    {
        bool isFirst = _nodes.Count == 0;
        foreach (Known known in _nodes.Values)
        {
            known.Now = null;
        }

        foreach (MemberStatus node in nodes)
        {
            if (!_nodes.TryGetValue(node.Address, out Known? known))
            {
                known = TakeMoved(node, nodes) ?? new Known { Told = isFirst ? node with { Alive = true } : null };
                _nodes[node.Address] = known;
            }

            // A node that lost its data may return before the leader has removed the voter that it was.
            if (known.Now is not { Alive: true })
            {
                known.Now = node;
            }
        }

        foreach ((string address, Known known) in _nodes.ToArray())
        {
            (EventKind Kind, string Sentence)[] changes = [.. known.Compare()];
            known.AnswersDiffering = changes.Length == 0 ? 0 : known.AnswersDiffering + 1;
            if (known.AnswersDiffering == AnswersMin)
            {
                foreach ((EventKind kind, string sentence) in changes)
                {
                    yield return (kind, (known.Now ?? known.Told)!, sentence);
                }

                known.Told = known.Now;
                known.AnswersDiffering = 0;
            }

            if (known is { Told: null, Now: null })
            {
                _nodes.Remove(address);
            }
        }
    }

    /// <summary>Finds a node that used to have another address.</summary>
    private Known? TakeMoved(MemberStatus node, IReadOnlyList<MemberStatus> nodes)
    {
        (string? address, Known? moved) = _nodes.FirstOrDefault(
            known => node.Id.Length > 0 && known.Value.Told?.Id == node.Id && nodes.All(other => other.Address != known.Key));
        if (moved is not null)
        {
            _nodes.Remove(address);
        }

        return moved;
    }

    /// <summary>A node, as the last events left it and as it is now. Null: it is not a member.</summary>
    private sealed class Known
    {
        public MemberStatus? Told { get; set; }

        public MemberStatus? Now { get; set; }

        public int AnswersDiffering { get; set; }

        public IEnumerable<(EventKind Kind, string Sentence)> Compare()
        {
            if (Now is null || Told is null)
            {
                return Told is not null ? [(EventKind.Left, $"{Verdict.NameOf(Told)} is no longer a member")]
                    : Now is { Alive: true } ? [(EventKind.Joined, $"{Verdict.NameOf(Now)} has joined")]
                    : [];
            }

            // The leader does not know the id of a voter that it has never heard from.
            string name = Verdict.NameOf(Now);
            return Now.Id != Told.Id && Now.Id.Length > 0 && Told.Id.Length > 0
                ? [(EventKind.Replaced, $"{name} is a new node, {Now.Id}. It replaces {Told.Id}")]
                : CompareStates(Told, Now, name);
        }

        private static IEnumerable<(EventKind Kind, string Sentence)> CompareStates(
            MemberStatus was, MemberStatus now, string name)
        {
            if (now.Address != was.Address)
            {
                yield return (EventKind.Moved, $"{name} has moved from {was.Address} to {now.Address}");
            }

            if (now.Alive != was.Alive)
            {
                yield return now.Alive ? (EventKind.Returned, $"{name} is back")
                    : now.Draining ? (EventKind.Left, $"{name} has stopped")
                    : (EventKind.Lost, $"{name} does not answer");
            }

            if (now.Role == "worker" != (was.Role == "worker"))
            {
                yield return (EventKind.Voter, $"{name} is {(now.Role == "worker" ? "no longer" : "now")} a voter");
            }
        }
    }
}
