using JobNode.Hashing;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Each function is simulated as if it had the cluster to itself. This stretches those times for as long as the functions compete
/// for the hash threads.
/// </summary>
internal static class TimeSharing
{
    /// <returns>The initial speed of each function, as a fraction of its speed alone.</returns>
    public static double[] Apply(IReadOnlyCollection<JobGroup> groups, long threads)
    {
        JobGroup[][] byFunction = [.. HashFunction.All.Select(
            function => groups.Where(group => group.Function == function && group.End > 0).ToArray())];
        if (byFunction.Any(some => some.Length == 0))
        {
            return [.. byFunction.Select(_ => 1.0)];
        }

        // A function uses at most one thread per chain, and leaves the rest of its share to the other.
        double[] shares = FunctionShares.Of(groups.Select(group => (group.Client, group.Rank, group.Priority, group.Function)));
        double[] demands = Array.ConvertAll(byFunction, some => Math.Min(1, some.Sum(group => (double)group.Jobs) / threads));
        double[] speeds =
            [.. demands.Select((demand, i) => Math.Min(1, Math.Max(shares[i], 1 - (demands.Sum() - demand)) / demand))];
        double sharedUntil = byFunction.Select((some, i) => some.Max(group => group.End) / speeds[i]).Min();
        foreach (JobGroup group in byFunction.SelectMany(some => some))
        {
            double speed = speeds[group.Function.Index];
            group.First = new JobEta(Stretch(group.First.Start), Stretch(group.First.End));
            group.Last = new JobEta(Stretch(group.Last.Start), Stretch(group.Last.End));

            double Stretch(double alone) => Math.Min(alone / speed, alone + (sharedUntil * (1 - speed)));
        }

        return speeds;
    }
}
