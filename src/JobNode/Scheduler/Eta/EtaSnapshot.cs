using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler.Runners;

namespace JobNode.Scheduler.Eta;

/// <summary>The ETAs from one simulation run. The ETA of a batch, a client or the whole queue is that of its last job.</summary>
/// <param name="backlog">The job groups with their simulated times.</param>
/// <param name="at">The monotonic time at which the run began.</param>
internal sealed class EtaSnapshot(Backlog backlog, TimeSpan at)
{
    /// <summary>This keeps each read under the lock below a millisecond.</summary>
    private const int JobsPerRead = 2_048;

    /// <summary>The end of each batch, by its key and client; a null client stands for the whole batch.</summary>
    private readonly Dictionary<(UInt128 Batch, int? ClientNumber), double> _batches = [];
    private readonly Dictionary<int, double> _clients = backlog.Groups
        .Where(group => !double.IsNaN(group.End))
        .GroupBy(group => group.ClientNumber)
        .ToDictionary(group => group.Key, group => group.Max(group => group.End));

    private readonly double _end =
        backlog.Groups.Select(group => group.End).Where(end => !double.IsNaN(end)).DefaultIfEmpty(double.NaN).Max();

    /// <summary>The demand is cached, because every status needs it, and it takes a pass over all groups.</summary>
    private volatile Demand? _demand;

    /// <summary>The cursor of <see cref="ReadBatches"/>.</summary>
    private (int Slot, ulong Sequence) _next;

    /// <summary>The throughputs of the hash threads, which an autoscaler can add, by <see cref="HashFunction.Index"/>.</summary>
    private ClusterThroughput[] Throughputs { get; init; } = [];

    /// <summary>The other runners.</summary>
    private Member[] Devices { get; init; } = [];

    /// <summary>The predicted initial rate of short jobs; 0 if there are none.</summary>
    public double ShortJobsPerSecond { get; private init; }

    /// <summary>Runs the simulation. Batches have no ETAs until <see cref="ReadBatches"/> has finished.</summary>
    /// <param name="state">The nodes and the started jobs.</param>
    /// <param name="backlog">The pending jobs, fully read.</param>
    /// <param name="at">The current monotonic time.</param>
    /// <param name="last">The previous snapshot, if any, for smoothing.</param>
    /// <param name="overhead">See <see cref="JobOverhead.Seconds"/>.</param>
    public static EtaSnapshot Create(
        DispatcherSnapshot state, Backlog backlog, TimeSpan at, EtaSnapshot? last, double overhead = 0)
    {
        Member[] devices = [.. state.Nodes.Where(node => node.TurnSeconds > 0)];
        Member[] threads = [.. state.Nodes.Where(node => node.TurnSeconds == 0)];
        ClusterThroughput[] throughputs = [.. HashFunction.All.Select(function => new ClusterThroughput(threads, function))];
        double[] shortJobsPerSecond = Array.ConvertAll(throughputs, Simulate);
        double[] speeds = TimeSharing.Apply(backlog.Groups, state.Nodes.Sum(node => node.Threads), state.Narrowings);
        foreach (JobGroup group in backlog.Groups)
        {
            if (group.UrgentSeconds is { } seconds)
            {
                group.Begin(0);
                group.Finish(seconds);
            }
        }

        last?.Smooth(backlog, at);
        return new EtaSnapshot(backlog, at)
        {
            ShortJobsPerSecond = shortJobsPerSecond.Zip(speeds, (jobs, speed) => jobs * speed).Sum(),
            Throughputs = throughputs,
            Devices = devices,
        };

        double Simulate(ClusterThroughput ofThreads)
        {
            if (devices.Length == 0)
            {
                return EtaSimulation.Run(backlog.Groups, ofThreads, overhead, state.Narrowings);
            }

            // Rechecked jobs stay on the hash threads, and the others hardly need those.
            ILookup<bool, JobGroup> byStays = backlog.Groups.ToLookup(group => group.Passes > 1 && ofThreads.Lanes > 0);
            var ofAll = new ClusterThroughput(state.Nodes, ofThreads.Function);
            return EtaSimulation.Run([.. byStays[true]], ofThreads, overhead, state.Narrowings)
                + EtaSimulation.Run([.. byStays[false]], ofAll, overhead, state.Narrowings);
        }
    }

    /// <summary>Estimates when a pending job starts and ends.</summary>
    public JobEta OfJob(in JobRecord job, TimeSpan now) =>
        At(backlog.KeyOf(job), job.Sequence, job.Iterations).After(SecondsTo(now));

    /// <summary>Estimates when a batch, or one client's part of it, completes.</summary>
    public JobEta OfBatch(UInt128 key, TimeSpan now, int? clientNumber = null) =>
        Until(_batches.GetValueOrDefault((key, clientNumber), double.NaN), now);

    /// <summary>Estimates when all of a client's jobs complete.</summary>
    public JobEta OfClient(int clientNumber, TimeSpan now) => Until(_clients.GetValueOrDefault(clientNumber, double.NaN), now);

    /// <summary>Estimates when the queue is drained.</summary>
    public JobEta OfQueue(TimeSpan now) => Until(_end, now);

    /// <summary>Sets the rates from which every node derives the scale target. The job counts must already be set.</summary>
    public void AddDemand(Report report, TimeSpan drainTarget)
    {
        Demand? demand = _demand;
        if (demand?.DrainTarget != drainTarget)
        {
            double rateToKeep = RateToFinish(drainTarget, minTimeLeft: TimeSpan.Zero, lanes => lanes.ToKeep());
            demand = new Demand(drainTarget, WorkWithin(drainTarget), rateToKeep);
            _demand = demand;
        }

        // This snapshot may predate a cancellation. Half the time and whole rounds each at most double the work.
        report.IterationsDue = Math.Min(4 * report.IterationsLeft, demand.Work);
        report.RateToKeep = demand.RateToKeep;
    }

    /// <summary>
    /// The work that the cluster should be able to do within one drain target. Every job counts as having at least half of that
    /// left: as a deadline nears, the rate to meet it grows without bound, but new workers would come too late.
    /// </summary>
    public double WorkWithin(TimeSpan drainTarget) =>
        RateToFinish(drainTarget, minTimeLeft: drainTarget / 2, lanes => lanes.ToAdd()) * drainTarget.TotalSeconds;

    /// <summary>Scans the next pending jobs of the batches for the latest ETA in each.</summary>
    /// <returns>False once the scan is complete.</returns>
    public bool ReadBatches(JobTables tables)
    {
        for (int left = JobsPerRead; left > 0 && _next.Slot < tables.Batches.Records.SlotCount; left--)
        {
            UInt128 key = tables.Batches.Records[_next.Slot].Key;
            if (tables.Batches.Find(key) is not { } batch
                || !batch.Jobs.TryStep(isBackward: false, ref _next.Sequence, out int slot, JobState.Pending))
            {
                _next = (_next.Slot + 1, 0);
            }
            else if (tables.Jobs[slot] is { IsPaused: false } job)
            {
                double end = OfJob(job, at).End;
                if (!double.IsNaN(end))
                {
                    _batches[(key, null)] = Math.Max(end, _batches.GetValueOrDefault((key, null), end));
                    _batches[(key, job.ClientNumber)] = Math.Max(end, _batches.GetValueOrDefault((key, job.ClientNumber), end));
                }
            }
        }

        return _next.Slot < tables.Batches.Records.SlotCount;
    }

    /// <summary>
    /// The iterations of <see cref="HashFunction.Baseline"/> per second that finish each job within the drain target of its
    /// enqueue.
    /// </summary>
    private double RateToFinish(TimeSpan drainTarget, TimeSpan minTimeLeft, Func<LaneDemand, double> countLanes)
    {
        double clusters = 0;
        foreach (ClusterThroughput cluster in Throughputs.Where(cluster => cluster.FullRate > 0))
        {
            double laneRate = cluster.FullRate / cluster.Lanes;
            var demand = new LaneDemand(
                LeaveToThreads(cluster.Function, SecondsLeft)
                    .Select(each => (each.Jobs * each.Group.Passes, each.Group.Left / laneRate / SecondsLeft(each.Group))),
                cluster);
            clusters += countLanes(demand) / cluster.Lanes;
        }

        return clusters * Throughputs[HashFunction.Baseline.Index].FullRate;

        double SecondsLeft(JobGroup group)
        {
            double age = Math.Max(0, backlog.TimeMs - group.EnqueuedMs) / 1e3;
            return Math.Max(minTimeLeft.TotalSeconds, drainTarget.TotalSeconds - age);
        }
    }

    /// <summary>Returns the jobs of a function, less those that the devices can finish in time, the shortest first.</summary>
    private IEnumerable<(JobGroup Group, int Jobs)> LeaveToThreads(HashFunction function, Func<JobGroup, double> secondsLeft)
    {
        NodeSpeed[] devices = Array.ConvertAll(Devices, device => NodeSpeed.Of(device, function));
        double freeLanes = devices.Sum(device => device.Lanes);
        double laneRate = devices.Sum(device => device.FullRate) / Math.Max(1, freeLanes);
        IEnumerable<JobGroup> groups = backlog.Groups.Where(group => group.Left > 0 && group.Function == function);
        foreach (JobGroup group in freeLanes > 0 ? groups.OrderBy(group => group.Left) : groups)
        {
            double jobsPerLane = group.Passes > 1 ? 0 : Math.Floor(secondsLeft(group) * laneRate / group.Left);
            int taken = (int)Math.Clamp(freeLanes * jobsPerLane, 0, group.Jobs);
            freeLanes -= taken / Math.Max(1, jobsPerLane);
            if (taken < group.Jobs)
            {
                yield return (group, group.Jobs - taken);
            }
        }
    }

    /// <summary>Smooths the ETAs of a newer run against this one (<see cref="JobEta.Smooth"/>).</summary>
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

    private sealed record Demand(TimeSpan DrainTarget, double Work, double RateToKeep);
}
