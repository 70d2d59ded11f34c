using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Scheduler;

/// <summary>A node has two threads of eight lanes. Up to four chains in a thread run at 2 million, and more at 1.25.</summary>
public sealed class UrgencyTests
{
    private const ulong Long = 100_000_000;

    private readonly JobStateMachine _machine = new();
    private readonly Dispatcher _dispatcher = new(() => 0, new Random(1));
    private readonly RunnerState _runner = new(new Member
    {
        Id = "a",
        Threads = 2,
        Lanes = 16,
        NarrowLanes = 4,
        FullRate = 20e6,
        ChainRate = 2e6,
        LaneShares = { 0.2f, 0.4f, 0.6f, 0.8f, 0.625f, 0.75f, 0.875f, 1 },
    });

    public UrgencyTests() => _dispatcher.Join(_runner, [], FindPending);

    /// <summary>A job is its client and its priority. An "!" makes that global, and an "s" makes the job short.</summary>
    [Theory]
    [InlineData("a9 a0 a0", "1")]
    [InlineData("a0 a2 a1 a2 a1s", "2 4")]
    [InlineData("a1! b9 b0s", "1")]
    [InlineData("a5! b5! c4!", "1 2")]
    [InlineData("a9 a9 a9 a9 a0", "1 2 3 4")]
    [InlineData("a9 a9 a9 a9 a9 a0", "")]
    [InlineData("a0 a0", "")]
    [InlineData("a9 a9", "")]
    [InlineData("a9 a0 b0", "")]
    [InlineData("a9 a0 b9", "")]
    [InlineData("a9 a0 b0s", "")]
    [InlineData("a9s a0", "")]
    [InlineData("a5 a0 a5s", "")]
    [InlineData("a9 a0 a1!s", "")]
    public void Long_jobs_are_urgent_if_they_outrank_all_others_and_fit_into_the_narrow_thread(string jobs, string urgent)
    {
        foreach (string job in jobs.Split(' '))
        {
            Enqueue(job.EndsWith('s') ? 100 : Long, (uint)(job[1] - '0'), client: job[0], isGlobal: job.Contains('!'));
        }

        Assert.Equal(urgent, Tick() ?? "");
    }

    [Fact]
    public void The_runner_is_told_of_each_change_once_unless_it_cannot_narrow_a_thread()
    {
        Enqueue(Long);
        Enqueue(Long);
        Assert.Null(Tick());

        var change = new Change { Kind = ChangeKind.Priority, Jobs = { RandomCommands.Number(2) }, Priority = 3 };
        _machine.Apply(new Entry { Commands = { new Command { Change = change } } })
            .Events.ForEach(changed => _dispatcher.OnChanged(changed, FindPending));
        Assert.Equal(("2", null), (Tick(), Tick()));

        _runner.Member = new Member(_runner.Member) { NarrowLanes = 0 };
        Assert.Equal(("", null), (Tick(), Tick()));
    }

    [Theory]
    [InlineData(2.2e6, false)]
    [InlineData(4e6, true)]
    public void An_urgent_job_moves_only_to_a_lane_that_is_much_faster_than_its_narrow_thread(double rate, bool moves)
    {
        Enqueue(2 * Long, priority: 9);
        for (int job = 0; job < 15; job++)
        {
            Enqueue(Long);
        }

        Tick();
        var other = new Member { Id = "b", Threads = 1, Lanes = 1, FullRate = rate, ChainRate = rate };
        _dispatcher.Join(new RunnerState(other), [], FindPending);
        Tick();

        Assert.Equal(moves, Assert.Single(_runner.Revoked).Priority == 9);
    }

    /// <summary>Beside the urgent job, 15 others share 10 million iterations a second, and three narrow lanes.</summary>
    [Theory]
    [InlineData(1_000_000_000_000, 93.75, 187.5)]
    [InlineData(30_000_000, 82.2, 160)]
    public void Estimates_follow_the_narrow_thread_for_as_long_as_it_lasts(ulong iterations, double running, double waiting)
    {
        Enqueue(iterations, priority: 9);
        for (int job = 0; job < 30; job++)
        {
            Enqueue(Long);
        }

        Tick();
        _dispatcher.Advance(
            _runner, [.. _runner.Jobs.Select(job => new ChainState(job.ToMessage(job.Id)) { Done = 2 })], isFinal: false);
        var state = DispatcherSnapshot.Of(_dispatcher);
        var backlog = new Backlog(state.LongJobs);
        Assert.False(backlog.Read(_machine.Tables));
        var snapshot = EtaSnapshot.Create(state, backlog, TimeSpan.Zero, last: null);
        double EndOf(int job) => snapshot.OfJob(FindPending(new JobId((UInt128)job))!.Value, TimeSpan.Zero).End;

        Assert.Equal(iterations / 2e6, EndOf(1), tolerance: 0.1);
        Assert.InRange(EndOf(2) / running, 0.97, 1.03);
        Assert.InRange(EndOf(31) / waiting, 0.95, 1.05);
    }

    [Theory]
    [InlineData(1, 1, Long, 3e6)]
    [InlineData(1, 20, 100, 3e6)]
    [InlineData(1, 3, Long, 2e6)]
    [InlineData(1, 20, 50_000, 2e6)]
    [InlineData(2, 20, 100, 2e6)]
    public void An_urgent_job_is_estimated_as_a_lone_chain_unless_it_shares_its_thread(
        int urgent, int others, ulong iterations, double rate)
    {
        _runner.Member = new Member(_runner.Member) { ChainRate = 3e6, LaneShares = { [0] = 0.3f } };
        for (int job = 0; job < urgent + others; job++)
        {
            Enqueue(job < urgent ? Long : iterations, priority: job < urgent ? 9u : 0);
        }

        Tick();
        _dispatcher.Advance(
            _runner, [.. _runner.Urgent.Select(job => new ChainState(job.ToMessage(job.Id)) { Done = 2 })], isFinal: false);

        StartedJob first = DispatcherSnapshot.Of(_dispatcher).LongJobs[new JobId(UInt128.One)];
        Assert.Equal(Long / rate, first.UrgentSeconds!.Value, tolerance: 0.1);
    }

    private void Enqueue(ulong iterations, uint priority = 0, uint client = 0, bool isGlobal = false)
    {
        var job = new Job
        {
            Id = RandomCommands.Number(_machine.Tables.Jobs.Count + 1),
            Digest = RandomCommands.Digest(0),
            Iterations = iterations,
            Priority = priority,
            Client = client % 8,
            IsGlobalPriority = isGlobal,
        };
        _machine.Apply(new Command { Enqueue = job }, 1);
    }

    /// <returns>The urgent jobs that the runner is sent, or null if it is sent no change.</returns>
    private string? Tick()
    {
        Assert.True(_dispatcher.Jobs.Refill(_machine.Tables));
        _dispatcher.Decide(rebalance: true);
        return _runner.Outbox.Take()?.Urgent is { } urgent
            ? string.Join(' ', urgent.Jobs.Select(id => JobId.From(id).Value).Order())
            : null;
    }

    private JobRecord? FindPending(JobId id) => _machine.Tables.Jobs.Find(id);
}
