namespace JobNode.Chaos.Checking;

/// <summary>
/// Checks the answers of many clients against each other. Takes a call with an unknown outcome for one that may have taken
/// effect at any time since it was sent, or never, and so reports only what no order of events can explain. Its time is that of
/// sorting the calls.
/// </summary>
internal sealed class HistoryJudge
{
    /// <summary>A lease lasts at least its duration. This many seconds allow for rounding.</summary>
    public const double Rounding = 0.02;

    /// <summary>A connection between nodes that was interrupted may deliver a copy of a call this many seconds later, which then
    /// renews its lease.</summary>
    private const double LateMax = 4;

    /// <summary>A node may take this many seconds to notice that a client has given up a call. Until then, that call may make the
    /// next poll with its key end empty.</summary>
    private const double DisconnectMax = 0.5;

    private readonly Dictionary<string, JobLife> _jobs = [];
    private readonly List<Pull> _pulls = [];
    private readonly LeaseEnds _leases;
    private readonly Periods _elections;

    /// <summary>When results may have been held by calls whose answers nobody saw.</summary>
    private readonly Periods _unclear;

    /// <param name="calls">The calls of all clients.</param>
    /// <param name="elections">Disjoint periods that contain all changes of leader; null if there were none.</param>
    public HistoryJudge(IEnumerable<ClientCall> calls, IReadOnlyCollection<(double From, double To)>? elections = null)
    {
        var unseen = new List<(double From, double To, double Lease)>();
        foreach (IGrouping<string, ClientCall> same in calls.OrderBy(call => call.Begin).GroupBy(call => call.Key))
        {
            NoteCalls([.. same.Where(call => !call.IsLateCopy)], unseen);
            unseen.AddRange(same.Where(call => call.IsLateCopy && double.IsFinite(call.Lease))
                .Select(call => (call.Begin, call.End + LateMax, call.Lease)));
        }

        _elections = new Periods(elections ?? []);
        _leases = new LeaseEnds(
            elections ?? [], _pulls.Where(pull => pull.Call.Jobs.Count > 0).Select(pull => (pull.From, pull.Call.End)));
        _unclear = new Periods(unseen.Select(held => (held.From, _leases.Of(held.To, held.Lease))));
    }

    /// <summary>Finds results that two consumers had at the same time, or that came back after an acknowledgement.</summary>
    /// <param name="early">How many seconds before its time a lease may end.</param>
    public IEnumerable<string> FindShared(double early = Rounding)
    {
        foreach (JobLife job in _jobs.Values)
        {
            Taking[] takings = [.. job.Takings.Where(taking => taking.Call.IsAnswered).OrderBy(taking => taking.From)];
            for (int i = 0; i < takings.Length; i++)
            {
                Taking first = takings[i];
                foreach (Taking second in takings.Skip(i + 1).TakeWhile(next => next.From <= first.Call.End + first.Call.Lease))
                {
                    if (first.Call.Key != second.Call.Key
                        && !CouldFollow(first, second, early)
                        && !CouldFollow(second, first, early))
                    {
                        yield return $"two consumers had the result of {job.Id}: {first.Call} and {second.Call}";
                        i = takings.Length;
                        break;
                    }
                }
            }
        }
    }

    /// <summary>Finds pulls that passed over a result, although it was there during the whole call, and nobody had it.</summary>
    public IEnumerable<string> FindPassedOver() => _pulls.GroupBy(pull => pull.Call.Batch).SelectMany(FindPassedOver);

    /// <summary>Finds answers in which a result comes before an older one. Those of a batch are in the order in which its jobs
    /// were sent, and not of their results.</summary>
    public IEnumerable<string> FindDisorder()
    {
        foreach (Pull pull in _pulls.Where(pull => pull.Call.Batch.Length == 0))
        {
            double earliest = double.NegativeInfinity;
            foreach (JobLife job in pull.Call.Jobs.Select(Find))
            {
                if (job.Latest < earliest)
                {
                    yield return $"{pull.Call} has the older result of {job.Id} after a newer one";
                    break;
                }

                earliest = Math.Max(earliest, job.Earliest);
            }
        }
    }

    /// <summary>Finds pulls that went on waiting, although there was a result that nobody took.</summary>
    /// <param name="calm">The periods in which nothing disturbed the cluster.</param>
    /// <param name="limit">How many seconds after a result the answer may come.</param>
    public IEnumerable<string> FindLate(IReadOnlyCollection<(double From, double To)> calm, double limit = 1) => _pulls
        .Where(pull => pull.Call.Wait > 0 && pull.From == pull.Call.Begin)
        .GroupBy(pull => pull.Call.Batch)
        .SelectMany(same =>
        {
            var free = new Periods(FindFreeTimes(same.Key)
                .Where(time => time.To - time.From > limit)
                .Select(time => (time.From + limit, time.To)));
            return same.SelectMany(pull => calm.Select(period => FindLate(pull, free, period, limit)).OfType<string>().Take(1));
        });

    /// <summary>Notes the calls with one key, or all without a key.</summary>
    /// <param name="calls">In the order in which they were sent.</param>
    /// <param name="unseen">Gets the periods in which they may have been granted leases that nobody saw.</param>
    private void NoteCalls(ClientCall[] calls, List<(double From, double To, double Lease)> unseen)
    {
        double? lostSince = null;
        double fencedUntil = double.NegativeInfinity;
        bool isSettled = false;
        foreach (ClientCall call in calls)
        {
            if (call.Kind is CallKind.Enqueue or CallKind.Read)
            {
                Find(call.Jobs[0]).Note(call);
                continue;
            }

            double from = lostSince ?? call.Begin;
            lostSince = call.IsAnswered ? null : from;
            foreach (string id in call.Jobs)
            {
                Find(id).Note(new Taking(call, from));
            }

            if (call.Kind != CallKind.Pull || !call.IsAnswered)
            {
                continue;
            }

            // If the answer to an earlier copy got lost, that one may have held other results until its lease ended.
            // While there is no leader, nodes keep such copies, too, and a lease may end before they get an answer.
            if (from < call.Begin && double.IsFinite(call.Lease))
            {
                unseen.Add((from, call.End + LateMax, call.Lease));
            }
            else if (call.End - call.Begin > call.Lease)
            {
                unseen.Add((from, call.End, 0));
            }
            else if (!isSettled && (call.Jobs.Count > 0 || from > fencedUntil))
            {
                _pulls.Add(new Pull(call, from));
            }

            fencedUntil = from < call.Begin ? call.End + DisconnectMax : fencedUntil;

            // From now on, this key gets the same results again, or those that are left of them.
            isSettled = call.Jobs.Count > 0 || call.Key.StartsWith(ClientCall.Once, StringComparison.Ordinal);
        }

        if (lostSince is { } since && calls[^1].Kind == CallKind.Pull)
        {
            unseen.Add((since, double.PositiveInfinity, 0));
        }
    }

    private string? FindLate(Pull pull, Periods free, (double From, double To) calm, double limit)
    {
        (double begin, double end) = (Math.Max(pull.From, calm.From), Math.Min(pull.Call.End, calm.To));
        if (end - begin <= limit || _unclear.Overlap(begin, end) || _elections.Overlap(begin, end))
        {
            return null;
        }

        if (free.Overlap(begin + limit, end))
        {
            return $"{pull.Call} did not return a result that nobody took";
        }

        // Its own results are not free while it waits.
        double came = pull.Call.Jobs.Select(id => Find(id).FreeBefore(pull.Call, _leases))
            .DefaultIfEmpty(double.PositiveInfinity).Min();
        return end == pull.Call.End && end - Math.Max(begin, came) > limit
            ? $"{pull.Call} returned a result only {end - Math.Max(begin, came):F1} s after it came"
            : null;
    }

    private IEnumerable<string> FindPassedOver(IGrouping<string, Pull> pulls)
    {
        FreeTime[] free = [.. FindFreeTimes(pulls.Key).OrderBy(time => time.From)];
        double[] places = [.. free.Select(time => time.Job.Latest).Distinct().Order()];
        var known = new FreeByPlace(places.Length);
        int next = 0;
        foreach (Pull pull in pulls.OrderBy(pull => pull.From))
        {
            for (; next < free.Length && free[next].From <= pull.From; next++)
            {
                known.Add(Array.BinarySearch(places, free[next].Job.Latest), free[next]);
            }

            // If there were as many results as it wanted, only older ones count, and none of a batch.
            double before = pull.Call.Jobs.Count < pull.Call.Top ? double.PositiveInfinity
                : pull.Call.Batch.Length > 0 ? double.NegativeInfinity
                : pull.Call.Jobs.Max(id => Find(id).Earliest);
            int older = Array.BinarySearch(places, before);
            if (known.FindLast(older < 0 ? ~older : older) is { } passed
                && passed.To >= pull.Call.End
                && !_unclear.Overlap(pull.From, pull.Call.End))
            {
                yield return $"{pull.Call} with {pull.Call.Jobs.Count} results passed over {passed.Job.Id}, which was there from "
                    + $"{passed.From:F3} to {passed.To:F3} s";
            }
        }
    }

    private IEnumerable<FreeTime> FindFreeTimes(string batch) => _jobs.Values
        .Where(job => batch.Length == 0 || job.Batch == batch)
        .SelectMany(job => job.FindFreeTimes(_leases));

    /// <summary>Whether the second call may have got the result after the first one had it.</summary>
    private static bool CouldFollow(Taking first, Taking second, double early) => double.IsFinite(first.Call.Lease)
        && first.From < second.Call.End
        && (second.Call.Kind == CallKind.Acknowledge
            || second.Call.End >= first.Call.Begin + first.Call.Lease - early);

    private JobLife Find(string id)
    {
        if (!_jobs.TryGetValue(id, out JobLife? job))
        {
            _jobs[id] = job = new JobLife(id);
        }

        return job;
    }

    /// <param name="Call">The call that was answered.</param>
    /// <param name="From">When the first call with this key was sent of which that may be the answer.</param>
    private sealed record Pull(ClientCall Call, double From);
}
