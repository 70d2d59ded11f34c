namespace JobNode.Client.Http;

/// <summary>Reports each outage once, however many requests meet it, and then its end.</summary>
/// <param name="time">The clock.</param>
/// <param name="warn">Receives both reports.</param>
/// <param name="describe">Gets a failure and the outage's age, and returns the warning, or null if none is due yet.</param>
internal sealed class Outage(TimeProvider time, Action<string> warn, Func<JobNodeException, TimeSpan, string?> describe)
{
    /// <summary>Guards the fields below. The reports are made under it, so that they stay in order.</summary>
    private readonly Lock _lock = new();
    private long? _beganAt;
    private bool _isReported;

    public void OnFailure(JobNodeException failure)
    {
        lock (_lock)
        {
            _beganAt ??= time.GetTimestamp();
            if (!_isReported && describe(failure, time.GetElapsedTime(_beganAt.Value)) is { } warning)
            {
                _isReported = true;
                warn(warning);
            }
        }
    }

    public void OnSuccess()
    {
        lock (_lock)
        {
            _beganAt = null;
            if (_isReported)
            {
                _isReported = false;
                warn("the cluster answers again.");
            }
        }
    }
}
