namespace JobNode.Chaos.Checking;

/// <summary>What the calls prove about the result of a job.</summary>
internal sealed class JobTimeline(string id)
{
    public string Id => id;

    public string Batch { get; private set; } = "";

    /// <summary>There was no result before this time.</summary>
    public double Earliest { get; private set; } = double.NegativeInfinity;

    /// <summary>There was a result at this time.</summary>
    public double Latest { get; private set; } = double.PositiveInfinity;

    /// <summary>The answers with this result, and the acknowledgements.</summary>
    public List<Delivery> Deliveries { get; } = [];

    /// <summary>Notes a call that does not take the result.</summary>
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

    /// <summary>Returns since when anybody could certainly have had the result that this call got.</summary>
    public double FreeSince(ClientOp op, LeaseBounds leases) => Deliveries
        .Where(delivery => delivery.Op.Key != op.Key && delivery.From < op.End)
        .Select(delivery => leases.ExpiredBy(delivery.Op.End, delivery.Op.Lease))
        .Append(Latest)
        .Max();

    /// <summary>Returns the periods in which anybody could certainly have pulled the result.</summary>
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

/// <summary>A call that took a result.</summary>
/// <param name="Op">The one that was answered.</param>
/// <param name="From">When the first call with this key was sent. The answer to that one may have got lost.</param>
internal readonly record struct Delivery(ClientOp Op, double From);

/// <summary>A period in which a result was there, and nobody had it.</summary>
internal readonly record struct FreeInterval(JobTimeline Job, double From, double To);
