using JobNode.Worker;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Estimates when jobs start and end. Each client's jobs run to completion in a known order, so a job ends when its client's
/// share of the lanes has done the sum of the work up to it. The shares change whenever a client runs out of jobs.
/// </summary>
/// <param name="speed">The speed of the nodes.</param>
/// <param name="overhead">See <see cref="JobOverhead.Seconds"/>.</param>
internal sealed class Forecast(ClusterSpeed speed, double overhead)
{
    /// <summary>The shares of short and of long jobs depend on each other.</summary>
    private const int SharingRounds = 3;

    private Claim[] _claims = [];

    /// <summary>Short jobs per second at the beginning.</summary>
    public double ShortJobsPerSecond { get; private set; }

    /// <summary>Sets when each portion starts and ends.</summary>
    public void Replay(IReadOnlyCollection<Portion> portions)
    {
        if (speed.Lanes == 0)
        {
            return;
        }

        _claims =
        [
            .. portions.GroupBy(portion => (portion.Client, portion.Rank))
                .OrderByDescending(group => group.Key.Rank)
                .Select(group => new Claim(group.Key.Rank, group)),
        ];
        bool hasChanged = true;
        double now = 0;
        for (int left = 2 * portions.Count; left > 0; left--)
        {
            for (int i = 0; hasChanged && i < SharingRounds; i++)
            {
                Share();
            }

            SetRates(now);
            double step = double.PositiveInfinity;
            foreach (Claim claim in _claims)
            {
                step = Math.Min(step, claim.SecondsToNext);
            }

            if (!double.IsFinite(step))
            {
                return;
            }

            now += step;
            hasChanged = false;
            foreach (Claim claim in _claims)
            {
                hasChanged |= claim.Advance(step, now);
            }
        }
    }

    /// <summary>
    /// The client with the least work in progress is served next. So all have the same, except for those that have less to do.
    /// </summary>
    private void Share()
    {
        double lanes = speed.Lanes;
        double inHand = speed.ShortInHand;
        for (int first = 0, end; first < _claims.Length; first = end)
        {
            end = first + 1;
            while (end < _claims.Length && _claims[end].Rank == _claims[first].Rank)
            {
                end++;
            }

            Span<Claim> equals = _claims.AsSpan(first..end);
            double level = FindLevel(
                equals, lanes, claim => claim.ShortInHand / WorkRules.SliceIterations, claim => claim.LongCount);
            foreach (Claim claim in equals)
            {
                claim.Lanes = Math.Clamp(level - (claim.ShortInHand / WorkRules.SliceIterations), 0, claim.LongCount);
                lanes -= claim.Lanes;
            }

            level = FindLevel(
                equals,
                inHand,
                claim => claim.Lanes * WorkRules.SliceIterations,
                claim => claim.ShortLength > 0 ? speed.ShortInHand : 0);
            foreach (Claim claim in equals)
            {
                claim.ShortInHand = Math.Clamp(
                    level - (claim.Lanes * WorkRules.SliceIterations), 0, claim.ShortLength > 0 ? speed.ShortInHand : 0);
                inHand -= claim.ShortInHand;
            }
        }
    }

    /// <summary>Finds how much work each client has in progress if all together have this much more than they had.</summary>
    private static double FindLevel(ReadOnlySpan<Claim> claims, double total, Func<Claim, double> has, Func<Claim, double> wants)
    {
        const int Halvings = 40;
        (double low, double high) = (0, 0);
        foreach (Claim claim in claims)
        {
            high = Math.Max(high, has(claim) + wants(claim));
        }

        for (int i = 0; i < Halvings; i++)
        {
            double level = (low + high) / 2;
            double sum = 0;
            foreach (Claim claim in claims)
            {
                sum += Math.Clamp(level - has(claim), 0, wants(claim));
            }

            (low, high) = sum > total ? (low, level) : (level, high);
        }

        return high;
    }

    /// <summary>Short and long jobs take turns in the lanes of a worker (<see cref="JobsInHand"/>).</summary>
    private void SetRates(double now)
    {
        double slice = JobsInHand.Slice.TotalSeconds;
        double longLanes = 0, shortInHand = 0, shortChains = 0;
        foreach (Claim claim in _claims)
        {
            longLanes += claim.Lanes;
            shortInHand += claim.ShortInHand;
            shortChains += claim.ShortInHand > 0 ? claim.ShortInHand / claim.ShortLength : 0;
        }

        double length = shortInHand / Math.Max(shortChains, 1e-9);
        shortChains = shortInHand == 0 ? 0 : Math.Max(shortChains, speed.Lanes - longLanes);
        double chains = Math.Min(speed.Lanes, longLanes + shortChains);
        double rate = speed.RateOf((int)Math.Round(chains)) / Math.Max(1, chains);
        double shortTurns = Math.Max(1, Math.Ceiling(length / rate / slice));
        double turn = ((longLanes * slice) + (shortChains * length / rate / shortTurns)) / speed.Lanes;
        double inLane = Math.Min(1, slice / turn);
        double shortRate = shortInHand == 0 ? 0 : length / ((length / (rate * (chains - (longLanes * inLane)))) + overhead);
        if (now == 0 && shortRate > 0)
        {
            ShortJobsPerSecond = shortRate / length;
        }

        foreach (Claim claim in _claims)
        {
            claim.ShortRate = shortInHand == 0 ? 0 : shortRate * claim.ShortInHand / shortInHand;
            int running = claim.Run(now);
            claim.LongRate = rate * inLane * claim.Lanes / Math.Max(1, running);
        }
    }
}
