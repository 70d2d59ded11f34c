using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Proposing;
using JobNode.Tests.Jobs.Batches;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.QueueFixture;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs;

public sealed class JobStateMachineTests
{
    private readonly JobStateMachine _machine = new(maxJobs: 5);

    [Theory]
    [Seeds(20, quick: 20, First = 0)]
    public void One_history_matches_the_reference_model(int seed) => RunHistory(seed, seen: []);

    [Theory]
    [Seeds(100, quick: 20, First = 0)]
    public void A_history_of_nacks_matches_the_reference_model(int seed) => RunHistory(seed, seen: [], isMostlyNacks: true);

    [Theory]
    [Seeds(200, quick: 40, First = 0)]
    public void A_history_of_secret_and_long_jobs_matches_the_reference_model(int seed) =>
        RunHistory(seed, seen: [], hasSecretAndLongJobs: true);

    [Fact]
    public void Histories_of_cancelled_chains_match_the_reference_model()
    {
        var seen = new HashSet<string>();
        for (int seed = 0; seed < 90; seed++)
        {
            RunHistory(seed, seen, isMostlyChains: true);
        }

        Assert.Contains("a job is continued", seen);
    }

    [Fact]
    [SystemTest]
    public void It_matches_the_reference_model_across_snapshot_restores()
    {
        var seen = new HashSet<string>();
        for (int seed = 0; seed < 400; seed++)
        {
            RunHistory(seed, seen);
        }

        // Guard against a generator that no longer reaches every outcome.
        Assert.Empty(
            new[]
            {
                "Enqueue Ok", "Enqueue Duplicate", "Enqueue KeyReused", "Enqueue QueueFull", "Complete Ok",
                "Complete Duplicate", "Complete DifferentResult", "Complete UnknownJob", "Complete AlreadyFinished",
                "Checkpoint Ok", "Checkpoint Stale", "Recall Ok", "Recall Stale", "Recall AlreadyFinished", "Cancel Ok",
                "Cancel AlreadyFinished", "CancelBatch Ok", "CancelBatch UnknownBatch", "Quarantine Ok",
                "Quarantine Duplicate", "Release Ok", "Release Duplicate", "Change Ok", "Pause Ok", "Pause Duplicate",
                "Resume Ok", "Resume Duplicate", "NameClients Ok", "NameClients Duplicate", "UseFairLimits Ok",
                "BeginRun Ok", "BeginRun Stale", "BeginSending Ok", "FinishRun Ok", "FinishSending Ok", "FinishSending RunEnded",
                "EnqueueFile RunEnded", "EnqueueFile QueueFull", "Replace Ok", "Replace Stale",
                "a run without files supersedes nothing", "a pinned run stays", "a run that was continued is superseded",
                "a run without a name in common stays", "a run with the same settings is superseded", "other settings stay",
                "other settings go once they have lost a job", "other settings go if they never finished",
                "a superseded run returns when it finishes", "a replace supersedes a run", "jobs without a run are superseded",
                "a sender without a run makes up for expired jobs", "a list has more than its last run",
                "absence: OtherBatch", "absence: OtherClient", "absence: Superseded", "absence: Buried",
                "absence: RunSuperseded",
            }.Except(seen));
    }

    [Fact]
    public void A_repeated_key_returns_the_original_job_until_it_is_evicted()
    {
        Assert.Equal(new Outcome(), Enqueue(1, key: 7));
        _machine.Apply(new Command { Checkpoint = new() { Id = Number(1), Digest = Digest(9), Done = 5 } }, 100);
        Assert.Equal(new Outcome { Code = Code.Duplicate, Id = Number(1) }, Enqueue(2, key: 7));
        Assert.Equal(Code.KeyReused, Enqueue(2, key: 7, iterations: 11).Code);

        _machine.Apply(new Command { Cancel = Number(1) }, 200);
        Expire(200);
        Assert.Equal(Code.Duplicate, Enqueue(2, key: 7).Code);
        Expire(201);
        Assert.Equal(new Outcome(), Enqueue(2, key: 7));
    }

    [Fact]
    public void A_full_queue_rejects_only_new_jobs()
    {
        for (int id = 1; id <= 5; id++)
        {
            Enqueue(id);
        }

        Assert.Equal(Code.QueueFull, Enqueue(6).Code);
        Assert.Equal(Code.Duplicate, Enqueue(5).Code);
        Assert.Equal(Code.Ok, Complete(1).Code);
        Assert.Single(Pull(1).Jobs);
        Expire(1_000);
        Assert.Equal(Code.Ok, Enqueue(6).Code);
    }

    [Fact]
    public void The_retention_of_a_result_counts_from_its_pull()
    {
        Enqueue(1);
        Complete(1);
        Pull(9, timeMs: 5_000);
        Expire(5_000);
        Assert.Single(Pull(9).Jobs);
        Expire(5_001);
        Assert.Null(_machine.Tables.Jobs.Find(new JobId(1)));
    }

    [Fact]
    public void After_a_clock_rewind_jobs_get_correct_timestamps_and_expire()
    {
        const long Year = 365L * 86_400_000;
        Enqueue(1);
        Complete(1);
        Pull(1, timeMs: 1_000 + Year);
        Assert.Equal(1_000 + Year, _machine.Tables.LastTimeMs);

        _machine.Apply(new Command { RewindClock = true }, 2_000);
        Enqueue(2);
        Assert.Equal(2_000, _machine.Tables.Jobs.Find(new JobId(2))!.Value.EnqueuedMs);
        Expire(2_001);
        Assert.Null(_machine.Tables.Jobs.Find(new JobId(1)));
    }

    [Fact]
    public void Maximum_size_pulls_drain_the_queue_and_are_evicted_incrementally()
    {
        var machine = new JobStateMachine();
        Fill(machine, 10_000, iterations: 1);
        int[] sizes = [.. Enumerable.Range(1, 4).Select(key => machine.Apply(
            new Command { Pull = new Pull { Key = Number(key), Top = Limits.MaxJobsPerCommand } }, 7).Jobs.Count)];
        Assert.Equal([4_096, 4_096, 1_808, 0], sizes);

        var expire = new Expire { FinishedBeforeMs = 8, Max = Limits.MaxJobsPerCommand };
        for (int expected = 10_000 - Limits.MaxJobsPerCommand;
            machine.Tables.HasExpired(expire);
            expected -= Limits.MaxJobsPerCommand)
        {
            machine.Apply(new Command { Expire = expire }, 8);
            Assert.InRange(machine.Tables.Jobs.Count, Math.Max(0, expected), Math.Max(0, expected + 3));
        }

        Assert.Equal((0, 0), (machine.Tables.Jobs.Count, machine.Tables.Deliveries.Pulls.NonEmpty.Count));
    }

    [Fact]
    public void A_delayed_duplicate_of_an_empty_pull_takes_nothing()
    {
        Assert.Empty(Pull(1).Jobs);
        Enqueue(1);
        Complete(1);
        Assert.Empty(Pull(1).Jobs);
        Assert.Single(Pull(2).Jobs);
    }

    [Fact]
    public void Only_a_pull_sent_after_the_empty_response_passes_the_fence()
    {
        Pull(1);
        ulong first = Pull(1).EmptyPull;
        Assert.Empty(Pull(1, fence: first).Jobs);
        ulong second = Pull(1).EmptyPull;
        Enqueue(1);
        Complete(1);
        Assert.Empty(Pull(1, fence: first).Jobs);
        Job found = Assert.Single(Pull(1, fence: second).Jobs);
        Enqueue(2);
        Complete(2);
        Assert.Equal([found], Pull(1, fence: second).Jobs);
        Assert.Equal([found], Pull(1).Jobs);
    }

    [Fact]
    public void Only_the_most_recent_empty_pulls_are_remembered()
    {
        for (int key = 1; key <= Limits.MaxEmptyPulls + 1; key++)
        {
            Pull(key);
        }

        Assert.Equal(Limits.MaxEmptyPulls, _machine.Tables.Deliveries.Pulls.Records.Count);
        Enqueue(1);
        Complete(1);
        Assert.Empty(Pull(2).Jobs);
        Assert.Single(Pull(1).Jobs);
    }

    [Fact]
    public void Consecutive_added_events_are_coalesced()
    {
        var entry = new Entry();
        entry.Commands.Add(new ulong[] { 2, 2, 1, 2 }.Select((iterations, id) =>
            new Command { Enqueue = new Job { Id = Number(id + 1), Digest = Digest(0), Iterations = iterations } }));
        Assert.Equal(
            [(JobEventKind.Added, 1), (JobEventKind.AddedCompleted, 3), (JobEventKind.Added, 4)],
            _machine.Apply(entry).Events.Select(change => (change.Kind, (int)change.Id.Value)));
    }

    [Fact]
    public void An_invalid_command_breaks_an_invariant()
    {
        Assert.Throws<InvariantException>(() => Enqueue(0));
        Assert.Throws<InvariantException>(() => Enqueue(1, iterations: 0));
        Assert.Throws<InvariantException>(() => Pull(0));
        Assert.Throws<InvariantException>(() => _machine.Apply(new Command { Expire = new Expire() }, 1));
    }

    [Fact]
    public void An_unknown_command_is_one_of_a_newer_version() =>
        Assert.Throws<NewerDataException>(() => _machine.Apply(new Command(), 1));

    [Fact]
    public void A_page_does_not_scan_empty_queues()
    {
        var machine = new JobStateMachine();
        for (int id = 1; id <= ClientBuckets.Count * PendingQueue.QueuesPerClient; id++)
        {
            var job = new Job { Id = Number(id), Digest = Digest(0), Iterations = 2 };
            (job.Client, job.Priority) = ((uint)id % ClientBuckets.Count, (uint)(id / ClientBuckets.Count) % 10);
            machine.Apply(new Command { Enqueue = job }, 5);
            machine.Apply(new Command { Cancel = job.Id }, 5);
        }

        long before = ScanStepsOf(machine.Tables);
        Assert.Empty(new JobPages(machine.Tables, new JobFilter(JobState.Pending)).Read(10, default).Jobs);
        Assert.Equal(before, ScanStepsOf(machine.Tables));
    }

    [Theory]
    [InlineData("")]
    [InlineData("-")]
    [InlineData("1")]
    [InlineData("1-")]
    [InlineData("10243-0")]
    [InlineData("-1-0")]
    [InlineData("1-x")]
    [InlineData("1-99999999999999999999")]
    [InlineData("1-1-x")]
    [InlineData("1-1-1-1")]
    public void Invalid_cursors_are_rejected(string cursor) => Assert.False(PageCursor.TryParse(cursor, out _));

    [Fact]
    public void A_full_queue_evicts_a_cancelled_job_immediately()
    {
        var machine = new JobStateMachine(maxJobs: 3);
        Fill(machine, 3);
        Assert.Equal(Code.QueueFull, Enqueue(machine).Code);
        machine.Apply(new Command { Cancel = Number(2) }, 5);
        Assert.Equal(Code.Ok, Enqueue(machine).Code);
        Assert.Null(machine.Tables.Jobs.Find(new JobId(2)));

        static Outcome Enqueue(JobStateMachine machine) => machine.Apply(
            new Command { Enqueue = new Job { Id = Number(9), Digest = Digest(0), Iterations = 10 } }, 5);
    }

    [Fact]
    public void A_full_queue_evicts_pulled_jobs_only_after_ten_minutes()
    {
        var machine = new JobStateMachine(maxJobs: 3);
        Fill(machine, 3, iterations: 1);
        machine.Apply(new Command { Pull = new Pull { Key = Number(1), Top = 3 } }, 5);
        Assert.Equal(Code.QueueFull, Enqueue(machine, Limits.MinPulledRetentionMs).Code);
        Assert.Equal(Code.Ok, Enqueue(machine, Limits.MinPulledRetentionMs + 6).Code);

        static Outcome Enqueue(JobStateMachine machine, long timeMs) => machine.Apply(
            new Command { Enqueue = new Job { Id = Number(9), Digest = Digest(0), Iterations = 10 } }, timeMs);
    }

    private static void RunHistory(
        int seed,
        HashSet<string> seen,
        bool isMostlyNacks = false,
        bool hasSecretAndLongJobs = false,
        bool isMostlyChains = false)
    {
        const int Commands = 120;
        var random = new Random(seed);
        var commands = new RandomCommands(seed)
        {
            IsMostlyRuns = seed % 2 == 0,
            IsMostlyNacks = isMostlyNacks,
            IsMostlyChains = isMostlyChains,
            HasSecretAndLongJobs = hasSecretAndLongJobs,
        };
        int maxJobs = (seed % 3) switch { 0 => 10, 1 => 70, _ => 1_000 };
        var model = new ReferenceModel(maxJobs);
        var machine = new JobStateMachine(maxJobs);
        var lists = new ListRules(model.Runs);
        var unfinished = new HashSet<JobId>();
        var cursor = new PendingCursor();
        var snapshots = new List<(JobSnapshot Frozen, byte[] Bytes)>();
        for (int step = 0; step < Commands; step++)
        {
            long timeMs = commands.NextTimeMs();
            Command command = step == 0 && commands.IsMostlyRuns ? NameClients() : commands.Next();
            string where = $"seed {seed}, command {step}";

            // Leaders up to 0.25 log such an enqueue as it is.
            command = seed % 4 == 0 ? SupersededKeys.Resolve(machine.Tables, command) : command;
            lists.Before(command);
            ApplyResult applied = machine.Apply(new Entry { TimeMs = timeMs, Commands = { command } });
            Outcome outcome = Assert.Single(applied.Outcomes);
            Outcome expected = model.Apply(command, timeMs);
            if (!expected.Equals(ListRules.WithoutReports(outcome)))
            {
                Assert.Fail($"{where}: {command} should yield {expected}, not {outcome}");
            }

            lists.After(command, outcome, machine.Tables, where);
            seen.Add(outcome.ContinuedFrom > 0 ? "a job is continued" : $"{command.KindCase} {outcome.Code}");
            commands.LastEmptyPull = outcome.EmptyPull > 0 ? outcome.EmptyPull : commands.LastEmptyPull;

            UInt128 checksum = machine.Tables.Checksum;
            Assert.True(checksum == machine.Tables.RecomputeChecksum(), where);
            bool isIncremental = command.KindCase is Command.KindOneofCase.Expire or Command.KindOneofCase.EvictCancelled
                or Command.KindOneofCase.ExpireTombstones or Command.KindOneofCase.ExpireShort
                or Command.KindOneofCase.ExpireSparingChains or Command.KindOneofCase.BurySparingChains
                or Command.KindOneofCase.Bury or Command.KindOneofCase.CancelBatch or Command.KindOneofCase.JumpMs;

            // A run may count a retried file twice, and a job that is listed twice moves to the back twice.
            bool isOfRun = (command.EnqueueFiles?.Settings ?? command.NewJob)?.Run.IsEmpty == false;
            if (random.Next(3) == 0 && !isIncremental && !isOfRun && outcome.Code != Code.DifferentResult)
            {
                machine.Apply(command, timeMs);
                Assert.True(checksum == machine.Tables.Checksum, $"a retry changed the state: {where}");
            }

            FollowEvents(applied.Events, machine.Tables, cursor, unfinished);
            if (random.Next(10) == 0 || step == Commands - 1)
            {
                AssertSame(model, machine.Tables, unfinished, random, where);
                AssertSameLists(model, machine.Tables, where);
                AssertBackupHasAllButSecretJobs(model, machine.Tables, where);
                byte[] bytes = Write(new JobSnapshot(machine.Tables));
                snapshots.Add((new JobSnapshot(machine.Tables), bytes));
                if (random.Next(2) == 0)
                {
                    machine.Tables = JobSnapshot.Read(new MemoryStream(bytes));
                    Assert.True(checksum == machine.Tables.RecomputeChecksum(), $"restored: {where}");
                }
            }
        }

        seen.UnionWith(model.Runs.UsedRules);
        Assert.All(snapshots, snapshot => Assert.True(
            snapshot.Bytes.AsSpan().SequenceEqual(Write(snapshot.Frozen)), $"seed {seed}: a snapshot changed"));
    }

    private static void AssertBackupHasAllButSecretJobs(ReferenceModel model, JobTables tables, string where)
    {
        if (!model.All.Any(job => job.IsSecret))
        {
            return;
        }

        byte[] backup = Write(LogProtocol.ToBackup(tables, new SnapshotHeader()));
        JobTables restored = JobSnapshot.Read(new MemoryStream(backup));
        Assert.True(model.All.Where(job => !job.IsSecret).SequenceEqual(ListAll(restored).Select(job => job.ToJob())), where);
        Assert.True(Version.Parse(JobSnapshot.ReadHeader(new MemoryStream(backup)).NeededVersion) <= new Version(0, 30), where);
        Assert.Equal(LogProtocol.SecretJobs, LogProtocol.RequiredBy(tables));

        // What the secret jobs have left behind, such as a client without jobs, must not trip any later command.
        var machine = new JobStateMachine { Tables = restored };
        var commands = new RandomCommands(backup.Length);
        for (int i = 0; i < 50; i++)
        {
            machine.Apply(commands.Next(), commands.NextTimeMs());
        }

        Assert.True(restored.Checksum == JobSnapshot.Read(new MemoryStream(Write(new JobSnapshot(restored)))).Checksum, where);
    }

    /// <summary>Tracks the pending jobs from events alone, as the dispatcher does.</summary>
    private static void FollowEvents(
        List<JobEvent> events, JobTables tables, PendingCursor cursor, HashSet<JobId> unfinished)
    {
        foreach (JobEvent change in events)
        {
            if (change.Kind == JobEventKind.Added)
            {
                var added = new List<JobRecord>();
                foreach (int queue in tables.Queues.Pending.Used)
                {
                    tables.Queues.ReadPending(cursor, queue, int.MaxValue, added);
                }

                unfinished.UnionWith(added.Select(job => new JobId(job.Id)));
            }
            else if (change.Kind == JobEventKind.Finished || tables.Jobs.Find(change.Id) is { IsPaused: true })
            {
                unfinished.Remove(change.Id);
            }
            else if (change.Kind == JobEventKind.Changed)
            {
                unfinished.Add(change.Id);
            }
        }
    }

    /// <summary>Compares what each batch lists, as a whole and for each client, and who is still sending.</summary>
    private static void AssertSameLists(ReferenceModel model, JobTables tables, string where)
    {
        Assert.True(model.Load == tables.Capacity.Load && model.Runs.Count == tables.Runs.Count, where);
        Assert.True(model.Runs.Senders.ToHashSet().SetEquals(tables.Senders.All), where);
        foreach (int batch in (int[])[1, 2, 3])
        {
            List<ReferenceEntry> entries = model.Runs.Entries.FindAll(entry => entry.Batch == Number(batch));
            List<JobRecord> listed = ListAll(tables, new JobFilter(Batches: [(UInt128)batch], IsSuperseded: false));
            Assert.True(
                entries.Where(entry => entry.IsListed).Select(entry => (entry.Job.Id.ToUInt128(), model.NameOf(entry.Job)))
                    .SequenceEqual(listed.Select(job => (job.Id, tables.Labels.NameOf(job.Id)))),
                where);
            IEnumerable<string?> owners = tables.LegacyRules.HasNamedClients ? entries.Select(entry => entry.Owner) : [];
            foreach (string? client in entries.Count == 0 ? [] : owners.Distinct().Append(null))
            {
                Listing listing = tables.ListingsOf((UInt128)batch, client).Single();
                List<ReferenceEntry> part = entries.FindAll(entry => (client ?? entry.Owner) == entry.Owner);
                Assert.True(model.Runs.MissingFrom(Number(batch), client) == listing.Evicted.Count, where);
                Assert.True(part.Count(entry => !entry.IsListed) == listing.Superseded.Retained, where);
                Assert.True(
                    Enum.GetValues<JobState>().All(
                        state => part.Count(entry => entry.IsListed && entry.Job.State == state) == listing[state]),
                    where);
            }
        }
    }

    private static void AssertSame(
        ReferenceModel model, JobTables tables, HashSet<JobId> unfinished, Random random, string where)
    {
        Job[] jobs = [.. model.All];
        Assert.True(jobs.SequenceEqual(ListAll(tables).Select(job => job.ToJob())), where);
        Job[] toDo = [.. jobs.Where(job => job is { State: JobState.Pending, IsPaused: false })];
        Assert.True(unfinished.SetEquals(toDo.Select(job => JobId.From(job.Id))), where);
        Assert.Equal(tables.Queues.Pending.Count - toDo.Length, tables.Queues.Pending.PausedCount);
        Assert.True(model.Quarantined.SequenceEqual(tables.Quarantines.All), where);
        foreach (UInt128 key in (UInt128[])[0, 1])
        {
            bool hasRule = tables.Pauses.All.Any(
                rule => rule is { HasClient: false, ClientName: "" } && (key == 0 || rule.BatchKey.ToUInt128() == key));
            Assert.True(hasRule == tables.Pauses.HasRuleForAllClients(key), where);
        }

        Assert.Equal(model.DifferentResults, tables.DifferentResults);
        Assert.Equal(toDo.Sum(job => (long)(job.Iterations - job.Done)), (long)tables.Queues.Pending.IterationsLeft);

        var state = (JobState)random.Next(5);
        int batch = random.Next(4);
        Assert.True(
            !tables.LegacyRules.HasNamedClients || tables.Clients.Count == jobs.DistinctBy(job => job.Client).Count(), where);
        int[]? clients = random.Next(2) == 0 ? null : [random.Next(3)];
        Job[] wanted = [.. (batch == 0 ? jobs : model.InBatch(Number(batch)))
            .Where(job => (state == JobState.None || job.State == state) && clients?.Contains((int)job.Client) != false)];
        var filter = new JobFilter(state, batch == 0 ? null : [(UInt128)batch], Clients: clients);
        Assert.True(wanted.SequenceEqual(ListAll(tables, filter, random.Next(1, 8)).Select(job => job.ToJob())), where);

        // Newest-first reverses each queue, but not the order of the queues.
        IEnumerable<Job> newestFirst = wanted
            .GroupBy(job => batch > 0 ? default
                : job.State == JobState.Pending ? (job.State, job.Client, job.Priority) : (job.State, 0, 0))
            .SelectMany(queue => queue.Reverse());
        List<JobRecord> found = ListAll(tables, filter with { IsNewestFirst = true }, random.Next(1, 8));
        Assert.True(newestFirst.SequenceEqual(found.Select(job => job.ToJob())), where);

        IEnumerable<Job> byEnqueueTime = batch > 0 ? wanted
            : wanted.OrderBy(job => job.EnqueuedMs).ThenBy(job => JobId.From(job.Id));
        found = ListAll(tables, filter with { IsChronological = true }, random.Next(1, 8));
        Assert.True(byEnqueueTime.SequenceEqual(found.Select(job => job.ToJob())), where);
        found = ListAll(tables, filter with { IsChronological = true, IsNewestFirst = true }, random.Next(1, 8));
        Assert.True(byEnqueueTime.Reverse().SequenceEqual(found.Select(job => job.ToJob())), where);
    }

    private Outcome Enqueue(int id, int key = 0, ulong iterations = 10) => _machine.Apply(
        new Command
        {
            Enqueue = new Job { Id = Number(id), Digest = Digest(0), Iterations = iterations, Key = Number(key) },
        },
        100);

    private Outcome Complete(int id) =>
        _machine.Apply(new Command { Complete = new() { Id = Number(id), Digest = Digest(id) } }, 100);

    private Outcome Pull(int key, long timeMs = 100, ulong fence = 0) =>
        _machine.Apply(new Command { Pull = new Pull { Key = Number(key), Top = 10, Fence = fence } }, timeMs);

    private void Expire(long beforeMs) =>
        _machine.Apply(new Command { Expire = new Expire { FinishedBeforeMs = beforeMs, Max = 100 } }, 0);
}
