namespace JobNode.Scheduler.Eta;

/// <summary>
/// A fluid simulation of the scheduler that estimates when jobs start and finish. Each client's jobs run to completion in a known
/// order, so a job finishes when the client's share of the lanes has done all the work up to and including it. Shares are
/// reallocated whenever a client's demand drops below its share.
/// </summary>
/// <param name="throughput">The cluster's throughput for the jobs' function.</param>
/// <param name="overhead">See <see cref="JobOverhead.Seconds"/>.</param>
internal sealed class EtaSimulation(ClusterThroughput throughput, double overhead)
{
    /// <summary>The shares of short and long jobs depend on each other, so they are found by fixed-point iteration.</summary>
    private const int SharingRounds = 3;

    /// <summary>
    /// An allocation visits every client 240 times, so it waits until one in this many of those being served has changed. Less
    /// than that fraction of the capacity is idle meanwhile.
    /// </summary>
    private const int ServedPerChange = 64;

    private readonly double _slice = SchedulingPolicy.SliceOf(throughput.Function);
    private ClientShare[] _shares = [];

    /// <summary>Short jobs per second at the start of the simulation.</summary>
    public double ShortJobsPerSecond { get; private set; }

    /// <summary>Sets the start and end times of every group.</summary>
    public void Run(IReadOnlyCollection<JobGroup> groups)
    {
        if (throughput.Lanes == 0)
        {
            return;
        }

        _shares =
        [
            .. groups.GroupBy(group => (group.Client, group.Rank))
                .OrderByDescending(group => group.Key.Rank)
                .Select(group => new ClientShare(group.Key.Rank, group)),
        ];
        (int served, int changed) = (0, 1);
        double now = 0;
        for (int left = 2 * groups.Count; left > 0; left--)
        {
            if (changed * ServedPerChange > served)
            {
                _shares = Array.FindAll(_shares, share => share.ShortLength + share.LongCount > 0);
                for (int i = 0; i < SharingRounds; i++)
                {
                    AllocateShares();
                }

                (served, changed) = (_shares.Count(share => share.IsServed), 0);
            }

            SetRates(now);
            double step = double.PositiveInfinity;
            foreach (ClientShare share in _shares)
            {
                step = Math.Min(step, share.SecondsToNext);
            }

            if (!double.IsFinite(step))
            {
                return;
            }

            now += step;
            foreach (ClientShare share in _shares)
            {
                changed += share.Advance(step, now) ? 1 : 0;
            }
        }
    }

    /// <summary>
    /// Allocates capacity by max-min fairness within each rank. The dispatcher serves the client with the least work in flight,
    /// so all clients end up with the same amount, except those whose demand is lower.
    /// </summary>
    private void AllocateShares()
    {
        double lanes = throughput.Lanes;
        double inFlight = throughput.ShortPrefetch;
        for (int first = 0, end; first < _shares.Length; first = end)
        {
            end = first + 1;
            while (end < _shares.Length && _shares[end].Rank == _shares[first].Rank)
            {
                end++;
            }

            Span<ClientShare> sameRank = _shares.AsSpan(first..end);
            double level = FindLevel(
                sameRank, lanes, share => share.ShortInFlight / _slice, share => share.LongCount);
            foreach (ClientShare share in sameRank)
            {
                share.Lanes = Math.Clamp(level - (share.ShortInFlight / _slice), 0, share.LongCount);
                lanes -= share.Lanes;
            }

            level = FindLevel(
                sameRank,
                inFlight,
                share => share.Lanes * _slice,
                share => share.ShortLength > 0 ? throughput.ShortPrefetch : 0);
            foreach (ClientShare share in sameRank)
            {
                share.ShortInFlight = Math.Clamp(
                    level - (share.Lanes * _slice),
                    0,
                    share.ShortLength > 0 ? throughput.ShortPrefetch : 0);
                inFlight -= share.ShortInFlight;
            }
        }
    }

    /// <summary>Water-filling by bisection: finds the level at which Σ clamp(level - has, 0, wants) = total.</summary>
    private static double FindLevel(
        ReadOnlySpan<ClientShare> shares, double total, Func<ClientShare, double> has, Func<ClientShare, double> wants)
    {
        const int BisectionSteps = 40;
        (double low, double high) = (0, 0);
        foreach (ClientShare share in shares)
        {
            high = Math.Max(high, has(share) + wants(share));
        }

        for (int i = 0; i < BisectionSteps; i++)
        {
            double level = (low + high) / 2;
            double sum = 0;
            foreach (ClientShare share in shares)
            {
                sum += Math.Clamp(level - has(share), 0, wants(share));
            }

            (low, high) = sum > total ? (low, level) : (level, high);
        }

        return high;
    }

    /// <summary>Models how short and long jobs time-share a worker's lanes.</summary>
    private void SetRates(double now)
    {
        double slice = SchedulingPolicy.LaneSlice.TotalSeconds;
        double longLanes = 0, shortInFlight = 0, shortChains = 0;
        foreach (ClientShare share in _shares)
        {
            longLanes += share.Lanes;
            shortInFlight += share.ShortInFlight;
            shortChains += share.ShortInFlight > 0 ? share.ShortInFlight / share.ShortLength : 0;
        }

        double length = shortInFlight / Math.Max(shortChains, 1e-9);
        shortChains = shortInFlight == 0 ? 0 : Math.Max(shortChains, throughput.Lanes - longLanes);
        double chains = Math.Min(throughput.Lanes, longLanes + shortChains);
        double rate = throughput.RateOf((int)Math.Round(chains)) / Math.Max(1, chains);
        double shortTurns = Math.Max(1, Math.Ceiling(length / rate / slice));
        double turn = ((longLanes * slice) + (shortChains * length / rate / shortTurns)) / throughput.Lanes;
        double inLane = Math.Min(1, slice / turn);
        double shortRate = shortInFlight == 0 ? 0 : length / ((length / (rate * (chains - (longLanes * inLane)))) + overhead);
        if (now == 0 && shortRate > 0)
        {
            ShortJobsPerSecond = shortRate / length;
        }

        foreach (ClientShare share in _shares)
        {
            share.ShortRate = shortInFlight == 0 ? 0 : shortRate * share.ShortInFlight / shortInFlight;
            int running = share.FillLanes(now);
            share.LongRate = rate * inLane * share.Lanes / Math.Max(1, running);
        }
    }
}
