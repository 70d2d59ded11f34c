namespace JobNode.Scheduler.Eta;

/// <summary>How many lanes of one function finish each job by its deadline.</summary>
/// <param name="groups">The number of equal jobs, and the fraction of its time left for which each needs a lane.</param>
/// <param name="cluster">Tells how much faster a chain runs beside idle lanes.</param>
internal sealed class LaneDemand(IEnumerable<(int Jobs, double Length)> groups, ClusterThroughput cluster)
{
    /// <summary>The ends of this many lanes stand for all.</summary>
    private const int SampledLanes = 16;

    private const double Precision = 1.01;

    private readonly (int Jobs, double Length)[] _longestFirst = [.. groups.OrderByDescending(group => group.Length)];

    /// <summary>
    /// The lanes that are worth adding. The scheduler's own order may need any number to start a single long job in time, so
    /// dedicated lanes are the limit.
    /// </summary>
    public double ToAdd() => Math.Min(CountForShortestFirst(), CountDedicated(spareRounds: 0));

    /// <summary>Lanes come free at different times, so the last job may end up to a round later than the average one.</summary>
    public double ToKeep() => Math.Max(CountForShortestFirst(), CountDedicated(spareRounds: 1));

    /// <summary>A job that fits n whole times into its time left needs 1/n of a lane, and no job can use more than one.</summary>
    private double CountDedicated(int spareRounds) =>
        _longestFirst.Sum(group => group.Jobs / Math.Max(1, Math.Floor(1 / group.Length) - spareRounds));

    /// <summary>A job that is late in any case counts as one lane. A binary search finds the lanes for the others.</summary>
    private double CountForShortestFirst()
    {
        double maxSpeedup = SpeedupWith(busyShare: 0);
        (int Jobs, double Length)[] timely = Array.FindAll(_longestFirst, group => group.Length <= maxSpeedup);
        double late = _longestFirst.Sum(group => group.Length > maxSpeedup ? (double)group.Jobs : 0);
        double tooFew = timely.Sum(group => group.Jobs * group.Length);
        double enough = timely.Sum(group => group.Jobs * maxSpeedup);
        while (enough > Precision * tooFew)
        {
            double lanes = Math.Sqrt(tooFew * enough);
            if (MeasureMakespan(timely, lanes, late) <= 1)
            {
                enough = lanes;
            }
            else
            {
                tooFew = lanes;
            }
        }

        return late + enough;
    }

    /// <summary>The lanes end one after another, and the remaining chains speed up as they do.</summary>
    /// <param name="longestFirst">The jobs that can be in time.</param>
    /// <param name="lanes">Their lanes.</param>
    /// <param name="lateLanes">The lanes of the other jobs, which stay busy.</param>
    private double MeasureMakespan((int Jobs, double Length)[] longestFirst, double lanes, double lateLanes)
    {
        double makespan = 0;
        double previousEnd = 0;
        for (int sample = SampledLanes; sample > 0; sample--)
        {
            double end = MeasureLane(longestFirst, lanes, lane: lanes * (sample - 1) / SampledLanes);
            double busyLanes = lateLanes + (lanes * sample / SampledLanes);
            makespan += (end - previousEnd) / SpeedupWith(busyLanes / (lateLanes + lanes));
            previousEnd = end;
        }

        return makespan;
    }

    /// <summary>The speed of a chain while this fraction of the lanes is busy, relative to its speed while all are.</summary>
    private double SpeedupWith(double busyShare)
    {
        int chains = Math.Clamp((int)Math.Ceiling(busyShare * cluster.Lanes), 1, cluster.Lanes);
        return cluster.RateOf(chains) / chains / (cluster.FullRate / cluster.Lanes);
    }

    /// <summary>Shortest first deals the jobs to the lanes in turn. Lane 0 gets the longest job, and so ends last.</summary>
    private static double MeasureLane((int Jobs, double Length)[] longestFirst, double lanes, double lane)
    {
        double total = 0;
        double dealt = 0;
        double counted = 0;
        foreach ((int jobs, double length) in longestFirst)
        {
            dealt += jobs;
            double rounds = Math.Ceiling((dealt - lane) / lanes);
            total += (rounds - counted) * length;
            counted = rounds;
        }

        return total;
    }
}
