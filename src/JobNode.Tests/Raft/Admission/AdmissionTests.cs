using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Proposing;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;
using Microsoft.Extensions.Time.Testing;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft.Admission;

public sealed class AdmissionTests
{
    private static readonly TimeSpan Minute = TimeSpan.FromMinutes(1);
    private static readonly long KeyedBytes = Footprint.BytesOf(proofPoints: 0, hasKey: true, hasBatch: false, name: "");

    private readonly FakeTimeProvider _time = new();
    private SimulatedVoter _leader = null!;
    private AdmissionControl _admission = null!;
    private int _lastId;

    public AdmissionTests() => Start(room: 1 << 30);

    private JobTables Tables => _leader.Tables;

    private IEnumerable<int> Ids => QueueFixture.ListAll(Tables).Select(job => (int)job.Id).Order();

    [Theory]
    [Seeds(20, quick: 2, First = 0)]
    public void Whatever_is_admitted_can_finish_and_be_saved_and_be_pulled_one_at_a_time_within_the_room(int seed)
    {
        const long Room = 1 << 20;
        Start(Room);
        var random = new Random(seed);
        int refused = 0;
        for (int step = 0; refused < 10; step++)
        {
            Outcome[] outcomes = Propose([.. Enumerable.Range(0, random.Next(1, 20)).Select(_ => AnyEnqueue(random, seed))]);
            refused += outcomes.Any(outcome => outcome.Files.Append(outcome).Any(job => job.Code == Code.QueueFull)) ? 1 : 0;
            Assert.True(Tables.Footprint.Bytes <= Room, $"seed {seed}, step {step}");
        }

        Assert.True(Tables.Footprint.Bytes > Room - Footprint.MaxJobBytes, $"seed {seed} was refused too early");
        foreach (JobRecord job in QueueFixture.ListAll(Tables))
        {
            Finish(job);
        }

        AssertWithinRoom();
        for (int key = 1; Tables.Queues.Completed.Count > 0; key++)
        {
            Propose(new Command { Pull = new Pull { Key = Number(key), Top = 1 } });
        }

        AssertWithinRoom();

        void AssertWithinRoom()
        {
            Assert.True(Tables.Footprint.Bytes <= Room, $"seed {seed}");
            using var snapshot = new JobSnapshot(Tables);
            Assert.True(QueueFixture.Write(snapshot).Length <= Tables.Footprint.Bytes, $"seed {seed}");
        }
    }

    [Fact]
    [SystemTest]
    public void The_memory_of_evicted_jobs_serves_jobs_of_another_kind()
    {
        const long Room = 6 << 20;
        Start(Room);
        FillWith(id => Enqueue(id, iterations: id % 100 == 0 ? 9UL : 1, hasKey: false));
        for (int key = 1; Tables.Queues.Completed.Count > 0; key++)
        {
            Propose(new Command { Pull = new Pull { Key = Number(key), Top = Limits.MaxJobsPerCommand } });
        }

        _time.Advance(11 * Minute);
        FillWith(id => new Command { Enqueue = new Job(Enqueue(id).Enqueue) { Name = new string('n', 200) } });

        Assert.InRange(Tables.Queues.Pending.Count, 0.95 * Room / Footprint.BytesOf(0, true, false, new string('n', 200)), 1e9);
        Assert.InRange(Tables.Footprint.AllocatedBytes, 0, Room);

        void FillWith(Func<int, Command> enqueue)
        {
            while (Propose([.. Enumerable.Range(0, 500).Select(_ => enqueue(++_lastId))])[^1].Code == Code.Ok)
            {
                Tables.Footprint.PackTo(Room);
            }

            Tables.Footprint.PackTo(Room);
        }
    }

    [Fact]
    public void The_files_that_fit_are_logged_and_the_rest_of_their_run_is_refused()
    {
        Propose(NameClients());
        Propose(new Command { BeginSending = new Sender { BatchKey = Number(1), Client = "ana", Run = Number(1), Files = 9 } });
        long fileBytes = Footprint.BytesOf(proofPoints: 0, hasKey: true, hasBatch: true, name: "file");
        _admission.Room = new QueueRoom(Tables.Footprint.Bytes + Footprint.PartBytes + (3 * fileBytes) - 1);

        Outcome[] outcomes = Propose(Files(1, 2, 3, 4), Files(5), Enqueue(6), new Command { Cancel = Number(1) });

        Assert.Equal([Code.Ok, Code.Ok, Code.QueueFull, Code.QueueFull], outcomes[0].Files.Select(file => file.Code));
        Assert.Equal(Shortage.Memory, Assert.Single(outcomes[1].Files).Shortage);
        Assert.Equal([Code.Ok, Code.Ok], outcomes[2..].Select(outcome => outcome.Code));
        Assert.Equal([1, 2, 6], Ids);

        static Command Files(params int[] ids) => new()
        {
            EnqueueFiles = FileJobsOf([.. ids.Select(id => new Job(Enqueue(id).Enqueue)
            {
                Name = "file", Batch = "b", BatchKey = Number(1), ClientName = "ana", SourceKey = 1, Run = Number(1),
            })]),
        };
    }

    [Theory]
    [InlineData(0, long.MaxValue, "None", "Memory")]
    [InlineData(1 << 30, 0, "None", "Disk")]
    [InlineData(1 << 30, 1 << 30, "Snapshot", "Snapshot")]
    public void A_retry_finds_its_job_while_new_ones_are_refused(long memory, long disk, string blocker, string shortage)
    {
        Propose(Enqueue(1), Enqueue(2, hasKey: false));
        _admission.Room = new QueueRoom(memory, disk, Enum.Parse<Shortage>(blocker));

        Outcome[] outcomes = Propose(Enqueue(3), Retry(1), Enqueue(2, hasKey: false), new Command { AddSender = new Sender() });

        Assert.Equal([Code.QueueFull, Code.Duplicate, Code.Duplicate, Code.QueueFull], outcomes.Select(outcome => outcome.Code));
        Assert.Equal(shortage, $"{outcomes[0].Shortage}");
    }

    [Fact]
    public void The_key_of_another_client_does_not_make_a_confined_job_a_retry()
    {
        Propose(NameClients(), OfClient("ana", Enqueue(1)));
        _admission.Room = new QueueRoom(0);
        Assert.Equal(Code.Duplicate, Propose(OfClient("ana", Retry(1)))[0].Code);
        Assert.Equal(Code.QueueFull, Propose(OfClient("ben", Retry(1)))[0].Code);

        static Command OfClient(string name, Command command) =>
            new() { Enqueue = new Job(command.Enqueue) { ClientName = name }, IsConfined = true };
    }

    [Fact]
    public void The_job_limit_of_the_node_that_took_a_request_counts_the_jobs_in_the_same_entry()
    {
        Command[] commands = [.. Enumerable.Range(1, 4).Select(id => Enqueue(id))];
        Array.ForEach(commands[..3], command => command.Enqueue.JobsMax = 2);
        Assert.Equal(Shortage.JobsMax, Propose(commands)[2].Shortage);
        Assert.Equal([1, 2, 4], Ids);
    }

    [Fact]
    public void The_oldest_history_goes_first_whichever_kind_it_is()
    {
        Propose(Enqueue(1), Enqueue(2, iterations: 1), Enqueue(3), Enqueue(4, iterations: 1), Enqueue(5, iterations: 1));
        Command[] endings = [Cancel(1), Pull(2), Cancel(3), Pull(4)];
        foreach (Command ending in endings)
        {
            Propose(ending);
            _time.Advance(20 * Minute);
        }

        for (int oldest = 1; oldest <= endings.Length; oldest++)
        {
            _leader.Propose(new EarlyEviction(_leader.Clock).FindOld(Tables, bytes: 1 << 20, LogProtocol.Current)!);
            Assert.Equal(Enumerable.Range(oldest + 1, 5 - oldest), Ids);
        }

        Assert.Null(new EarlyEviction(_leader.Clock).FindOld(Tables, bytes: 1, LogProtocol.Current));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(50)]
    public void Memory_that_shrinks_below_the_queue_only_refuses_jobs_for_ten_minutes_each_time(int percentOfQueue)
    {
        long bytes = AddOldResults();
        for (int time = 0; time < 2; time++)
        {
            SweepFor(Minute, new QueueRoom(2 * bytes));
            SweepFor(9 * Minute, new QueueRoom(bytes * percentOfQueue / 100));
            Assert.Equal(Shortage.Memory, Propose(Enqueue(++_lastId))[0].Shortage);
            Assert.Equal(bytes, Tables.Footprint.Bytes);
            Assert.True(_admission.IsFull(Tables));
        }
    }

    [Fact]
    public void Memory_that_stays_below_the_queue_costs_history_only_once_a_job_needs_it()
    {
        Propose(Enqueue(++_lastId), Cancel(_lastId));
        long bytes = AddOldResults();
        SweepFor(600 * Minute, new QueueRoom(bytes / 2));
        Assert.False(_admission.IsFull(Tables));
        Sweep();
        Assert.Equal(bytes, Tables.Footprint.Bytes);

        Assert.Equal(Code.Ok, Propose(Enqueue(++_lastId))[0].Code);
        Sweep();
        Assert.InRange(Tables.Footprint.Bytes, 0.9 * _admission.Room.SoftLimit, _admission.Room.SoftLimit);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(50)]
    [InlineData(110)]
    public void Consumers_that_poll_an_idle_queue_cost_no_history_in_a_smaller_room(int percentOfQueue)
    {
        SweepFor(60 * Minute, new QueueRoom(AddOldResults() * percentOfQueue / 100));
        Propose([.. Enumerable.Range(1_000, 20).Select(Pull)]);
        Sweep();
        Assert.Equal(_lastId, Tables.Queues.Pulled.Count);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void In_a_smaller_room_cancelled_jobs_give_way_only_if_they_are_enough(bool isDisk)
    {
        long bytes = AddOldResults();
        Propose(Enqueue(1_000), Cancel(1_000), WithProof(1_001), WithProof(1_002));
        long room = Tables.Footprint.Bytes - (bytes / 10);
        SweepFor(Minute, isDisk ? new QueueRoom(1 << 30, room, DiskCapacity: room) : new QueueRoom(room));
        Assert.True(_admission.IsFull(Tables));
        Assert.Equal(Code.QueueFull, Propose(Enqueue(1_003))[0].Code);
        Assert.Equal(1, Tables.Queues.Cancelled.Count);

        Propose(Cancel(1_001), Cancel(1_002));
        Assert.Equal(Code.Ok, Propose(Enqueue(1_003))[0].Code);
        Assert.Equal(_lastId, Tables.Queues.Pulled.Count);
    }

    [Theory]
    [InlineData(0, false)]
    [InlineData(100, false)]
    [InlineData(100, true)]
    public void History_stays_if_a_job_would_be_refused_even_without_it(int pending, bool hasProofs)
    {
        Propose([.. Enumerable.Range(1_000, pending).Select(id => hasProofs ? WithProof(id) : Enqueue(id))]);
        var room = new QueueRoom(Tables.Footprint.Bytes);
        long bytes = AddOldResults();
        SweepFor(600 * Minute, room);

        Assert.True(_admission.IsFull(Tables));
        Assert.Equal(Shortage.Memory, Propose(Enqueue(++_lastId))[0].Shortage);
        Sweep();
        Assert.Equal(bytes, Tables.Footprint.Bytes);
    }

    [Fact]
    public void A_new_leader_spares_the_history_whatever_room_it_saw_in_its_last_term()
    {
        SweepFor(Minute, new QueueRoom(KeyedBytes));
        _admission.Room = new QueueRoom(1 << 30);
        long bytes = AddOldResults();
        _admission.OnElected();
        SweepFor(9 * Minute, new QueueRoom(bytes / 2));
        Assert.Equal(bytes, Tables.Footprint.Bytes);
    }

    [Fact]
    public void A_smaller_room_that_still_holds_the_queue_costs_history_only_once_it_grows()
    {
        long bytes = AddOldResults();
        SweepFor(60 * Minute, new QueueRoom(bytes * 11 / 10));
        Assert.Equal(bytes, Tables.Footprint.Bytes);

        Propose(Enqueue(++_lastId));
        Sweep();
        Assert.InRange(Tables.Footprint.Bytes, 0.9 * _admission.Room.SoftLimit, _admission.Room.SoftLimit);
    }

    [Fact]
    public void History_gives_way_to_growth_right_after_the_room_has_shrunk()
    {
        SweepFor(Minute, new QueueRoom(AddOldResults()));
        Assert.All(Enumerable.Range(0, 50), _ => Assert.Equal(Code.Ok, Propose(Enqueue(++_lastId))[0].Code));
    }

    [Fact]
    public void A_larger_reserve_on_the_disks_costs_no_results_however_long_it_lasts()
    {
        long bytes = AddOldResults();
        SweepFor(600 * Minute, new QueueRoom(1 << 30, Disk: bytes / 2, DiskCapacity: bytes / 2));
        Assert.Equal(Shortage.Disk, Propose(Enqueue(++_lastId))[0].Shortage);
        Assert.Equal(bytes, Tables.Footprint.Bytes);
    }

    [Fact]
    public void A_recent_cancellation_goes_only_for_a_job_that_would_be_refused_and_its_key_stays_for_ten_minutes()
    {
        Start(room: 10 * KeyedBytes);
        Propose([.. Enumerable.Range(1, 10).Select(id => Enqueue(id))]);
        Propose(Cancel(1), Cancel(2), Cancel(3));
        Assert.Null(_admission.FindEviction(Tables));
        Assert.False(_admission.IsFull(Tables));

        Assert.Equal(Code.Ok, Propose(Enqueue(11))[0].Code);
        Assert.Equal(Enumerable.Range(2, 10), Ids);

        _time.Advance(9 * Minute);
        Assert.Equal(Number(1), Propose(Retry(1))[0].Id);
        _time.Advance(2 * Minute);
        Sweep();
        Assert.Equal(Code.Ok, Propose(Retry(1))[0].Code);
    }

    [Fact]
    public void A_tombstone_does_not_swallow_the_job_of_another_confined_client()
    {
        Propose(NameClients(), new Command { Enqueue = new Job(Enqueue(1).Enqueue) { ClientName = "ana" } }, Cancel(1));
        Propose(new Command { Bury = new Bury { Max = 1 } });
        UInt128 key = Number(1).ToUInt128();
        Assert.Equal(key, ConfinedKeys.KeyOf(Tables, key, "ana"));
        Assert.NotEqual(key, ConfinedKeys.KeyOf(Tables, key, "ben"));
    }

    [Fact]
    public void A_batch_keeps_its_last_cancelled_job_so_that_it_is_not_forgotten()
    {
        Propose([.. Enumerable.Range(1, 3).Select(id => new Command
        {
            Enqueue = new Job(Enqueue(id).Enqueue) { Batch = "b", BatchKey = Number(1) },
        })]);
        Propose(Cancel(1), Cancel(2), Cancel(3));
        _admission.Room = new QueueRoom(1);

        Propose(Enqueue(4));

        Assert.Equal([3], Ids);
        Assert.Equal(2, Assert.Single(Tables.ListingsOf(Number(1).ToUInt128(), client: null)).Evicted.Cancelled);
        Assert.True(_admission.IsFull(Tables));
    }

    [Fact]
    public void At_the_capacity_of_the_state_machine_a_cancellation_leaves_a_tombstone_too()
    {
        Start(room: 1 << 30, maxJobs: 2);
        Propose(Enqueue(1), Enqueue(2), Cancel(1));
        Propose(Enqueue(3));
        Assert.Equal([2, 3], Ids);
        Assert.Equal(Number(1), Propose(Retry(1))[0].Id);
    }

    [Theory]
    [InlineData(0, "Disk")]
    [InlineData(50, "Disk")]
    [InlineData(50, "None")]
    public void A_disk_that_others_have_filled_refuses_jobs_and_costs_no_history(int percentOfQueue, string blocker)
    {
        AddOldResults();
        Propose(Enqueue(++_lastId), Cancel(_lastId));
        long bytes = Tables.Footprint.Bytes;
        _admission.Room = new QueueRoom(1 << 30, bytes * percentOfQueue / 100, Enum.Parse<Shortage>(blocker), 2 * bytes);

        Assert.Null(_admission.FindEviction(Tables));
        Assert.Equal(Shortage.Disk, Propose(Enqueue(++_lastId))[0].Shortage);
        Assert.Equal(bytes, Tables.Footprint.Bytes);
        Assert.True(_admission.IsFull(Tables));
    }

    [Fact]
    public void On_a_shared_disk_cancelled_jobs_make_room_again_and_again_and_pulled_ones_never()
    {
        long results = AddOldResults();
        int pulled = _lastId;
        long disk = results + (100 * KeyedBytes);
        _admission.Room = new QueueRoom(1 << 30, disk, DiskCapacity: 2 * disk);
        for (int mistake = 0; mistake < 20; mistake++)
        {
            int[] ids = [.. Enumerable.Range(10_000 * (mistake + 1), 60)];
            Assert.All(Propose([.. ids.Select(id => Enqueue(id))]), outcome => Assert.Equal(Code.Ok, outcome.Code));
            Propose([.. ids.Select(Cancel)]);
            Assert.False(_admission.IsFull(Tables));
            Assert.Equal(Code.Ok, Propose(Enqueue(ids[0] + 100))[0].Code);
            Assert.Equal(Number(ids[0]), Propose(Retry(ids[0]))[0].Id);
            Propose(Cancel(ids[0] + 100));
            _time.Advance(11 * Minute);
        }

        Propose([.. Enumerable.Range(1_000_000, 200).Select(id => Enqueue(id))]);
        Sweep();
        Assert.True(_admission.IsFull(Tables));
        Assert.Equal(pulled, Tables.Queues.Pulled.Count);
    }

    /// <summary>The voters then refuse jobs themselves, so none reaches the leader.</summary>
    [Fact]
    public void Cancelled_jobs_are_evicted_without_a_new_job_if_a_shared_disk_has_shrunk_below_the_queue()
    {
        AddOldResults();
        Propose([.. Enumerable.Range(1_000, 100).Select(id => Enqueue(id))]);
        long disk = Tables.Footprint.Bytes - (10 * KeyedBytes);
        SweepFor(Minute, new QueueRoom(1 << 30, disk, Shortage.Disk, DiskCapacity: 2 * disk));
        Assert.True(Tables.Footprint.Bytes > disk);

        Propose([.. Enumerable.Range(1_000, 100).Select(Cancel)]);
        Sweep();

        Assert.InRange(Tables.Footprint.Bytes, disk - (20 * KeyedBytes), disk);
        Assert.Equal(_lastId, Tables.Queues.Pulled.Count);
    }

    [Fact]
    public void History_gives_way_on_a_disk_that_the_queue_has_nearly_to_itself()
    {
        _admission.Room = new QueueRoom(1 << 30, Disk: 90 * KeyedBytes, DiskCapacity: 100 * KeyedBytes);
        Sweep();
        Propose([.. Enumerable.Range(1, 90).Select(id => Enqueue(id))]);
        Propose([.. Enumerable.Range(1, 90).Select(Cancel)]);

        Outcome[] outcomes = Propose([.. Enumerable.Range(91, 40).Select(id => Enqueue(id))]);

        Assert.All(outcomes, outcome => Assert.Equal(Code.Ok, outcome.Code));
        _time.Advance(11 * Minute);
        Assert.Equal(EvictionReason.Disk, _admission.FindEviction(Tables)?.Reason);
    }

    [Fact]
    public void No_more_jobs_with_proofs_give_way_than_the_queue_needs()
    {
        Start(room: 100 * Demand.Of(Tables, [WithProof(1)]).Single().Bytes);
        Propose([.. Enumerable.Range(1, 100).Select(WithProof)]);
        Propose([.. Enumerable.Range(1, 100).Select(Cancel)]);

        Propose(WithProof(101));
        Assert.InRange(Tables.Queues.Cancelled.Count, 98, 99);

        _time.Advance(11 * Minute);
        Sweep();
        Assert.InRange(Tables.Queues.Cancelled.Count, 77, 79);
    }

    [Fact]
    public void A_cancellation_gives_way_behind_any_number_that_must_stay()
    {
        const int Batches = Limits.MaxJobsPerCommand + 9;
        for (int id = 1; id <= Batches + 3; id++)
        {
            int batch = Math.Min(id, Batches);
            var job = new Job(Enqueue(id).Enqueue) { Batch = $"{batch}", BatchKey = Number(batch) };
            Propose(new Command { Enqueue = job }, Cancel(id));
        }

        _admission.Room = new QueueRoom(Tables.Footprint.Bytes);
        Assert.Equal(Code.Ok, Propose(Enqueue(2 * Batches))[0].Code);
    }

    [Theory]
    [InlineData(10, 20, 30, 20)]
    [InlineData(10, 20, 0, 20)]
    [InlineData(10, 0, 0, long.MaxValue)]
    public void Only_disks_whose_size_is_known_limit_the_history(long first, long second, long third, long capacity)
    {
        IEnumerable<Member> voters = new[] { first, second, third }
            .Select(size => new Member { IsVoter = true, QueueRoom = 99, DiskRoom = 1, DiskCapacity = size });
        Assert.Equal(capacity, QueueRoom.Of(new Report { Members = { voters } })!.DiskCapacity);
    }

    [Fact]
    public void The_smallest_live_voter_sets_the_room_in_memory_and_a_majority_that_on_disk()
    {
        Member[] voters =
            [.. Enumerable.Range(1, 5).Select(i => new Member { IsVoter = true, QueueRoom = i, DiskRoom = 10 * i })];
        var report = new Report { Members = { voters, new Member { QueueRoom = 0, DiskRoom = 0, SnapshotFailureSeconds = 0 } } };
        Assert.Equal(new QueueRoom(1, 30), QueueRoom.Of(report));

        voters[0].SnapshotFailureSeconds = 0;
        Assert.Equal(Shortage.Snapshot, QueueRoom.Of(report)!.Blocker);

        voters[0].IsUnreachable = true;
        Assert.Equal(new QueueRoom(2, 40), QueueRoom.Of(report));
    }

    private static Command Enqueue(int id, ulong iterations = 9, bool hasKey = true) => new()
    {
        Enqueue = new Job { Id = Number(id), Digest = Digest(0), Iterations = iterations, Key = Number(hasKey ? id : 0) },
    };

    private static Command WithProof(int id) => new() { EnqueueWithProof = Enqueue(id, iterations: 1_000_000_000).Enqueue };

    private static Command Retry(int id) => new() { Enqueue = new Job(Enqueue(id).Enqueue) { Id = Number(1_000 + id) } };

    private static Command Cancel(int id) => new() { Cancel = Number(id) };

    private static Command Pull(int key) => new() { Pull = new Pull { Key = Number(key), Top = 1 } };

    /// <summary>The seed's bits choose the kinds of job, so that some runs have only one.</summary>
    private Command AnyEnqueue(Random random, int seed)
    {
        bool May(int bit) => (seed & (1 << bit)) != 0 && random.Next(4) > 0;
        int batch = May(0) ? random.Next(1, 200) : 0;
        var settings = new Job
        {
            Digest = Digest(1),
            Iterations = random.Next(20) == 0 ? 500_000_000UL : 40,
            HasProof = May(1),
            Batch = batch == 0 ? "" : $"batch {batch}",
            BatchKey = Number(batch),
        };
        Job Next(bool hasKey) =>
            new(settings) { Id = Number(++_lastId), Key = Number(hasKey ? _lastId : 0), Name = new('ü', May(2) ? 120 : 0) };
        return May(3)
            ? new Command { EnqueueFiles = FileJobsOf([.. Enumerable.Range(0, random.Next(1, 50)).Select(_ => Next(true))]) }
            : new Command { EnqueueWithHash = Next(May(4)) };
    }

    private void Finish(JobRecord job)
    {
        ulong step = job.Iterations / (ulong)(job.HasProof ? 2 * job.MaxProofPoints : 1);
        for (ulong done = step; done < job.Iterations; done += step)
        {
            Propose(new Command { Checkpoint = new ChainState { Id = job.Id.ToBytes(), Digest = Digest(2), Done = done } });
        }

        Propose(new Command { Complete = new ChainState { Id = job.Id.ToBytes(), Digest = Digest(3) } });
    }

    private void Start(long room, int maxJobs = Limits.MaxJobs)
    {
        _leader = new SimulatedVoter(_time, []);
        _admission = new AdmissionControl(
            new EarlyEviction(_leader.Clock), new EvictionGrace(_time), () => LogProtocol.Current, room, maxJobs);
        Sweep();
    }

    /// <returns>The size of the queue.</returns>
    private long AddOldResults()
    {
        for (int job = 0; job < 200; job++)
        {
            Propose(Enqueue(++_lastId, iterations: 1), Pull(_lastId));
            _time.Advance(20 * Minute);
        }

        return Tables.Footprint.Bytes;
    }

    private void SweepFor(TimeSpan duration, QueueRoom room)
    {
        _admission.Room = room;
        Sweep();
        _time.Advance(duration);
        Sweep();
    }

    private void Sweep()
    {
        while (_admission.FindEviction(Tables) is { } eviction)
        {
            _leader.Propose(eviction.Command);
        }
    }

    /// <summary>Takes the steps of <see cref="Proposer"/>.</summary>
    private Outcome[] Propose(params Command[] commands)
    {
        if (_admission.SurelyFit(Tables, commands))
        {
            return Array.ConvertAll(commands, command => _leader.Propose(command));
        }

        while (_admission.MakeRoom(Tables, commands) is { } eviction)
        {
            _leader.Propose(eviction.Command);
        }

        AdmittedCommands admitted = _admission.Admit(Tables, commands);
        return admitted.Join([.. admitted.Logged.Select(command => _leader.Propose(command))]);
    }
}
