namespace JobNode.Client.Consuming;

/// <summary>
/// Decides when the results that a consumer has failed to handle come back, so that they cannot starve the others.
/// </summary>
/// <remarks>
/// A result returns to its old place in the queue, ahead of all newer ones. If trying every failing result once takes longer than
/// a lease, one of them is therefore always due. So they stay away for twice that time, and take at most half of the consumer's.
/// </remarks>
/// <param name="lease">The consumer's lease, which is the shortest delay.</param>
/// <param name="time">The clock.</param>
internal sealed class RedeliveryDelays(TimeSpan lease, TimeProvider time)
{
    public static readonly TimeSpan MaxLease = TimeSpan.FromHours(12);

    private readonly Dictionary<string, Failure> _failures = [];

    /// <summary>The failures, by the time at which another consumer must have taken their result.</summary>
    private readonly PriorityQueue<(string Id, Failure Failure), TimeSpan> _byExpiry = new();
    private readonly long _startedAt = time.GetTimestamp();

    /// <summary>The time that it takes to try every failing result once.</summary>
    private TimeSpan _round;

    public bool HasFailed(string id) => _failures.ContainsKey(id);

    /// <summary>Records a failed attempt, and returns how long its result should stay leased.</summary>
    public TimeSpan AddFailure(string id, TimeSpan duration)
    {
        TimeSpan now = time.GetElapsedTime(_startedAt);
        ForgetExpired(now);
        Forget(id);
        _round += duration;
        var delay = TimeSpan.FromTicks(Math.Clamp(2 * _round.Ticks, lease.Ticks, MaxLease.Ticks));
        var failure = new Failure(duration, now + (2 * delay));
        _failures[id] = failure;
        _byExpiry.Enqueue((id, failure), failure.ExpiresAt);
        return delay;
    }

    public void Forget(string id)
    {
        if (_failures.Remove(id, out Failure failure))
        {
            _round -= failure.Duration;
        }
    }

    private void ForgetExpired(TimeSpan now)
    {
        while (_byExpiry.TryPeek(out (string Id, Failure Failure) oldest, out TimeSpan expiresAt) && expiresAt < now)
        {
            _byExpiry.Dequeue();
            if (_failures.GetValueOrDefault(oldest.Id) == oldest.Failure)
            {
                Forget(oldest.Id);
            }
        }
    }

    private readonly record struct Failure(TimeSpan Duration, TimeSpan ExpiresAt);
}
