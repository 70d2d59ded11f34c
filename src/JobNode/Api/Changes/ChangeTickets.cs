namespace JobNode.Api.Changes;

/// <summary>
/// Stops a change that was delayed between two nodes from undoing a later one. The forwarding node first fetches a ticket, which
/// is a place in line, and sends the change with it only if its client is still waiting. Changes are started in the order of
/// their places, so concurrent ones do not compete. A ticket that holds up the line is revoked.
/// </summary>
/// <remarks>Invariant: once a change is started, every earlier ticket is used or revoked. No timing affects that.</remarks>
internal sealed class ChangeTickets : IDisposable
{
    /// <summary>How long a ticket may hold up later changes. Its holder needs one round trip.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(1);

    /// <summary>
    /// When an unused ticket expires even though no change is waiting behind it. This bounds the tickets' memory.
    /// </summary>
    private static readonly TimeSpan Lifetime = TimeSpan.FromMinutes(1);

    private readonly TimeProvider _time;
    private readonly ITimer _timer;

    /// <summary>Guards the fields below. Changes start under it, and must not block.</summary>
    private readonly Lock _lock = new();
    private readonly Queue<Place> _line = [];

    /// <summary>The places whose change has not arrived.</summary>
    private readonly Dictionary<string, Place> _byTicket = [];

    public ChangeTickets(TimeProvider time)
    {
        _time = time;
        _timer = time.CreateTimer(_ => Advance(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
    }

    /// <summary>Returns a ticket that is valid once, and only in this term, since other leaders start changes too.</summary>
    public string Issue(long term)
    {
        var place = new Place($"{term}.{Guid.NewGuid():N}", term, _time.GetTimestamp());
        lock (_lock)
        {
            _line.Enqueue(place);
            _byTicket.Add(place.Ticket, place);
        }

        Advance();
        return place.Ticket;
    }

    /// <summary>Calls <paramref name="start"/> once it is a change's turn.</summary>
    /// <param name="ticket">The change's ticket. One straight from its client has none, and takes the last place.</param>
    /// <param name="term">The current term.</param>
    /// <param name="start">Starts the change.</param>
    /// <param name="result">Its result.</param>
    /// <returns>False if the ticket is not valid.</returns>
    public bool TryStart<T>(string? ticket, long term, Func<Task<T>> start, out Task<T> result)
    {
        var started = new TaskCompletionSource<Task<T>>(TaskCreationOptions.RunContinuationsAsynchronously);
        result = started.Task.Unwrap();
        lock (_lock)
        {
            Place? place;
            if (ticket is null)
            {
                place = new Place("", term, IssuedAt: 0);
                _line.Enqueue(place);
            }
            else if (!_byTicket.TryGetValue(ticket, out place) || place.Term != term)
            {
                return false;
            }

            _byTicket.Remove(place.Ticket);
            place.Start = () => started.SetResult(start());
        }

        Advance();
        return true;
    }

    public void Dispose() => _timer.Dispose();

    private void Advance()
    {
        lock (_lock)
        {
            for (; _line.TryPeek(out Place? first); _line.Dequeue())
            {
                if (first.Start is { } start)
                {
                    start();
                    continue;
                }

                bool holdsUpOthers = _line.Count > _byTicket.Count;
                TimeSpan left = (holdsUpOthers ? Grace : Lifetime) - _time.GetElapsedTime(first.IssuedAt);
                if (left > TimeSpan.Zero)
                {
                    _timer.Change(TimeSpan.FromMilliseconds(Math.Ceiling(left.TotalMilliseconds)), Timeout.InfiniteTimeSpan);
                    return;
                }

                _byTicket.Remove(first.Ticket);
            }
        }
    }

    private sealed record Place(string Ticket, long Term, long IssuedAt)
    {
        public Action? Start { get; set; }
    }
}
