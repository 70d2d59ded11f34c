using DotNext.IO.Log;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Storage;

public sealed class JournalTests : IDisposable
{
    private readonly string _folder = Directory.CreateTempSubdirectory("jobnode").FullName;

    [Fact]
    public async Task What_was_synced_is_read_again_whatever_was_replaced_and_however_many_files_there_are()
    {
        for (int seed = 0; seed < 20; seed++)
        {
            var random = new Random(seed);
            string folder = Path.Combine(_folder, $"{seed}");
            var expected = new List<(long Term, byte[] Content)>();
            for (int lifetime = 0; lifetime < 3; lifetime++)
            {
                var found = new LogTail(maxCachedBytes: 2_000);
                using var journal = new Journal(folder, found.Add, segmentBytes: 5_000);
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

                await journal.SyncAsync(journal.AddVote(lifetime, new byte[lifetime]));
            }

            var last = new LogTail();
            Journal.Read(folder, last.Add, mayBeNew: false);
            Assert.Equal(expected, ContentsOf(last), SameEntry);
        }
    }

    [Fact]
    public async Task How_far_the_log_is_committed_is_written_soon_although_its_thread_slept_while_another_one_wrote_entries()
    {
        var time = new FakeTimeProvider();
        using var journal = new Journal(Path.Combine(_folder, "journal"), _ => { }, time: time);
        for (int index = 1; index <= 2; index++)
        {
            var entry = new JournalEntry(index, 1, isConfiguration: false, new byte[100]);
            journal.Add(entry);
            journal.Sync(entry.Offset);
            journal.CommitIndex = index;
            await ClusterUnderTest.UntilAsync(
                () =>
                {
                    time.Advance(TimeSpan.FromSeconds(1));
                    return ReadCommitted() == index;
                },
                $"entry {index} is committed on disk");

            // Lets the thread write all that is due, and fall asleep.
            time.Advance(TimeSpan.FromSeconds(1));
        }

        long ReadCommitted()
        {
            string copy = Directory.CreateDirectory(Path.Combine(_folder, "copy")).FullName;
            foreach (string file in Directory.GetFiles(Path.Combine(_folder, "journal")))
            {
                File.Copy(file, Path.Combine(copy, Path.GetFileName(file)), overwrite: true);
            }

            using var written = new Journal(copy, _ => { });
            return written.CommitIndex;
        }
    }

    [Theory]
    [InlineData("a vote")]
    [InlineData("a new file")]
    [InlineData("a snapshot")]
    public async Task A_write_that_hangs_counts_in_the_write_time(string cause)
    {
        var time = new FakeTimeProvider();
        using var disk = new SimulatedDisk(_folder);
        using var journal = new Journal(_folder, _ => { }, segmentBytes: cause == "a new file" ? 1 : 1 << 20, time: time);
        time.Advance(TimeSpan.FromMilliseconds(500));
        Assert.Equal(TimeSpan.Zero, journal.WriteLatency);

        disk.Hang();
        Task write = cause == "a snapshot" ? Task.Run(() => journal.Clear(7)) : journal.SyncAsync(journal.AddVote(1, default));
        await ClusterUnderTest.UntilAsync(() => disk.HungSyncs == 1, "the write hangs");
        time.Advance(TimeSpan.FromMilliseconds(400));
        TimeSpan meanwhile = journal.WriteLatency;
        disk.Release();
        await write;

        Assert.Equal(TimeSpan.FromMilliseconds(400), meanwhile);
    }

    [Theory]
    [InlineData("")]
    [InlineData("0123456789abcdef")]
    public async Task Its_node_and_its_cluster_are_known_after_a_power_failure(string history)
    {
        using var disk = new SimulatedDisk(Path.Combine(_folder, "node"));
        using var folder = new DataDirectory(Path.Combine(_folder, "node"));
        using var journal = new Journal(folder.Journal, _ => { }, time: new FakeTimeProvider());
        await journal.ClaimAsync(folder);
        journal.SetClusterId(history);

        disk.CopySurvivors(Path.Combine(_folder, "left"));
        using var left = new Journal(Path.Combine(_folder, "left", "journal"), _ => { });
        Assert.Equal((folder.NodeId, history), (left.Owner.Node, left.Owner.ClusterId));
    }

    [Fact]
    public async Task A_torn_end_is_dropped_and_damage_before_it_is_reported()
    {
        using (var journal = new Journal(_folder, _ => { }))
        {
            for (int index = 1; index <= 10; index++)
            {
                var entry = new JournalEntry(index, 1, isConfiguration: false, [.. Enumerable.Repeat((byte)7, 100)]);
                journal.Add(entry);
                await journal.SyncAsync(entry.Offset);
            }
        }

        string file = Directory.GetFiles(_folder).Single();
        byte[] intact = await File.ReadAllBytesAsync(file);
        int end = FindLastWrite(intact);
        for (int length = end - 140; length < end; length += 7)
        {
            byte[] torn = [.. intact[..length], .. new byte[intact.Length - length]];
            await File.WriteAllBytesAsync(file, torn);
            Assert.Equal(9, Open().LastIndex);
        }

        intact[end - 400] ^= 1;
        await File.WriteAllBytesAsync(file, intact);
        var damage = Assert.Throws<IntegrityException>(Open);
        Assert.Contains("damaged at byte", damage.Message, StringComparison.Ordinal);
    }

    [Fact]
    public void Records_of_newer_builds_are_ignored_if_they_may_be_and_refused_otherwise()
    {
        File.WriteAllBytes(Path.Combine(_folder, "0000000001.journal"), BlockWith(RecordKind.FirstOptional));
        Assert.Equal(1, Open().LastIndex);
        Directory.Delete(_folder, recursive: true);
        Directory.CreateDirectory(_folder);
        File.WriteAllBytes(Path.Combine(_folder, "0000000001.journal"), BlockWith(RecordKind.Owner + 1));
        Assert.Contains("newer jobnode", Assert.Throws<IntegrityException>(Open).Message, StringComparison.Ordinal);
    }

    public void Dispose() => Directory.Delete(_folder, recursive: true);

    /// <summary>Returns where the last write ends. The blocks after it only say what is committed.</summary>
    internal static int FindLastWrite(byte[] journal)
    {
        int committed = JournalBlock.Of(RecordKind.CommitIndex, new byte[8]).Seal(1, 0).Length;
        int last = 0;
        for (int at = 0, size; (size = JournalBlock.SizeAt(journal, at, segment: 1)) > 0; at += size)
        {
            last = size == committed ? last : at + size;
        }

        return last;
    }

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
        using var journal = new Journal(_folder, entries.Add);
        return entries;
    }
}
