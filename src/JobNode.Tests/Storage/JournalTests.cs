using DotNext.IO.Log;
using JobNode.Jobs;
using JobNode.Storage;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Storage;

public sealed class JournalTests : IDisposable
{
    private readonly TempPath _directory = TempPath.CreateDirectory();

    [Fact]
    public async Task A_segment_that_holds_only_votes_does_not_block_compaction()
    {
        using var journal = new Journal(_directory, _ => { }, segmentBytes: 1);
        for (int index = 1; index <= 9; index++)
        {
            var entry = new JournalEntry(index, term: index, isConfiguration: false, new byte[1]);
            await journal.SyncAsync(journal.AddVote(entry.Term, default));
            journal.Add(entry);
            await journal.SyncAsync(entry.Offset);
        }

        Assert.Equal(6, journal.DeleteBefore(6));
    }

    [Fact]
    public async Task Synced_entries_are_replayed_across_overwrites_and_segments()
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            string directory = Path.Combine(_directory, $"{seed}");
            var expected = new List<(long Term, byte[] Content)>();
            for (int run = 0; run < 3; run++)
            {
                var found = new LogTail(maxCachedBytes: 2_000);
                using var journal = new Journal(directory, found.Add, segmentBytes: 5_000);
                Assert.Equal(expected, ContentsOf(found), SameEntry);
                for (int i = 0; i < 50; i++)
                {
                    int index = random.Next(Math.Max(0, expected.Count - 3), expected.Count + 1);
                    var entry = new JournalEntry(1 + index, i, isConfiguration: false, new byte[random.Next(300)]);
                    random.NextBytes(System.Runtime.InteropServices.MemoryMarshal.AsMemory(entry.Content).Span);
                    expected.RemoveRange(index, expected.Count - index);
                    expected.Add((entry.Term, entry.Content.ToArray()));
                    journal.Add(entry);
                    if (random.Next(3) == 0)
                    {
                        await journal.SyncAsync(entry.Offset);
                    }
                }

                await journal.SyncAsync(journal.AddVote(run, new byte[run]));
            }

            var last = new LogTail();
            Journal.Read(directory, last.Add, mayBeNew: false);
            Assert.Equal(expected, ContentsOf(last), SameEntry);
        }
    }

    [Fact]
    public async Task The_commit_index_is_persisted_even_if_entries_bypass_the_writer_thread()
    {
        var time = new FakeTimeProvider();
        using var journal = new Journal(Path.Combine(_directory, "journal"), _ => { }, time: time);
        for (int index = 1; index <= 2; index++)
        {
            var entry = new JournalEntry(index, 1, isConfiguration: false, new byte[100]);
            journal.Add(entry);
            journal.Sync(entry.Offset);
            journal.CommitIndex = index;
            await Wait.UntilAsync(
                () =>
                {
                    time.Advance(TimeSpan.FromSeconds(1));
                    return ReadCommitted() == index;
                },
                $"entry {index} is committed on disk");

            // Let the writer thread finish what is due and go back to sleep.
            time.Advance(TimeSpan.FromSeconds(1));
        }

        long ReadCommitted()
        {
            string copy = Directory.CreateDirectory(Path.Combine(_directory, "copy")).FullName;
            foreach (string file in Directory.GetFiles(Path.Combine(_directory, "journal")))
            {
                File.Copy(file, Path.Combine(copy, Path.GetFileName(file)), overwrite: true);
            }

            using var written = new Journal(copy, _ => { });
            return written.CommitIndex;
        }
    }

    [Theory]
    [InlineData("a vote")]
    [InlineData("a new segment")]
    [InlineData("a snapshot")]
    public async Task A_hung_write_counts_toward_the_write_latency(string cause)
    {
        var time = new FakeTimeProvider();
        using var disk = new SimulatedDisk(_directory);
        using var journal = new Journal(_directory, _ => { }, segmentBytes: cause == "a new segment" ? 1 : 1 << 20, time: time);
        time.Advance(TimeSpan.FromMilliseconds(500));
        Assert.Equal(TimeSpan.Zero, journal.WriteLatency);

        disk.Hang();
        Task write = cause == "a snapshot" ? Task.Run(() => journal.Clear(7)) : journal.SyncAsync(journal.AddVote(1, default));
        await Wait.UntilAsync(() => disk.HungSyncs == 1, "the write hangs");
        time.Advance(TimeSpan.FromMilliseconds(400));
        TimeSpan latencyWhileHung = journal.WriteLatency;
        disk.Release();
        await write;

        Assert.Equal(TimeSpan.FromMilliseconds(400), latencyWhileHung);
    }

    [Theory]
    [InlineData("")]
    [InlineData("0123456789abcdef")]
    public async Task The_node_ID_and_cluster_ID_survive_a_power_failure(string clusterId)
    {
        using var disk = new SimulatedDisk(Path.Combine(_directory, "node"));
        using var directory = new DataDirectory(Path.Combine(_directory, "node"));
        using var journal = new Journal(directory.Journal, _ => { }, time: new FakeTimeProvider());
        await journal.ClaimAsync(directory);
        journal.SetClusterId(clusterId);

        disk.CopySurvivors(Path.Combine(_directory, "left"));
        using var recovered = new Journal(Path.Combine(_directory, "left", "journal"), _ => { });
        Assert.Equal((directory.NodeId, clusterId), (recovered.Origin.Node, recovered.Origin.ClusterId));
    }

    [Fact]
    public async Task A_torn_tail_is_dropped_and_corruption_before_it_is_reported()
    {
        using (var journal = new Journal(_directory, _ => { }))
        {
            for (int index = 1; index <= 10; index++)
            {
                var entry = new JournalEntry(index, 1, isConfiguration: false, [.. Enumerable.Repeat((byte)7, 100)]);
                journal.Add(entry);
                await journal.SyncAsync(entry.Offset);
            }
        }

        string file = Directory.GetFiles(_directory).Single();
        byte[] intact = await File.ReadAllBytesAsync(file);
        int end = JournalBytes.FindLastWrite(intact);
        for (int length = end - 140; length < end; length += 7)
        {
            byte[] torn = [.. intact[..length], .. new byte[intact.Length - length]];
            await File.WriteAllBytesAsync(file, torn);
            Assert.Equal(9, Open().LastIndex);
        }

        intact[end - 400] ^= 1;
        await File.WriteAllBytesAsync(file, intact);
        var error = Assert.Throws<IntegrityException>(Open);
        Assert.Contains("corrupt block at byte", error.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Unknown_records_are_skipped_if_optional_and_rejected_otherwise()
    {
        File.WriteAllBytes(Path.Combine(_directory, "0000000001.journal"), BlockWith(RecordKind.FirstOptional));
        Assert.Equal(1, Open().LastIndex);
        Directory.Delete(_directory, recursive: true);
        Directory.CreateDirectory(_directory);
        File.WriteAllBytes(Path.Combine(_directory, "0000000001.journal"), BlockWith(RecordKind.Origin + 1));
        Assert.Throws<NewerDataException>(Open);
    }

    [Fact]
    public async Task Replay_does_not_load_a_whole_segment_into_memory()
    {
        const int Entries = 40, EntryBytes = 100_000;
        using (var journal = new Journal(_directory, _ => { }))
        {
            await journal.SyncAsync(journal.AddVote(term: 1, new byte[] { 7, 8 }));
            for (int index = 1; index <= Entries; index++)
            {
                var entry = new JournalEntry(index, term: 1, isConfiguration: false, new byte[EntryBytes]);
                journal.Add(entry);
                await journal.SyncAsync(entry.Offset);
            }
        }

        var allocated = new List<long>();
        long before = GC.GetAllocatedBytesForCurrentThread();
        using var replayed = new Journal(_directory, _ => allocated.Add(GC.GetAllocatedBytesForCurrentThread() - before));

        Assert.Equal(Entries, allocated.Count);
        Assert.InRange(allocated[0], EntryBytes, 10 * EntryBytes);
        Assert.Equal([7, 8], replayed.Vote.Vote.ToArray());
    }

    public void Dispose() => _directory.Dispose();

    private static byte[] BlockWith(RecordKind kind)
    {
        var block = new JournalBlock();
        block.Add(kind, 0, 0, [1, 2, 3]);
        block.Add(new JournalEntry(1, 1, isConfiguration: false, [4]));
        return block.Seal(segment: 1, position: 0).ToArray();
    }

    private static IEnumerable<(long, byte[])> ContentsOf(LogTail entries) =>
        entries.Slice(entries.FirstIndex, entries.LastIndex).Select(entry => (entry.Term, entry.Content.ToArray()));

    private static bool SameEntry((long Term, byte[] Content) one, (long Term, byte[] Content) other) =>
        one.Term == other.Term && one.Content.SequenceEqual(other.Content);

    private LogTail Open()
    {
        var entries = new LogTail();
        using var journal = new Journal(_directory, entries.Add);
        return entries;
    }
}
