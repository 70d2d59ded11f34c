using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Tests.Support;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Batches;

/// <summary>A file is a letter, and an edited one its capital. Every listing passes through a snapshot.</summary>
public sealed class RunTests
{
    private readonly JobStateMachine _machine = new();
    private int _lastId;

    public RunTests() => Apply(NameClients());

    private JobTables Tables => _machine.Tables;

    [Fact]
    public void A_finished_run_replaces_the_list_and_reuses_the_jobs()
    {
        Send(1, "abc");
        Assert.Equal(2, Send(2, "cBd").Run.SupersededJobs);
        Assert.Equal("cBd", List());
        Assert.Equal(2, Send(3, "abc").Run.SupersededJobs);
        Assert.Equal(("abc", 5), (List(), Tables.Jobs.Count));
        Assert.Equal(5, Apply(new Command { Pull = new Pull { Key = Number(1), Top = 9, BatchKey = Number(1) } }).Jobs.Count);
    }

    [Fact]
    public void A_run_supersedes_nothing_until_it_has_sent_all_that_it_announced()
    {
        Send(1, "abc");
        Begin(2, files: 2);
        Enqueue(2, "cc");
        Assert.False(Finish(2).Run.IsFinished);
        Assert.Equal(("abc", 1), (List(), Tables.Senders.Count));
        Enqueue(2, "a");
        Assert.Equal((1, 1), (Finish(2).Run.SupersededJobs, Finish(2).Run.SupersededJobs));
        Assert.Equal(("ca", 0), (List(), Tables.Senders.Count));
    }

    [Fact]
    public void Late_duplicates_change_nothing()
    {
        Begin(1, files: 3);
        Enqueue(1, "a");
        Send(2, "ab");
        Enqueue(1, "abc");
        Finish(1);
        Assert.Equal((Code.RunEnded, Code.RunEnded), (Begin(2, files: 2).Code, Enqueue(2, "x").Code));
        Assert.Equal(("ab", 0), (List(), Tables.Senders.Count));
    }

    [Fact]
    public void Other_sources_pipes_and_jobs_without_a_run_stay()
    {
        Send(1, "a", source: 2);
        Enqueue(run: 0, "b", source: 3);
        Begin(2, files: 1);
        Enqueue(2, "c ");
        Finish(2);
        Send(3, "d");
        Assert.Equal("ab d", List());
    }

    [Fact]
    public void Other_settings_stay_only_while_their_run_is_whole()
    {
        Send(1, "ab", iterations: 5);
        Send(2, "ab");
        Assert.Equal("abab", List());
        Apply(new Command { Cancel = Number(1) });
        Assert.Equal(1, Send(3, "ab").SupersededPending);
        Assert.Equal("ab", List());
    }

    [Fact]
    public void Other_settings_stay_after_one_of_their_files_was_sent_alone_or_a_repeat_was_interrupted()
    {
        Send(1, "abc", iterations: 5);
        Send(2, "a", source: 2, iterations: 5);
        Begin(3, files: 3);
        Enqueue(3, "b", iterations: 5);
        Assert.Equal(0, Send(4, "x").Run.SupersededJobs);
        Assert.Equal("cabx", List());
    }

    [Fact]
    public void A_repeat_supersedes_its_earlier_run_after_the_priority_was_changed()
    {
        Send(1, "ab", iterations: 5);
        Apply(new Command { Change = new Change { Kind = ChangeKind.Priority, Priority = 9, Jobs = { Number(1), Number(2) } } });
        Send(2, "b", iterations: 5);
        Assert.Equal("b", List());
        Send(3, "B", iterations: 5);
        Assert.Equal("B", List());
    }

    [Fact]
    public void A_run_without_files_supersedes_nothing()
    {
        Send(1, "ab", iterations: 5);
        Apply(new Command { Cancel = Number(1) });
        Begin(2, files: 0);
        Assert.True(Finish(2).Run.IsFinished);
        Assert.Equal("ab", List());
    }

    [Fact]
    public void A_sender_without_a_run_makes_up_for_the_expired_jobs_of_its_source()
    {
        Enqueue(run: 0, "z", source: 9, iterations: 5);
        Send(1, "ab");
        Send(2, "c", source: 2);
        ExpireResults();
        Apply(new Command { BeginSending = SenderOf(run: 0) });
        Assert.Equal(("z", 1), (List(), Evicted));
    }

    [Fact]
    public void A_replace_works_in_bounded_steps_and_forgets_what_has_expired()
    {
        Enqueue(run: 0, "z", source: 9999, iterations: 5);
        Enqueue(run: 0, "y", source: 9999);
        ExpireResults();
        for (int run = 1; run <= 1_200; run++)
        {
            Send(run, $"{(char)(0x4e00 + run)}", source: (ulong)run);
        }

        Apply(new Command { BeginSending = new Sender(SenderOf(2_000)) { Files = 1, Replaces = true } });
        var step = new Command { Replace = new Leftovers { Run = Number(2_000), Jobs = { Number(1) } } };
        Assert.Equal(Code.Stale, Apply(step).Code);
        Enqueue(2_000, "a ");
        Assert.Equal((1_000U, 200U, 0U), (Apply(step).Changed, Apply(step).Changed, Apply(step).Changed));
        Assert.Equal(1_201, Finish(2_000).Run.SupersededJobs);
        Assert.Equal(("a ", 0, Code.Stale), (List(), Evicted, Apply(step).Code));
    }

    [Fact]
    public void Two_runs_with_different_settings_may_overlap_in_time()
    {
        Begin(1, files: 2);
        Enqueue(1, "a", iterations: 5);
        Send(2, "ab");
        Enqueue(1, "b", iterations: 5);
        Assert.False(Finish(1).Run.IsSuperseded);
        Assert.Equal("aabb", List());
    }

    [Fact]
    public void Jobs_that_expire_during_a_run_are_missed_even_if_none_was_left()
    {
        Begin(1, files: 3);
        Enqueue(1, "ab");
        ExpireResults();
        Enqueue(1, "c");
        Assert.Equal(2, Finish(1).Run.Evicted.Unpulled);
        Assert.Equal(("c", 2), (List(), Evicted));
    }

    [Fact]
    public void A_repeat_makes_up_for_the_expired_jobs_of_its_own_source()
    {
        Enqueue(run: 0, "z", source: 9, iterations: 5);
        Send(1, "ab");
        Send(2, "c", source: 2);
        ExpireResults();
        Send(3, "a");
        Assert.Equal(("za", 1), (List(), Evicted));
    }

    [Fact]
    public void Runs_leave_with_their_jobs_and_only_so_many_idle_ones_are_kept()
    {
        Enqueue(run: 0, "z", source: 9999, iterations: 5);
        for (int run = 1; run <= 300; run++)
        {
            Send(run, "a", source: (ulong)run);
            ExpireResults();
        }

        Assert.Equal(("z", 300, 256), (List(), Evicted, Tables.Runs.Count));
        Apply(new Command { Complete = new() { Id = Number(1), Digest = Digest(0) } });
        ExpireResults();
        Assert.Equal(0, Tables.Capacity.Load);
    }

    [Fact]
    public void An_old_client_lists_a_superseded_file_again()
    {
        Send(1, "ab");
        Send(2, "b");
        Enqueue(run: 0, "a");
        Assert.Equal("ba", List());
    }

    [Fact]
    public void The_files_of_an_old_client_are_superseded_if_it_has_sent_only_this_source()
    {
        Enqueue(run: 0, "abc");
        Enqueue(run: 0, "a", iterations: 5);
        (Leftovers page, _) = LeftoverFiles.Find(Tables, Send(1, "b").Run, default);
        Assert.Equal(2U, Apply(new Command { Supersede = page }).Changed);
        Assert.Equal("ab", List());

        Enqueue(run: 0, "x", source: 2);
        Assert.Empty(LeftoverFiles.Find(Tables, Send(2, "b").Run, default).Page.Jobs);
    }

    [Fact]
    public void A_run_belongs_to_its_client()
    {
        Begin(1, files: 1);
        Assert.Equal(Code.RunEnded, Apply(LogProtocol.ToEnqueue(new Job(FileOf(1, 'a')) { ClientName = "ben" })).Code);
    }

    [Fact]
    public void A_refusal_for_lack_of_room_keeps_the_order()
    {
        Send(1, "b");
        Begin(2, files: 2);
        var entry = new Entry();
        entry.Commands.Add("ab".Select(file => LogProtocol.ToEnqueue(new Job(FileOf(2, file)) { ClientJobsMax = 1 })));
        Assert.All(_machine.Apply(entry).Outcomes, outcome => Assert.Equal(Code.ClientFull, outcome.Code));
        Enqueue(2, "ab");
        Assert.Equal("ab", List());
    }

    [Fact]
    [SystemTest]
    public void Finishing_a_run_visits_no_job()
    {
        Send(1, string.Concat(Enumerable.Range(0, 20_000).Select(file => (char)(0x4e00 + file))));
        Begin(2, files: 1);
        Enqueue(2, "a");
        long steps = Tables.Batches.Find(1)!.Jobs.ScanSteps;
        Assert.Equal(20_000, Finish(2).Run.SupersededJobs);
        Assert.InRange(Tables.Batches.Find(1)!.Jobs.ScanSteps - steps, 0, 10);
    }

    [Theory]
    [InlineData("", true)]
    [InlineData("pause", false)]
    [InlineData("quarantine", false)]
    public void A_job_that_comes_with_its_result_is_completed_unless_paused_or_quarantined(string rule, bool isCompleted)
    {
        Apply(rule == "pause" ? new Command { Pause = new() } : new Command { Quarantine = new() { Node = rule } });
        var job = new Job(FileOf(0, 'a', iterations: 3)) { Result = Digest(7), ComputedBy = "quarantine" };
        Outcome outcome = Apply(LogProtocol.ToEnqueue(job));
        JobState state = isCompleted ? JobState.Completed : JobState.Pending;
        Assert.Equal((state, isCompleted), (Tables.Jobs[0].State, !outcome.Result.IsEmpty));
        Assert.Equal(isCompleted ? job.Result : job.Digest, Tables.Jobs[0].Digest.ToBytes());
        Assert.Equal(Code.Duplicate, Enqueue(run: 0, "a", iterations: 3).Code);
    }

    private long Evicted => Tables.ListingsOf(1, "ana").Single().Evicted.Count;

    private static Sender SenderOf(int run, ulong source = 1) =>
        new() { BatchKey = Number(1), Batch = "b", Client = "ana", Source = $"{source}", SourceKey = source, Run = Number(run) };

    private RunReport Send(int run, string files, ulong source = 1, ulong iterations = 1)
    {
        Begin(run, files.Length, source);
        Enqueue(run, files, source, iterations);
        return Finish(run, source);
    }

    private Outcome Begin(int run, int files, ulong source = 1) =>
        Apply(new Command { BeginSending = new Sender(SenderOf(run, source)) { Files = (ulong)files } });

    private RunReport Finish(int run, ulong source = 1) =>
        Apply(new Command { FinishSending = new RunEnd { Sender = SenderOf(run, source) } }).Report;

    private Outcome Enqueue(int run, string files, ulong source = 1, ulong iterations = 1) =>
        files.Select(file => Apply(LogProtocol.ToEnqueue(FileOf(run, file, source, iterations)))).ToList()[^1];

    private Job FileOf(int run, char file, ulong source = 1, ulong iterations = 1) => new()
    {
        Id = Number(++_lastId),
        Key = Number((10 * file) + (int)iterations),
        Digest = Digest(file),
        Iterations = iterations,
        Name = $"{file}".Trim(),
        Batch = "b",
        BatchKey = Number(1),
        ClientName = "ana",
        SourceKey = source,
        Run = Number(run),
    };

    private void ExpireResults() => Apply(new Command { Expire = new Expire { UnpulledBeforeMs = 2, Max = 99 } });

    private string List()
    {
        _machine.Tables = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(Tables))));
        List<JobRecord> jobs = QueueFixture.ListAll(Tables, new JobFilter(Batches: [1], IsSuperseded: false));
        Assert.All(
            (Listing[])[.. Tables.ListingsOf(1, "ana"), .. Tables.ListingsOf(1, client: null)],
            listing => Assert.Equal(jobs.Count, listing.Retained));
        return string.Concat(jobs.Select(job => Tables.Labels.NameOf(job.Id).PadRight(1)));
    }

    private Outcome Apply(Command command) => _machine.Apply(command, 1);
}
