using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Scheduler;

/// <summary>
/// The waiting short or long jobs of one client and priority: least remaining work first (SRPT), then in log order. The best ones
/// are loaded as <see cref="DispatchedJob"/>s; all others are only in a <see cref="SizeIndex"/>.
/// </summary>
/// <remarks>
/// SRPT alone starves long jobs. So jobs that arrive later earn credit for the oldest one, which goes first once they have done
/// <see cref="SchedulingPolicy.OvertakingFactor"/> times its work. A backlog without arrivals earns nothing, and stays in SRPT order.
/// </remarks>
internal sealed class RunQueue(bool isShort)
{
    private static readonly Comparer<DispatchedJob> _order =
        Comparer<DispatchedJob>.Create((one, other) => one.ReadyKey.CompareTo(other.ReadyKey));

    private readonly SortedSet<DispatchedJob> _ready = new(_order);

    /// <summary>No job before this place still needs credit.</summary>
    private ulong _oldest;

    /// <summary>Jobs from this place on earn credit for those before it.</summary>
    private ulong _horizon;

    /// <summary>In iterations.</summary>
    private double _credit;

    public SizeIndex Unloaded { get; } = new();

    public int ReadyCount => _ready.Count;

    public DispatchedJob? First => _ready.Min;

    /// <summary>The last ready job that can be unloaded without losing anything, or null.</summary>
    public DispatchedJob? LastUnstarted => _ready.Reverse().FirstOrDefault(job => job.IsUnstarted);

    public void Add(DispatchedJob job) => Invariant.That(_ready.Add(job), "ready jobs have different places");

    public void Remove(DispatchedJob job) => _ready.Remove(job);

    /// <summary>Counts the work done on a job that has ended.</summary>
    public void Credit(DispatchedJob job) =>
        _credit += job.Sequence < _horizon ? 0 : (double)(job.IsFinished ? job.Iterations : job.Done) - job.InitialDone;

    /// <summary>Lets a job get credit that was paused when its turn came.</summary>
    public void Rewind(ulong sequence) => _oldest = Math.Min(_oldest, sequence);

    /// <summary>Returns the oldest job if the credit covers it, and charges for it.</summary>
    public JobRecord? TakeOverdue(JobTables tables, SequenceQueue pending)
    {
        for (int scanned = 0; scanned < SchedulingPolicy.JobsPerRead; scanned++, _oldest++)
        {
            if (!pending.TryNext(_oldest, out _oldest, out int slot, skipHidden: true))
            {
                return null;
            }

            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (SchedulingPolicy.IsShort(job.Iterations) != isShort)
            {
                continue;
            }

            if (job.Sequence >= _horizon)
            {
                (_horizon, _credit) = (pending.Next, 0);
            }

            double price = SchedulingPolicy.OvertakingFactor * (job.Iterations - job.Done);
            if (_credit < price)
            {
                return null;
            }

            _credit -= price;
            _oldest++;
            return job;
        }

        return null;
    }
}

/// <summary>A job's position in its <see cref="RunQueue"/>; lower goes first.</summary>
/// <param name="Left">Iterations left; 0 if it is overdue.</param>
/// <param name="Sequence">Its place in the replicated queue, which is the same for every leader.</param>
internal readonly record struct SortKey(ulong Left, ulong Sequence) : IComparable<SortKey>
{
    public static SortKey Of(in JobRecord job) => new(job.Iterations - job.Done, job.Sequence);

    public int CompareTo(SortKey other) => Left != other.Left ? Left.CompareTo(other.Left) : Sequence.CompareTo(other.Sequence);
}
