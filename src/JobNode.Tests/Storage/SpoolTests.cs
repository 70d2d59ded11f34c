using System.IO.Pipelines;
using JobNode.Storage;

namespace JobNode.Tests.Storage;

public sealed class SpoolTests : IDisposable
{
    private readonly string _directory = Directory.CreateTempSubdirectory("jobnode").FullName;
    private readonly Pipe _pipe = new();

    [Fact]
    public async Task The_writer_finishes_before_the_reader_starts_and_the_reader_gets_every_byte()
    {
        byte[] data = new byte[1_000_000];
        new Random(1).NextBytes(data);
        var written = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task copying = CopyAsync(file =>
        {
            file.Write(data);
            written.SetResult();
        });

        await written.Task;
        byte[] received = new byte[data.Length];
        await _pipe.Reader.AsStream().ReadExactlyAsync(received);
        await copying;
        Assert.Equal(data, received);
        Assert.Empty(Directory.GetFiles(_directory));
    }

    [Fact]
    public void A_spool_counts_as_the_nodes_own_file()
    {
        string root = Path.Combine(_directory, "data");
        using (var data = new DataDirectory(root))
        {
            Directory.CreateDirectory(data.Snapshots);
            using FileStream spool = Spool.TryCreate(data.Snapshots)!;
            spool.Write(new byte[5_000]);
            spool.Flush(flushToDisk: true);
            Assert.Equal(5_000, DiskSpace.Measure(data.Root, minFreeBytes: 0).SnapshotBytes);
        }

        Directory.Delete(root, recursive: true);
    }

    [Fact]
    public Task A_failed_write_fails_the_copy() =>
        Assert.ThrowsAsync<IOException>(() => CopyAsync(_ => throw new IOException("The disk is full.")));

    public void Dispose() => Directory.Delete(_directory);

    private async Task CopyAsync(Action<Stream> write)
    {
        await using FileStream file = Spool.TryCreate(_directory)!;
        await Spool.CopyAsync(write, file, _pipe.Writer, TimeProvider.System, default);
    }
}
