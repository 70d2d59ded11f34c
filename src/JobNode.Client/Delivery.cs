namespace JobNode.Client;

/// <summary>A result that is leased to this consumer. Unless it is acknowledged, it is delivered again.</summary>
public sealed class Delivery
{
    private readonly Func<CancellationToken, Task> _acknowledge;
    private volatile bool _isAcknowledged;

    internal Delivery(JobResult job, int count, Func<CancellationToken, Task> acknowledge)
    {
        Job = job;
        Count = count;
        _acknowledge = acknowledge;
    }

    /// <summary>The job and its result.</summary>
    public JobResult Job { get; }

    /// <summary>How many times the result has been delivered to any consumer, including this time.</summary>
    public int Count { get; }

    internal bool IsAcknowledged => _isAcknowledged;

    /// <summary>Takes the result out of the queue. Call this once the result is processed.</summary>
    /// <param name="cancellationToken">Ends the call.</param>
    /// <exception cref="JobNodeException">The acknowledgement has failed, so the result may be delivered again.</exception>
    public async Task AcknowledgeAsync(CancellationToken cancellationToken = default)
    {
        await _acknowledge(cancellationToken).ConfigureAwait(false);
        _isAcknowledged = true;
    }
}

/// <summary>Which results a consumer takes, and for how long.</summary>
public sealed record ConsumeOptions
{
    /// <summary>Only the results of this batch; null for all.</summary>
    public string? Batch { get; init; }

    /// <summary>Only the results of this client, by its token's name or its address; null for those of any client.</summary>
    public string? Client { get; init; }

    /// <summary>
    /// The time until a result is delivered again if it is not acknowledged, or if the process dies: from a second to 12 hours,
    /// and a minute by default.
    /// </summary>
    public TimeSpan Lease { get; init; } = TimeSpan.FromMinutes(1);
}
