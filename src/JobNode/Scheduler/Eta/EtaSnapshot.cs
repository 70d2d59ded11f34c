using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Scheduler.Eta;

/// <summary>When pending jobs are done, according to one forecast. A batch, a client and the queue end with their last
/// job.</summary>
/// <param name="backlog">The jobs with their times.</param>
/// <param name="at">When the forecast began, from a monotonic clock.</param>
internal sealed class EtaSnapshot(Backlog backlog, TimeSpan at)
{
    /// <summary>The most jobs to look at under the lock, which takes less than a millisecond.</summary>
    private const int JobsPerRead = 2_048;

    private readonly Dictionary<UInt128, double> _batches = [];
    private readonly Dictionary<int, double> _clients = backlog.Groups
        .Where(group => !double.IsNaN(group.End))
        .GroupBy(group => group.Client)
        .ToDictionary(group => group.Key, group => group.Max(group => group.End));

    /// <summary>Where <see cref="ReadBatches"/> continues.</summary>
    private (int Slot, ulong Sequence) _next;

    /// <summary>Iterations per second of a lane while all are busy.</summary>
    private double LaneRate { get; init; }

    /// <summary>Short jobs per second that the forecast expects at first; 0 if there are none.</summary>
    public double ShortJobsPerSecond { get; private init; }

    /// <summary>Makes a forecast. The batches are still missing (<see cref="ReadBatches"/>).</summary>
    /// <param name="state">The nodes, and what the dispatcher knows.</param>
    /// <param name="backlog">The jobs, all of which have been read.</param>
    /// <param name="at">The current time, from a monotonic clock.</param>
    /// <param name="last">What was shown before, if anything.</param>
    /// <param name="overhead">See <see cref="JobOverhead.Seconds"/>.</param>
    public static EtaSnapshot Create(DispatcherSnapshot state, Backlog backlog, TimeSpan at, EtaSnapshot? last, double overhead = 0)
    {
        var speed = new ClusterThroughput(state.Nodes);
        var simulation = new EtaSimulation(speed, overhead);
        simulation.Run(backlog.Groups);
        last?.Smooth(backlog, at);
        return new EtaSnapshot(backlog, at)
        {
            ShortJobsPerSecond = simulation.ShortJobsPerSecond,
            LaneRate = speed.Lanes == 0 ? 0 : speed.RateOf(speed.Lanes) / speed.Lanes,
        };
    }

    /// <summary>Estimates when a pending job starts and ends.</summary>
    public JobEta OfJob(in JobRecord job, TimeSpan now) =>
        At(backlog.KeyOf(job), job.Sequence, job.Iterations).After(SecondsTo(now));

    /// <summary>Estimates when a batch is done.</summary>
    public JobEta OfBatch(UInt128 key, TimeSpan now) => Until(_batches.GetValueOrDefault(key, double.NaN), now);

    /// <summary>Estimates when all jobs of a client are done.</summary>
    public JobEta OfClient(int client, TimeSpan now) => Until(_clients.GetValueOrDefault(client, double.NaN), now);

    /// <summary>Estimates when all jobs are done.</summary>
    public JobEta OfQueue(TimeSpan now) => Until(_clients.Values.DefaultIfEmpty(double.NaN).Max(), now);

    /// <summary>The work that any number of nodes could do in this time, given that a chain runs in one lane.</summary>
    public double IterationsWithin(TimeSpan time) =>
        backlog.Groups.Sum(group => group.Jobs * Math.Min(group.Left, LaneRate * time.TotalSeconds));

    /// <summary>Looks at the next pending jobs of the batches, to find the last one of each.</summary>
    /// <returns>False at the end.</returns>
    public bool ReadBatches(JobTables tables)
    {
        for (int left = JobsPerRead; left > 0 && _next.Slot < tables.Labels.Batches.SlotCount; left--)
        {
            UInt128 key = tables.Labels.Batches[_next.Slot].Key;
            if (tables.Labels.FindBatch(key) is not { } batch
                || !batch.Jobs.TryStep(isBackward: false, ref _next.Sequence, out int slot, JobState.Pending))
            {
                _next = (_next.Slot + 1, 0);
            }
            else if (tables.Jobs[slot] is { IsPaused: false } job && OfJob(job, at).End is var end && !double.IsNaN(end))
            {
                _batches[key] = Math.Max(end, _batches.GetValueOrDefault(key, end));
            }
        }

        return _next.Slot < tables.Labels.Batches.SlotCount;
    }

    /// <summary>Lets the times of a newer forecast follow from these (<see cref="JobEta.Smooth"/>).</summary>
    private void Smooth(Backlog newer, TimeSpan now)
    {
        double age = SecondsTo(now);
        foreach (JobGroup group in newer.Groups)
        {
            group.First = group.First.Smooth(At(group.Key, group.FirstSequence, group.Sizes.Min).After(age), age);
            group.Last = group.Last.Smooth(At(group.Key, group.LastSequence, group.Sizes.Max).After(age), age);
        }
    }

    private JobEta At((int Queue, int Size) key, ulong sequence, ulong size) =>
        backlog.Find(key, sequence)?.At(sequence, size) ?? JobEta.Unknown;

    private JobEta Until(double end, TimeSpan now) => new JobEta(0, end).After(SecondsTo(now));

    private double SecondsTo(TimeSpan now) => (now - at).TotalSeconds;
}
