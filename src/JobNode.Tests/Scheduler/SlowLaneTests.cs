using JobNode.Hashing;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Support;

namespace JobNode.Tests.Scheduler;

/// <summary>Eight fast lanes, beside many that are twenty times slower. Lengths are seconds in a fast lane.</summary>
public sealed class SlowLaneTests
{
    private const int FastLanes = 8;
    private const double Slow = 1.0 / 20;
    private const double Endless = 1e5;

    private readonly PacedCluster _cluster = new();

    private PacedWorker Wide => _cluster.Workers[1];

    [Theory]
    [InlineData(100, 0, 4.5)]
    [InlineData(3000, 2500, 21)]
    public void Short_jobs_get_slow_lanes_only_if_they_would_otherwise_wait_longer(int jobs, int minInSlowLanes, double seconds)
    {
        Start(slowLanes: 1000);
        PacedJob[] sent = _cluster.Enqueue(jobs, 0.3);
        _cluster.Run(seconds);
        Assert.DoesNotContain(sent, job => job.Result is null);
        Assert.InRange(Wide.Jobs.Finished, minInSlowLanes, minInSlowLanes == 0 ? 0 : jobs);
        Assert.Equal(0, _cluster.Dispatcher.Saturation.FedShare);
    }

    [Theory]
    [InlineData("a", 0, 0.2)]
    [InlineData("a", 9, 0.3)]
    [InlineData("b", 0, 0.3)]
    public void A_short_job_that_overtakes_a_backlog_gets_a_fast_lane(string client, uint priority, double length)
    {
        Start(slowLanes: 5000);
        _cluster.Enqueue(3000, 0.3);
        PacedJob own = _cluster.Enqueue(1, length, client, priority)[0];
        _cluster.Run(1);
        Assert.NotNull(own.Result);
    }

    [Theory]
    [InlineData("a", 9, 300)]
    [InlineData("a", 0, 300)]
    [InlineData("b", 0, 300)]
    [InlineData("a", 9, 100)]
    public void A_long_job_that_is_due_a_lane_gets_a_fast_one(string client, uint priority, int backlog)
    {
        Start(slowLanes: 200);
        _cluster.Enqueue(backlog, Endless);
        _cluster.Run(10);
        PacedJob own = _cluster.Enqueue(1, 2, client, priority)[0];
        _cluster.Run(3.5);
        Assert.NotNull(own.Result);
    }

    [Fact]
    public void No_chain_stands_still_and_the_last_ones_move_to_the_fast_lanes()
    {
        Start(slowLanes: 200);
        PacedJob[] jobs = _cluster.Enqueue(3 * FastLanes, 10);
        _cluster.Run(2);
        Assert.DoesNotContain(jobs, job => job.Seconds == 0);

        // Three rounds in the fast lanes, less what the slow ones have done meanwhile.
        _cluster.Run(27.5);
        Assert.DoesNotContain(jobs, job => job.Result is null);
    }

    [Fact]
    public void Clients_share_the_fast_lanes_and_the_slow_ones()
    {
        Start(slowLanes: 200);
        _cluster.Enqueue(500, Endless);
        _cluster.Run(10);
        HashSet<JobNode.Jobs.JobId> second = [.. _cluster.Enqueue(500, Endless, "b").Select(job => job.Id)];
        _cluster.Run(3);
        Assert.Equal(
            [FastLanes / 2, 100], _cluster.Workers.Select(each => each.State!.Jobs.Count(job => second.Contains(job.Id))));
    }

    [Fact]
    public void Lanes_become_slow_when_a_faster_worker_joins_and_fast_when_it_leaves()
    {
        _cluster.Join(1, lanesPerCore: 50, speed: Slow);
        PacedJob[] jobs = _cluster.Enqueue(40, Endless);
        _cluster.Run(1);
        DispatchedJob first = _cluster.Dispatcher.Jobs.Find(jobs[0].Id)!;
        _cluster.Join(1, FastLanes);
        _cluster.Run(1);
        Assert.Equal((FastLanes, 40 - FastLanes), CountClaims());
        _cluster.Crash(_cluster.Workers[1]);
        _cluster.Run(1);
        Assert.Equal((40, 0), CountClaims());

        (double, double) CountClaims() =>
            (first.ClientQueues.StandingIn(isSlow: false).Lanes, first.ClientQueues.StandingIn(isSlow: true).Lanes);
    }

    [Fact]
    public void A_pass_moves_a_bounded_number_of_jobs_between_wide_workers()
    {
        _cluster.Join(1, lanesPerCore: 3000, speed: Slow);
        _cluster.Enqueue(3000, Endless);
        _cluster.Run(1);
        _cluster.Join(1, lanesPerCore: 3000, speed: 2 * Slow);
        List<int> counts = [];
        for (int tick = 0; tick < 15; tick++)
        {
            _cluster.Run(0.1);
            counts.Add(_cluster.Workers[1].State?.JobCount ?? 0);
        }

        Assert.Equal([2048, 3000], counts.Where(count => count > 0).Distinct());
    }

    [Theory]
    [InlineData(Slow)]
    [InlineData(2.0)]
    public void Rechecked_jobs_stay_off_a_runner_that_avoids_them_without_holding_up_other_jobs(double speed)
    {
        _cluster.Dispatcher.SetRecheck(new RecheckRule((ulong)(Endless * PacedCluster.LaneRate)));
        _cluster.Join(1, lanesPerCore: 100, speed: speed);
        _cluster.Workers[0].AvoidsRechecks = true;
        _cluster.Enqueue(30, Endless, priority: 5);
        _cluster.Run(1);
        RunnerState avoiding = _cluster.Workers[0].State!;
        Assert.Equal(30, avoiding.JobCount);

        _cluster.Join(1, FastLanes);
        _cluster.Enqueue(20, Endless / 2);
        _cluster.Enqueue(20, Endless / 2, "b");
        _cluster.Run(2);
        Assert.Equal((40, 0), (avoiding.JobCount, avoiding.Jobs.Count(job => job.IsRechecked)));
    }

    [Fact]
    public void Only_slow_lanes_make_the_estimate_finer()
    {
        _cluster.Join(1, FastLanes);
        _cluster.Join(1, lanesPerCore: 1000, speed: Slow);
        _cluster.Run(1);
        Assert.Equal(1000, DispatcherSnapshot.Of(_cluster.Dispatcher).WideLanes);
    }

    [Fact]
    public void A_runner_that_works_in_turns_gets_no_lone_short_job_even_if_its_lanes_are_not_slow()
    {
        _cluster.Join(1, FastLanes);
        _cluster.Join(1, lanesPerCore: 1000, speed: 0.5);
        Wide.TurnSeconds = 0.2;
        _cluster.Enqueue(FastLanes, Endless);
        _cluster.Run(1);
        PacedJob[] tiny = _cluster.Enqueue(20, 0.001);
        _cluster.Run(1);
        Assert.Equal((0, 0), (tiny.Count(job => job.Result is null), Wide.Jobs.Finished));
    }

    [Fact]
    public void Spot_checks_neither_wait_for_a_runner_that_works_in_turns_nor_flood_its_witness()
    {
        var cluster = new PacedCluster(verifyShare: 1);
        cluster.Join(1, FastLanes);
        cluster.Join(1, lanesPerCore: 500, speed: Slow);
        cluster.Workers[1].TurnSeconds = 0.2;
        cluster.Run(0.5);
        PacedJob alone = cluster.Enqueue(1, 0.3)[0];
        cluster.Run(0.6);
        Assert.NotNull(alone.Result);

        PacedJob[] backlog = cluster.Enqueue(600, 0.1);
        int mostChecks = 0;
        while (cluster.Now < 60 && backlog.Any(job => job.Result is null))
        {
            cluster.Run(0.1);
            mostChecks = Math.Max(mostChecks, cluster.Workers[0].State!.SpotChecks.Count);
        }

        Assert.Equal((FastLanes / 2, 0), (mostChecks, backlog.Count(job => job.Result is null)));
    }

    [Fact]
    public void The_leaders_memory_bounds_the_running_jobs_and_serves_the_fast_lanes_first()
    {
        var cluster = new PacedCluster(jobAllowance: 1000);
        cluster.Join(1, lanesPerCore: 20_000, speed: Slow);
        cluster.Join(1, FastLanes);
        cluster.Enqueue(20_000, Endless);
        cluster.Run(1);
        int[] held = [.. cluster.Workers.Select(worker => worker.State!.JobCount)];
        Assert.InRange(held[0], 1000, 1.5 * (SchedulingPolicy.MaxPrefetchedPerRunner + 1000));
        Assert.Equal((FastLanes, 20_000 - held[0]), (held[1], JobAllowances.CountIdleLanes(cluster.Dispatcher.Runners)));
    }

    [Theory]
    [Seeds(30, quick: 4)]
    public void With_slow_lanes_added_no_clients_last_job_ends_noticeably_later(int seed)
    {
        double[] without = MeasureEnds(seed, hasSlowLanes: false);
        double[] with = MeasureEnds(seed, hasSlowLanes: true);

        // The leader decides at ticks, and the workers report at heartbeats.
        const double Granularity = 0.6;
        Assert.True(
            with.Zip(without).All(ends => ends.First <= (1.1 * ends.Second) + Granularity),
            $"the clients end after {string.Join(", ", with)} s instead of {string.Join(", ", without)} s");
    }

    /// <returns>How long each client of a random mix has waited for its last result.</returns>
    private static double[] MeasureEnds(int seed, bool hasSlowLanes)
    {
        var random = new Random(seed);
        var cluster = new PacedCluster(seed);
        cluster.Join(workers: random.Next(1, 4), lanesPerCore: 4, cores: 2);
        (int workers, int lanes, double speed) = (random.Next(1, 3), Draw(50, 1000), Draw(0.2, Slow, 0.01));
        cluster.Join(hasSlowLanes ? workers : 0, lanes, speed: speed);
        cluster.Run(1);
        List<(double SentAt, PacedJob[] Jobs)> clients = [];
        for (int client = random.Next(1, 5); client > 0; client--)
        {
            HashKind hash = Draw([.. HashFunction.All]).Kind;
            List<PacedJob> jobs = [];
            for (int batch = random.Next(1, 3); batch > 0; batch--)
            {
                double length = Draw(0.05, 0.3, 0.5, 2, 8);
                int count = Draw(1, 10, (int)(150 / length));
                jobs.AddRange(cluster.Enqueue(count, length, $"client{client}", Draw(0U, 0U, 5U), hash));
            }

            clients.Add((cluster.Now, [.. jobs]));
            cluster.Run(Draw(0.1, 1, 5));
        }

        while (cluster.Jobs.Exists(job => job.Result is null))
        {
            Assert.InRange(cluster.Now, 0, 1000);
            cluster.Run(1);
        }

        return [.. clients.Select(client => Math.Round(client.Jobs.Max(job => job.FinishedAt) - client.SentAt, 2))];

        T Draw<T>(params T[] choices) => choices[random.Next(choices.Length)];
    }

    private void Start(int slowLanes)
    {
        _cluster.Join(1, FastLanes);
        _cluster.Join(1, slowLanes, speed: Slow);
        _cluster.Run(0.5);
    }
}
