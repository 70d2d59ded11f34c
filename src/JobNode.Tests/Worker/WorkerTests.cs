using JobNode.Protocol;
using JobNode.Tests.Jobs;
using JobNode.Worker;

namespace JobNode.Tests.Worker;

public sealed class WorkerTests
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
            Me = new Member { Id = "a" },
            Held = { jobs[..30_000] },
            Progress = { jobs[30_000..50_000] },
            Finished = { jobs[50_000..] },
        };
        FromWorker[] pieces = [.. WorkerService.Split(message)];
        Assert.All(pieces, piece => Assert.InRange(piece.CalculateSize(), 1, 1 << 20));
        Assert.All(pieces, piece => Assert.Equal("a", piece.Me.Id));
        Assert.All(pieces[..^1], piece => Assert.True(piece.Continues));
        Assert.False(pieces[^1].Continues);
        Assert.Equal(message.Held, pieces.SelectMany(piece => piece.Held));
        Assert.Equal(message.Progress, pieces.SelectMany(piece => piece.Progress));
        Assert.Equal(message.Finished, pieces.SelectMany(piece => piece.Finished));
    }
}
