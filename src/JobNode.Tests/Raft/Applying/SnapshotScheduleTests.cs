using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Raft.Applying;
using JobNode.Storage;
using JobNode.Tests.Storage;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Raft.Applying;

public sealed class SnapshotScheduleTests : IDisposable
{
    private const int EntryBytes = 100_000;

    private readonly TempPath _directory = TempPath.CreateDirectory();

    public void Dispose() => _directory.Dispose();

    [Theory]
    [InlineData(64 << 20)]
    [InlineData(3 * EntryBytes)]
    public async Task A_tight_disk_gets_back_the_whole_journal_and_no_more_snapshots_after_that(long segmentBytes)
    {
        long lastIndex;
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(_directory, segmentBytes))
        {
            for (int i = 0; i < 40; i++)
            {
                await ApplyAsync(log, EntryBytes);
            }

            Assert.Null(log.Jobs.Snapshot);
            log.Snapshots.Disk = DiskSpace.Measure(log.Folder.Root, minFreeBytes: long.MaxValue);
            await Wait.UntilAsync(
                async () =>
                {
                    await ApplyAsync(log, size: 1);
                    return DiskSpace.Measure(log.Folder.Root, minFreeBytes: 0).JournalBytes < 5 * EntryBytes;
                },
                () => "the journal is compacted");

            long index = log.Jobs.Snapshot!.Index;
            for (int i = 0; i < 20; i++)
            {
                await ApplyAsync(log, size: 1);
            }

            Assert.Equal(index, log.Jobs.Snapshot.Index);
            lastIndex = log.Log.LastIndex;
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(_directory);
        Assert.Equal(lastIndex, reopened.Log.LastIndex);
    }

    [Fact]
    public async Task Only_the_failure_of_a_snapshot_that_is_due_refuses_jobs()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(_directory);
        var time = new FakeTimeProvider();
        var schedule = new SnapshotSchedule(log.Log, entriesPerSnapshot: 1, time);
        bool TryBegin() => schedule.TryBegin(last: null, index: 1, queueBytes: 1 << 30);

        schedule.Disk = new DiskSpace(FreeBytes: 0, MinFreeBytes: 0, JournalBytes: 1 << 30, SnapshotBytes: 0);
        Assert.False(TryBegin());
        schedule.Disk = schedule.Disk with { FreeBytes = 1 << 25 };
        Assert.True(TryBegin());
        schedule.OnFailed(new IOException("full"));
        Assert.Null(schedule.Failure);

        schedule.OnApplied(new JournalEntry(index: 1, term: 1, isConfiguration: false, []));
        Assert.False(TryBegin());
        time.Advance(TimeSpan.FromSeconds(1));
        Assert.True(TryBegin());
        schedule.OnFailed(new IOException("full"));
        Assert.Equal("full", schedule.Failure?.Message);
    }

    [Fact]
    public async Task An_abandoned_snapshot_is_retried_for_minutes_before_jobs_are_refused()
    {
        await using LogUnderTest log = await LogUnderTest.OpenAsync(_directory);
        var time = new FakeTimeProvider();
        var schedule = new SnapshotSchedule(log.Log, entriesPerSnapshot: 0, time);
        for (int round = 0; round < 2; round++)
        {
            int seconds = 0;
            for (; schedule.Failure is null && seconds < 3_600; seconds++)
            {
                time.Advance(TimeSpan.FromSeconds(1));
                if (schedule.TryBegin(last: null, index: 1, queueBytes: 0))
                {
                    schedule.OnFailed(new SnapshotAbandonedException());
                }
            }

            Assert.InRange(seconds, 8 * 60, 10 * 60);
            schedule.OnSaved(queueBytes: 0);
        }
    }

    [Fact]
    public void A_large_snapshot_is_synced_a_few_megabytes_at_a_time()
    {
        List<long> lengths = [];
        using var disk = new SimulatedDisk(_directory) { OnSync = sync => lengths.Add(RandomAccess.GetLength(sync.File) >> 20) };
        using FileStream file = DurableFile.Create(Path.Combine(_directory, "snapshot"));
        Action step = SnapshotFile.SyncInSteps(file);
        for (int page = 0; page < 9; page++)
        {
            file.Write(new byte[1 << 20]);
            step();
        }

        Assert.Equal([4, 8], lengths);
    }

    [Fact]
    public async Task What_a_crash_left_of_a_snapshot_is_deleted()
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(_directory))
        {
            string unfinished = Path.Combine(log.Folder.Snapshots, "snapshot-7-1.new");
            await File.WriteAllTextAsync(unfinished, "half");
            await File.WriteAllTextAsync(SnapshotFile.NewTempPath(log.Folder.Snapshots), "spilled");
        }

        await using LogUnderTest reopened = await LogUnderTest.OpenAsync(_directory);
        Assert.Empty(Directory.GetFiles(reopened.Folder.Snapshots));
    }

    [Theory]
    [InlineData(100, 0, 0, 40)]
    [InlineData(30, 50, 20, 40)]
    [InlineData(5, 5, 5, 0)]
    public void A_disk_has_room_for_a_queue_whose_snapshot_fits_twice(long free, long journal, long snapshots, long room) =>
        Assert.Equal(room, new DiskSpace(free, MinFreeBytes: 20, journal, snapshots).Room);

    [Theory]
    [InlineData(0)]
    [InlineData(90)]
    public void The_capacity_of_a_disk_does_not_depend_on_its_free_space(long free) =>
        Assert.Equal(40, new DiskSpace(free, MinFreeBytes: 20, JournalBytes: 5, SnapshotBytes: 5, TotalBytes: 100).Capacity);

    private static async Task ApplyAsync(LogUnderTest log, int size)
    {
        var entries = new LogEntryProducer<BinaryLogEntry>([LogUnderTest.EntryOf(term: 1, size)]);
        await log.Raft.AppendAsync(entries, log.Log.LastIndex + 1, skipCommitted: true);
        await log.CommitAsync(log.Log.LastIndex);
    }
}
