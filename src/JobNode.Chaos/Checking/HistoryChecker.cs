namespace JobNode.Chaos.Checking;

/// <summary>
/// Checks a history of concurrent client requests for consistency, in O(n log n). A request with an unknown outcome may have
/// taken effect at any time after it was sent, or never, so only anomalies that no order of events can explain are reported.
/// </summary>
internal sealed class HistoryChecker
{
    /// <summary>Allowance for rounding, in seconds. Otherwise a lease lasts at least its duration.</summary>
    private const double Slack = 0.02;

    /// <summary>
    /// An interrupted connection between nodes may deliver a duplicate of a request this many seconds late, which renews its
    /// lease.
    /// </summary>
    private const double MaxDuplicateDelay = 4;

    /// <summary>
    /// A node may take this many seconds to notice that a client has aborted a request. Until then, that request may cause the
    /// next poll with the same key to return empty.
    /// </summary>
    private const double MaxDisconnectDelay = 0.5;

    private readonly Dictionary<string, JobTimeline> _jobs = [];
    private readonly List<Pull> _pulls = [];
    private readonly LeaseBounds _leases;
    private readonly IntervalSet _elections;

    /// <summary>Intervals in which results may have been held by requests whose responses no client saw.</summary>
    private readonly IntervalSet _indeterminate;

    /// <param name="ops">The requests of all clients.</param>
    /// <param name="elections">Disjoint intervals that cover all leader changes; null if there were none.</param>
    public HistoryChecker(IEnumerable<ClientOp> ops, IReadOnlyCollection<(double From, double To)>? elections = null)
    {
        var unobserved = new List<(double From, double To, double Lease)>();
        foreach (IGrouping<string, ClientOp> group in ops.OrderBy(op => op.Begin).GroupBy(op => op.Key))
        {
            foreach (ClientOp nack in group.Where(op => op.Kind == OpKind.Nack))
            {
                nack.Jobs.ToList().ForEach(id => GetJob(id).RecordNack(nack));
            }

            AddOps([.. group.Where(op => !op.IsLateDuplicate && op.Kind != OpKind.Nack)], unobserved);
            unobserved.AddRange(group.Where(op => op.IsLateDuplicate && double.IsFinite(op.Lease))
                .Select(op => (op.Begin, op.End + MaxDuplicateDelay, op.Lease)));
        }

        _elections = new IntervalSet(elections ?? []);
        _leases = new LeaseBounds(
            elections ?? [], _pulls.Where(pull => pull.Op.Jobs.Count > 0).Select(pull => (pull.From, pull.Op.End)));
        _indeterminate = new IntervalSet(unobserved.Select(held => (held.From, _leases.ExpiredBy(held.To, held.Lease))));
    }

    /// <summary>
    /// Finds results that two consumers held at once, or that were redelivered after an acknowledgment or during a delay.
    /// </summary>
    public IEnumerable<string> FindDuplicates()
    {
        foreach (JobTimeline job in _jobs.Values)
        {
            Delivery[] deliveries =
                [.. job.Deliveries.Where(delivery => delivery.Op.IsCompleted).OrderBy(delivery => delivery.From)];
            for (int i = 0; i < deliveries.Length; i++)
            {
                Delivery first = deliveries[i];
                double end = Math.Max(first.Op.End + first.Op.Lease, job.HiddenUntil(first.Op));
                foreach (Delivery second in deliveries.Skip(i + 1).TakeWhile(next => next.From <= end))
                {
                    if (first.Op.Key != second.Op.Key
                        && !CouldFollow(job, first, second)
                        && !CouldFollow(job, second, first))
                    {
                        yield return $"two consumers held the result of {job.Id}: {first.Op} and {second.Op}";
                        i = deliveries.Length;
                        break;
                    }
                }
            }
        }
    }

    /// <summary>Finds pulls that skipped a result that was available for the whole duration of the request.</summary>
    public IEnumerable<string> FindSkipped() => _pulls.GroupBy(pull => pull.Op.Batch).SelectMany(FindSkipped);

    /// <summary>
    /// Finds responses that list a result before an older one. Pulls from a batch are exempt: they are in enqueue order, not
    /// completion order.
    /// </summary>
    public IEnumerable<string> FindOutOfOrder()
    {
        foreach (Pull pull in _pulls.Where(pull => pull.Op.Batch.Length == 0))
        {
            double earliest = double.NegativeInfinity;
            foreach (JobTimeline job in pull.Op.Jobs.Select(GetJob))
            {
                if (job.LatestPlace < earliest)
                {
                    yield return $"{pull.Op} returned the older result of {job.Id} after a newer one";
                    break;
                }

                earliest = Math.Max(earliest, EarliestPlace(job, pull.Op));
            }
        }
    }

    /// <summary>Finds results whose count includes a delivery that was not started, or leaves out one that failed.</summary>
    public IEnumerable<string> FindMiscounted()
    {
        foreach (ClientOp pull in _pulls.Select(pull => pull.Op))
        {
            foreach ((JobTimeline job, int count) in pull.Jobs.Select(GetJob).Zip(pull.Counts))
            {
                if (FindNackBefore(job, pull) is { } nack && count != job.CountOf(nack.Key) + (nack.Delay is null ? 0 : 1))
                {
                    yield return $"{pull} counted {count} deliveries of {job.Id}, which had {job.CountOf(nack.Key)} at {nack}";
                }
            }
        }
    }

    /// <summary>Finds long polls that kept waiting although a result was available.</summary>
    /// <param name="quiet">The intervals without faults.</param>
    /// <param name="maxDelay">How many seconds the response may lag behind the result.</param>
    public IEnumerable<string> FindStalled(IReadOnlyCollection<(double From, double To)> quiet, double maxDelay = 1) => _pulls
        .Where(pull => pull.Op.Wait > 0 && pull.From == pull.Op.Begin)
        .GroupBy(pull => pull.Op.Batch)
        .SelectMany(group =>
        {
            var free = new IntervalSet(FreeIntervals(group.Key)
                .Where(interval => interval.To - interval.From > maxDelay)
                .Select(interval => (interval.From + maxDelay, interval.To)));
            return group.SelectMany(
                pull => quiet.Select(period => FindStalled(pull, free, period, maxDelay)).OfType<string>().Take(1));
        });

    /// <summary>Adds the requests that share one key, or all requests without a key.</summary>
    /// <param name="ops">The requests, in the order in which they were sent.</param>
    /// <param name="unobserved">Receives the intervals in which they may have been granted leases that no client saw.</param>
    private void AddOps(ClientOp[] ops, List<(double From, double To, double Lease)> unobserved)
    {
        double? lostSince = null;
        double fencedUntil = double.NegativeInfinity;
        bool isFinal = false;
        foreach (ClientOp op in ops)
        {
            if (op.Kind is OpKind.Enqueue or OpKind.Read)
            {
                GetJob(op.Jobs[0]).Record(op);
                continue;
            }

            double from = lostSince ?? op.Begin;
            lostSince = op.IsCompleted ? null : from;
            foreach (string id in op.Jobs)
            {
                GetJob(id).Record(new Delivery(op, from));
            }

            if (op.Kind != OpKind.Pull || !op.IsCompleted)
            {
                continue;
            }

            // An earlier attempt whose response was lost may have held other results until its lease expired. Nodes also queue
            // such attempts while there is no leader, and a lease may expire before the response arrives.
            if (from < op.Begin && double.IsFinite(op.Lease))
            {
                unobserved.Add((from, op.End + MaxDuplicateDelay, op.Lease));
            }
            else if (op.End - op.Begin > op.Lease)
            {
                unobserved.Add((from, op.End, 0));
            }
            else if (!isFinal && (op.Jobs.Count > 0 || from > fencedUntil))
            {
                _pulls.Add(new Pull(op, from));
            }

            fencedUntil = from < op.Begin ? op.End + MaxDisconnectDelay : fencedUntil;

            // From now on, this key replays the same results, or what remains of them.
            isFinal = op.Jobs.Count > 0 || op.Key.StartsWith(ClientOp.OncePrefix, StringComparison.Ordinal);
        }

        if (lostSince is { } since && ops[^1].Kind == OpKind.Pull)
        {
            unobserved.Add((since, double.PositiveInfinity, 0));
        }
    }

    private string? FindStalled(Pull pull, IntervalSet free, (double From, double To) quiet, double maxDelay)
    {
        (double begin, double end) = (Math.Max(pull.From, quiet.From), Math.Min(pull.Op.End, quiet.To));
        if (end - begin <= maxDelay || _indeterminate.Overlaps(begin, end) || _elections.Overlaps(begin, end))
        {
            return null;
        }

        if (free.Overlaps(begin + maxDelay, end))
        {
            return $"{pull.Op} did not return an available result";
        }

        // The results that it returned do not count as free while it waits, so check them separately.
        double readyAt = pull.Op.Jobs.Select(id => GetJob(id).FreeSince(pull.Op, _leases))
            .DefaultIfEmpty(double.PositiveInfinity).Min();
        return end == pull.Op.End && end - Math.Max(begin, readyAt) > maxDelay
            ? $"{pull.Op} returned a result {end - Math.Max(begin, readyAt):F1} s after it became available"
            : null;
    }

    private IEnumerable<string> FindSkipped(IGrouping<string, Pull> pulls)
    {
        FreeInterval[] free = [.. FreeIntervals(pulls.Key).OrderBy(interval => interval.From)];
        double[] completions = [.. free.Select(interval => interval.Job.LatestPlace).Distinct().Order()];
        var tree = new FreeIntervalTree(completions.Length);
        int next = 0;
        foreach (Pull pull in pulls.OrderBy(pull => pull.From))
        {
            for (; next < free.Length && free[next].From <= pull.From; next++)
            {
                tree.Add(Array.BinarySearch(completions, free[next].Job.LatestPlace), free[next]);
            }

            // A full response may only have skipped older results. For a batch, the order proves nothing.
            double cutoff = pull.Op.Jobs.Count < pull.Op.Top ? double.PositiveInfinity
                : pull.Op.Batch.Length > 0 ? double.NegativeInfinity
                : pull.Op.Jobs.Max(id => EarliestPlace(GetJob(id), pull.Op));
            int older = Array.BinarySearch(completions, cutoff);
            if (tree.PrefixMax(older < 0 ? ~older : older) is { } skipped
                && skipped.To >= pull.Op.End
                && !_indeterminate.Overlaps(pull.From, pull.Op.End))
            {
                yield return $"{pull.Op} with {pull.Op.Jobs.Count} results skipped {skipped.Job.Id}, which was available from "
                    + $"{skipped.From:F3} to {skipped.To:F3} s";
            }
        }
    }

    private IEnumerable<FreeInterval> FreeIntervals(string batch) => _jobs.Values
        .Where(job => batch.Length == 0 || job.Batch == batch)
        .SelectMany(job => job.FreeIntervals(_leases));

    /// <summary>Whether the second request can have received the result after the first one.</summary>
    private static bool CouldFollow(JobTimeline job, Delivery first, Delivery second) =>
        double.IsFinite(first.Op.Lease)
        && first.From < second.Op.End
        && (second.Op.Kind == OpKind.Acknowledge || second.Op.End >= job.HiddenUntil(first.Op) - Slack);

    /// <summary>Finds the nack that was certainly the last thing to happen to a result before a pull got it.</summary>
    private ClientOp? FindNackBefore(JobTimeline job, ClientOp pull) =>
        job.FindNackBefore(pull) is { } nack && !_indeterminate.Overlaps(nack.Begin, pull.End) ? nack : null;

    /// <summary>Lower bound on the place in which a pull found a result, as a completion time.</summary>
    private double EarliestPlace(JobTimeline job, ClientOp pull)
    {
        if (job.MayBeAhead)
        {
            return double.NegativeInfinity;
        }

        return FindNackBefore(job, pull) is { Delay: not null } failure ? failure.Begin : job.Earliest;
    }

    private JobTimeline GetJob(string id)
    {
        if (!_jobs.TryGetValue(id, out JobTimeline? job))
        {
            _jobs[id] = job = new JobTimeline(id);
        }

        return job;
    }

    /// <param name="Op">The attempt that got a response.</param>
    /// <param name="From">When the earliest attempt with this key was sent whose outcome the response may replay.</param>
    private sealed record Pull(ClientOp Op, double From);
}
