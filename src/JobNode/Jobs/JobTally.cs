namespace JobNode.Jobs;

/// <summary>What one log entry has done to jobs, for metrics. A repeated command adds nothing.</summary>
internal sealed class JobTally
{
    public long Enqueued { get; set; }

    public long Cancelled { get; set; }

    /// <summary>The results that pulls have taken or leased, and those that were acknowledged without a lease.</summary>
    public long Delivered { get; set; }

    /// <summary>For each completed job, the time from its enqueue to its result.</summary>
    public List<long> CompletedAfterMs { get; } = [];

    public void Clear()
    {
        Enqueued = 0;
        Cancelled = 0;
        Delivered = 0;
        CompletedAfterMs.Clear();
    }
}
