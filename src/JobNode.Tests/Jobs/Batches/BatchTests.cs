using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Batches;

public sealed class BatchTests
{
    private readonly JobStateMachine _machine = new();

    [Fact]
    public void A_batch_is_counted_cancelled_and_pulled_separately()
    {
        for (int id = 1; id <= 9; id++)
        {
            Enqueue(id, $"file {id}", batch: id % 3);
        }

        Complete(3);
        Complete(4);
        Complete(1);
        Assert.Equal(["file 1", "file 4"], Pull(key: 1, batch: 1).Select(job => job.Name));
        Assert.Equal(1U, _machine.Apply(Cancellation(1), 9).Changed);
        Assert.Equal(0U, _machine.Apply(Cancellation(1), 9).Changed);

        BatchTotals first = _machine.Tables.Batches.Find(1)!.Totals;
        Assert.Equal((0, 0, 2, 1), (
            first[JobState.Pending], first[JobState.Completed], first[JobState.Pulled], first[JobState.Cancelled]));
        Assert.Equal(3, _machine.Tables.Batches.Find(2)!.Totals[JobState.Pending]);
        Assert.Equal(["file 3"], Pull(key: 2).Select(job => job.Name));
        Assert.Equal(new JobLabel("file 5", "batch 2"), _machine.Tables.Labels.Of(5));
        Assert.Single(QueueFixture.ListAll(_machine.Tables, new JobFilter(Search: new("FILE 7"))));
    }

    [Theory]
    [InlineData(127)]
    [InlineData(128)]
    [InlineData(255)]
    public void Names_of_up_to_255_bytes_are_stored_searched_and_evicted(int length)
    {
        string name = new string('é', length / 2) + (length % 2 == 0 ? "" : "z");
        var command = new Job { Id = Number(1), Digest = Digest(0), Iterations = 1, BatchKey = Number(1) };
        (command.Name, command.Batch) = (name, name);
        _machine.Apply(new Command { Enqueue = command }, 1);
        JobTables restored = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables))));
        foreach (JobTables tables in (JobTables[])[_machine.Tables, restored])
        {
            Assert.Equal(new JobLabel(name, name), tables.Labels.Of(1));
            Assert.Single(QueueFixture.ListAll(tables, new JobFilter(Search: new(name[^2..].ToUpperInvariant()))));
        }

        Assert.Equal(name, Assert.Single(Pull(key: 1)).Name);
        _machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = 10, Max = 10 } }, 10);
        Assert.Equal((0, 0), (_machine.Tables.Labels.Records.Count, _machine.Tables.Labels.LongNames.Count));
    }

    [Fact]
    public void A_batch_disappears_with_its_last_job()
    {
        Enqueue(1, "", batch: 1);
        _machine.Apply(Cancellation(1), 9);
        _machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = 10, Max = 10 } }, 10);
        Assert.Equal(Code.UnknownBatch, _machine.Apply(Cancellation(1), 11).Code);
        Assert.Equal((0, 0), (_machine.Tables.Batches.Count, _machine.Tables.Labels.Records.Count));
    }

    [Fact]
    public void The_progress_of_a_batch_counts_iterations_even_between_two_checkpoints()
    {
        Enqueue(1, "", batch: 1);
        Enqueue(2, "", batch: 1);
        Enqueue(3, "", batch: 1);
        Enqueue(4, "", batch: 1);
        Complete(1);
        _machine.Apply(new Command { Checkpoint = new() { Id = Number(2), Digest = Digest(2), Done = 4 } }, 3);
        _machine.Apply(new Command { Cancel = Number(4) }, 4);
        // Each job's first iteration is computed at enqueue.
        Assert.Equal(15 / 30.0, Progress());

        // The leader has uncheckpointed progress for two jobs, and stale progress for one that has completed.
        Assert.Equal(20 / 30.0, Progress((2, 3), (3, 2), (1, 9)));

        _machine.Tables = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables))));
        Assert.Equal(15 / 30.0, Progress());

        Complete(2);
        Complete(3);
        Assert.Equal(1, Progress());

        double Progress(params (int Id, double Iterations)[] running)
        {
            (UInt128 key, Batch batch) = Assert.Single(_machine.Tables.Batches.ByKey);
            double unsaved = _machine.Tables.Jobs
                .GroupByBatch(running.Select(job => (new JobId((UInt128)job.Id), job.Iterations)))[key]
                .Sum(job => job.Iterations);
            var listing = new Listing(batch.Totals, Runs: null);
            return (listing.IterationsDone + unsaved) / listing.Iterations;
        }
    }

    [Fact]
    public void Pulls_cancellations_and_pages_do_not_scan_a_whole_batch()
    {
        const int Jobs = 50_000;
        for (int id = 1; id <= Jobs; id++)
        {
            Enqueue(id, "", batch: 1);
        }

        // Complete jobs in random order, and pull from both ends.
        int[] order = [.. Enumerable.Range(1, Jobs)];
        new Random(1).Shuffle(order);
        foreach (int id in order[..(Jobs / 2)])
        {
            long before = QueueFixture.ScanStepsOf(_machine.Tables);
            Complete(id);
            Assert.Single(Pull(key: id, batch: 1, isNewest: id % 2 == 0));
            Assert.InRange(QueueFixture.ScanStepsOf(_machine.Tables) - before, 0, 2 * Jobs / 256 + 512);
        }

        long start = QueueFixture.ScanStepsOf(_machine.Tables);
        while (_machine.Apply(Cancellation(1), 9).Changed > 0)
        {
        }

        long cancellations = Jobs / 2 / 10;
        Assert.InRange(QueueFixture.ScanStepsOf(_machine.Tables) - start, 0, cancellations * (Jobs / 256 + 512));
        start = QueueFixture.ScanStepsOf(_machine.Tables);
        Assert.Empty(new JobPages(_machine.Tables, new JobFilter(JobState.Pending, [1])).Read(10, default).Jobs);
        Assert.InRange(QueueFixture.ScanStepsOf(_machine.Tables) - start, 0, Jobs / 256 + 1);
    }

    [Fact]
    public void A_search_finds_a_name_among_many_over_several_pages()
    {
        const int Named = (2 * JobPages.MaxScanned) + 1;
        for (int id = 1; id <= Named + 1; id++)
        {
            Enqueue(id, id == Named ? "Die Übung" : "die Probe", batch: 0);
        }

        var filter = new JobFilter(Search: new("ÜBUNG"));
        (List<JobRecord> jobs, PageCursor? next) = new JobPages(_machine.Tables, filter).Read(10, default);
        Assert.Empty(jobs);
        Assert.NotNull(next);
        Assert.Equal((UInt128)Named, Assert.Single(QueueFixture.ListAll(_machine.Tables, filter)).Id);
        Assert.Empty(QueueFixture.ListAll(_machine.Tables, filter with { State = JobState.Completed }));
    }

    [Fact]
    public void A_search_finds_the_last_digits_of_an_id_with_or_without_hyphens()
    {
        for (int id = 0xABCDE0; id <= 0xABCDEF; id++)
        {
            Enqueue(id, "", batch: 0);
        }

        Enqueue(1, "the abcdef file", batch: 0);
        Assert.Equal([0xABCDEF, 1], Find("abcDEF"));
        Assert.Equal([0xABCDEF], Find("0000-000000abcdef"));
        Assert.Empty(Find("bcde0"));

        IEnumerable<int> Find(string text) =>
            QueueFixture.ListAll(_machine.Tables, new JobFilter(Search: new(text))).Select(job => (int)job.Id);
    }

    [Fact]
    public void A_listing_of_given_ids_is_paginated_and_filtered()
    {
        for (int id = 1; id <= 6; id++)
        {
            Enqueue(id, $"file {id}", batch: id % 2);
        }

        Complete(3);
        JobId[] ids = [.. Enumerable.Range(1, 7).Select(id => new JobId((UInt128)id))];
        var filter = new JobFilter(JobState.Pending, Batches: [1]);
        (List<JobRecord> jobs, PageCursor? next) = new JobPages(_machine.Tables, filter, ids).Read(1, default);
        Assert.Equal((UInt128)1, Assert.Single(jobs).Id);
        (jobs, next) = new JobPages(_machine.Tables, filter, ids).Read(10, next!.Value);
        Assert.Equal((UInt128)5, Assert.Single(jobs).Id);
        Assert.Null(next);
        Assert.Single(new JobPages(_machine.Tables, new JobFilter(Search: new("FILE 2")), ids).Read(10, default).Jobs);
    }

    private static Command Cancellation(int batch) =>
        new() { CancelBatch = new CancelBatch { BatchKey = Number(batch), Max = 10 } };

    private void Enqueue(int id, string name, int batch) => _machine.Apply(
        new Command
        {
            Enqueue = new Job
            {
                Id = Number(id),
                Digest = Digest(0),
                Iterations = 10,
                Name = name,
                Batch = batch == 0 ? "" : $"batch {batch}",
                BatchKey = Number(batch),
            },
        },
        1);

    private void Complete(int id) =>
        _machine.Apply(new Command { Complete = new() { Id = Number(id), Digest = Digest(id) } }, 2);

    private Job[] Pull(int key, int batch = 0, bool isNewest = false) =>
        [.. _machine.Apply(
            new Command
            {
                Pull = new Pull { Key = Number(key), Top = 10, BatchKey = Number(batch), Newest = isNewest },
            },
            3).Jobs];
}
