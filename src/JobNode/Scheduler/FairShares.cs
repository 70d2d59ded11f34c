namespace JobNode.Scheduler;

/// <summary>
/// Orders the clients that have a ready job: by the job's rank, then by least work in flight, then by longest wait. A decision
/// costs O(log clients), because only the clients that have changed are sorted again.
/// </summary>
internal sealed class FairShares
{
    private readonly Line _short = new();
    private readonly Line _long = new();
    private readonly HashSet<ClientQueues> _changed = [];

    public void OnChanged(ClientQueues client) => _changed.Add(client);

    /// <summary>Returns the next job of the client whose turn it is, among the kinds that workers can accept.</summary>
    public DispatchedJob? Peek(bool hasRoomForShort, bool hasRoomForLong)
    {
        foreach (ClientQueues client in _changed)
        {
            _short.Update(client, client.PeekBest(hasRoomForShort: true, hasRoomForLong: false));
            _long.Update(client, client.PeekBest(hasRoomForShort: false, hasRoomForLong: true));
        }

        _changed.Clear();
        Turn? first = hasRoomForShort ? _short.First : null;
        Turn? second = hasRoomForLong ? _long.First : null;
        return (first is null || second?.CompareTo(first.Value) < 0 ? second : first)?.Client
            .PeekBest(hasRoomForShort, hasRoomForLong);
    }

    /// <summary>A copy of the sort key, which must not change while it is in a set.</summary>
    private readonly record struct Turn(int Rank, long InFlight, long LastServed, ClientQueues Client) : IComparable<Turn>
    {
        public int CompareTo(Turn other) => (other.Rank, InFlight, LastServed, Client.Number)
            .CompareTo((Rank, other.InFlight, other.LastServed, other.Client.Number));
    }

    /// <summary>The clients that wait with one kind of job.</summary>
    private sealed class Line
    {
        private readonly SortedSet<Turn> _order = [];
        private readonly Dictionary<ClientQueues, Turn> _turns = [];

        public Turn? First => _order.Count == 0 ? null : _order.Min;

        public void Update(ClientQueues client, DispatchedJob? next)
        {
            if (_turns.Remove(client, out Turn previous))
            {
                _order.Remove(previous);
            }

            if (next is not null)
            {
                _order.Add(_turns[client] = new Turn(next.Rank, client.InFlight, client.LastServed, client));
            }
        }
    }
}
