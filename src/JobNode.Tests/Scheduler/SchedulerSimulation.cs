using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Queues;
using JobNode.Scheduler.Runners;

namespace JobNode.Tests.Scheduler;

/// <summary>
/// Draws a cluster and its workloads from a seed. It alternates between disturbances and steady loads, and holds the scheduler to
/// the manual's promises. Times are in seconds.
/// </summary>
internal sealed class SchedulerSimulation
{
    private const double Endless = 1e6;

    /// <summary>The SHA extensions have two lanes, in which even a long job may end before the leader can answer.</summary>
    public const double TwoLaneSpeedup = 5.0 / 3;

    /// <summary>Each size is next to a threshold: a second runner, or an interval of <see cref="Pacing"/>.</summary>
    private static readonly int[] _usualSizes = [1, 2, 2, 3, 15, 16, 16, 17, 17, 31, 32, 63, 64];
    private static readonly int[] _largeSizes = [127, 128, 255, 256, 511, 512];

    /// <summary>A job is short up to a third of a second, and the lookahead is between a quarter of one and 1.2.</summary>
    private static readonly double[] _shortLengths = [0.15, 0.33];
    private static readonly double[] _longLengths = [0.34, 0.4, 1, 1.5, 4, Endless, Endless];

    private readonly Random _random;
    private readonly PacedCluster _cluster;
    private readonly int _cores;
    private readonly int _lanesPerCore;
    private readonly List<string> _story = [];
    private readonly List<Client> _clients = [];

    /// <summary>The jobs whose results were computed right and then checked.</summary>
    private readonly List<PacedJob> _checked = [];
    private readonly HashSet<string> _faulty = [];

    public SchedulerSimulation(int seed)
    {
        _random = new Random(seed);
        int workers = Draw(_random.Next(12) == 0 ? _largeSizes : _usualSizes);
        _cores = workers < 20 ? Draw(1, 1, 2) : 1;
        _lanesPerCore = workers < 20 ? Draw(2, 4, 16) : Draw(2, 4);
        if (workers is 15 or 16 && _random.Next(8) == 0)
        {
            // The reports slow down from 5,000 running jobs.
            _cores = 20;
            _lanesPerCore = 16;
        }

        double verifyShare = Draw(0, 0.001, 0.02);
        _cluster = new PacedCluster(seed, verifyShare) { Speedup = _lanesPerCore == 2 ? TwoLaneSpeedup : 1 };

        // Nodes without hash threads count toward the thresholds too.
        int computing = Math.Min(workers, Draw(2, workers, workers));
        _cluster.Join(computing, _lanesPerCore, _cores);
        _cluster.Join(workers - computing, _lanesPerCore, cores: 0);
        Tell($"{workers} nodes, {computing} with {_cores} × {_lanesPerCore} lanes, checking {verifyShare}");
    }

    public string Story => string.Join('\n', _story);

    private PacedWorker[] Working =>
        [.. _cluster.Workers.Where(worker => worker.Jobs.Lanes > 0 && !_cluster.Tables.Quarantines.Contains(worker.Id))];

    private int Lanes => Working.Length * _cores * _lanesPerCore;

    public void Run()
    {
        Run(0.5);
        for (int round = 0; round < 2; round++)
        {
            ReplaceClients();
            for (int disturbances = _random.Next(4); disturbances > 0; disturbances--)
            {
                Run(_random.Next(1, 15) / 10.0);
                Disturb();
            }

            AssertSteadyLoad();
            AssertUrgentJobStartsSoon();
        }

        AssertNothingIsLeft();
        Assert.Subset(_faulty, _cluster.Tables.Quarantines.All.Select(known => known.Node).ToHashSet());
        Assert.False(_checked.Exists(job => job.IsWrong), "a check has replaced a right result with a wrong one");
        Assert.False(_faulty.Count == 0 && _cluster.Jobs.Exists(job => job.IsWrong), "a result is wrong");
    }

    /// <summary>The clients of a round have all short or all long jobs, because they share each kind separately.</summary>
    private void ReplaceClients()
    {
        CancelAll();
        double[] lengths = _random.Next(4) == 0 ? _shortLengths : _longLengths;
        HashFunction[] functions = _random.Next(2) == 0 ? [.. HashFunction.All] : [Draw([.. HashFunction.All])];
        int clients = _random.Next(1, 4);

        // A cluster is paced only with a hundred jobs per runner.
        int backlog = Math.Max(Draw(20, 120, 120) * _cluster.Workers.Count / clients, 8 * _cluster.Lanes);
        for (int i = 0; i < clients; i++)
        {
            _clients.Add(new Client($"client{i}", Draw(functions), Draw(lengths), backlog));
            Tell($"{_clients[^1]}");
        }
    }

    private void Disturb()
    {
        Client client = Draw([.. _clients]);
        PacedWorker worker = Draw(Working);
        switch (_random.Next(8))
        {
            case 0:
                Tell("failover");
                _cluster.ElectLeader();
                break;
            case 1:
                Tell("a worker is replaced");
                _cluster.Crash(worker);
                _cluster.Join(1, _lanesPerCore, _cores);
                break;
            case 2:
                Tell($"{client.Name} cancels");
                _cluster.Change(ChangeKind.Cancel, client.Jobs);
                client.Jobs.Clear();
                break;
            case 3:
                Tell($"{client.Name} pauses and resumes");
                _cluster.Change(ChangeKind.Pause, client.Jobs);
                _cluster.Run(_random.Next(1, 10) / 10.0);
                _cluster.Change(ChangeKind.Resume, client.Jobs);
                break;
            case 4 or 5:
                AskOneAtATime();
                break;
            case 6 or 7 when _faulty.Count == 0 && Working.Length > 1:
                Break(worker);
                break;
        }
    }

    private void AskOneAtATime()
    {
        Tell("an application asks for one result at a time, and cancels some");
        for (int i = 0; i < 8; i++)
        {
            AssertStartsSoon(Draw(0.1, 0.5, 1.2, 1.2), Draw([.. HashFunction.All]), untilFinished: _random.Next(3) == 0);
        }
    }

    /// <summary>The worker is faulty until a check has found it, of a short chain at the latest.</summary>
    private void Break(PacedWorker faulty)
    {
        Tell($"worker {faulty.Id} is faulty");
        faulty.IsFaulty = true;
        _faulty.Add(faulty.Id);
        Run(Draw(0.1, 2));
        PacedWorker sound = Draw([.. _cluster.Workers.Where(worker => worker != faulty)]);
        bool isWitness = _random.Next(2) == 0;
        if (!_cluster.Tables.Quarantines.Contains(faulty.Id))
        {
            _checked.Add(isWitness ? _cluster.EnqueueComputed(sound, faulty) : _cluster.EnqueueComputed(faulty, sound));
        }

        Assert.True(_cluster.Tables.Quarantines.Contains(faulty.Id), "the faulty node is not quarantined");
    }

    /// <summary>Clients get equal shares, no lane is idle, and the leader is not blamed.</summary>
    private void AssertSteadyLoad()
    {
        const int Seconds = 10;

        // Beside a few urgent chains of another function, only the lanes of this one can be full.
        HashFunction[] functions = [.. _clients.Select(client => client.Function).Distinct()];
        HashFunction? other = HashFunction.All.Except(functions).FirstOrDefault();
        PacedJob[] chains = [];
        if (other is not null && _random.Next(2) == 0)
        {
            chains = _cluster.Enqueue(Draw(1, Working.Length * _cores), Endless, "chains", priority: 1, other.Kind);
            Tell($"{chains.Length} chains of {other} have priority");
        }

        Run(3 + (2 * _cluster.Dispatcher.Pacing.ReportInterval.TotalSeconds));
        double[] before = MeasureWork();
        double[] full = new double[functions.Length];
        for (int tick = 0; tick < 10 * Seconds; tick++)
        {
            Run(0.1);
            Assert.True(_cluster.Dispatcher.Saturation.FedShare == 0, "the leader is blamed");
            foreach ((int index, HashFunction function) in functions.Index())
            {
                full[index] += _cluster.Workers.Sum(each => Math.Min(each.Jobs.Lanes, each.Jobs.CountRunning(function)));
            }
        }

        double[] work = [.. MeasureWork().Zip(before, (after, earlier) => after - earlier)];
        double[] shares = Array.ConvertAll(work, seconds => seconds / work.Sum());
        double leastFull = full.Min() / (10 * Seconds) / Lanes;
        Tell($"shares {string.Join(", ", shares.Select(share => $"{share:0.00}"))}; lanes {leastFull:0.00} full");
        AssertOnlyUrgent(chains);
        Assert.True(leastFull >= 0.93, "lanes are idle beside waiting jobs");

        // Jobs that get a fiftieth of the CPU time are too slow for their shares to show.
        double tolerance = 0.06 + (0.5 / Lanes);
        Assert.True(
            chains.Length > 0 || Array.TrueForAll(shares, share => Math.Abs(share - (1.0 / shares.Length)) <= tolerance),
            "the shares are unequal");
        _cluster.Change(ChangeKind.Cancel, chains);
    }

    /// <summary>A worker narrows a thread exactly if it has several, and some of these jobs, which fit into one.</summary>
    private void AssertOnlyUrgent(PacedJob[] jobs)
    {
        HashSet<JobId> ids = [.. jobs.Select(job => job.Id)];
        foreach (PacedWorker worker in _cluster.Workers)
        {
            JobId[] held = [.. worker.State!.Jobs.Where(job => ids.Contains(job.Id)).Select(job => job.ChainId)];
            bool isNarrowed = _cores > 1 && held.Length <= _lanesPerCore;
            Assert.Equal(isNarrowed ? held.Order() : [], worker.Jobs.Urgent.Order());
        }
    }

    private void AssertUrgentJobStartsSoon() =>
        AssertStartsSoon(Draw(0.1, 1, 30), Draw([.. HashFunction.All]), untilFinished: false);

    private void AssertStartsSoon(double seconds, HashFunction function, bool untilFinished)
    {
        PacedJob urgent = _cluster.Enqueue(1, seconds, "urgent", priority: 9, function.Kind)[0];

        // The leader may need a report to preempt a job, and the urgent one may stand by.
        Pacing pacing = _cluster.Dispatcher.Pacing;
        double limit = 2 + (2 * pacing.ReportInterval.TotalSeconds) + (2 * pacing.LookaheadSeconds);
        double sentAt = _cluster.Now;
        while (urgent is { Seconds: 0, Result: null })
        {
            Assert.True(_cluster.Now - sentAt < limit, $"an urgent job of {seconds} s of {function} does not start");
            Run(0.1);
        }

        while (untilFinished && urgent.Result is null)
        {
            Assert.True(_cluster.Now - sentAt < 3 * (limit + seconds), "an urgent job does not finish");
            Run(0.1);
        }

        _cluster.Change(ChangeKind.Cancel, [urgent]);
    }

    private void AssertNothingIsLeft()
    {
        Dispatcher dispatcher = _cluster.Dispatcher;
        ClientQueues[] queues = [.. dispatcher.Jobs.All.Select(job => job.ClientQueues).Distinct()];
        _cluster.Change(ChangeKind.Cancel, _cluster.Jobs.Where(job => job.Result is null));
        _clients.Clear();
        Tell("all jobs are cancelled");
        Run(3 + (2 * dispatcher.Pacing.ReportInterval.TotalSeconds));

        Assert.Empty(dispatcher.Jobs.All);
        AssertOnlyUrgent([]);
        Assert.Equal((0, 0), (dispatcher.Jobs.UnsavedIterations, dispatcher.SpotChecks.Count));
        Assert.All(queues, queue => Assert.Equal((0, 0), (queue.Assigned, queue.StandingIn(isSlow: false).Lanes)));
        Assert.All(dispatcher.Runners, runner => Assert.Equal(
            (0, 0, 0, 0), (runner.JobCount, runner.Unacked, runner.Revoked.Count, runner.SpotChecks.Count)));
        Assert.All(dispatcher.Runners.SelectMany(runner => runner.Lanes), lanes => Assert.Equal(
            (0, 0), (lanes.Lookahead.Started, lanes.Lookahead.ClaimedLanes)));
        Assert.False(
            _cluster.Workers.Exists(worker => worker.Jobs.CreateHello(null!).CalculateSize() > 0), "a runner still holds a job");
    }

    private void CancelAll()
    {
        _clients.ForEach(client => _cluster.Change(ChangeKind.Cancel, client.Jobs));
        _clients.Clear();
    }

    /// <summary>The lane time that each client has had so far.</summary>
    private double[] MeasureWork()
    {
        _cluster.Workers.ForEach(worker => worker.Jobs.Describe());
        return [.. _clients.Select(client => client.FinishedSeconds + client.Jobs.Sum(job => job.Seconds))];
    }

    /// <summary>Lets time pass, while every client keeps its backlog.</summary>
    private void Run(double seconds)
    {
        for (int ticks = (int)Math.Round(10 * seconds); ticks > 0; ticks--)
        {
            foreach (Client client in _clients.Where(client => client.Jobs.Count == 0 || _cluster.Now >= client.RefillAt))
            {
                client.FinishedSeconds += client.Jobs.Sum(job => job.Result is null ? 0 : job.Seconds);
                client.Jobs.RemoveAll(job => job.Result is not null);
                int missing = client.Backlog - client.Jobs.Count;
                client.Jobs.AddRange(_cluster.Enqueue(missing, client.Length, client.Name, hash: client.Function.Kind));
                client.RefillAt = _cluster.Now + 0.25;
            }

            _cluster.Run(0.1);
        }
    }

    private T Draw<T>(params T[] choices) => choices[_random.Next(choices.Length)];

    private void Tell(string what) => _story.Add($"{_cluster.Now,5:0.0} s: {what}");

    private sealed record Client(string Name, HashFunction Function, double Length, int Backlog)
    {
        public List<PacedJob> Jobs { get; } = [];

        public double FinishedSeconds { get; set; }

        public double RefillAt { get; set; }

        public override string ToString() => $"{Name} keeps {Backlog} jobs of {Length} s of {Function}";
    }
}
