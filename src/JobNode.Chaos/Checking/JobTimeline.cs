namespace JobNode.Chaos.Checking;

/// <summary>What the history proves about one job's result.</summary>
internal sealed class JobTimeline(string id)
{
    public string Id => id;

    public string Batch { get; private set; } = "";

    /// <summary>Lower bound on the completion time.</summary>
    public double Earliest { get; private set; } = double.NegativeInfinity;

    /// <summary>Upper bound on the completion time.</summary>
    public double Latest { get; private set; } = double.PositiveInfinity;

    /// <summary>The pulls that returned the result, and its acknowledgments.</summary>
    public List<Delivery> Deliveries { get; } = [];

    /// <summary>Records an enqueue or a read, neither of which takes the result.</summary>
    public void Record(ClientOp op)
    {
        if (op.Kind == OpKind.Enqueue)
        {
            Batch = op.Batch;
        }

        if (op.HasResult)
        {
            Latest = Math.Min(Latest, op.End);
        }

        if (op.Kind == OpKind.Enqueue || !op.HasResult)
        {
            Earliest = Math.Max(Earliest, op.Begin);
        }
    }

    public void Record(Delivery delivery)
    {
        Deliveries.Add(delivery);
        Latest = Math.Min(Latest, delivery.Op.End);
    }

    /// <summary>Returns the time from which the result that <paramref name="op"/> received was certainly available.</summary>
    public double FreeSince(ClientOp op, LeaseBounds leases) => Deliveries
        .Where(delivery => delivery.Op.Key != op.Key && delivery.From < op.End)
        .Select(delivery => leases.ExpiredBy(delivery.Op.End, delivery.Op.Lease))
        .Append(Latest)
        .Max();

    /// <summary>Returns the intervals in which the result was certainly available to any pull.</summary>
    public IEnumerable<FreeInterval> FreeIntervals(LeaseBounds leases)
    {
        double free = Latest;
        foreach (Delivery delivery in Deliveries.OrderBy(delivery => delivery.From))
        {
            if (delivery.From > free)
            {
                yield return new FreeInterval(this, free, delivery.From);
            }

            free = Math.Max(free, leases.ExpiredBy(delivery.Op.End, delivery.Op.Lease));
        }

        if (double.IsFinite(free))
        {
            yield return new FreeInterval(this, free, double.PositiveInfinity);
        }
    }
}

/// <summary>A request that took a result.</summary>
/// <param name="Op">The attempt that got a response.</param>
/// <param name="From">When the first attempt with this key was sent. Its response may have been lost.</param>
internal readonly record struct Delivery(ClientOp Op, double From);

/// <summary>An interval in which a result existed and no consumer held it.</summary>
internal readonly record struct FreeInterval(JobTimeline Job, double From, double To);
