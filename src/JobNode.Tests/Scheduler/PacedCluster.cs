using Google.Protobuf;
using JobNode.Harness;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Runners;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// The real dispatcher, state machine and runner sessions in simulated time. Unlike in <see cref="SimulatedCluster"/>, every
/// message waits as long as <see cref="Pacing"/> demands. Times are in seconds.
/// </summary>
internal sealed class PacedCluster(int seed = 1, double verifyShare = 0, long jobAllowance = long.MaxValue) : IDispatchHost
{
    public const double LaneRate = 3e6;

    private const int StepsPerTick = 5;

    private static readonly TimeSpan Step = SchedulingPolicy.Tick / StepsPerTick;

    private readonly Random _random = new(seed);
    private readonly JobStateMachine _machine = CreateMachine();

    /// <summary>The failed spot checks, with the steps at which the leader will have recomputed them.</summary>
    private readonly Queue<(long Step, ComputedPiece Piece, Dispute Dispute)> _disputes = new();

    /// <summary>The workers that will connect, by the step.</summary>
    private readonly PriorityQueue<PacedWorker, long> _connecting = new();
    private readonly Dictionary<RunnerState, PacedWorker> _connected = [];
    private DispatchPass? _pass;
    private long _steps;
    private int _joined;

    public Dispatcher Dispatcher { get; private set; } = new(() => verifyShare, new Random(seed)) { JobAllowance = jobAllowance };

    public JobTables Tables => _machine.Tables;

    public List<PacedWorker> Workers { get; } = [];

    /// <summary>All jobs, in the order of their IDs.</summary>
    public List<PacedJob> Jobs { get; } = [];

    /// <summary>Stands for an overloaded leader: it handles only one in this many steps.</summary>
    public int Slowdown { get; set; } = 1;

    /// <summary>How much faster than <see cref="LaneRate"/> the lanes are. The lengths of jobs are given without it.</summary>
    public double Speedup { get; init; } = 1;

    public long ProgressReports { get; private set; }

    public double Now => _steps * Step.TotalSeconds;

    public int Lanes => Workers.Sum(worker => worker.Jobs.Lanes);

    public double BusySeconds => Workers.Sum(worker => worker.Jobs.BusySeconds);

    private DispatchPass Pass => _pass ??= new DispatchPass(Dispatcher, this, _steps * Step);

    public void Join(int workers, int lanesPerCore, int cores = 1, double speed = 1)
    {
        for (int i = 0; i < workers; i++)
        {
            var jobs = new TimedJobs(cores, lanesPerCore, speed * Speedup * LaneRate, () => Now)
            {
                OnWork = (chain, seconds) => Find(chain.Id)?.Seconds += seconds,
            };
            Workers.Add(new PacedWorker($"{_joined++}", jobs));
            ConnectSoon(Workers[^1]);
        }
    }

    public void Crash(PacedWorker worker)
    {
        if (worker.State is { } runner)
        {
            Dispatcher.Leave(runner);
        }

        worker.Disconnect();
        _connecting.Remove(worker, out _, out _);
        Workers.Remove(worker);
    }

    public void ElectLeader()
    {
        Dispatcher = new Dispatcher(() => verifyShare, _random) { JobAllowance = jobAllowance };
        _pass = null;
        ReadQuarantined();
        _connected.Clear();
        _disputes.Clear();
        _connecting.Clear();
        foreach (PacedWorker worker in Workers)
        {
            worker.Disconnect();
            ConnectSoon(worker);
        }
    }

    /// <param name="jobs">The number of equal jobs.</param>
    /// <param name="seconds">The time that each takes in a lane.</param>
    /// <param name="client">The client's name.</param>
    /// <param name="priority">The priority, which is global.</param>
    /// <param name="hash">The function.</param>
    public PacedJob[] Enqueue(int jobs, double seconds, string client = "a", uint priority = 0, HashKind hash = HashKind.Sha512)
    {
        PacedJob[] added = [.. Enumerable.Range(Jobs.Count, jobs).Select(number => new PacedJob(SimulatedCluster.IdOf(number)))];
        Jobs.AddRange(added);
        ByteString digest = default(Digest512).ToBytes();
        Apply(added.Select(job => new Command
        {
            EnqueueWithHash = new Job
            {
                Id = job.Id.ToBytes(),
                Digest = digest,
                Iterations = (ulong)(seconds * LaneRate * HashFunction.Of(hash).IterationsPerUnit),
                ClientName = client,
                Priority = priority,
                IsGlobalPriority = priority > 0,
                Hash = hash,
            },
        }));
        return added;
    }

    /// <summary>Stands for <c>CheapChainChecks</c>: a witness checks a job that the receiving node has computed.</summary>
    public PacedJob EnqueueComputed(PacedWorker receiver, PacedWorker witness)
    {
        Answer AnswerOf(PacedWorker node) => new(
            new Member { Id = node.Id }, Digest512.From(node.Compute(default(Digest512).ToBytes()).Span), node == receiver);

        var dispute = new Dispute("a short job", default, AnswerOf(receiver), AnswerOf(witness));
        Ruling ruling = dispute.Settle(reference: default);
        Apply(ruling.Faulty.Select(node => new Command { Quarantine = new Quarantine { Node = node.Id } }));
        PacedJob job = Enqueue(1, seconds: 1e-6)[0];
        if (ruling.IsConfirmed)
        {
            Complete([new ComputedResult(job.Id, dispute.Result.Digest, null!)]);
        }

        return job;
    }

    public void Change(ChangeKind kind, IEnumerable<PacedJob> jobs, uint priority = 0) => Apply(jobs
        .Select(job => job.Id.ToBytes())
        .Chunk(Limits.MaxJobsPerCommand)
        .Select(ids => new Command { Change = new Change { Kind = kind, Jobs = { ids }, Priority = priority } }));

    /// <returns>The fraction of the lanes that were busy.</returns>
    public double Run(double seconds)
    {
        double before = BusySeconds;
        for (int steps = (int)Math.Round(seconds / Step.TotalSeconds); steps > 0; steps--)
        {
            _steps++;
            while (_connecting.TryPeek(out _, out long due) && due <= _steps)
            {
                _connecting.Dequeue().Connect();
            }

            Workers.ForEach(worker => worker.Advance(Step));
            if (_steps % Slowdown == 0)
            {
                Workers.ForEach(Receive);
                Dispatch(isTick: _steps % StepsPerTick == 0);
            }
        }

        return (BusySeconds - before) / seconds / Lanes;
    }

    bool IDispatchHost.Refill(bool isRepeat) => Dispatcher.Jobs.Refill(Tables);

    /// <summary>The log commits at once.</summary>
    void IDispatchHost.Execute(Decisions decisions)
    {
        decisions.Disputes.ForEach(failed => _disputes.Enqueue((_steps + StepsPerTick, failed.Piece, failed.Dispute)));
        Apply(decisions.Faulty.Select(faulty => new Command { Quarantine = new Quarantine { Node = faulty.Node.Id } }));
        Apply(decisions.Commands);
        Complete(decisions.Results);
        decisions.Results.ForEach(result => result.By.OnResultCommitted(result.Id));
    }

    void IDispatchHost.Send(RunnerState runner, FromLeader message)
    {
        PacedWorker worker = _connected[runner];
        Assert.False(message.Assigned.Count > 0 && Tables.Quarantines.Contains(worker.Id), "a faulty node gets work");
        worker.Receive(message);
    }

    private static JobStateMachine CreateMachine()
    {
        var machine = new JobStateMachine();
        machine.Apply(new Entry { TimeMs = 1, Commands = { new Command { NameClients = new NameClients() } } });
        return machine;
    }

    /// <summary>Workers connect at different times, so their heartbeats are spread too.</summary>
    private void ConnectSoon(PacedWorker worker) => _connecting.Enqueue(worker, _steps + _random.Next(2 * StepsPerTick));

    private void Receive(PacedWorker worker)
    {
        while (worker.ToLeader.TryDequeue(out FromRunner? message))
        {
            if (worker.State is null)
            {
                worker.State = new RunnerState(message.Node);
                _connected.Add(worker.State, worker);
                Dispatcher.Join(worker.State, message.Assigned, FindPending);
            }

            ProgressReports += message.Progress.Count;
            Pass.Receive(worker.State, message);
        }
    }

    /// <summary>As in <see cref="DispatchLoop"/>, passes follow each other at once unless they are batched.</summary>
    private void Dispatch(bool isTick)
    {
        while (_disputes.TryPeek(out (long Step, ComputedPiece Piece, Dispute Dispute) next) && next.Step <= _steps)
        {
            _disputes.Dequeue();
            Dispatcher.Arbitrate(next.Piece, next.Dispute.Settle(reference: next.Dispute.Piece.Digest));
        }

        while (!Pass.Run(isTick, _steps * Step) && !Dispatcher.Pacing.IsBatching)
        {
            isTick = false;
        }
    }

    private void Complete(List<ComputedResult> results)
    {
        foreach (ComputedResult result in results.Where(result => FindPending(result.Id) is not null))
        {
            Find(result.Id)!.Result = result.Digest;
            Find(result.Id)!.FinishedAt = Now;
        }

        Apply(results.Select(result => result.ToCommand()));
    }

    private void Apply(IEnumerable<Command> commands)
    {
        foreach (JobEvent change in commands.Chunk(Limits.MaxJobsPerCommand)
            .SelectMany(chunk => _machine.Apply(new Entry { TimeMs = 1, Commands = { chunk } }).Events))
        {
            Dispatcher.OnChanged(change, FindPending);
            if (change.Kind == JobEventKind.QuarantineChanged)
            {
                ReadQuarantined();
            }
        }
    }

    private void ReadQuarantined() => Dispatcher.SetQuarantined(Tables.Quarantines.All.Select(known => known.Node).ToHashSet());

    /// <summary>Also finds a restarted job by the ID of its new chain. Returns null for a spot check.</summary>
    private PacedJob? Find(JobId id)
    {
        UInt128 number = id.Value <= (UInt128)Jobs.Count ? id.Value : Dispatcher.Jobs.Find(id)?.Id.Value ?? 0;
        return number == 0 ? null : Jobs[(int)number - 1];
    }

    private JobRecord? FindPending(JobId id) => Tables.Jobs.Find(id) is { State: JobState.Pending } job ? job : null;
}

internal sealed class PacedJob(JobId id)
{
    public JobId Id => id;

    /// <summary>The lane time that it has had, as of the last heartbeats.</summary>
    public double Seconds { get; set; }

    public Digest512? Result { get; set; }

    public double FinishedAt { get; set; }

    public bool IsWrong => Result is { } result && result != default;
}
