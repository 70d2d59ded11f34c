using System.Text;
using DotNext.IO.Log;
using JobNode.Storage;
using JobNode.Tests.Raft;
using JobNode.Tests.Storage;
using JobNode.Transport;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Cluster;

/// <summary>What a node notices if its disk has changed or lost something.</summary>
public sealed class CorruptionTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;

    /// <summary>So that no test waits for the real one.</summary>
    private readonly SimulatedDisk _disk;

    public CorruptionTests() => _disk = new SimulatedDisk(_root);

    private string Folder => Path.Combine(_root, "node");

    [Fact]
    public async Task Any_changed_bit_of_a_journal_that_was_closed_is_noticed()
    {
        await WriteAsync();
        string file = Directory.GetFiles(Path.Combine(Folder, "journal")).Single();
        byte[] intact = await File.ReadAllBytesAsync(file);
        int end = JournalTests.FindLastWrite(intact);
        var random = new Random(1);
        for (int i = 0; i < 50; i++)
        {
            byte[] damaged = [.. intact];
            damaged[random.Next(end)] ^= (byte)(1 << random.Next(8));
            await File.WriteAllBytesAsync(file, damaged);
            await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(Folder));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_changed_bit_in_what_was_just_acknowledged_is_noticed_after_a_crash(bool isNextWaiting)
    {
        // With a clock that stands still, no write is slow, and no later block confirms this one.
        using var journal = new Journal(Folder, _ => { }, time: new FakeTimeProvider());
        var entry = new JournalEntry(1, 1, isConfiguration: false, new byte[100]);
        journal.Add(entry);
        _disk.Hang();
        Task acknowledged = Task.Run(() => journal.Sync(entry.Offset));
        await ClusterUnderTest.UntilAsync(() => _disk.HungSyncs == 1, "the entry is being synced");
        if (isNextWaiting)
        {
            journal.Add(new JournalEntry(2, 1, isConfiguration: false, new byte[100]));
        }

        _disk.Release();
        await acknowledged;
        string copy = Path.Combine(_root, "copy");
        ClusterUnderTest.CopyFolder(Folder, copy);
        string file = Directory.GetFiles(copy).Single();
        byte[] damaged = await File.ReadAllBytesAsync(file);
        damaged[JournalTests.FindLastWrite(damaged) - 5] ^= 1;
        await File.WriteAllBytesAsync(file, damaged);

        Assert.Throws<IntegrityException>(() => Journal.Read(copy, _ => { }, mayBeNew: false));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_journal_that_has_disappeared_is_damage_and_not_a_new_node(bool isEmpty)
    {
        await WriteAsync();
        Directory.Delete(Path.Combine(Folder, "journal"), recursive: true);
        if (isEmpty)
        {
            Directory.CreateDirectory(Path.Combine(Folder, "journal"));
        }

        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(Folder));
        await Assert.ThrowsAsync<InvalidDataException>(() => OfflineData.CheckAsync(Folder, default));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    [InlineData(-1)]
    public async Task A_missing_file_of_the_journal_is_noticed_even_if_it_was_the_newest(int missing)
    {
        await WriteAsync(bytesPerFile: 1_000);
        string[] files = [.. Directory.GetFiles(Path.Combine(Folder, "journal")).Order()];
        Assert.InRange(files.Length, 3, 100);
        File.Delete(files[missing < 0 ? ^1 : missing]);

        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(Folder));
    }

    [Fact]
    public async Task A_missing_snapshot_is_noticed_although_the_journal_is_empty()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(Folder))
        {
            SnapshotFile snapshot = SnapshotFile.Write(_root, 7, 1, log.Jobs.Freeze().State.Write);
            await log.Raft.AppendAsync(snapshot, 7);
        }

        Directory.Delete(Path.Combine(Folder, "snapshots"), recursive: true);
        await Assert.ThrowsAsync<IntegrityException>(() => LogUnderTest.OpenAsync(Folder));
    }

    [Fact]
    public async Task A_snapshot_that_has_changed_on_the_disk_is_not_sent_and_soon_replaced()
    {
        // More than are appended while the test waits.
        const int Entries = 3_000;
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder, entriesPerSnapshot: Entries);
        await log.AppendAsync(1, [.. Enumerable.Repeat(1L, Entries)]);
        await log.CommitAsync(Entries);
        await ClusterUnderTest.UntilAsync(() => log.Jobs.Snapshot is not null, "there is a snapshot");
        SnapshotFile first = log.Jobs.Snapshot!;
        await using (FileStream file = first.File.Open(FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite))
        {
            int value = file.ReadByte();
            file.Position = 0;
            file.WriteByte((byte)(value ^ 1));
        }

        await Assert.ThrowsAsync<IntegrityException>(
            async () => await first.WriteToAsync(DotNext.IO.IAsyncBinaryWriter.Create(Stream.Null, new byte[100]), default));

        // An entry begins no snapshot while the thread of the last one is still ending.
        await ClusterUnderTest.UntilAsync(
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
    public async Task What_is_left_of_damaged_data_can_be_recovered()
    {
        await WriteAsync(bytesPerFile: 1_000);
        string middle = Directory.GetFiles(Path.Combine(Folder, "journal")).Order().ElementAt(2);
        byte[] bytes = await File.ReadAllBytesAsync(middle);
        bytes[40] ^= 1;
        await File.WriteAllBytesAsync(middle, bytes);

        string said = await OfflineData.RecoverAsync(Folder, apply: true, default);
        Assert.Contains("which may not be all", said, StringComparison.Ordinal);
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder);
    }

    [Fact]
    public void A_changed_bit_in_the_list_of_voters_is_noticed_and_does_not_rename_this_node()
    {
        using var folder = new DataDirectory(Folder);
        byte[] written = Encoding.ASCII.GetBytes($"\n{VoterName.Of(folder.NodeId)}\n{VoterName.Of("0123456789abcdef")}");
        File.WriteAllBytes(folder.SavedVoters, written);
        folder.VerifyVoters();
        folder.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        folder.WriteVoters(written);
        folder.VerifyVoters();
        byte[] list = File.ReadAllBytes(folder.SavedVoters);
        for (int bit = 0; bit < 8 * written.Length; bit++)
        {
            list[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(folder.SavedVoters, list);
            folder.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
            Assert.Equal(VoterName.Of(folder.NodeId), folder.VoterName);
            Assert.Throws<IntegrityException>(folder.VerifyVoters);
            list[bit / 8] ^= (byte)(1 << (bit % 8));
        }
    }

    [Fact]
    public void A_changed_bit_in_the_known_addresses_gives_none_that_cannot_be_called()
    {
        using var folder = new DataDirectory(Folder);
        folder.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        const string Known = "node-0123456789abcdef 3 10.0.0.2:5001";
        for (int bit = 0; bit < 8 * Known.Length; bit++)
        {
            byte[] bytes = Encoding.ASCII.GetBytes(Known);
            bytes[bit / 8] ^= (byte)(1 << (bit % 8));
            File.WriteAllBytes(Path.Combine(Folder, "known-voters"), bytes);
            var addresses = new AddressBook(folder, new NodeAddress("10.0.0.1:5001", "", "", []));
            Assert.All(
                addresses.VoterAddresses,
                address => Assert.True(Uri.TryCreate($"http://{address}/", UriKind.Absolute, out _), address));
        }
    }

    [Fact]
    public void A_log_that_was_set_aside_on_a_full_disk_is_still_there_once_there_is_space()
    {
        using var folder = new DataDirectory(Folder);
        folder.WriteLogMarker();
        string oldId = folder.NodeId;
        string obstacle = Path.Combine(Folder, "node-id.new");
        Directory.CreateDirectory(obstacle);
        Assert.ThrowsAny<Exception>(() => folder.Archive());
        Directory.Delete(obstacle);

        folder.Archive();

        Assert.NotEqual(oldId, folder.NodeId);
        string aside = Assert.Single(Directory.GetDirectories(Folder, "set-aside-*"));
        Assert.Equal(oldId, File.ReadAllText(Path.Combine(aside, "node-id")));
        Assert.True(File.Exists(Path.Combine(aside, Path.GetFileName(folder.LogMarker))));
    }

    [Fact]
    public void A_sync_that_fails_is_reported()
    {
        // The kernel cannot sync a device like this one.
        using FileStream device = File.OpenWrite("/dev/null");

        var error = Assert.Throws<SyncFailedException>(() => DurableFile.Sync(device));
        Assert.Contains("/dev/null could not be written to disk: Invalid argument", error.Message, StringComparison.Ordinal);
    }

    public void Dispose()
    {
        _disk.Dispose();
        Directory.Delete(_root, recursive: true);
    }

    private async Task WriteAsync(long bytesPerFile = 64 << 20)
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(Folder, bytesPerFile);
        for (int index = 1; index <= 20; index++)
        {
            await log.AppendAsync(index, 1);
        }
    }
}
