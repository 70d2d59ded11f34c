using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Scheduler.Eta;
using JobNode.Scheduler.Runners;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Scheduler;

public sealed class TimeSharingTests
{
    private readonly JobStateMachine _machine = new();

    /// <summary>On four threads, three chains of SHA-512 outrank four of SHA-256, which would take 30 seconds alone.</summary>
    [Theory]
    [InlineData(true, 40)]
    [InlineData(false, 120)]
    public void Urgent_chains_take_only_one_thread_from_the_estimates_of_another_function(bool areUrgent, double seconds)
    {
        JobGroup[] groups =
        [
            .. Enumerable.Range(1, 3).Select(id => Estimate(id, HashKind.Sha512, priority: 9, seconds: 1000)),
            .. Enumerable.Range(4, 4).Select(id => Estimate(id, HashKind.Sha256, priority: 0, seconds: 30)),
        ];
        var runner = new RunnerState(new Member { Id = "a", Threads = 4, Lanes = 32, FullRate = 40e6, ChainRate = 2e6 });
        NodeSpeed speed = runner.LanesOf(HashFunction.Sha512).Speed;
        var narrowing = new Narrowing(HashFunction.Sha512, speed, Jobs: 3, speed.UrgentRate, Seconds: 1000);

        TimeSharing.Apply(groups, threads: 4, areUrgent ? [narrowing] : []);

        Assert.Equal(seconds, groups[^1].End, tolerance: 0.1);
    }

    private JobGroup Estimate(int id, HashKind function, uint priority, double seconds)
    {
        var job = new Job
        {
            Id = RandomCommands.Number(id),
            Digest = RandomCommands.Digest(0),
            Iterations = 100_000_000,
            Priority = priority,
            Hash = function,
        };
        _machine.Apply(new Command { EnqueueWithHash = job }, 1);
        var group = new JobGroup(_machine.Tables.Jobs.Find(JobId.From(job.Id))!.Value, job.Iterations);
        group.Begin(0);
        group.Finish(seconds);
        return group;
    }
}
