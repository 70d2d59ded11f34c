namespace JobNode.Scheduler;

/// <summary>The rules by which workers get jobs that wait, make room for others, and pass jobs on to faster ones.</summary>
internal static class Assignment
{
    /// <summary>Assigns as many jobs as the workers have room for. The clients take turns.</summary>
    public static void Fill(IReadOnlyCollection<WorkerHand> hands, KnownJobs jobs)
    {
        if (!jobs.Clients.Any(client => client.PeekBest(hasRoomForShort: true, hasRoomForLong: true) is not null))
        {
            return;
        }

        var forShort = new Room(hands, isShort: true);
        var forLong = new Room(hands, isShort: false);
        var turns = new PriorityQueue<Client, (int Rank, long InHand, long LastTurn)>();
        foreach (Client client in jobs.Clients)
        {
            LineUp(client);
        }

        while (turns.TryDequeue(out Client? client, out (int Rank, long InHand, long LastTurn) turn))
        {
            // There may be less room than when it lined up.
            if (FindNext(client) is { } job && -job.Rank == turn.Rank)
            {
                jobs.Take(job);
                (job.IsShort ? forShort : forLong).Give(job);
            }

            LineUp(client);
        }

        DispatchedJob? FindNext(Client client) => client.PeekBest(forShort.First is not null, forLong.First is not null);

        void LineUp(Client client)
        {
            if (FindNext(client) is { } next)
            {
                turns.Enqueue(client, (-next.Rank, client.InHand, client.LastTurn));
            }
        }
    }

    /// <summary>Replaces long jobs that have had their slice with others (<see cref="FindNewcomer"/>).</summary>
    public static void MakeRoom(IReadOnlyCollection<WorkerHand> hands, KnownJobs jobs, long tick)
    {
        if (!jobs.NextLong.Any())
        {
            return;
        }

        IEnumerable<DispatchedJob> served = hands
            .Where(hand => hand.TakesJobs && double.IsPositiveInfinity(hand.Load(isShort: false)))
            .SelectMany(hand => hand.LongJobs)
            .Where(job => job.HadSlice)
            .OrderBy(job => job.Rank)
            .ThenBy(job => job.Priority)
            .ThenByDescending(job => job.Key);
        foreach (DispatchedJob old in served.ToArray())
        {
            if (FindNewcomer(jobs, old) is { } next)
            {
                WorkerHand hand = old.Hand!;
                jobs.Take(next);
                TakeBack(old, tick);
                hand.Give(next);
            }
        }
    }

    /// <summary>Takes all jobs from starved workers that are far slower than others, and gives them none until they have
    /// recovered.</summary>
    public static void AvoidStragglers(IReadOnlyCollection<WorkerHand> hands, long tick)
    {
        double fastest = FastestChainRate(hands);
        foreach (WorkerHand hand in hands)
        {
            double factor = hand.IsStraggler ? WorkRules.StragglerFactor / 2 : WorkRules.StragglerFactor;
            hand.IsStraggler = hand.Member.IsStarved && hand.Member.ChainRate * factor < fastest;
            foreach (DispatchedJob job in hand.IsStraggler ? hand.Jobs.ToArray() : [])
            {
                TakeBack(job, tick);
            }
        }
    }

    /// <summary>Takes long jobs from their workers if free lanes elsewhere would finish them much sooner. <see cref="Fill"/> then
    /// assigns them there.</summary>
    public static void Migrate(IReadOnlyCollection<WorkerHand> hands, KnownJobs jobs, long tick)
    {
        if (hands.Count < 2 || jobs.NextLong.Any() || hands.Any(hand => hand.Returning.Count > 0))
        {
            return;
        }

        var targets = new PriorityQueue<(WorkerHand Hand, int Chains), double>(hands
            .Where(hand => double.IsFinite(hand.Load(isShort: false)))
            .Select(hand => ((hand, hand.LongJobs.Count + 1), -hand.ChainRate(hand.LongJobs.Count + 1))));
        var sources = new PriorityQueue<WorkerHand, double>(hands
            .Where(hand => hand.CanWork && hand.LongJobs.Count > 0)
            .Select(hand => (hand, hand.ChainRate(hand.LongJobs.Count))));
        while (sources.TryDequeue(out WorkerHand? from, out double slow)
            && targets.TryPeek(out (WorkerHand Hand, int Chains) to, out double negated)
            && -negated >= WorkRules.MigrationSpeedup * slow)
        {
            if (to.Hand == from
                || from.LongJobs.Where(job => job.StaysUntil <= tick).MaxBy(job => job.Left) is not { } job
                || (job.Left / slow) - (job.Left / -negated) < WorkRules.MigrationGainSeconds)
            {
                continue;
            }

            job.StaysUntil = tick + WorkRules.MigrationCooldownTicks;
            TakeBack(job, tick);
            targets.Dequeue();
            if (to.Chains < to.Hand.Member.Lanes)
            {
                targets.Enqueue((to.Hand, to.Chains + 1), -to.Hand.ChainRate(to.Chains + 1));
            }

            if (from.LongJobs.Count > 0)
            {
                sources.Enqueue(from, from.ChainRate(from.LongJobs.Count));
            }
        }
    }

    /// <summary>
    /// Finds a waiting job that should replace one that has had its slice: one with a higher rank, one of a client with less work
    /// in progress, or, of the same client, one with a higher priority or at least a slice less work left.
    /// </summary>
    private static DispatchedJob? FindNewcomer(KnownJobs jobs, DispatchedJob old)
    {
        DispatchedJob? next = jobs.NextLong.MinBy(job => (-job.Rank, job.Client.InHand, job.Client.LastTurn));
        if (next is null
            || next.Rank > old.Rank
            || (next.Rank == old.Rank && next.Client.InHand < old.Client.InHand))
        {
            return next;
        }

        next = old.Client.PeekBest(hasRoomForShort: false, hasRoomForLong: true);
        return next is not null
            && (-next.Priority, next.Key.Left + WorkRules.SliceIterations).CompareTo((-old.Priority, old.Key.Left)) < 0
            ? next
            : null;
    }

    /// <summary>Takes a job from its worker. It is ready again once the worker has reported how far it got, so that nothing is
    /// computed twice.</summary>
    public static void TakeBack(DispatchedJob job, long tick)
    {
        WorkerHand hand = job.Hand!;
        if (hand.TakeBack(job) && hand.Member.Protocol > 0)
        {
            job.ReturnFrom(hand, tick);
        }
        else
        {
            job.MakeReady();
        }
    }

    private static double FastestChainRate(IEnumerable<WorkerHand> hands) =>
        hands.Max(hand => hand.CanWork ? hand.Member.ChainRate : (double?)null) ?? 0;

    /// <summary>The workers with room for another short job, or for a long one: by speed, then by load.</summary>
    private sealed class Room
    {
        /// <summary>Speeds within these ratios count as equal. For a short job, an idle thread matters more than speed.</summary>
        private const double LongSpeedStep = 1.1;
        private const double ShortSpeedStep = 4;

        private readonly PriorityQueue<WorkerHand, (double Slowness, double Load)> _hands;
        private readonly bool _isShort;
        private readonly double _fastest;

        public Room(IReadOnlyCollection<WorkerHand> hands, bool isShort)
        {
            (_isShort, _fastest) = (isShort, FastestChainRate(hands));
            _hands = new(hands.Where(hand => double.IsFinite(hand.Load(isShort))).Select(hand => (hand, RankOf(hand))));
        }

        /// <summary>The best worker, or null if none has room.</summary>
        public WorkerHand? First
        {
            get
            {
                while (_hands.TryPeek(out WorkerHand? hand, out _))
                {
                    if (!double.IsPositiveInfinity(hand.Load(_isShort)))
                    {
                        return hand;
                    }

                    _hands.Dequeue();
                }

                return null;
            }
        }

        public void Give(DispatchedJob job)
        {
            WorkerHand hand = _hands.Peek();
            hand.Give(job);
            _hands.DequeueEnqueue(hand, RankOf(hand));
        }

        private (double Slowness, double Load) RankOf(WorkerHand hand) => (
            Math.Truncate(_isShort
                ? Math.Log(_fastest / hand.Member.ChainRate, ShortSpeedStep)
                : Math.Log(_fastest / hand.ChainRate(hand.LongJobs.Count + 1), LongSpeedStep)),
            hand.Load(_isShort));
    }
}
