using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Runner;

public sealed class RecheckTests
{
    private const ulong Endless = 1UL << 50;

    private static readonly int TurnsPerSecond = (int)(TimeSpan.FromSeconds(1) / SteppedRunner.CallTime);

    [Fact]
    public void A_lone_chain_keeps_its_thread_and_another_checks_it_in_full_lanes()
    {
        var runner = new SteppedRunner(threads: 2);
        List<(int Thread, bool IsChecking, int Active)> calls = [];
        runner.OnCall = (thread, lanes, _) => calls.Add((thread, lanes.IsChecking, lanes.Active));
        runner.Queue.Add([Job(1)]);
        runner.Run(401);

        Assert.Equal([new((0, false, 1), 401), new((1, true, 4), 100)], calls.CountBy(call => call).ToArray());
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Every_reported_iteration_was_computed_twice_and_on_two_threads_if_there_are_two(int threads)
    {
        var runner = new SteppedRunner(threads);
        Dictionary<(JobId, ulong), List<int>> computedBy = [];
        runner.OnCall = (thread, lanes, steps) =>
        {
            foreach (Chain chain in lanes.Chains)
            {
                for (ulong done = chain.Done; done < chain.Done + steps; done++)
                {
                    computedBy[(chain.Id, done)] = [.. computedBy.GetValueOrDefault((chain.Id, done), []), thread];
                }
            }
        };
        runner.Queue.Add(Enumerable.Range(1, 9).Select(id => Job(id, 40 * (ulong)id, (HashKind)(id % 2))));
        runner.Run(3_000);

        Assert.Equal(9, runner.Queue.TakeFinished().Finished.Count(result => result.IsRechecked));
        Assert.All(computedBy.Values, by => Assert.Equal((2, Math.Min(2, threads)), (by.Count, by.Distinct().Count())));
    }

    [Fact]
    public void A_chain_waits_once_a_second_of_its_work_is_unconfirmed()
    {
        var runner = new SteppedRunner(threads: 2);
        int calls = 0;
        runner.OnCall = (_, lanes, _) => calls += lanes.IsChecking ? 0 : 1;
        runner.Queue.Add([Job(1)]);
        for (int turn = 0; turn < 3 * TurnsPerSecond; turn++)
        {
            runner.Step(thread: 0);
        }

        Assert.InRange(calls, TurnsPerSecond, TurnsPerSecond + 2);
        Assert.Empty(runner.Queue.TakeProgress());

        runner.Run(TurnsPerSecond);
        Assert.True(Assert.Single(runner.Queue.TakeProgress()).Done > 1.5 * TurnsPerSecond * SteppedRunner.StepsPerCall);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void A_revoked_chain_loses_nothing(int threads)
    {
        var runner = new SteppedRunner(threads);
        ulong computed = 0;
        runner.OnCall = (_, lanes, steps) => computed += lanes.IsChecking ? 0 : steps;
        runner.Queue.Add([Job(1)]);
        runner.Run(31);
        runner.Queue.Drop([RandomCommands.Number(1)]);
        runner.Run(40);

        Assert.Equal(1 + computed, Assert.Single(runner.Queue.TakeFinished().Progress).Done);
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(2, false)]
    [InlineData(1, true)]
    [InlineData(2, true)]
    public void Rechecked_and_other_chains_do_not_starve_each_other(int threads, bool areOthersSha256)
    {
        HashKind others = areOthersSha256 ? HashKind.Sha256 : HashKind.Sha512;
        var runner = new SteppedRunner(threads);
        runner.Queue.Add(Enumerable.Range(1, 4).Select(id => Job(id)));
        runner.Run(1);
        runner.Queue.Add(Enumerable.Range(5, 4).Select(id => Job(id, hash: others, isRechecked: false)));
        runner.Run(10 * TurnsPerSecond);

        double perLane = 10.0 * TurnsPerSecond * SteppedRunner.StepsPerCall * threads;
        IReadOnlyList<ChainState> progress = runner.Queue.TakeProgress();
        Assert.Equal(8, progress.Count);
        Assert.All(progress, chain => Assert.InRange(chain.Done / perLane, 0.1, 0.4));
    }

    [Fact]
    public void An_urgent_chain_never_waits_for_its_checks_on_a_busy_node()
    {
        var runner = new SteppedRunner(threads: 2);
        runner.Queue.SetUrgent([RandomCommands.Number(1)]);
        runner.Queue.Add(Enumerable.Range(1, 8).Select(id => Job(id)));
        runner.Run(10 * TurnsPerSecond);

        double perLane = 10.0 * TurnsPerSecond * SteppedRunner.StepsPerCall;
        IReadOnlyList<ChainState> progress = runner.Queue.TakeProgress();
        Assert.Equal(8, progress.Count);
        Assert.InRange(progress[0].Done / perLane, 0.95, 1);
    }

    /// <summary>The kernel of SHA-256 has one lane here, so the checks of one chain would fill a thread.</summary>
    [Theory]
    [InlineData(Endless, 1)]
    [InlineData(5, 3_000)]
    public void The_checks_of_an_urgent_chain_leave_other_jobs_a_third_of_the_thread(ulong iterations, int jobs)
    {
        var runner = new SteppedRunner(threads: 2);
        int calls = 0;
        runner.OnCall = (_, lanes, _) => calls += lanes.IsChecking || lanes.Chains[0].IsUrgent ? 0 : 1;
        runner.Queue.SetUrgent([RandomCommands.Number(1)]);
        runner.Queue.Add([Job(1, hash: HashKind.Sha256)]);
        runner.Run(10);
        runner.Queue.Add(Enumerable.Range(2, jobs).Select(id => Job(id, iterations, HashKind.Sha256, isRechecked: false)));
        runner.Run(3_000);

        Assert.InRange(calls, 1_000, 2_000);
        Assert.InRange(runner.Queue.TakeProgress()[0].Done / (3_000.0 * SteppedRunner.StepsPerCall), 0.6, 0.8);
    }

    private static ChainState Job(int id, ulong iterations = Endless, HashKind hash = HashKind.Sha512, bool isRechecked = true)
    {
        Digest512 digest = default;
        digest.Bytes[0] = (byte)id;
        return new()
        {
            Id = RandomCommands.Number(id),
            Digest = digest.ToBytes(),
            Done = 1,
            Iterations = iterations,
            Hash = hash,
            IsRechecked = isRechecked,
        };
    }
}
