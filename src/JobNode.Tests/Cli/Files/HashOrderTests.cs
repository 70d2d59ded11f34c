using System.Threading.Channels;
using JobNode.Cli.Files;
using JobNode.Hashing.Messages;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cli.Files;

public sealed class HashOrderTests
{
    /// <summary>The clock stands still, so only the number of files can end a chunk.</summary>
    [Theory]
    [InlineData(6_000, 1_024)]
    [InlineData(600, 400)]
    [InlineData(150, 128)]
    public async Task A_chunk_waits_for_enough_files_and_for_fewer_near_the_end(int count, int enough)
    {
        var hashed = Channel.CreateUnbounded<HashedFile>();
        await using IAsyncEnumerator<List<HashedFile>> chunks =
            HashOrder.ReadChunksAsync(hashed.Reader, count, new FakeTimeProvider(), CancellationToken.None).GetAsyncEnumerator();
        foreach (int index in Enumerable.Range(0, enough - 1).Reverse())
        {
            hashed.Writer.TryWrite(default(HashedFile) with { Index = index });
        }

        Task<bool> next = chunks.MoveNextAsync().AsTask();
        Assert.False(next.IsCompleted);
        hashed.Writer.TryWrite(default(HashedFile) with { Index = enough - 1 });

        Assert.True(await next);
        Assert.Equal(Enumerable.Range(0, enough), chunks.Current.Select(file => file.Index));
    }
}
