using JobNode.Harness;

namespace JobNode.Soak;

internal enum Trouble
{
    None,
    ConsumerStops,
    JobsArePaused,
    DisksFill,
    DisksAreSlow,
}

/// <summary>The load for a few minutes.</summary>
/// <param name="Kind">The jobs that are sent.</param>
/// <param name="Trouble">What goes wrong until the phase ends.</param>
/// <param name="CancelledShare">The part of the requests whose jobs are cancelled.</param>
/// <param name="HasLongRequest">Whether one request has more jobs than fit.</param>
internal sealed record Phase(JobKind Kind, Trouble Trouble, double CancelledShare, bool HasLongRequest)
{
    public override string ToString() =>
        $"{Kind} jobs, {CancelledShare:0%} cancelled{(HasLongRequest ? ", a long request" : "")}, trouble: {Trouble}";
}

/// <summary>What a seed decides. It repeats the load, but not its timing.</summary>
internal sealed class SoakPlan(int seed, int minutes)
{
    /// <summary>The load is made for voters of this size, even if they get more.</summary>
    public static readonly Sizing Voter = new(ContainerBytes: 256 << 20);

    private const int MaxPhaseMinutes = 2;

    /// <summary>The clients offer this many times as much as the voters can sustain.</summary>
    private const double Overload = 1.5;

    /// <summary>Only the default evicts early, and the others turn the queue over more often.</summary>
    private static readonly int[] RetentionMinutes = [2, 4, 24 * 60];

    public int Seed => seed;

    public int Minutes => minutes;

    /// <summary>Any three consecutive seeds have all values.</summary>
    public TimeSpan Retention { get; } = TimeSpan.FromMinutes(RetentionMinutes[(uint)seed % RetentionMinutes.Length]);

    /// <summary>How long even a full queue remembers a pulled job, or the key of a cancelled one.</summary>
    public TimeSpan History => TimeSpan.FromMinutes(Math.Min(Retention.TotalMinutes, 10));

    public TimeSpan PhaseTime => TimeSpan.FromMinutes(minutes) / PhaseCount;

    /// <summary>Even a short run has every kind of trouble.</summary>
    private int PhaseCount => Math.Max(Enum.GetValues<Trouble>().Length, minutes / MaxPhaseMinutes);

    /// <summary>Roughly how many such jobs fill the queue.</summary>
    public static int CapacityFor(JobKind kind) =>
        (int)(kind is JobKind.Plain or JobKind.Mixed ? Voter.PlainJobs : Voter.NamedJobs);

    public double JobsPerSecondOf(JobKind kind) => Overload * CapacityFor(kind) / History.TotalSeconds;

    public IEnumerable<Phase> DrawPhases()
    {
        var random = new Random(seed);
        JobKind[] kinds = Deal(JobKind.Plain, JobKind.Mixed, JobKind.Named, JobKind.Proved, JobKind.Batched);
        Trouble[] troubles = Deal(Enum.GetValues<Trouble>());

        // A full queue refuses the folder, and only the first phase is sure to have room.
        int slow = Array.IndexOf(troubles, Trouble.DisksAreSlow);
        (troubles[0], troubles[slow]) = (troubles[slow], troubles[0]);
        double[] shares = Deal(0, 0.1, 0.5);
        bool[] longRequests = Deal(false, true);
        return Enumerable.Range(0, PhaseCount).Select(at => new Phase(kinds[at], troubles[at], shares[at], longRequests[at]));

        // No value is repeated before all have had their turn.
        T[] Deal<T>(params T[] deck)
        {
            List<T> dealt = [];
            while (dealt.Count < PhaseCount)
            {
                random.Shuffle(deck);
                dealt.AddRange(deck);
            }

            return [.. dealt];
        }
    }
}
