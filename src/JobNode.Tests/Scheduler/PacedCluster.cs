using JobNode.Bench.Fleet;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// The real dispatcher, state machine and runners' bookkeeping in simulated time, in steps of one tick. Unlike in
/// <see cref="SimulatedCluster"/>, every message waits as long as <see cref="Pacing"/> allows.
/// </summary>
internal sealed class PacedCluster
{
    public const double LaneRate = 3e6;

    private const int TicksPerHeartbeat = 5;

    private readonly JobStateMachine _machine = new();
    private readonly List<Worker> _workers = [];
    private readonly int _lanes;
    private int _tick;

    public PacedCluster(int workers, int lanes)
    {
        _lanes = lanes;
        Apply([new Command { NameClients = new NameClients() }]);
        _workers.AddRange(Enumerable.Range(0, workers).Select(_ => new Worker(new TimedJobs(lanes, LaneRate, () => Now))));
        ElectLeader();
    }

    public Dispatcher Dispatcher { get; private set; } = null!;

    public JobTables Tables => _machine.Tables;

    /// <summary>Stands for an overloaded leader: it handles only one in this many ticks.</summary>
    public int Slowdown { get; set; } = 1;

    public long ProgressReports { get; private set; }

    /// <summary>The work that is computed but not in the log, in seconds per lane.</summary>
    public double UnsavedSeconds =>
        (BusySeconds - ((Enqueued - (double)Tables.Queues.Pending.IterationsLeft) / LaneRate)) / Lanes;

    private double Enqueued { get; set; }

    private double Now => _tick * SchedulingPolicy.Tick.TotalSeconds;

    private int Lanes => _workers.Count * _lanes;

    private double BusySeconds => _workers.Sum(worker => worker.Jobs.BusySeconds);

    public void ElectLeader()
    {
        Dispatcher = new Dispatcher(0, new Random(1));
        foreach ((int number, Worker worker) in _workers.Index())
        {
            FromRunner hello = worker.Jobs.CreateHello(new Member
            {
                Id = $"{number}",
                Threads = 1,
                Lanes = (uint)_lanes,
                FullRate = _lanes * LaneRate,
                ChainRate = LaneRate,
            });
            worker.State = new RunnerState(hello.Node);
            worker.Pace = Pacing.None.ToMessage();
            Dispatcher.Join(worker.State, hello.Assigned, FindPending);
            Dispatcher.Finish(worker.State, hello.Finished);
        }
    }

    public void Enqueue(int jobs, double seconds, string client = "a", uint priority = 0)
    {
        Enqueued += jobs * seconds * LaneRate;
        Apply(Enumerable.Range(Tables.Jobs.Count, jobs).Select(number => new Command
        {
            Enqueue = new Job
            {
                Id = SimulatedCluster.IdOf(number).ToBytes(),
                Digest = default(Digest512).ToBytes(),
                Iterations = (ulong)(seconds * LaneRate),
                ClientName = client,
                Priority = priority,
            },
        }));
    }

    /// <returns>The fraction of the lanes that were busy.</returns>
    public double Run(double seconds)
    {
        double before = BusySeconds;
        for (int ticks = (int)Math.Round(seconds / SchedulingPolicy.Tick.TotalSeconds); ticks > 0; ticks--)
        {
            _tick++;
            _workers.ForEach(worker => worker.Jobs.Advance());
            if (_tick % Slowdown == 0)
            {
                // Messages cross in flight, so the leader answers a result only in the next round.
                _workers.ForEach(Exchange);
                Dispatch();
            }
        }

        return (BusySeconds - before) / seconds / Lanes;
    }

    private void Exchange(Worker worker)
    {
        if (_tick % TicksPerHeartbeat == 0)
        {
            worker.Jobs.PublishProgress();
            IReadOnlyList<ChainState> progress = worker.Jobs.TakeProgress(worker.Pace.HeartbeatsPerReport);
            ProgressReports += progress.Count;
            Dispatcher.Advance(worker.State, progress, isFinal: false);
        }

        if (Now - worker.ExchangedAt < worker.Pace.ResultIntervalMs / 1e3)
        {
            return;
        }

        worker.ExchangedAt = Now;
        FromRunner results = worker.Jobs.TakeFinished();
        while (worker.State.Outbox.Take() is { } message)
        {
            worker.Pace = message.Pace ?? worker.Pace;
            worker.Jobs.Acknowledge(message.Acked);
            worker.Jobs.Drop(message.Dropped);
            worker.Jobs.Add(message.Assigned);
        }

        Dispatcher.Advance(worker.State, results.Progress, isFinal: true);
        Dispatcher.Finish(worker.State, results.Finished);
    }

    private void Dispatch()
    {
        while (!Dispatcher.Jobs.Refill(Tables))
        {
        }

        Decisions decisions = Dispatcher.Decide(rebalance: true);
        Apply([.. decisions.Commands, .. decisions.Results.Select(result => result.ToCommand())]);
        decisions.Results.ForEach(result => result.By.OnResultCommitted(result.Id));
        Dispatcher.Saturation.Sample(Slowdown * SchedulingPolicy.Tick, Dispatcher.Runners, Dispatcher.Jobs.Runnable);
    }

    private void Apply(IEnumerable<Command> commands) => _machine.Apply(new Entry { TimeMs = 1, Commands = { commands } })
        .Events.ForEach(change => Dispatcher.OnChanged(change, FindPending));

    private JobRecord? FindPending(JobId id) => Tables.Jobs.Find(id) is { State: JobState.Pending } job ? job : null;

    private sealed class Worker(TimedJobs jobs)
    {
        public TimedJobs Jobs => jobs;

        public RunnerState State { get; set; } = null!;

        public Pace Pace { get; set; } = null!;

        public double ExchangedAt { get; set; }
    }
}
