using JobNode.Storage;

namespace JobNode.Tests.Storage;

public sealed class BackgroundWriterTests
{
    [Fact]
    public async Task A_hung_write_blocks_neither_its_caller_nor_the_pool_and_later_writes_are_coalesced()
    {
        var writer = new BackgroundWriter();
        var isOnPool = new TaskCompletionSource<bool>(TaskCreationOptions.RunContinuationsAsynchronously);
        using var disk = new ManualResetEventSlim();
        var written = new List<int>();
        writer.Post(this, () =>
        {
            isOnPool.SetResult(Thread.CurrentThread.IsThreadPoolThread);
            disk.Wait();
        });
        Assert.False(await isOnPool.Task);

        writer.Post(this, () => written.Add(1));
        writer.Post(this, () => written.Add(2));
        disk.Set();
        await writer.DisposeAsync();
        Assert.Equal([2], written);
    }
}
