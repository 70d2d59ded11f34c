namespace JobNode.Scheduler.Eta;

/// <summary>
/// Estimates the per-job cost of short jobs beyond hashing. A million jobs of a thousand iterations are bound by the log and by
/// messaging, whose cost depends on the disks and on the nodes' other load.
/// </summary>
internal sealed class JobOverhead
{
    /// <summary>Smaller samples are too noisy to raise the overhead. They may lower it, or it would outlast its cause.</summary>
    private const ulong MinJobs = 200;

    private (TimeSpan At, ulong Finished, double Rate) _last;

    /// <summary>The overhead per job, in seconds of the whole cluster.</summary>
    public double Seconds { get; private set; }

    /// <summary>Corrects the overhead by comparing the throughput since the last simulation with its prediction.</summary>
    /// <param name="now">The monotonic time at which the current simulation began.</param>
    /// <param name="finished">The cumulative number of finished jobs at that time.</param>
    /// <param name="rate">The short jobs per second that it predicts; 0 if there are none.</param>
    public void Update(TimeSpan now, ulong finished, double rate)
    {
        ulong jobs = finished - _last.Finished;
        if (rate > 0 && _last.Rate > 0 && jobs > 0)
        {
            // Apply only half of the error, because one interval may be an outlier.
            double taken = (now - _last.At).TotalSeconds / jobs;
            double limit = jobs >= MinJobs ? taken : Math.Min(taken, Seconds);
            Seconds = Math.Clamp(Seconds + ((taken - (1 / _last.Rate)) / 2), 0, limit);
        }

        _last = (now, finished, rate);
    }

    /// <summary>Call this when the simulations stop. The time until the next one says nothing about the cost of a job.</summary>
    public void Interrupt() => _last = default;
}
