namespace JobNode.Chaos.Checking;

/// <summary>What the calls prove about the result of a job.</summary>
internal sealed class JobLife(string id)
{
    public string Id => id;

    public string Batch { get; private set; } = "";

    /// <summary>There was no result before this time.</summary>
    public double Earliest { get; private set; } = double.NegativeInfinity;

    /// <summary>There was a result at this time.</summary>
    public double Latest { get; private set; } = double.PositiveInfinity;

    /// <summary>The answers with this result, and the acknowledgements.</summary>
    public List<Taking> Takings { get; } = [];

    /// <summary>Notes a call that does not take the result.</summary>
    public void Note(ClientCall call)
    {
        if (call.Kind == CallKind.Enqueue)
        {
            Batch = call.Batch;
        }

        if (call.HasResult)
        {
            Latest = Math.Min(Latest, call.End);
        }

        if (call.Kind == CallKind.Enqueue || !call.HasResult)
        {
            Earliest = Math.Max(Earliest, call.Begin);
        }
    }

    public void Note(Taking taking)
    {
        Takings.Add(taking);
        Latest = Math.Min(Latest, taking.Call.End);
    }

    /// <summary>Returns since when anybody could certainly have had the result that this call got.</summary>
    public double FreeBefore(ClientCall call, LeaseEnds leases) => Takings
        .Where(taking => taking.Call.Key != call.Key && taking.From < call.End)
        .Select(taking => leases.Of(taking.Call.End, taking.Call.Lease))
        .Append(Latest)
        .Max();

    /// <summary>Returns the periods in which anybody could certainly have pulled the result.</summary>
    public IEnumerable<FreeTime> FindFreeTimes(LeaseEnds leases)
    {
        double free = Latest;
        foreach (Taking taking in Takings.OrderBy(taking => taking.From))
        {
            if (taking.From > free)
            {
                yield return new FreeTime(this, free, taking.From);
            }

            free = Math.Max(free, leases.Of(taking.Call.End, taking.Call.Lease));
        }

        if (double.IsFinite(free))
        {
            yield return new FreeTime(this, free, double.PositiveInfinity);
        }
    }
}

/// <summary>A call that took a result.</summary>
/// <param name="Call">The one that was answered.</param>
/// <param name="From">When the first call with this key was sent. The answer to that one may have got lost.</param>
internal readonly record struct Taking(ClientCall Call, double From);

/// <summary>A period in which a result was there, and nobody had it.</summary>
internal readonly record struct FreeTime(JobLife Job, double From, double To);
