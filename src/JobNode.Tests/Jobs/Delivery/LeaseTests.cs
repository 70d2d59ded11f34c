using System.Text.Json;
using JobNode.Jobs;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Delivery;

public sealed class LeaseTests
{
    private readonly JobStateMachine _machine = new();

    [Fact]
    public void Leases_pulls_and_acknowledgements_follow_the_recorded_scenario()
    {
        QueueFixture.Fill(_machine, 3, iterations: 1);
        using JsonDocument scenario = JsonDocument.Parse(
            File.ReadAllText(Repository.PathOf("src/JobNode.Tests/Jobs/Delivery/lease.json")));
        foreach (JsonElement step in scenario.RootElement.GetProperty("steps").EnumerateArray())
        {
            Outcome outcome = _machine.Apply(CommandOf(step), 1_000 * step.GetProperty("at").GetInt64());
            Assert.True(
                ReadIds(step.GetProperty("answer")).SequenceEqual(outcome.Jobs.Select(job => (int)job.Id.ToUInt128())),
                step.GetProperty("why").GetString());
        }

        static Command CommandOf(JsonElement step)
        {
            if (step.GetProperty("call").GetString() == "ack")
            {
                var acknowledgement = new Acknowledgement { Key = Number(1_000 + step.GetProperty("at").GetInt32()) };
                acknowledgement.Jobs.Add(ReadIds(step.GetProperty("ids")).Select(Number));
                return new Command { Acknowledgement = acknowledgement };
            }

            var pull = new Pull
            {
                Key = Number(step.GetProperty("key").GetString()![0]),
                Top = step.GetProperty("top").GetUInt32(),
            };
            return step.TryGetProperty("lease", out JsonElement seconds)
                ? new Command { Lease = new Lease { Pull = pull, DurationMs = 1_000 * seconds.GetUInt32() } }
                : new Command { Pull = pull };
        }

        static IEnumerable<int> ReadIds(JsonElement ids) => ids.EnumerateArray().Select(id => int.Parse(id.GetString()!));
    }

    [Fact]
    public void A_requeued_result_is_redelivered_first_with_its_delivery_count()
    {
        QueueFixture.Fill(_machine, 9, iterations: 1);
        Assert.Equal([(1, 1), (2, 1)], Lease(key: 1, atMs: 1_000, top: 2));
        Assert.Equal([(3, 1)], Lease(key: 2, atMs: 1_500, top: 1));
        Assert.Equal([(1, 2), (2, 2), (4, 1)], Lease(key: 3, atMs: 2_000, top: 3));
    }

    [Fact]
    public void Renewing_an_expired_lease_returns_no_other_results()
    {
        QueueFixture.Fill(_machine, 9, iterations: 1);
        Lease(key: 1, atMs: 1_000, top: 2);
        Assert.Empty(Lease(key: 1, atMs: 2_000, top: 2));
        Assert.Equal([(1, 2)], Lease(key: 2, atMs: 2_000, top: 1));
    }

    [Fact]
    public void A_retried_acknowledgement_has_the_same_outcome()
    {
        QueueFixture.Fill(_machine, 2, iterations: 1);
        var command = new Command
        {
            Acknowledgement = new Acknowledgement { Key = Number(7), Jobs = { Number(1), Number(1), Number(9) } },
        };
        Assert.Equal([Number(1)], _machine.Apply(command, 10).Jobs.Select(job => job.Id));
        Assert.Equal([Number(1)], _machine.Apply(command, 20).Jobs.Select(job => job.Id));
        command.Acknowledgement.Key = Number(8);
        Assert.Empty(_machine.Apply(command, 30).Jobs);
    }

    [Fact]
    public void Leases_keep_their_remaining_duration_across_a_clock_rewind()
    {
        const long Year = 365L * 86_400_000;
        QueueFixture.Fill(_machine, 1, iterations: 1);
        Lease(key: 1, atMs: Year, top: 1);
        _machine.Apply(new Command { RewindClock = true }, 100);
        Assert.Empty(Lease(key: 2, atMs: 1_099, top: 1));
        Assert.Single(Lease(key: 3, atMs: 1_100, top: 1));
    }

    /// <summary>By that clock the lease has expired, but no pull has ended it yet.</summary>
    [Fact]
    public void After_a_clock_showed_the_year_2084_snapshots_with_a_lease_can_still_be_read()
    {
        long now = new DateTimeOffset(2026, 1, 1, 0, 0, 0, TimeSpan.Zero).ToUnixTimeMilliseconds();
        QueueFixture.Fill(_machine, 2, iterations: 1);
        Lease(key: 1, atMs: now, top: 1);
        _machine.Apply(new Command { Cancel = Number(9) }, now + (58L * 365 * 86_400_000));
        _machine.Apply(new Command { RewindClock = true }, now);
        AssertReadable();
        Assert.Equal([(1, 2)], Lease(key: 2, atMs: now, top: 1));
        AssertReadable();

        void AssertReadable() => Assert.Equal(
            _machine.Tables.Checksum,
            JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(_machine.Tables)))).Checksum);
    }

    [Fact]
    [SystemTest]
    public void A_pull_skips_leased_results_without_scanning_them()
    {
        const int Jobs = 100_000;
        QueueFixture.Fill(_machine, Jobs, iterations: 1);
        for (int key = 1; key <= (Jobs / Limits.MaxJobsPerCommand); key++)
        {
            Lease(key, atMs: 1_000, top: Limits.MaxJobsPerCommand);
        }

        long before = QueueFixture.ScanStepsOf(_machine.Tables);
        Lease(key: 100, atMs: 1_000, top: 1);
        Assert.InRange(QueueFixture.ScanStepsOf(_machine.Tables) - before, 1, 1_000);
    }

    [Fact]
    public void A_lease_ends_early_with_its_last_acknowledgement()
    {
        QueueFixture.Fill(_machine, 2, iterations: 1);
        Lease(key: 1, atMs: 1_000, top: 2);
        Acknowledge(1);
        Assert.NotNull(_machine.Tables.Deliveries.Pulls.NextExpiry);
        Acknowledge(2);
        Assert.Null(_machine.Tables.Deliveries.Pulls.NextExpiry);
        Assert.Empty(Lease(key: 1, atMs: 1_000, top: 2));

        void Acknowledge(int id) => _machine.Apply(
            new Command { Acknowledgement = new Acknowledgement { Key = Number(100 + id), Jobs = { Number(id) } } }, 1_000);
    }

    [Fact]
    public void A_result_does_not_expire_while_a_client_holds_it()
    {
        QueueFixture.Fill(_machine, 2, iterations: 1);
        Enqueue(3, atMs: 100);
        var newest = new Pull { Key = Number(1), Top = 1, Newest = true };
        _machine.Apply(new Command { Lease = new Lease { Pull = newest, DurationMs = 1_000 } }, 150);
        Enqueue(4, atMs: 200);
        Assert.Equal([3, 4], Expire(nowMs: 1_149));

        // The lease has expired, but no consumer is left whose pull would end it.
        Assert.Empty(Expire(nowMs: 1_150));

        void Enqueue(int id, long atMs) => _machine.Apply(
            new Command { Enqueue = new Job { Id = Number(id), Digest = Digest(id), Iterations = 1 } }, atMs);

        IEnumerable<int> Expire(long nowMs)
        {
            long beforeMs = _machine.Tables.Deliveries.ClampToLeases(beforeMs: 900, nowMs);
            var expire = new Expire { UnpulledBeforeMs = beforeMs, Max = 99 };
            _machine.Apply(new Command { Expire = expire }, nowMs);
            return QueueFixture.ListAll(_machine.Tables).Select(job => (int)job.Id);
        }
    }

    [Fact]
    public void Leases_that_expire_together_are_ended_incrementally()
    {
        QueueFixture.Fill(_machine, 10_000, iterations: 1);
        for (int key = 1; key <= 10; key++)
        {
            Lease(key, atMs: 1_000, top: 1_000);
        }

        Assert.Single(Lease(key: 11, atMs: 2_000, top: 1));
        Assert.InRange(_machine.Tables.Deliveries.Leases.Active.Count, 1, 10_000 - Limits.MaxJobsPerCommand + 1);
        while (_machine.Tables.Deliveries.Leases.Active.Count > 1)
        {
            Lease(key: 11, atMs: 2_000, top: 1);
        }
    }

    [Fact]
    public void An_empty_pull_is_not_logged_unless_its_client_may_retry()
    {
        var pull = new Pull { Key = Number(1), Top = 1, MayForget = true };
        Assert.Equal(new Outcome(), ShortCircuit(new Command { Pull = pull }));
        Assert.Equal(new Outcome(), ShortCircuit(new Command { Lease = new Lease { Pull = pull, DurationMs = 1 } }));
        Assert.Null(ShortCircuit(new Command { Pull = new Pull(pull) { MayForget = false } }));
        Assert.Null(ShortCircuit(new Command { Cancel = Number(1) }));

        QueueFixture.Fill(_machine, 1, iterations: 1);
        Assert.Null(ShortCircuit(new Command { Pull = pull }));
        Lease(key: 2, atMs: 1_000, top: 1);
        Assert.NotNull(ShortCircuit(new Command { Pull = pull }));
        Assert.Null(ShortCircuit(
            new Command { Lease = new Lease { Pull = new Pull(pull) { Key = Number(2) }, DurationMs = 1 } }));
        Assert.Null(new PullPreview(_machine.Tables, nowMs: 2_000).ShortCircuit(new Command { Pull = pull }));

        Outcome? ShortCircuit(Command command) => new PullPreview(_machine.Tables, nowMs: 1_010).ShortCircuit(command);
    }

    private (int Id, int Deliveries)[] Lease(int key, long atMs, int top) =>
    [
        .. _machine.Apply(
            new Command { Lease = new Lease { Pull = new Pull { Key = Number(key), Top = (uint)top }, DurationMs = 1_000 } },
            atMs).Jobs.Select(job => ((int)job.Id.ToUInt128(), (int)job.Deliveries)),
    ];
}
