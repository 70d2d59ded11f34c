using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Tests.Cluster;
using JobNode.Tests.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage.Legacy;

/// <summary>Tests that data directories of jobnode 0.2 still open.</summary>
public sealed class LegacyLogTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    private string DataPath => Path.Combine(_root, "node");

    [Fact]
    public async Task The_log_is_converted_with_its_vote_and_entries_that_are_not_committed()
    {
        await WriteLegacyLogAsync();
        Assert.Contains("is intact: 0 jobs", await OfflineData.CheckAsync(DataPath, default), StringComparison.Ordinal);
        Assert.True(Directory.Exists(Path.Combine(DataPath, "log")), "a check changes nothing");

        await AssertConvertedAsync();
        await AssertConvertedAsync();
        Assert.True(File.Exists(Path.Combine(DataPath, "log")), "the old build cannot start with converted data");
    }

    [Fact]
    public async Task An_interrupted_conversion_is_completed()
    {
        await WriteLegacyLogAsync();
        string old = Path.Combine(_root, "old");
        ClusterUnderTest.CopyDirectory(DataPath, old);
        await AssertConvertedAsync();
        string converted = Path.Combine(_root, "converted");
        Directory.Move(DataPath, converted);

        // Interrupted while copying the entries.
        ClusterUnderTest.CopyDirectory(old, DataPath);
        ClusterUnderTest.CopyDirectory(Path.Combine(converted, "journal"), Path.Combine(DataPath, "journal.new"));
        string copy = Directory.GetFiles(Path.Combine(DataPath, "journal.new")).Single();
        await File.WriteAllBytesAsync(copy, (await File.ReadAllBytesAsync(copy))[..200]);
        await AssertConvertedAsync();

        // Interrupted while deleting the legacy log.
        Directory.Delete(DataPath, recursive: true);
        ClusterUnderTest.CopyDirectory(old, DataPath);
        ClusterUnderTest.CopyDirectory(Path.Combine(converted, "journal"), Path.Combine(DataPath, "journal"));
        File.Delete(Path.Combine(DataPath, "log", "checkpoint"));
        await AssertConvertedAsync();

        // Interrupted before writing the marker file.
        File.Delete(Path.Combine(DataPath, "log"));
        await AssertConvertedAsync();
    }

    [Fact]
    public async Task Entries_that_were_being_replaced_during_a_power_failure_are_dropped()
    {
        await WriteLegacyLogAsync();
        string log = Path.Combine(DataPath, "log");
        string torn = Path.Combine(_root, "torn");
        ClusterUnderTest.CopyDirectory(log, torn);
        await using (var old = new WriteAheadLog(LegacyLog.OptionsFor(log), IStateMachine.CreateNoOp()))
        {
            await AppendAsync(old, 8, 9);
            await old.FlushAsync();
        }

        // The metadata of the new entry reached the disk, but its content did not.
        Directory.Delete(Path.Combine(torn, "metadata"), recursive: true);
        ClusterUnderTest.CopyDirectory(Path.Combine(log, "metadata"), Path.Combine(torn, "metadata"));
        Directory.Delete(log, recursive: true);
        ClusterUnderTest.CopyDirectory(torn, log);
        await Assert.ThrowsAsync<InvalidDataException>(() => OfflineData.CheckAsync(DataPath, default));

        await File.WriteAllTextAsync(Path.Combine(log, "overwriting-from"), "8");
        await using LogUnderTest afterwards = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal(7, afterwards.Log.LastIndex);
    }

    public void Dispose() => _root.Dispose();

    private static async Task AppendAsync(WriteAheadLog log, long startIndex, params long[] terms) =>
        await ((IPersistentState)log).AppendAsync(
            new LogEntryProducer<BinaryLogEntry>([.. terms.Select(term => LogUnderTest.EntryOf(term))]),
            startIndex,
            skipCommitted: true);

    private async Task WriteLegacyLogAsync()
    {
        using var data = new DataDirectory(DataPath);
        Directory.CreateDirectory(data.Snapshots);
        await using var old = new WriteAheadLog(LegacyLog.OptionsFor(data.LogMarker), IStateMachine.CreateNoOp());
        await old.InitializeAsync();
        var node = (IPersistentState)old;
        await node.UpdateTermAsync(4, resetLastVote: true);
        await node.UpdateVotedForAsync(LogUnderTest.Node(1));
        await AppendAsync(old, 1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3);
        await node.CommitAsync(3);
        await old.FlushAsync();
    }

    private async Task AssertConvertedAsync()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
        Assert.Equal([1, 1, 1, 2, 2, 2, 2, 3, 3, 3], await log.ReadTermsAsync());
        Assert.Equal(
            (4, true, false),
            (log.Raft.Term, log.Raft.IsVotedFor(LogUnderTest.Node(1)), log.Raft.IsVotedFor(LogUnderTest.Node(2))));
    }
}
