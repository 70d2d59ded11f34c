using JobNode.Jobs;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Delivery;

public sealed class NackTests
{
    private readonly JobStateMachine _machine = new();
    private long _nowMs = 1_000;

    private RetryQueue Retries => _machine.Tables.Deliveries.Leases.Retries;

    [Fact]
    public void A_failed_result_waits_for_its_delay_and_then_only_behind_those_that_were_available()
    {
        Enqueue(1);
        Lease(key: 1);
        Nack(key: 1, delayMs: 100, 1);
        _nowMs += 99;
        Assert.Empty(Lease(key: 2));
        Assert.False(new PullPreview(_machine.Tables, _nowMs).HasResults([0], owner: null));
        Assert.True(new PullPreview(_machine.Tables, _nowMs + 1).HasResults([0], owner: null));

        Enqueue(2);
        _nowMs += 2;
        Enqueue(3);
        Assert.Equal([(2, 1), (1, 2), (3, 1)], Lease(key: 3));

        // Results that were not started keep their places and their counts.
        Nack(key: 3, delayMs: null, 3, 2, 1);
        Assert.Equal([(2, 1), (1, 2), (3, 1)], Lease(key: 4));

        _nowMs += 1_000;
        Assert.Equal([(1, 3), (2, 2), (3, 2)], Lease(key: 5));
    }

    [Fact]
    public void A_first_retry_goes_ahead_of_the_backlog_on_request_and_the_next_one_behind_it()
    {
        Enqueue(1, 2, 3);
        Lease(key: 1, top: 1);
        NackAhead(key: 1, delayMs: 100, 1);
        Assert.Equal([(2, 1)], Lease(key: 2, top: 1));
        Assert.Equal((1, true), (Retries.Count(), _machine.Tables.Deliveries.Leases.HasRetriesAhead));

        _nowMs += 100;
        Assert.Equal([(1, 2)], Lease(key: 3, top: 1));
        NackAhead(key: 3, delayMs: 100, 1);
        Assert.Equal((1, false), (Retries.Count(), _machine.Tables.Deliveries.Leases.HasRetriesAhead));

        _nowMs += 100;
        Assert.Equal([(3, 1), (1, 3)], Lease(key: 4));
        Assert.Equal(0, Retries.Count());
    }

    [Fact]
    public void A_result_says_that_its_lease_has_expired_until_an_attempt_ends_otherwise()
    {
        Enqueue(1);
        Assert.False(HasExpired(key: 1));
        _nowMs += 1_000;
        Assert.True(HasExpired(key: 2));
        Assert.True(HasExpired(key: 2));
        Nack(key: 2, delayMs: null, 1);
        Assert.True(HasExpired(key: 3));
        Nack(key: 3, delayMs: 0, 1);
        Assert.False(HasExpired(key: 4));

        bool HasExpired(int key) => Assert.Single(Apply(key, top: 1).Jobs).LeaseExpired;
    }

    [Fact]
    public void A_backup_keeps_the_delays()
    {
        Enqueue(1, 2, 3, 4, 5);
        Lease(key: 1, top: 4);
        NackAhead(key: 1, delayMs: 500, 1);
        Nack(key: 1, delayMs: 500, 2);
        Nack(key: 1, delayMs: null, 3);
        _machine.Apply(new Command { JumpMs = 5 }, _nowMs);

        byte[] backup = QueueFixture.Write(LogProtocol.ToBackup(_machine.Tables, new SnapshotHeader()));

        Assert.Equal("0.30", JobSnapshot.ReadHeader(new MemoryStream(backup)).NeededVersion);
        Assert.Equal(_machine.Tables.Checksum, JobSnapshot.Read(new MemoryStream(backup)).Checksum);
        _machine.Tables = JobSnapshot.Read(new MemoryStream(backup));
        Assert.Equal([(3, 1), (5, 1)], Lease(key: 2));
    }

    [Fact]
    public void Only_a_live_lease_hands_a_result_back_and_only_once()
    {
        Enqueue(1, 2);
        Lease(key: 1);
        Assert.Empty(Nack(key: 9, delayMs: null, 1));
        Assert.Equal([1], Nack(key: 1, delayMs: null, 1, 1, 7));
        Assert.Equal([(1, 1)], Lease(key: 2));

        UInt128 checksum = _machine.Tables.Checksum;
        Assert.Equal([1], Nack(key: 1, delayMs: null, 1));
        Assert.Empty(Nack(key: 2, delayMs: 0, 2));
        Assert.Equal(checksum, _machine.Tables.Checksum);

        _nowMs += 1_000;
        Assert.Empty(Nack(key: 1, delayMs: null, 2));
    }

    [Fact]
    public void Retries_follow_a_jump_of_the_clock_only_while_a_result_is_handed_back()
    {
        Enqueue(1);
        Lease(key: 1);
        _machine.Apply(new Command { JumpMs = 5 }, _nowMs);
        Assert.Equal((false, 0), Describe());

        Nack(key: 1, delayMs: 100, 1);
        _machine.Apply(new Command { JumpMs = 5 }, _nowMs);
        Assert.Equal((true, 5), Describe());

        _machine.Apply(new Command { Acknowledgement = new Acknowledgement { Key = Number(2), Jobs = { Number(1) } } }, _nowMs);
        Assert.Equal((false, 0), Describe());

        (bool, long) Describe() => (_machine.Tables.Deliveries.Leases.HasNacks, Retries.ShiftMs);
    }

    [Fact]
    public void Thousands_of_retries_keep_their_order_across_a_snapshot_and_fit_their_reservations()
    {
        int[] ids = [.. Enumerable.Range(1, Limits.MaxJobsPerCommand)];
        Enqueue(ids);
        Lease(key: 1);
        foreach (IGrouping<uint, int> group in ids.Reverse().GroupBy(DelayOf))
        {
            Nack(key: 1, group.Key, [.. group]);
        }

        _machine.Tables = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables))));
        _nowMs += 100;
        Assert.Equal(ids.OrderBy(DelayOf), Lease(key: 2).Select(result => result.Id));
        Assert.Equal(0, _machine.Tables.Deliveries.Leases.Retries.Bytes);
        Assert.InRange(Table<LeaseRecord>.ItemBytes, 0, Footprint.DeliveryBytes);

        static uint DelayOf(int id) => (uint)id * 37 % 100;
    }

    private void Enqueue(params int[] ids) => Array.ForEach(ids, id => _machine.Apply(
        new Command { Enqueue = new Job { Id = Number(id), Digest = Digest(id), Iterations = 1 } }, _nowMs));

    private (int Id, int Deliveries)[] Lease(int key, uint top = Limits.MaxJobsPerCommand) =>
        [.. Apply(key, top).Jobs.Select(job => ((int)job.Id.ToUInt128(), (int)job.Deliveries))];

    private Outcome Apply(int key, uint top) => _machine.Apply(
        new Command { Lease = new Lease { Pull = new Pull { Key = Number(key), Top = top }, DurationMs = 1_000 } }, _nowMs);

    private void NackAhead(int key, uint delayMs, int id) => _machine.Apply(
        new Command { NackAhead = new Nack { Key = Number(key), Jobs = { Number(id) }, DelayMs = delayMs } }, _nowMs);

    private int[] Nack(int key, uint? delayMs, params int[] ids)
    {
        var nack = new Nack { Key = Number(key), Jobs = { ids.Select(Number) } };
        if (delayMs is not null)
        {
            nack.DelayMs = delayMs.Value;
        }

        return [.. _machine.Apply(new Command { Nack = nack }, _nowMs).Jobs.Select(job => (int)job.Id.ToUInt128())];
    }
}
