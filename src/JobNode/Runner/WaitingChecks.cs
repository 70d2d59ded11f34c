namespace JobNode.Runner;

/// <summary>
/// The checks of one function that wait for a lane. A kernel costs as much for one lane as for all, so they are collected until
/// they fill a thread. That must be another thread than the one that has computed the pieces, if there is one. Not thread-safe.
/// </summary>
/// <param name="threads">The number of hash threads.</param>
internal sealed class WaitingChecks(int threads)
{
    /// <summary>By the thread that has computed the piece. Those of urgent chains come first, and then the oldest.</summary>
    private readonly PriorityQueue<Check, (bool IsOrdinary, long Order)>[] _byThread =
        [.. Enumerable.Range(0, threads).Select(_ => new PriorityQueue<Check, (bool, long)>())];

    private long _added;

    public int Count { get; private set; }

    /// <summary>The chains that stand still until their checks have ended. Nothing is collected while there are any.</summary>
    public int Parked { get; set; }

    /// <summary>The lanes of a thread.</summary>
    public int BatchSize { get; set; }

    public void Add(Check check, int thread)
    {
        _byThread[thread].Enqueue(check, (!check.Owner.IsUrgent, _added++));
        Count++;
    }

    /// <param name="except">The thread whose pieces the caller must not check, or null.</param>
    public bool HasBatch(int? except)
    {
        int count = Count - (except is { } thread ? _byThread[thread].Count : 0);
        return count > 0 && (count >= BatchSize || Parked > 0);
    }

    /// <summary>Fills free lanes, beginning with the thread that has the first piece.</summary>
    /// <param name="lanes">The caller's lanes.</param>
    /// <param name="except">See <see cref="HasBatch"/>.</param>
    public void Fill(Lanes lanes, int? except)
    {
        while (lanes.Free > 0 && FindFirst(except) is { } queue)
        {
            while (lanes.Free > 0 && queue.TryDequeue(out Check? next, out _))
            {
                lanes.Take(next);
                Count--;
            }
        }
    }

    private PriorityQueue<Check, (bool IsOrdinary, long Order)>? FindFirst(int? except) => _byThread
        .Where((queue, thread) => queue.Count > 0 && thread != except)
        .MinBy(queue => queue.TryPeek(out _, out (bool, long) first) ? first : default);
}
