using DotNext.IO;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Raft;

/// <summary>Installing a snapshot holds only one state in memory, and loses nothing if it fails.</summary>
public sealed class SnapshotInstallTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    private string DataPath => Path.Combine(_root, "node");

    [Theory]
    [InlineData(3)]
    [InlineData(int.MaxValue)]
    public async Task The_old_state_is_dropped_first_and_rebuilt_if_the_snapshot_is_corrupt(int entriesPerSnapshot)
    {
        await using LogUnderTest log = await OpenWithJobsAsync(entriesPerSnapshot);
        (long, UInt128) before = log.Jobs.Fingerprint();
        JobTables old = log.Jobs.Read(tables => tables);

        await Assert.ThrowsAsync<InvalidDataException>(
            async () => await log.Raft.AppendAsync(new Transfer(BytesOf(log)[..^1]), 9));

        Assert.NotSame(old, log.Jobs.Read(tables => tables));
        Assert.Equal(before, log.Jobs.Fingerprint());
        await AddJobAsync(log, 6);
        Assert.Equal(6, log.Jobs.Read(tables => tables.Jobs.Count));
    }

    [Fact]
    public async Task A_transfer_interrupted_by_a_reset_or_a_power_failure_changes_nothing()
    {
        await using LogUnderTest log = await OpenWithJobsAsync(int.MaxValue);
        (long, UInt128) before = log.Jobs.Fingerprint();
        JobTables old = log.Jobs.Read(tables => tables);
        byte[] bytes = BytesOf(log);

        await Assert.ThrowsAsync<IOException>(
            async () => await log.Raft.AppendAsync(new Transfer(bytes, isInterrupted: true), 9));

        Assert.Same(old, log.Jobs.Read(tables => tables));
        Assert.Null(log.Log.Failure);
        Assert.Empty(Directory.GetFiles(log.Folder.Snapshots));

        string copy = Path.Combine(_root, "copy");
        ClusterUnderTest.CopyDirectory(DataPath, copy);
        await File.WriteAllBytesAsync(Path.Combine(copy, "snapshots", "received"), bytes);
        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(copy);
        await reopened.CommitAsync(5);
        Assert.Equal(before, reopened.Jobs.Fingerprint());
        Assert.Empty(Directory.GetFiles(reopened.Folder.Snapshots));
    }

    public void Dispose() => _root.Dispose();

    private static byte[] BytesOf(LogUnderTest log)
    {
        using var stream = new MemoryStream();
        log.Jobs.Freeze().State.Write(stream);
        return stream.ToArray();
    }

    private static async Task AddJobAsync(LogUnderTest log, int index)
    {
        var digest = ByteString.CopyFrom(new byte[64]);
        var job = new Job { Id = ((UInt128)index).ToBytes(), Digest = digest, Done = 1, Iterations = 9 };
        byte[] content = new Entry { TimeMs = index, Commands = { new Command { Enqueue = job } } }.ToByteArray();
        await log.Raft.AppendAsync(
            new LogEntryProducer<BinaryLogEntry>([new() { Content = content, Term = 1 }]), index, skipCommitted: true);
        await log.CommitAsync(index);
    }

    private async Task<LogUnderTest> OpenWithJobsAsync(int entriesPerSnapshot)
    {
        LogUnderTest log = await LogUnderTest.OpenAsync(DataPath, bytesPerFile: 200, entriesPerSnapshot);
        for (int index = 1; index <= 5; index++)
        {
            await AddJobAsync(log, index);
        }

        return log;
    }

    private sealed class Transfer(byte[] bytes, bool isInterrupted = false) : IRaftLogEntry
    {
        public long Term => 1;

        public bool IsSnapshot => true;

        public bool IsReusable => false;

        public long? Length => null;

        public async ValueTask WriteToAsync<TWriter>(TWriter writer, CancellationToken token)
            where TWriter : IAsyncBinaryWriter
        {
            await writer.Invoke(bytes, token);
            if (isInterrupted)
            {
                throw new IOException("the connection was reset");
            }
        }
    }
}
