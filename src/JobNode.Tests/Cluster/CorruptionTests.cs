using System.Text;
using DotNext.IO.Log;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Raft;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cluster;

/// <summary>A node detects corrupt and missing data on its disk.</summary>
public sealed class CorruptionTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    /// <summary>Avoids waiting for real syncs.</summary>
    private readonly SimulatedDisk _disk;

    public CorruptionTests() => _disk = new SimulatedDisk(_root);

    private string DataPath => Path.Combine(_root, "node");

    [Fact]
    public async Task Any_bit_flip_in_a_closed_journal_is_detected()
    {
        await WriteAsync();
        string file = Directory.GetFiles(Path.Combine(DataPath, "journal")).Single();
        byte[] intact = await File.ReadAllBytesAsync(file);
        int end = JournalBytes.FindLastWrite(intact);
        var random = new Random(1);
        for (int i = 0; i < 50; i++)
        {
            byte[] corrupt = [.. intact];
            corrupt[random.Next(end)] ^= (byte)(1 << random.Next(8));
            await File.WriteAllBytesAsync(file, corrupt);
            await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(DataPath));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_bit_flip_in_the_last_acknowledged_entry_is_detected_after_a_crash(bool isNextWaiting)
    {
        // With a frozen clock no write counts as slow, so no later block confirms this one.
        using var journal = new Journal(DataPath, _ => { }, time: new FakeTimeProvider());
        var entry = new JournalEntry(1, 1, isConfiguration: false, new byte[100]);
        journal.Add(entry);
        _disk.Hang();
        Task acknowledged = Task.Run(() => journal.Sync(entry.Offset));
        await Wait.UntilAsync(() => _disk.HungSyncs == 1, "the entry is being synced");
        if (isNextWaiting)
        {
            journal.Add(new JournalEntry(2, 1, isConfiguration: false, new byte[100]));
        }

        _disk.Release();
        await acknowledged;
        string copy = Path.Combine(_root, "copy");
        ClusterUnderTest.CopyDirectory(DataPath, copy);
        string file = Directory.GetFiles(copy).Single();
        byte[] corrupt = await File.ReadAllBytesAsync(file);
        corrupt[JournalBytes.FindLastWrite(corrupt) - 5] ^= 1;
        await File.WriteAllBytesAsync(file, corrupt);

        Assert.Throws<IntegrityException>(() => Journal.Read(copy, _ => { }, mayBeNew: false));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_missing_journal_counts_as_corruption_and_not_as_a_new_node(bool isEmpty)
    {
        await WriteAsync();
        Directory.Delete(Path.Combine(DataPath, "journal"), recursive: true);
        if (isEmpty)
        {
            Directory.CreateDirectory(Path.Combine(DataPath, "journal"));
        }

        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(DataPath));
        await Assert.ThrowsAsync<InvalidDataException>(() => OfflineData.CheckAsync(DataPath, default));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(-1)]
    public async Task A_missing_journal_segment_is_detected_even_if_it_was_the_newest(int missing)
    {
        await WriteAsync(bytesPerFile: 1_000);
        string[] files = [.. Directory.GetFiles(Path.Combine(DataPath, "journal")).Order()];
        Assert.InRange(files.Length, 3, 100);
        File.Delete(files[missing < 0 ? ^1 : missing]);

        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(DataPath));
    }

    [Fact]
    public async Task A_missing_snapshot_is_detected_although_the_journal_is_empty()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath))
        {
            SnapshotFile snapshot = SnapshotFile.Write(_root, 7, 1, log.Jobs.Freeze().State.Write);
            await log.Raft.AppendAsync(snapshot, 7);
        }

        Directory.Delete(Path.Combine(DataPath, "snapshots"), recursive: true);
        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(DataPath));
    }

    [Fact]
    public async Task A_snapshot_that_has_changed_on_the_disk_is_not_sent_and_soon_replaced()
    {
        // More entries than the test appends while it waits.
        const int Entries = 3_000;
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath, entriesPerSnapshot: Entries);
        await log.AppendAsync(1, [.. Enumerable.Repeat(1L, Entries)]);
        await log.CommitAsync(Entries);
        await Wait.UntilAsync(() => log.Jobs.Snapshot is not null, "there is a snapshot");
        SnapshotFile first = log.Jobs.Snapshot!;
        await using (FileStream file = first.File.Open(FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite))
        {
            int value = file.ReadByte();
            file.Position = 0;
            file.WriteByte((byte)(value ^ 1));
        }

        await Assert.ThrowsAsync<IntegrityException>(
            async () => await first.WriteToAsync(DotNext.IO.IAsyncBinaryWriter.Create(Stream.Null, new byte[100]), default));

        // No new snapshot starts until the previous one's thread has exited, so keep appending.
        await Wait.UntilAsync(
            async () =>
            {
                await log.AppendAsync(log.Log.LastIndex + 1, 1);
                await log.CommitAsync(log.Log.LastIndex);
                return log.Jobs.Snapshot != first;
            },
            () => "there is a new snapshot");
    }

    [Fact]
    public async Task An_entry_that_has_changed_on_the_disk_is_not_sent_to_other_nodes()
    {
        var tail = new LogTail(maxCachedBytes: 0);
        using var journal = new Journal(Path.Combine(_root, "other"), _ => { });
        var entry = new JournalEntry(1, 1, isConfiguration: false, [7, 7, 7]);
        journal.Add(entry);
        await journal.SyncAsync(entry.Offset);
        tail.Add(entry);
        Assert.Equal([7, 7, 7], entry.Load().Content.ToArray());
        string file = Directory.GetFiles(Path.Combine(_root, "other")).Single();
        byte[] bytes = await File.ReadAllBytesAsync(file);
        await using (FileStream stream = new(file, FileMode.Open, FileAccess.Write, FileShare.ReadWrite))
        {
            stream.Position = bytes.AsSpan().IndexOf((ReadOnlySpan<byte>)[7, 7, 7]);
            stream.WriteByte(6);
        }

        Assert.Throws<IntegrityException>(() => entry.Load());
    }

    [Fact]
    public async Task The_intact_part_of_corrupt_data_can_be_recovered()
    {
        await WriteAsync(bytesPerFile: 1_000);
        string middle = Directory.GetFiles(Path.Combine(DataPath, "journal")).Order().ElementAt(2);
        byte[] bytes = await File.ReadAllBytesAsync(middle);
        bytes[40] ^= 1;
        await File.WriteAllBytesAsync(middle, bytes);

        string output = await OfflineData.RecoverAsync(DataPath, apply: true, default);
        Assert.Contains("which may not be all", output, StringComparison.Ordinal);
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath);
    }

    [Fact]
    public void A_bit_flip_in_the_list_of_voters_is_detected_and_does_not_rename_this_node()
    {
        using var directory = new DataDirectory(DataPath);
        var written = new VoterConfiguration(7, [VoterName.Of(directory.NodeId), VoterName.Of("0123456789abcdef")]);
        File.WriteAllBytes(directory.SavedVoters, written.Bytes.Span);
        directory.ReadVoters();
        directory.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        directory.WriteVoters(written);
        directory.ReadVoters();
        byte[] list = File.ReadAllBytes(directory.SavedVoters);
        for (int bit = 0; bit < 8 * written.Bytes.Length; bit++)
        {
            list[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(directory.SavedVoters, list);
            directory.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
            Assert.Equal(VoterName.Of(directory.NodeId), directory.VoterName);
            Assert.Throws<IntegrityException>(directory.ReadVoters);
            list[bit / 8] ^= (byte)(1 << (bit % 8));
        }
    }

    [Fact]
    public void A_bit_flip_in_the_known_addresses_never_yields_a_malformed_address()
    {
        using var directory = new DataDirectory(DataPath);
        directory.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        const string Known = "node-0123456789abcdef 3 10.0.0.2:5001";
        for (int bit = 0; bit < 8 * Known.Length; bit++)
        {
            byte[] bytes = Encoding.ASCII.GetBytes(Known);
            bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(Path.Combine(DataPath, "known-voters"), bytes);
            var addresses = new AddressBook(directory, new OwnAddresses("10.0.0.1:5001", "", "", []));
            Assert.All(
                addresses.VoterAddresses,
                address => Assert.True(Uri.TryCreate($"http://{address}/", UriKind.Absolute, out _), address));
        }
    }

    [Fact]
    public void Archiving_a_log_can_be_retried_after_a_full_disk_without_losing_it()
    {
        using var directory = new DataDirectory(DataPath);
        directory.WriteLogMarker();
        string oldId = directory.NodeId;
        string blocker = Path.Combine(DataPath, "node-id.new");
        Directory.CreateDirectory(blocker);
        Assert.ThrowsAny<Exception>(() => directory.Archive("it is corrupt"));
        Directory.Delete(blocker);

        directory.Archive("it is corrupt");

        Assert.NotEqual(oldId, directory.NodeId);
        string archive = Assert.Single(Directory.GetDirectories(DataPath, "set-aside-*"));
        Assert.Equal(oldId, File.ReadAllText(Path.Combine(archive, "node-id")));
        Assert.True(File.Exists(Path.Combine(archive, Path.GetFileName(directory.LogMarker))));
    }

    [Fact]
    public void Archiving_a_log_keeps_the_earlier_archives()
    {
        using var directory = new DataDirectory(DataPath);
        string?[] archives = [directory.Archive("first"), directory.Archive("second")];

        Assert.Equal(["first", "second"], archives.Select(archive => SetAsideData.Read(archive!).Reason));
    }

    [Fact]
    public void A_sync_that_fails_is_reported()
    {
        Needs.Linux();

        // fsync fails on this device with EINVAL.
        using FileStream device = File.OpenWrite("/dev/null");

        var error = Assert.Throws<SyncFailedException>(() => DurableFile.Sync(device));
        Assert.Contains("/dev/null could not be written to disk: Invalid argument", error.Message, StringComparison.Ordinal);
    }

    public void Dispose()
    {
        _disk.Dispose();
        _root.Dispose();
    }

    private async Task WriteAsync(long bytesPerFile = 64 << 20)
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(DataPath, bytesPerFile);
        for (int index = 1; index <= 20; index++)
        {
            await log.AppendAsync(index, 1);
        }
    }
}
