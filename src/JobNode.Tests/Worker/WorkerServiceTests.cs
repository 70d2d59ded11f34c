using JobNode.Protocol;
using JobNode.Tests.Jobs;
using JobNode.Worker;

namespace JobNode.Tests.Worker;

public sealed class WorkerServiceTests
{
    [Fact]
    public void However_many_jobs_a_worker_has_each_message_is_small_and_none_is_missing()
    {
        Job[] jobs = [.. Enumerable.Range(1, 100_000).Select(id => new Job
        {
            Id = RandomCommands.Number(id),
            Digest = RandomCommands.Digest(id),
            Done = ulong.MaxValue,
            Iterations = ulong.MaxValue,
        })];
        var message = new FromWorker
        {
            Node = new Member { Id = "a" },
            Held = { jobs[..30_000] },
            Progress = { jobs[30_000..50_000] },
            Finished = { jobs[50_000..] },
        };
        FromWorker[] pieces = [.. WorkerService.Split(message)];
        Assert.All(pieces, segment => Assert.InRange(segment.CalculateSize(), 1, 1 << 20));
        Assert.All(pieces, segment => Assert.Equal("a", segment.Node.Id));
        Assert.All(pieces[..^1], segment => Assert.True(segment.Continues));
        Assert.False(pieces[^1].Continues);
        Assert.Equal(message.Held, pieces.SelectMany(segment => segment.Held));
        Assert.Equal(message.Progress, pieces.SelectMany(segment => segment.Progress));
        Assert.Equal(message.Finished, pieces.SelectMany(segment => segment.Finished));
    }
}
