namespace JobNode.Scheduler.Eta;

/// <summary>
/// Learns how much longer a short job takes than its hashes. A million jobs of a thousand iterations wait mostly for the log and
/// for messages, which depends on the disks and on what else the nodes do.
/// </summary>
internal sealed class JobOverhead
{
    /// <summary>With fewer jobs, chance would decide.</summary>
    private const ulong MinJobs = 200;

    private (TimeSpan At, ulong Finished, double Rate) _last;

    /// <summary>Seconds that the whole cluster needs for each job.</summary>
    public double Seconds { get; private set; }

    /// <summary>Compares what was finished since the last forecast with what that one expected.</summary>
    /// <param name="now">When this forecast began, from a monotonic clock.</param>
    /// <param name="finished">Number of jobs that had ever been finished then.</param>
    /// <param name="rate">Short jobs per second that it expects; 0 if there are none.</param>
    public void Update(TimeSpan now, ulong finished, double rate)
    {
        ulong jobs = finished - _last.Finished;
        if (rate > 0 && _last.Rate > 0 && jobs >= MinJobs)
        {
            // Half of the difference, because a moment may not be typical.
            double taken = (now - _last.At).TotalSeconds / jobs;
            Seconds = Math.Max(0, Seconds + ((taken - (1 / _last.Rate)) / 2));
        }

        _last = (now, finished, rate);
    }
}
