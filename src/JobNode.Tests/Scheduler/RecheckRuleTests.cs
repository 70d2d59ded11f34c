using JobNode.Api.Status;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;
using JobNode.Settings;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Scheduler;

/// <summary>What the leader does about jobs that are computed twice.</summary>
public sealed class RecheckRuleTests
{
    private const ulong Threshold = RecheckThreshold.Default;

    private static readonly RecheckRule Rule = new(Threshold);

    private readonly JobStateMachine _machine = new();
    private readonly Dispatcher _dispatcher;
    private int _jobs;

    public RecheckRuleTests()
    {
        _dispatcher = new(() => 0, new Random(1))
        {
            Jobs = new() { ReadChainLength = job => Continuation.ChainLengthOf(_machine.Tables, job) },
        };
        _dispatcher.SetRecheck(Rule);
    }

    [Theory]
    [InlineData(Threshold - 1, false, "", false)]
    [InlineData(Threshold, false, "", true)]
    [InlineData((4 * Threshold) - 1, true, "", false)]
    [InlineData(4 * Threshold, true, "", true)]
    [InlineData(1_000, false, "extend-from-999999998999", false)]
    [InlineData(1_000, false, "extend-from-999999999000", true)]
    [InlineData(1_000, false, "extend-from-18446744073709551615", true)]
    public void A_job_is_rechecked_if_its_whole_chain_reaches_the_threshold(
        ulong iterations, bool isSha256, string name, bool isRechecked)
    {
        RunnerState runner = Join(threads: 1);
        Enqueue(1, iterations, hash: isSha256 ? HashKind.Sha256 : HashKind.Sha512, name: name);
        Assert.Equal(isRechecked, Assert.Single(Tick(runner).Assigned).IsRechecked);
    }

    [Fact]
    public void Never_covers_no_chain() => Assert.False(RecheckRule.Never.Covers(UInt128.MaxValue, HashFunction.Sha512));

    [Fact]
    public void A_new_threshold_reaches_a_running_job()
    {
        RunnerState runner = Join(threads: 1);
        Enqueue(1, Threshold - 1);
        ChainState first = Assert.Single(Tick(runner).Assigned);

        _dispatcher.SetRecheck(new RecheckRule(Threshold / 2));
        Assert.Single(Tick(runner).Dropped);
        _dispatcher.Advance(runner, [new(first) { Done = 7 }], isFinal: true);

        Assert.True(Assert.Single(Tick(runner).Assigned) is { IsRechecked: true, Done: 7 });
    }

    [Theory]
    [InlineData(false, 1)]
    [InlineData(true, 0)]
    public void A_job_that_an_earlier_leader_has_assigned_unchecked_is_assigned_anew(bool wasRechecked, int dropped)
    {
        Enqueue(1, Threshold);
        var held = new ChainState { Id = RandomCommands.Number(1), Digest = RandomCommands.Digest(2), Done = 7 };
        RunnerState runner = Join(threads: 1, new ChainState(held) { IsRechecked = wasRechecked });
        Assert.Equal(dropped, Tick(runner).Dropped.Count);
    }

    [Fact]
    public void A_client_with_rechecked_jobs_gets_half_as_many_lanes()
    {
        RunnerState runner = Join(threads: 3);
        Enqueue(30, Threshold, client: 1);
        Enqueue(30, Threshold - 1, client: 2);
        Tick(runner);
        Assert.Equal((8, 16), (runner.Jobs.Count(job => job.IsRechecked), runner.Jobs.Count(job => !job.IsRechecked)));
    }

    /// <summary>A thread does 2 million iterations a second for one chain, and 8 million for eight.</summary>
    [Theory]
    [InlineData(2, 1, 1 / 2e6)]
    [InlineData(1, 1, (1 / 2e6) + (1 / 8e6))]
    [InlineData(2, 16, 2 / 1e6)]
    [InlineData(2, 48, 6 / 1e6)]
    public void Estimates_count_the_second_computation_unless_an_idle_thread_does_it(
        uint threads, int jobs, double secondsPerIteration)
    {
        RunnerState runner = Join(threads);
        Enqueue(jobs, Threshold);
        double expected = Threshold * secondsPerIteration;

        Assert.Equal(1, Estimate().OfQueue(TimeSpan.Zero).End / expected, tolerance: 0.01);
        var form = WorkEstimate.Of(new() { Members = { runner.Member } }, HashFunction.Sha512, (ulong)jobs, Threshold, Rule);
        Assert.Equal(1, form.Seconds!.Value / expected, tolerance: 0.01);
    }

    [Fact]
    public void The_autoscaler_asks_for_two_lanes_per_rechecked_job()
    {
        Join(threads: 2);
        Enqueue(100, Threshold);
        Assert.Equal(200 * 1e6 * 3_600, Estimate().WorkWithin(TimeSpan.FromHours(1)), tolerance: 1e6);
    }

    private EtaSnapshot Estimate()
    {
        var state = DispatcherSnapshot.Of(_dispatcher);
        var backlog = new Backlog(state.LongJobs) { Recheck = state.Recheck };
        Assert.False(backlog.Read(_machine.Tables));
        return EtaSnapshot.Create(state, backlog, TimeSpan.Zero, last: null);
    }

    private RunnerState Join(uint threads, params ChainState[] held)
    {
        var runner = new RunnerState(new Member
        {
            Id = "a",
            Threads = threads,
            Lanes = 8 * threads,
            FullRate = 8e6 * threads,
            ChainRate = 2e6,
            Speeds = { [HashFunction.Sha256.Index] = new Speed { Lanes = 1, FullRate = 1, ChainRate = 1 } },
        });
        _dispatcher.Join(runner, held, id => _machine.Tables.Jobs.Find(id));
        return runner;
    }

    private void Enqueue(int count, ulong iterations, uint client = 0, HashKind hash = HashKind.Sha512, string name = "")
    {
        for (; count > 0; count--)
        {
            var job = new Job
            {
                Id = RandomCommands.Number(++_jobs),
                Digest = RandomCommands.Digest(0),
                Iterations = iterations,
                Client = client,
                Hash = hash,
                Name = name,
                HasProof = true,
            };
            _machine.Apply(new Command { EnqueueWithHash = job }, 1);
        }
    }

    private FromLeader Tick(RunnerState runner)
    {
        while (!_dispatcher.Jobs.Refill(_machine.Tables))
        {
        }

        _dispatcher.Decide(rebalance: true);
        return runner.Outbox.Take() ?? new FromLeader();
    }
}
