using JobNode.Jobs;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs;

public sealed class JobTallyTests
{
    private readonly JobStateMachine _machine = new();

    [Fact]
    public void Each_job_and_delivery_counts_once_and_a_repeated_command_not_at_all()
    {
        Assert.Equal("1 0 0 [0]", ApplyTwice(Enqueue(1, iterations: 1), timeMs: 100));
        Assert.Equal("1 0 0 []", ApplyTwice(Enqueue(2, iterations: 9), timeMs: 100));
        Assert.Equal("1 0 0 []", ApplyTwice(Enqueue(3, iterations: 9), timeMs: 100));
        Assert.Equal("0 0 0 [250]", ApplyTwice(new() { Complete = new() { Id = Number(2), Digest = Digest(0) } }, timeMs: 350));
        Assert.Equal("0 1 0 []", ApplyTwice(new() { Cancel = Number(3) }, timeMs: 400));
        Assert.Equal("0 0 2 []", ApplyTwice(Lease(key: 1), timeMs: 400));
        Assert.Equal("0 0 2 []", ApplyTwice(Lease(key: 2), timeMs: 500));
        var acknowledgement = new Acknowledgement { Key = Number(3), Jobs = { Number(1) } };
        Assert.Equal("0 0 0 []", ApplyTwice(new() { Acknowledgement = acknowledgement }, timeMs: 500));
        Assert.Equal("0 0 1 []", ApplyTwice(new() { Pull = new Pull { Key = Number(4), Top = 9 } }, timeMs: 600));
    }

    [Fact]
    public void An_acknowledgement_delivers_only_the_results_that_were_never_leased()
    {
        ApplyTwice(Enqueue(1, iterations: 1), timeMs: 100);
        ApplyTwice(Lease(key: 1), timeMs: 100);
        ApplyTwice(Enqueue(2, iterations: 1), timeMs: 100);
        ApplyTwice(Enqueue(3, iterations: 1), timeMs: 100);
        var acknowledgement = new Acknowledgement { Key = Number(2), Jobs = { Number(1), Number(2), Number(3), Number(4) } };

        Assert.Equal("0 0 2 []", ApplyTwice(new() { Acknowledgement = acknowledgement }, timeMs: 900));
    }

    private static Command Enqueue(int id, ulong iterations) =>
        new() { Enqueue = new Job { Id = Number(id), Digest = Digest(id), Iterations = iterations } };

    private static Command Lease(int key) =>
        new() { Lease = new Lease { Pull = new Pull { Key = Number(key), Top = 9 }, DurationMs = 50 } };

    /// <returns>The enqueued, cancelled and delivered jobs of the first application, and the durations.</returns>
    private string ApplyTwice(Command command, long timeMs)
    {
        _machine.Apply(command, timeMs);
        string first = Describe(_machine.Tally);
        _machine.Apply(command, timeMs);
        Assert.Equal("0 0 0 []", Describe(_machine.Tally));
        return first;

        static string Describe(JobTally tally) =>
            $"{tally.Enqueued} {tally.Cancelled} {tally.Delivered} [{string.Join(' ', tally.CompletedAfterMs)}]";
    }
}
