using JobNode.Hashing;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Eta;

/// <summary>How a thread that is narrowed for urgent jobs (<see cref="Urgency"/>) changes the speeds on its node.</summary>
/// <param name="Function">The function of the urgent jobs.</param>
/// <param name="Speed">The node's speed for it.</param>
/// <param name="Jobs">The number of urgent jobs.</param>
/// <param name="UrgentRate">The iterations per second of each.</param>
/// <param name="Seconds">The time until the last of them ends.</param>
internal sealed record Narrowing(HashFunction Function, NodeSpeed Speed, int Jobs, double UrgentRate, double Seconds)
{
    /// <summary>The iterations per second that the other jobs lose if all lanes are busy.</summary>
    public double LostRate { get; } = Speed.Lanes <= Jobs
        ? 0
        : (Speed.Lanes - Jobs) * (Speed.ChainRateOf((int)Speed.Lanes) - Speed.ChainRateBeside(Jobs, (int)Speed.Lanes));

    /// <param name="runner">Must have urgent jobs.</param>
    public static Narrowing Of(RunnerState runner)
    {
        HashFunction function = runner.Urgent[0].Function;
        RunnerLanes lanes = runner.LanesOf(function);
        NodeSpeed speed = lanes.Speed;

        // An urgent job is faster if too few others can fill its thread.
        int chains = lanes.Lookahead.Started
            + lanes.ShortJobs.Count(job => job.Left >= SchedulingPolicy.MinIterationsBesideUrgent);
        double rate = Math.Max(speed.UrgentRate, speed.ChainRateOf(Math.Max(chains, runner.Urgent.Count * (int)speed.Threads)));
        return new Narrowing(function, speed, runner.Urgent.Count, rate, runner.Urgent.Max(job => job.Left) / rate);
    }

    /// <summary>
    /// The mean speed of a job that is not urgent. It is slowed only until the urgent jobs end, so this is left / (time beside
    /// them + time for the rest at its usual rate).
    /// </summary>
    /// <param name="left">Those iterations.</param>
    /// <param name="chains">The started jobs of the function on the node.</param>
    public double MeanRateOf(double left, int chains)
    {
        double slowRate = Speed.ChainRateBeside(Jobs, chains);
        double slowPart = Math.Min(left, slowRate * Seconds);
        return left / ((slowPart / slowRate) + ((left - slowPart) / Speed.ChainRateOf(chains)));
    }
}
