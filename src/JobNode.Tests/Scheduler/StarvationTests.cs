using JobNode.Harness;
using JobNode.Scheduler;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

/// <summary>Checks the bound on a job's wait that docs/scheduling.md states, in simulated time.</summary>
public sealed class StarvationTests
{
    private const double Rate = 4e6;
    private const double Giant = 1e13;
    private const double PollSeconds = 0.25;

    private readonly SimulatedCluster _cluster = new();

    /// <summary>Endless streams of short and long jobs keep the cluster overloaded, among giants and other sizes.</summary>
    [Theory]
    [Seeds(9, quick: 2, First = 0)]
    public void In_any_mix_each_queue_gets_its_share_and_no_job_waits_beyond_the_bound(int seed)
    {
        var random = new Random(seed);
        int lanes = new[] { 1, 2, 5 }[seed % 3];
        Join(lanes);
        List<Workload> loads = [];
        for (int client = random.Next(3); client >= 0; client--)
        {
            int kinds = random.Next(4);
            loads.AddRange(kinds == 0 ? [] : [new Workload(_cluster, client, lanes, 1.1e6 * Math.Pow(3, random.NextDouble()))]);
            loads.AddRange(kinds == 1 ? [] : [new Workload(_cluster, client, lanes, 1e5 * Math.Pow(4, random.NextDouble()))]);
        }

        foreach (Workload load in loads)
        {
            for (int giants = random.Next(lanes + 2); giants > 0; giants--)
            {
                load.Add(load.IsShort ? SchedulingPolicy.MaxShortIterations : Giant);
            }
        }

        while (_cluster.Now < 300.0 / lanes)
        {
            loads.ForEach(load => load.TopUp(random));
            _cluster.Run(PollSeconds);
            loads.ForEach(load => load.CheckWaits());
        }

        foreach (IGrouping<bool, Workload> kind in loads.GroupBy(load => load.IsShort))
        {
            double total = kind.Sum(load => load.Done);
            Assert.InRange(total / (_cluster.Now * lanes * Rate), 0.2, 1.01);
            Assert.All(kind, load => Assert.InRange(load.Done * kind.Count() / total, 0.8, 1.2));
        }
    }

    [Fact]
    public void An_overdue_job_on_the_only_lane_does_not_block_shorter_ones_until_it_ends()
    {
        Join(lanes: 1);
        _cluster.Enqueue(0, 100 * Rate);
        _cluster.Run(0);
        while (_cluster.Dispatcher.Jobs.Find(SimulatedCluster.IdOf(0)) is not { IsOverdue: true, Runner: not null })
        {
            for (int pending = _cluster.Tables.Queues.Pending.Count; pending < 3; pending++)
            {
                _cluster.Enqueue(0, 10 * Rate);
            }

            _cluster.Run(5);
        }

        _cluster.Enqueue(0, Rate);
        _cluster.Run(SchedulingPolicy.AgingFactor + 4);
        Assert.NotNull(_cluster.Jobs[^1].EndedAt);
        Assert.Null(_cluster.Jobs[0].EndedAt);
    }

    [Fact]
    public void A_client_whose_long_jobs_fill_the_lanes_still_gets_its_share_for_short_ones()
    {
        Join(lanes: 5);
        Enqueue(40, client: 1, Giant);
        Enqueue(10_000, client: 2, 20_000);
        _cluster.Run(1);
        Enqueue(100, client: 1, 20_000);
        _cluster.Run(1);
        Assert.All(_cluster.Jobs[^100..], job => Assert.NotNull(job.EndedAt));
    }

    [Fact]
    public void Tiny_jobs_get_their_share_of_the_work_among_larger_ones_that_fill_the_prefetch_window()
    {
        Join(lanes: 1);
        Enqueue(100, client: 1, 1_000_000);
        Enqueue(100, client: 2, 1_000_000);
        Enqueue(1_000, client: 3, 5_000);
        _cluster.Run(3 * 1_000 * 5_000 / Rate * 1.5);
        Assert.All(_cluster.Jobs[^1_000..], job => Assert.NotNull(job.EndedAt));
    }

    [Theory]
    [InlineData(1_100_000)]
    [InlineData(3_000_000)]
    public void Clients_that_take_turns_in_a_lane_get_equal_work_however_long_their_jobs_are(double iterations)
    {
        _cluster.Join(threads: 1, lanes: 1, chainRate: 2e7, fullRate: 2e7);
        Enqueue(1, client: 1, Giant);
        _cluster.Run(100);
        Enqueue(1_000, client: 2, iterations);
        _cluster.Run(30);
        Assert.InRange(_cluster.Jobs.Count(job => job.EndedAt is not null) * iterations / (30 * 2e7), 0.4, 0.6);
    }

    [Fact]
    public void A_long_job_gets_a_lane_while_tiny_ones_keep_the_runner_at_its_job_limit()
    {
        Join(lanes: 1);
        Enqueue(8 * SchedulingPolicy.MaxPrefetchedPerRunner, client: 1, 10);
        _cluster.Throttle(0.001);
        _cluster.Run(0.4);
        Enqueue(1, client: 2, Giant);
        _cluster.Run(0.1);
        Assert.NotNull(_cluster.Jobs[^1].StartedAt);
    }

    private void Join(int lanes) => _cluster.Join((uint)lanes, (uint)lanes, Rate, lanes * Rate);

    private void Enqueue(int count, int client, double iterations)
    {
        for (int i = 0; i < count; i++)
        {
            _cluster.Enqueue(client, iterations);
        }
    }

    /// <summary>A client's short or long jobs: mostly about one size, and now and then a larger one.</summary>
    private sealed class Workload(SimulatedCluster cluster, int client, int lanes, double size)
    {
        private readonly List<Waiter> _pending = [];

        public bool IsShort => size <= SchedulingPolicy.MaxShortIterations;

        /// <summary>Iterations done on all of its jobs.</summary>
        public double Done { get; private set; }

        public void Add(double iterations)
        {
            var job = new Waiter(cluster.Jobs.Count, Math.Round(iterations));
            _pending.Add(job);
            job.Similar = _pending.Where(other => other.Size / job.Size is > 0.25 and < 4).Sum(other => other.Left);
            cluster.Enqueue(client, job.Size);
        }

        public void TopUp(Random random)
        {
            double backlog = lanes * Math.Max(2.5 * size, 0.75 * Rate);
            while (_pending.Where(job => job.Size < 1.3 * size).Sum(job => job.Left) < backlog)
            {
                Add(size * (1 + (0.25 * random.NextDouble())));
            }

            if (_pending.Count(job => job.Size >= 1.3 * size && job.Size < Giant) < 3 && random.Next(20) == 0)
            {
                double larger = size * 1.5 * Math.Pow(16, random.NextDouble());
                Add(IsShort ? Math.Min(larger, SchedulingPolicy.MaxShortIterations) : larger);
            }
        }

        public void CheckWaits()
        {
            double before = Done;
            foreach (Waiter job in _pending)
            {
                job.Backlog = Math.Max(job.Backlog, _pending.Sum(other => other.Size < 4 * job.Size ? other.Left : 0));
            }

            foreach (Waiter job in _pending)
            {
                double left = cluster.Jobs[job.Number].EndedAt is null ? Find(job)?.Left ?? job.Left : 0;
                (Done, job.Left) = (Done + job.Left - left, left);
            }

            // Progress is reported every half second, and only then can a job be preempted.
            double slack = lanes * Rate;
            _pending.RemoveAll(job => job.Left == 0);
            foreach (Waiter job in _pending.Where(job => Find(job)?.Runner is null))
            {
                job.Waited += Done - before;
                Assert.InRange(job.Waited, 0, (SchedulingPolicy.AgingFactor * job.Similar) + (3 * job.Backlog) + slack);
            }
        }

        private DispatchedJob? Find(Waiter job) => cluster.Dispatcher.Jobs.Find(SimulatedCluster.IdOf(job.Number));
    }

    /// <summary>A pending job. All amounts are iterations in its own queue.</summary>
    private sealed record Waiter(int Number, double Size)
    {
        public double Left { get; set; } = Size;

        /// <summary>Its own work, plus that of the older jobs within a factor of four when it arrived.</summary>
        public double Similar { get; set; }

        /// <summary>The most work that has been pending in jobs less than four times as long.</summary>
        public double Backlog { get; set; }

        /// <summary>The work done while it had no runner.</summary>
        public double Waited { get; set; }
    }
}
