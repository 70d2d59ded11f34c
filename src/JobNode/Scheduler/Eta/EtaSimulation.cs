namespace JobNode.Scheduler.Eta;

/// <summary>
/// Estimates when the jobs of one function start and finish. Each client's jobs run in a known order, so a job finishes when the
/// client's max-min share has done the work up to and including it. Long jobs share the lanes, since each can use only one. Short
/// jobs are a fluid: they share a single lane that has all the remaining speed.
/// </summary>
internal static class EtaSimulation
{
    /// <summary>Sets the start and end times of the function's groups.</summary>
    /// <param name="groups">The jobs of all functions.</param>
    /// <param name="throughput">The cluster's throughput for the function.</param>
    /// <param name="overhead">See <see cref="JobOverhead.Seconds"/>.</param>
    /// <param name="narrowings">The narrowed threads of all functions.</param>
    /// <returns>Short jobs per second at the start.</returns>
    public static double Run(
        IReadOnlyCollection<JobGroup> groups, ClusterThroughput throughput, double overhead, IEnumerable<Narrowing> narrowings)
    {
        if (throughput.Lanes == 0)
        {
            return 0;
        }

        ILookup<bool, JobGroup> byIsShort =
            groups.Where(group => group.Function == throughput.Function).ToLookup(group => group.IsShort);
        Narrowing[] narrowed = [.. narrowings.Where(narrowing => narrowing.Function == throughput.Function)];
        var longJobs = new SharedLanes(throughput.Lanes, byIsShort[false], SlowdownAt);
        var shortJobs = new SharedLanes(1, byIsShort[true], SlowdownAt);
        double shortJobsPerSecond = shortJobs.Busy == 0 ? 0 : Rates().Short / shortJobs.JobLength;
        double now = 0;
        while (true)
        {
            (double longRate, double shortRate) = Rates();
            double untilLong = longJobs.UntilNext / longRate;
            double untilShort = shortJobs.UntilNext / shortRate;
            double step = Math.Min(untilLong, untilShort);
            if (!double.IsFinite(step))
            {
                return shortJobsPerSecond;
            }

            now += step;
            longJobs.Advance(step * longRate);
            shortJobs.Advance(step * shortRate);
            SharedLanes due = untilLong <= untilShort ? longJobs : shortJobs;
            due.FinishNext(now);
        }

        double SlowdownAt(double time) =>
            throughput.FullRate / (throughput.FullRate - narrowed.Sum(each => time < each.Seconds ? each.LostRate : 0));

        (double Long, double Short) Rates()
        {
            (double longRate, double shortRate) = RatesWithoutChecks();
            double speed = throughput.SpeedBesideChecks(
                shortJobs.Busy == 0 ? longJobs.Busy : throughput.Lanes,
                (longJobs.Rechecked * longRate) + (shortJobs.Rechecked * shortRate));
            return (longRate * speed, shortRate * speed);
        }

        (double Long, double Short) RatesWithoutChecks()
        {
            if (shortJobs.Busy == 0)
            {
                return (throughput.RateOf(longJobs.Busy) / Math.Max(1, longJobs.Busy), 0);
            }

            return Divide(throughput, longJobs.Busy, shortJobs.JobLength, overhead);
        }
    }

    /// <summary>
    /// Divides the lanes' time between long and short jobs. A runner gives each chain that it holds one turn per round, of a time
    /// slice at most.
    /// </summary>
    /// <returns>The iterations per second of one long job, and of all short ones together.</returns>
    private static (double Long, double Short) Divide(
        ClusterThroughput throughput, int longJobs, double shortLength, double overhead)
    {
        double laneRate = throughput.FullRate / throughput.Lanes;
        double slice = SchedulingPolicy.LaneSlice.TotalSeconds * laneRate;
        double shortChains = Math.Max(throughput.ShortPrefetch / shortLength, throughput.Lanes - longJobs);
        double shortSlices = shortChains * shortLength / slice / Math.Ceiling(shortLength / slice);
        double longRate = laneRate * Math.Min(1, throughput.Lanes / (longJobs + shortSlices));
        double hashRateLeft = throughput.FullRate - (longJobs * longRate);
        double secondsPerShortJob = (shortLength / hashRateLeft) + overhead;
        return (longRate, shortLength / secondsPerShortJob);
    }
}
