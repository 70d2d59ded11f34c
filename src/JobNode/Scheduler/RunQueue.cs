using JobNode.Jobs;
using JobNode.Jobs.Collections;

namespace JobNode.Scheduler;

/// <summary>
/// The ready jobs of one client, function, priority and length (short or long): shortest remaining processing time first
/// (SRPT), then log order. Only the best are loaded as <see cref="DispatchedJob"/>s; the rest stay in a <see cref="SizeIndex"/>.
/// </summary>
/// <remarks>
/// Pure SRPT starves long jobs, so the queue ages them: work done on later arrivals earns credit for the oldest job, which moves
/// to the front once credit ≥ <see cref="SchedulingPolicy.AgingFactor"/> × its remaining work. A backlog without arrivals
/// earns no credit and stays in SRPT order.
/// </remarks>
internal sealed class RunQueue(ClientQueues client, bool isShort)
{
    private static readonly Comparer<DispatchedJob> _order =
        Comparer<DispatchedJob>.Create((one, other) => one.ReadyKey.CompareTo(other.ReadyKey));

    private readonly SortedSet<DispatchedJob> _ready = new(_order);

    /// <summary>The aging cursor: no job with a lower sequence number still needs credit.</summary>
    private ulong _oldest;

    /// <summary>Jobs at or after this sequence number earn credit for those before it.</summary>
    private ulong _horizon;

    /// <summary>In iterations.</summary>
    private double _credit;

    public SizeIndex Unloaded { get; } = new();

    public int ReadyCount => _ready.Count;

    public DispatchedJob? First => _ready.Min;

    /// <summary>The lowest-ranked ready job that can be unloaded without losing state, or null.</summary>
    public DispatchedJob? LastUnstarted => _ready.Reverse().FirstOrDefault(job => job.IsUnstarted);

    public void Add(DispatchedJob job)
    {
        Invariant.That(_ready.Add(job), "ready jobs have distinct keys");
        client.OnChanged();
    }

    public void Remove(DispatchedJob job)
    {
        _ready.Remove(job);
        client.OnChanged();
    }

    /// <summary>Adds the work done on a finished or canceled job to the aging credit.</summary>
    public void Credit(DispatchedJob job)
    {
        _credit += job.Sequence < _horizon ? 0 : (double)(job.IsFinished ? job.Iterations : job.Done) - job.InitialDone;
        client.OnChanged();
    }

    /// <summary>Rewinds the aging cursor to a job that it may have skipped while the job was paused.</summary>
    public void Rewind(ulong sequence)
    {
        _oldest = Math.Min(_oldest, sequence);
        client.OnChanged();
    }

    /// <summary>Returns the oldest job if the credit covers its cost, and deducts that cost.</summary>
    public JobRecord? TakeOverdue(JobTables tables, SequenceQueue pending)
    {
        for (int scanned = 0; scanned < SchedulingPolicy.JobsPerRead; scanned++, _oldest++)
        {
            if (!pending.TryNext(_oldest, out _oldest, out int slot, skipHidden: true))
            {
                return null;
            }

            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (job.Function != client.Function.Kind || SchedulingPolicy.IsShort(job.Iterations, job.Function) != isShort)
            {
                continue;
            }

            if (job.Sequence >= _horizon)
            {
                (_horizon, _credit) = (pending.Next, 0);
            }

            double cost = SchedulingPolicy.AgingFactor * (job.Iterations - job.Done);
            if (_credit < cost)
            {
                return null;
            }

            _credit -= cost;
            _oldest++;
            return job;
        }

        // Continue the scan in the next refill.
        client.OnChanged();
        return null;
    }
}

/// <summary>A job's position in its <see cref="RunQueue"/>; lower runs first.</summary>
/// <param name="Left">Iterations left; 0 if the job is overdue.</param>
/// <param name="Sequence">Sequence number in the replicated queue, so every leader breaks ties alike.</param>
internal readonly record struct SortKey(ulong Left, ulong Sequence) : IComparable<SortKey>
{
    public static SortKey Of(in JobRecord job) => new(job.Iterations - job.Done, job.Sequence);

    public int CompareTo(SortKey other) => Left != other.Left ? Left.CompareTo(other.Left) : Sequence.CompareTo(other.Sequence);
}
