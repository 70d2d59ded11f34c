using System.Numerics;
using System.Runtime.InteropServices;
using JobNode.Jobs;

namespace JobNode.Scheduler.Eta;

/// <summary>
/// Reads all pending jobs for a forecast, in short parts, because everybody else waits meanwhile. If there are many, those of
/// a queue that are about as long count as one job.
/// </summary>
/// <param name="known">The long jobs that the dispatcher has started.</param>
internal sealed class Backlog(IReadOnlyDictionary<JobId, StartedJob> known)
{
    /// <summary>The most jobs to look at under the lock, which takes less than a millisecond.</summary>
    private const int JobsPerRead = 4_096;

    /// <summary>The forecast takes some milliseconds for this many.</summary>
    private const int PortionsMax = 10_000;

    private readonly Dictionary<(int Queue, int Size), List<Portion>> _portions = [];
    private int[]? _queues;
    private int _at;
    private ulong _place;
    private int _jobsPerPortion;

    /// <summary>Mostly also those of the next job.</summary>
    private ((int Queue, int Size) Key, List<Portion> Portions) _last = ((-1, 0), []);

    /// <summary>Only valid once all jobs are read.</summary>
    public IReadOnlyCollection<Portion> Portions => field ??= [.. _portions.Values.SelectMany(portions => portions)];

    /// <summary>Reads the next part.</summary>
    /// <returns>False at the end.</returns>
    public bool Read(JobTables tables)
    {
        _queues ??= [.. tables.Pending.Used.Where(queue => tables.Pending[queue]!.Count > 0)];
        _jobsPerPortion = Math.Max(_jobsPerPortion, 1 + (tables.Pending.Count / PortionsMax));
        for (int left = JobsPerRead; left > 0 && _at < _queues.Length; left--)
        {
            int queue = _queues[_at];

            // This passes over paused jobs: they take no lane, and have no estimate.
            if (tables.Pending[queue]!.TryNext(_place, out ulong place, out int slot, isFree: true))
            {
                _place = place + 1;
                Add(tables.Jobs[slot], tables.Pending[queue]!.Count);
            }
            else
            {
                _at++;
                _place = 0;
            }
        }

        return _at < _queues.Length;
    }

    /// <summary>The queue of a job, and its size class. Classes are about 1% wide, and wider with many queues, so that their
    /// number stays small.</summary>
    public (int Queue, int Size) KeyOf(in JobRecord job)
    {
        const int MantissaBits = 52;
        int bits = Math.Max(0, 7 - (BitOperations.Log2((uint)_queues!.Length) * 2 / 3));
        int size = (int)(BitConverter.DoubleToInt64Bits(job.Iterations) >> (MantissaBits - bits));
        return (PendingQueue.NumberOf(job), WorkRules.IsShort(job.Iterations) ? -size : size);
    }

    /// <summary>Finds the portion with a job, or null if it came later.</summary>
    /// <param name="key">See <see cref="KeyOf"/>.</param>
    /// <param name="place">The job's place in its queue.</param>
    public Portion? Find((int Queue, int Size) key, ulong place)
    {
        if (!_portions.TryGetValue(key, out List<Portion>? portions))
        {
            return null;
        }

        (int low, int high) = (0, portions.Count);
        while (low < high)
        {
            int middle = (low + high) / 2;
            (low, high) = portions[middle].LastPlace < place ? (middle + 1, high) : (low, middle);
        }

        return low < portions.Count && portions[low].FirstPlace <= place ? portions[low] : null;
    }

    /// <summary>Short jobs of mixed sizes stay together, because they run by size. A portion of long jobs has a single lane, so
    /// they are bundled only if many are in their queue.</summary>
    private bool HasRoom(Portion portion, int queued) => portion.IsShort
        ? portion.Run.Jobs < _jobsPerPortion
        : portion.Jobs < Math.Min(_jobsPerPortion, 1 + ((long)queued * _queues!.Length / (4 * PortionsMax)));

    private void Add(in JobRecord job, int queued)
    {
        (int Queue, int Size) key = KeyOf(job);
        if (key != _last.Key)
        {
            _last = (key, CollectionsMarshal.GetValueRefOrAddDefault(_portions, key, out _) ??= []);
        }

        StartedJob started = default;
        bool isKnown = !WorkRules.IsShort(job.Iterations) && known.TryGetValue(new JobId(job.Id), out started);
        bool isUnstarted = !isKnown && job.Done == 1;
        List<Portion> portions = _last.Portions;
        if (isUnstarted && portions is [.., { IsOpen: true } last] && last.Rank == job.Rank && HasRoom(last, queued))
        {
            last.Add(job);
            return;
        }

        portions.Add(new Portion(job, isKnown ? started.Left : job.Iterations - job.Done)
        {
            Key = key,
            IsOpen = isUnstarted,
            IsOverdue = started.IsOverdue,
            Slowdown = isKnown ? started.Slowdown : 1,
        });
    }
}
