namespace JobNode.Client.Http;

/// <summary>
/// Repeats an idempotent request while its failure is transient, after the delay that the response asks for. Callers differ in
/// when they give up.
/// </summary>
/// <typeparam name="TFailure">What a failed request throws.</typeparam>
internal abstract class RetryPolicy<TFailure>(TimeProvider time)
    where TFailure : Exception
{
    private static readonly TimeSpan DefaultDelay = TimeSpan.FromSeconds(1);

    private readonly long _startedAt = time.GetTimestamp();

    public bool HasTimedOut => TimeLeft < TimeSpan.Zero;

    /// <summary>Null for no limit.</summary>
    public int? Attempts { get; init; }

    /// <summary>Counts from the creation of this policy. Null for no limit.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>Receives the first failure of each outage.</summary>
    public Action<TFailure>? OnOutage { get; init; }

    private TimeSpan? TimeLeft => Timeout - time.GetElapsedTime(_startedAt);

    /// <param name="request">Must be idempotent.</param>
    /// <param name="cancellation">Ends the delays.</param>
    /// <param name="isFinal">Selects transient failures that are not retried either.</param>
    public async Task<T> RunAsync<T>(Func<Task<T>> request, CancellationToken cancellation, Predicate<TFailure>? isFinal = null)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await request().ConfigureAwait(false);
            }
            catch (TFailure failure) when (isFinal?.Invoke(failure) != true && DelayAfter(failure, attempt) is { } delay)
            {
                if (attempt == 1)
                {
                    OnOutage?.Invoke(failure);
                }

                await Task.Delay(delay, time, cancellation).ConfigureAwait(false);
            }
        }
    }

    /// <summary>Whether the same request may succeed later, or on another node.</summary>
    protected abstract bool IsTransient(TFailure failure);

    /// <summary>Returns the delay that the failure calls for, if any.</summary>
    protected abstract TimeSpan? RetryAfterOf(TFailure failure);

    /// <returns>Null to give up.</returns>
    private TimeSpan? DelayAfter(TFailure failure, int attempt)
    {
        if (!IsTransient(failure) || attempt == Attempts || HasTimedOut)
        {
            return null;
        }

        TimeSpan delay = RetryAfterOf(failure) ?? DefaultDelay;

        // The last attempt comes just after the timeout.
        TimeSpan? left = TimeLeft;
        return left < delay ? TimeSpan.FromMilliseconds(Math.Max(0, left.Value.TotalMilliseconds) + 1) : delay;
    }
}

/// <summary>The policy of the library, which waits out every failure that docs/http.md calls retryable.</summary>
internal sealed class RequestRetries(TimeProvider time) : RetryPolicy<JobNodeException>(time)
{
    /// <remarks>501 means that a voter is too old, which no retry changes.</remarks>
    protected override bool IsTransient(JobNodeException failure) =>
        failure.Kind == JobNodeException.Unreachable || failure.Status is 429 or (>= 500 and not 501);

    protected override TimeSpan? RetryAfterOf(JobNodeException failure) => failure.RetryAfter;
}
