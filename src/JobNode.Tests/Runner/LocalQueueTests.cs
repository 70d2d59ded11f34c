using System.Security.Cryptography;
using JobNode.Hashing;
using JobNode.Hashing.Kernels;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Scheduler;
using JobNode.Tests.Hashing;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using Microsoft.Extensions.Logging.Abstractions;

namespace JobNode.Tests.Runner;

/// <summary>Tests the run queue with real lanes, but with threads and time under the test's control.</summary>
public sealed class LocalQueueTests
{
    private const int QuantumSteps = 50;
    private const ulong Endless = 1UL << 50;

    private static readonly KernelCatalog Kernel = KernelCatalog.Create(
        null, [new("scalar", PortableKernels.FourChains()), new("scalar", PortableKernels.OneSha256Chain())], []);

    private static readonly int SliceTurns = (int)SchedulingPolicy.LaneSlice.TotalMilliseconds;

    private (ChainLanes Kernel, Lanes Lanes)[] _threads = [];

    [Theory]
    [Seeds(6, quick: 2, First = 0)]
    public async Task Every_job_finishes_once_with_the_correct_result_and_no_lane_is_idle_while_jobs_wait(int seed)
    {
        var random = new Random(seed);
        TestQueue queue = Create(threads: 1 + (seed % 3));
        var wanted = new Dictionary<int, ulong>();
        var results = new Dictionary<int, ChainState>();
        for (int turn = 0; turn < 300 || results.Count < wanted.Count; turn++)
        {
            if (turn < 300 && random.Next(3) == 0)
            {
                for (int i = random.Next(1, 40); i > 0; i--)
                {
                    ulong iterations = (ulong)random.Next(2, random.Next(4) == 0 ? 500 : 20);
                    wanted.Add(wanted.Count + 1, iterations);
                    queue.Add([NewJob(wanted.Count, iterations)]);
                }
            }

            if (turn < 300 && random.Next(20) == 0 && wanted.Count > 0)
            {
                int victim = random.Next(1, wanted.Count + 1);
                if (!results.ContainsKey(victim))
                {
                    queue.Drop([RandomCommands.Number(victim)]);
                    wanted[victim] = 0;
                    results.Add(victim, new ChainState());
                }
            }

            Turn(queue);
            // A job may finish just as it is dropped.
            foreach (ChainState job in (await TakeFinishedAsync(queue)).Finished.Where(job => wanted[Number(job)] > 0))
            {
                results.Add(Number(job), job);
            }
        }

        Assert.All(results.Where(result => wanted[result.Key] > 0), result => Assert.Equal(
            Chain(result.Key, wanted[result.Key]), Digest512.From(result.Value.Digest.Span)));
    }

    [Fact]
    public void Chains_spread_over_the_threads_before_they_share_one()
    {
        TestQueue queue = Create(threads: 2);
        queue.Add([NewJob(1, Endless), NewJob(2, Endless)]);
        Turn(queue);
        Assert.Equal([1, 1], _threads.Select(thread => thread.Lanes.Active));
    }

    [Fact]
    public async Task A_short_job_waits_at_most_one_time_slice_behind_endless_ones()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, Kernel.Baseline.Lanes).Select(id => NewJob(id, Endless)));
        RunTurns(queue, 8 * SliceTurns);

        queue.Add([NewJob(99, 20)]);
        RunTurns(queue, SliceTurns + 5);
        Assert.Equal(99, Number(Assert.Single((await TakeFinishedAsync(queue)).Finished)));
    }

    [Fact]
    public async Task Short_jobs_that_need_several_slices_end_in_the_order_assigned()
    {
        int lanes = Kernel.Baseline.Lanes;
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, 3 * lanes).Select(id => NewJob(id, (ulong)(3 * SliceTurns * QuantumSteps))));
        RunTurns(queue, (3 * SliceTurns) + 2);
        Assert.Equal(Enumerable.Range(1, lanes), (await TakeFinishedAsync(queue)).Finished.Select(Number).Order());
    }

    [Fact]
    public void A_stream_of_short_jobs_does_not_starve_long_ones()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, 2 * Kernel.Baseline.Lanes).Select(id => NewJob(id, Endless)));
        RunTurns(queue, 4 * SliceTurns);
        Dictionary<int, ulong> before = queue.CreateHello(new()).Assigned.ToDictionary(Number, job => job.Done);
        for (int turn = 0; turn < 10 * SliceTurns; turn++)
        {
            // More jobs than there are lanes.
            queue.Add(Enumerable.Range(0, 5).Select(i => NewJob(100 + (5 * turn) + i, QuantumSteps)));
            Turn(queue);
        }

        Assert.All(
            queue.CreateHello(new()).Assigned.Where(job => before.ContainsKey(Number(job))),
            job => Assert.True(job.Done > before[Number(job)], $"job {Number(job)} made no progress"));
    }

    [Fact]
    public async Task A_dropped_job_reports_its_progress_whether_running_waiting_or_about_to_be_preempted()
    {
        int lanes = Kernel.Baseline.Lanes;
        for (int turns = SliceTurns - 2; turns < SliceTurns + 3; turns++)
        {
            TestQueue queue = Create(threads: 1);
            queue.Add(Enumerable.Range(1, 3 * lanes).Select(id => NewJob(id, Endless)));
            RunTurns(queue, turns);
            JobId[] running = [.. _threads[0].Lanes.Chains.ToArray().Select(chain => chain.Id)];
            IEnumerable<JobId> waiting =
                queue.CreateHello(new()).Assigned.Select(job => JobId.From(job.Id)).Except(running).Take(lanes);
            JobId[] dropped = [.. running, .. waiting];
            queue.Drop(dropped.Select(id => id.ToBytes()));
            RunTurns(queue, 2);

            FromRunner message = await TakeFinishedAsync(queue);
            Assert.False(queue.HasWaiting);
            Assert.Equal(dropped.Order(), message.Progress.Select(job => JobId.From(job.Id)).Order());
            Assert.All(
                message.Progress, job => Assert.Equal(Chain(Number(job), job.Done), Digest512.From(job.Digest.Span)));
        }
    }

    [Fact]
    public async Task A_job_that_is_dropped_while_it_finishes_still_reports_its_result()
    {
        TestQueue queue = Create(threads: 1);
        ChainState job = NewJob(1, 2);
        queue.Add([job]);
        Turn(queue);
        queue.Drop([job.Id]);
        Turn(queue);
        FromRunner message = await TakeFinishedAsync(queue);
        Assert.Equal(1, Number(Assert.Single(message.Finished)));
        Assert.Empty(message.Progress);
    }

    [Fact]
    public async Task A_result_is_resent_until_it_is_acknowledged()
    {
        TestQueue queue = Create(threads: 1);
        ChainState job = NewJob(1, 2);
        queue.Add([job]);
        RunTurns(queue, 2);
        ChainState result = Assert.Single((await TakeFinishedAsync(queue)).Finished);
        Assert.Equal([result], queue.CreateHello(new()).Finished);
        queue.Add([job]);
        Assert.Equal([result], (await TakeFinishedAsync(queue)).Finished);
        queue.Acknowledge([job.Id]);
        Assert.Empty(queue.CreateHello(new()).Finished);
    }

    [Fact]
    public async Task Results_are_collected_behind_a_backlog_for_a_bounded_time_and_less_as_it_shrinks()
    {
        int lanes = Kernel.Baseline.Lanes;
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, 64 * lanes).Select(id => NewJob(id, 20)));
        List<int> turnsPerMessage = [];
        for (int turn = 0; turn <= 64; turn++)
        {
            Turn(queue);
            turnsPerMessage.Add((await TakeFinishedAsync(queue)).Finished.Count / lanes);
        }

        Assert.Equal([16, 16, 16, 8, 4, 2, 1, 1], turnsPerMessage.Where(turns => turns > 0));
    }

    [Theory]
    [InlineData(20, Endless)]
    [InlineData(Endless, 100_000)]
    public async Task A_result_does_not_wait_if_its_job_or_those_of_the_backlog_are_long(ulong iterations, ulong others)
    {
        TestQueue queue = Create(threads: 1);
        queue.Add([new ChainState(NewJob(1, iterations)) { Done = iterations - 1 }]);
        queue.Add(Enumerable.Range(2, 100).Select(id => NewJob(id, others)));
        RunTurns(queue, 2);
        Assert.Equal(1, Number(Assert.Single((await TakeFinishedAsync(queue)).Finished)));
    }

    [Fact]
    public async Task A_heartbeat_releases_the_results_that_a_starved_thread_has_collected()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, 100).Select(id => NewJob(id, 20)));
        RunTurns(queue, 2);
        Assert.Empty((await TakeFinishedAsync(queue)).Finished);
        queue.TakeProgress();
        Assert.Equal(Kernel.Baseline.Lanes, (await TakeFinishedAsync(queue)).Finished.Count);
    }

    [Fact]
    public void Lanes_that_have_drifted_apart_fall_back_into_step_at_little_cost()
    {
        const int Rounds = 200;
        int width = Kernel.Baseline.Lanes;
        TestQueue queue = Create(threads: 1);
        Lanes lanes = _threads[0].Lanes;
        ulong[] lengths = [.. Enumerable.Range(1, Rounds * width).Select(id => (ulong)(id < width ? id * 100 : 500 + id))];
        queue.Add(lengths.Select((length, index) => NewJob(index + 1, length)));
        int exchanges = 0;
        double allSteps = 0;
        queue.Exchange(0, lanes);
        while (lanes.Active > 0)
        {
            ulong steps = lanes.NextSteps(Endless);
            allSteps += steps;
            lanes.OnAdvanced(steps, TimeSpan.Zero);
            if (!lanes.ShouldDrain(Endless))
            {
                queue.Exchange(0, lanes);
                exchanges++;
            }
        }

        Assert.InRange(exchanges, Rounds, 1.5 * Rounds);
        Assert.InRange(queue.Work.Iterations / (allSteps * width), 0.97, 1);
    }

    [Fact]
    public void Progress_is_reported_only_once()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add(Enumerable.Range(1, 1_000).Select(id => NewJob(id, Endless)));
        Assert.Empty(queue.TakeProgress());
        RunTurns(queue, 3);
        Assert.Equal(Kernel.Baseline.Lanes, queue.TakeProgress().Count);
        Assert.Empty(queue.TakeProgress());
    }

    [Fact]
    public async Task Real_threads_compute_thousands_of_chains()
    {
        const int Jobs = 3_000;
        using var pool = new HashPool(3, Kernel, NullLogger<HashPool>.Instance);
        var results = new Dictionary<int, ChainState>();
        using var timeout = new CancellationTokenSource(TimeSpan.FromSeconds(60));
        for (int first = 1; first <= Jobs; first += 500)
        {
            pool.Add(Enumerable.Range(first, 500).Select(id => NewJob(id, 2 + ((ulong)id % 97))));
        }

        while (results.Count < Jobs)
        {
            foreach (ChainState job in (await pool.TakeFinishedAsync(timeout.Token)).Finished)
            {
                results.Add(Number(job), job);
            }
        }

        Assert.All(results, result => Assert.Equal(
            Chain(result.Key, 2 + ((ulong)result.Key % 97)), Digest512.From(result.Value.Digest.Span)));
        Assert.Equal(results.Values.Sum(job => (long)job.Iterations - 1), (long)pool.Work.Iterations);
    }

    [Fact]
    public void Kernel_calls_that_are_too_short_to_sample_count_only_as_iterations()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add([NewJob(1, Endless)]);
        RunTurns(queue, 10);
        queue.Exchange(0, _threads[0].Lanes);
        Assert.Equal((10UL * QuantumSteps, TimeSpan.Zero, 0), queue.Work);
        _threads[0].Lanes.OnAdvanced(1_000_000, TimeSpan.FromSeconds(7));
        queue.Exchange(0, _threads[0].Lanes);
        Assert.Equal(TimeSpan.FromSeconds(7), queue.Work.Time);
        Assert.True(queue.Work.ExpectedSeconds > 0);
    }

    [Fact]
    public void A_short_call_that_stalls_is_sampled_with_some_of_the_work_before_it()
    {
        TestQueue queue = Create(threads: 1);
        queue.Add([NewJob(1, Endless)]);
        Lanes lanes = _threads[0].Lanes;
        queue.Exchange(0, lanes);
        ulong steps = (ulong)(0.000_5 / lanes.Kernel.ExpectedSeconds(1, 1));
        for (int call = 0; call < 2_000; call++)
        {
            lanes.OnAdvanced(steps, TimeSpan.FromMilliseconds(1));
        }

        lanes.OnAdvanced(steps, TimeSpan.FromSeconds(3));
        Assert.Equal(3.25, lanes.Work.Time.TotalSeconds, tolerance: 0.01);
        Assert.Equal(0.25, lanes.Work.ExpectedSeconds, tolerance: 0.01);
    }

    [Fact]
    public async Task A_job_that_was_sent_ahead_stands_by_until_a_long_one_leaves()
    {
        TestQueue queue = Create(threads: 1);
        ChainState[] ahead = [.. Enumerable.Range(101, 3).Select(id => new ChainState(NewJob(id, Endless)) { IsStandby = true })];
        queue.Add([.. Enumerable.Range(1, Kernel.Baseline.Lanes).Select(id => NewJob(id, Endless)), .. ahead, NewJob(99, 20)]);
        RunTurns(queue, 3 * SliceTurns);
        Assert.DoesNotContain(queue.TakeProgress(), job => Number(job) > 100);

        queue.Drop([ahead[0].Id, RandomCommands.Number(1)]);
        RunTurns(queue, 3 * SliceTurns);

        Assert.Equal([102], queue.TakeProgress().Select(Number).Where(id => id > 100));
        Assert.Equal([101, 1], (await TakeFinishedAsync(queue)).Progress.Select(Number));
    }

    [Fact]
    public void At_a_slow_pace_jobs_take_turns_to_report_unless_they_have_a_proof()
    {
        TestQueue queue = Create(threads: 3);
        queue.Add([NewJob(1, Endless), NewJob(2, Endless), new ChainState(NewJob(3, Endless)) { HasProof = true }]);
        var heartbeats = new List<string>();
        for (int i = 0; i < 4; i++)
        {
            RunTurns(queue, 2);
            heartbeats.Add(string.Join(' ', queue.TakeProgress(heartbeatsPerReport: 3).Select(Number)));
        }

        Assert.Equal(["1 3", "2 3", "3", "1 3"], heartbeats);
    }

    private static int Number(ChainState job) => (int)JobId.From(job.Id).Value;

    private static ChainState NewJob(int id, ulong iterations) => new()
    {
        Id = RandomCommands.Number(id),
        Digest = Chain(id, 1).ToBytes(),
        Done = 1,
        Iterations = iterations,
    };

    private static Digest512 Chain(int id, ulong iterations)
    {
        byte[] digest = BitConverter.GetBytes(id);
        for (; iterations > 0; iterations--)
        {
            digest = SHA512.HashData(digest);
        }

        return Digest512.From(digest);
    }

    /// <summary>Returns an empty message instead of waiting if nothing has finished.</summary>
    private static async Task<FromRunner> TakeFinishedAsync(TestQueue queue)
    {
        using var cancel = new CancellationTokenSource();
        Task<FromRunner> taking = queue.TakeFinishedAsync(cancel.Token);
        if (!taking.IsCompleted)
        {
            await cancel.CancelAsync();
        }

        await Task.WhenAny(taking);
        return taking.IsCompletedSuccessfully ? await taking : new FromRunner();
    }

    private TestQueue Create(int threads)
    {
        _threads = [.. Enumerable.Range(0, threads).Select(_ =>
        {
            ChainLanes kernel = Kernel.CreateLanes(HashFunction.Baseline);
            return (kernel, new Lanes(kernel));
        })];
        return new TestQueue(threads);
    }

    private void RunTurns(TestQueue queue, int turns)
    {
        for (; turns > 0; turns--)
        {
            Turn(queue);
        }
    }

    /// <summary>Runs exchanges until every thread has seen all changes, then simulates one millisecond of hashing.</summary>
    private void Turn(TestQueue queue)
    {
        for (int turn = 0; turn < 4 * _threads.Length; turn++)
        {
            queue.Exchange(turn % _threads.Length, _threads[turn % _threads.Length].Lanes);
        }

        // A dropped chain blocks others until it leaves its lane.
        Assert.True(
            !queue.HasWaiting || Array.TrueForAll(_threads, thread => thread.Lanes.Free == 0)
                || Array.Exists(_threads, thread => thread.Lanes.Chains.ToArray().Any(chain => chain.IsDropped)),
            "a lane is idle while jobs wait");
        foreach ((ChainLanes kernel, Lanes lanes) in _threads.Where(thread => thread.Lanes.Active > 0))
        {
            ulong steps = lanes.NextSteps(QuantumSteps);
            kernel.Advance(lanes.Active, steps);
            lanes.OnAdvanced(steps, TimeSpan.FromMilliseconds(1));
        }
    }

    private sealed class TestQueue(int threads) : LocalQueue(threads, lanesOf: _ => threads * Kernel.Baseline.Lanes)
    {
        public new bool HasWaiting => base.HasWaiting;
    }
}
