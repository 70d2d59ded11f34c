using JobNode.Protocol;
using JobNode.Runner;
using JobNode.Tests.Jobs;

namespace JobNode.Tests.Runner;

public sealed class RunnerSessionTests
{
    [Fact]
    public void A_large_message_is_split_into_small_chunks_without_losing_a_job()
    {
        ChainState[] jobs = [.. Enumerable.Range(1, 100_000).Select(id => new ChainState
        {
            Id = RandomCommands.Number(id),
            Digest = RandomCommands.Digest(id),
            Done = ulong.MaxValue,
            Iterations = ulong.MaxValue,
        })];
        var message = new FromRunner
        {
            Node = new Member { Id = "a" },
            Assigned = { jobs[..30_000] },
            Progress = { jobs[30_000..50_000] },
            Finished = { jobs[50_000..] },
        };
        FromRunner[] chunks = [.. RunnerSession.Split(message)];
        Assert.All(chunks, chunk => Assert.InRange(chunk.CalculateSize(), 1, 1 << 20));
        Assert.All(chunks, chunk => Assert.Equal("a", chunk.Node.Id));
        Assert.All(chunks[..^1], chunk => Assert.True(chunk.Continues));
        Assert.False(chunks[^1].Continues);
        Assert.Equal(message.Assigned, chunks.SelectMany(chunk => chunk.Assigned));
        Assert.Equal(message.Progress, chunks.SelectMany(chunk => chunk.Progress));
        Assert.Equal(message.Finished, chunks.SelectMany(chunk => chunk.Finished));
    }
}
