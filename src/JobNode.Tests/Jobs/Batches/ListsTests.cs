using JobNode.Api.Parsing;
using JobNode.Api.Sending;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Jobs.Batches;

/// <summary>A file is a letter, and a pipe a space. Every count passes through a snapshot.</summary>
public sealed class ListsTests
{
    private readonly JobStateMachine _machine = new();
    private int _last;
    private long _nowMs = 1;

    public ListsTests() => Apply(NameClients());

    private JobTables Tables => _machine.Tables;

    [Fact]
    public void A_list_is_compared_with_the_last_run_whatever_its_source_and_however_often()
    {
        Send("abc", source: 1);
        Assert.Equal(new ListCounts(3, 0, 0, 0), Count());
        Send("ac", source: 2);
        Send("ac", source: 2);
        Assert.Equal(new ListCounts(2, 1, 0, 0), Count());
        Assert.Equal(Count(), Tables.Lists.Count(1, client: null));
    }

    [Fact]
    public void A_run_counts_its_pipes_and_its_jobs_with_keys_but_not_a_key_that_leads_elsewhere()
    {
        Send("ab ", source: 1, hasOwnKeys: true);
        Assert.Equal(new ListCounts(3, 0, 0, 0), Count());
        Assert.Equal(0, Tables.Runs.Count);

        Apply(LogProtocol.ToEnqueue(new Job(JobOf('x')) { BatchKey = Number(2) }));
        Send("ax", source: 1, hasOwnKeys: true);
        Assert.Equal(new ListCounts(1, 2, 0, 0), Count());
    }

    [Fact]
    public void A_snapshot_without_marks_takes_the_last_run_that_has_jobs()
    {
        Send("abc", source: 1);
        Send("de", source: 2);
        Tables.Batches.SetMarks(1, clientNumber: 0, default);
        Assert.Equal(new ListCounts(2, 3, 0, 0), Count());
    }

    [Fact]
    public void Collected_results_of_sources_that_are_sent_again_are_not_missed_however_many_lists_follow()
    {
        const int Nights = 150;
        for (int night = 0; night < Nights; night++)
        {
            Send($"{(char)(0x4e00 + night)}", source: 1);
            Send($"{(char)(0x5e00 + night)}", source: 2);
            ExpirePulled();
            Collect();
            Assert.Equal(0, Tables.Lists.Count(1, "ana").Missing);
        }

        Assert.Equal((0, 2 * (Nights - 1)), (Count().Missing, Count().Collected));
    }

    [Fact]
    public void Collected_results_of_another_source_are_missed_until_a_run_of_it_has_sent_a_file()
    {
        Send("ab", source: 1);
        Collect();
        Send("c", source: 2);
        ExpirePulled();
        Send("d", source: 2);
        Send("", source: 1);
        Apply(new Command { BeginSending = SenderOf(++_last, source: 1) });
        Assert.Equal((2, 0), (Count().Missing, Count().Collected));
        Assert.Equal(Count(), Tables.Lists.Count(1, client: null));

        Send("e", source: 1);
        Assert.Equal(0, Tables.Lists.Count(1, "ana").Missing);
        Assert.Equal((0, 2), (Count().Missing, Count().Collected));
    }

    [Theory]
    [InlineData("/backups/a", 0)]
    [InlineData(@"C:\backups\a", 0)]
    [InlineData("/backups", 1)]
    [InlineData("/data", 1)]
    public void A_collected_single_file_is_not_missed_but_a_folder_with_one_file_is(string source, int missing)
    {
        Send("a", source: 1, path: source);
        Collect();
        Send("bc", source: 2);
        ExpirePulled();
        Assert.Equal((missing, 1 - missing), (Count().Missing, Count().Collected));
    }

    [Theory]
    [InlineData("/backups/*.tgz", "/backups/c.tgz", 0)]
    [InlineData("/backups/*", "/backups/c.tgz", 0)]
    [InlineData("/backups/*.sql", "/backups/c.tgz", 2)]
    [InlineData("/backups/*.tgz", "/other/c.tgz", 2)]
    [InlineData("/backups", "/backups/c.tgz", 2)]
    public void A_single_file_sends_the_wildcards_again_that_match_it(string first, string second, int missing)
    {
        Send("ab", StoredKeys.OfSource(first), path: first);
        Collect();
        Send("c", StoredKeys.OfSource(second), path: second, extension: ".tgz");
        ExpirePulled();
        Assert.Equal((missing, 2 - missing), (Count().Missing, Count().Collected));
    }

    [Fact]
    public void Single_files_are_not_missed_however_many_nights_follow_unless_they_were_not_collected()
    {
        const int Nights = 300;
        for (int night = 1; night <= Nights; night++)
        {
            string file = $"{(char)(0x4e00 + night)}";
            Send(file, (ulong)night, path: $"/backups/{file}");
            ExpirePulled();
            Assert.Equal(0, Tables.Lists.Count(1, "ana").Missing);
            Collect();
        }

        Send("a", Nights + 1, path: "/backups/a");
        Apply(new Command { Pull = new Pull { Key = Number(++_last), Top = 1 } });
        Send("b", Nights + 2, path: "/backups/b");
        ExpirePulled();
        Assert.Equal((1, Nights), (Count().Missing, Count().Collected));
    }

    [Fact]
    public void Collected_results_are_missed_even_if_their_runs_are_too_many_to_keep()
    {
        const int Sources = 300;
        for (int source = 1; source <= Sources; source++)
        {
            Send($"{(char)(0x4e00 + source)}", (ulong)source);
        }

        Collect();
        Send("a", Sources + 1);
        ExpirePulled();
        Assert.Equal((Sources, 0), (Count().Missing, Count().Collected));
    }

    [Fact]
    public void Collected_results_without_a_run_are_missed()
    {
        Apply(LogProtocol.ToEnqueue(JobOf('a')));
        Collect();
        Apply(LogProtocol.ToEnqueue(JobOf('b')));
        ExpirePulled();
        Assert.Equal((1, 0), (Count().Missing, Count().Collected));
    }

    [Fact]
    public void A_snapshot_up_to_0_27_excuses_only_the_runs_whose_source_it_has_again()
    {
        Send("ab", source: 1);
        Send("c", source: 2);
        Collect();
        Send("d", source: 1);
        ExpirePulled();
        Tables.Runs.Records.Replace(0, Tables.Runs.Records[0] with { IsRepeated = false });
        Assert.Equal((1, 2), (Count().Missing, Count().Collected));

        var withoutRuns = new Batch();
        withoutRuns.Restore(new SnapshotBatch { Evicted = { new EvictedJobs { Pulled = 1, Collected = 1 } } });
        Assert.Equal(0, withoutRuns.Totals.Evicted.Collected);
    }

    [Fact]
    public void A_list_that_loses_a_result_after_it_was_collected_is_incomplete_until_the_next_one_begins()
    {
        Send("a", source: 1);
        Apply(new Command { Pull = new Pull { Key = Number(++_last), Top = 1 } });
        Send("b", source: 1);
        long beforeCollection = _nowMs;
        Collect();
        ExpirePulled(beforeCollection);
        Assert.Equal((1, 0), (Count().Missing, Count().Collected));
        Send("c", source: 1);
        Assert.Equal((0, 1), (Count().Missing, Count().Collected));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void A_collected_result_that_is_sent_again_belongs_to_the_next_list(bool hasOwnKeys)
    {
        Send("a", source: 1, hasOwnKeys);
        Collect();
        Send("ba", source: 1, hasOwnKeys);
        ExpirePulled();
        Assert.Equal((1, 0), (Count().Missing, Count().Collected));
    }

    [Theory]
    [InlineData("pull")]
    [InlineData("lease")]
    [InlineData("some")]
    [InlineData("while sending")]
    public void Results_that_were_not_taken_as_a_complete_list_are_missed(string way)
    {
        Send("ab", source: 1);
        var pull = new Pull { Key = Number(++_last), Top = 9 };
        switch (way)
        {
            case "pull":
                Apply(new Command { Pull = pull });
                break;
            case "lease":
                Apply(new Command { Lease = new Lease { Pull = pull, DurationMs = 99 } });
                break;
            case "while sending":
                Apply(new Command { BeginSending = SenderOf(run: 0, source: 9) });
                break;
        }

        Collect(top: way == "some" ? 1 : 2);
        Send("c", source: 1);
        ExpirePulled();
        Assert.Equal((way == "some" ? 1 : 2, 0), (Count().Missing, Count().Collected));
    }

    private static Sender SenderOf(int run, ulong source) =>
        new() { BatchKey = Number(1), Batch = "b", Client = "ana", Source = $"{source}", SourceKey = source, Run = Number(run) };

    private void Send(string files, ulong source, bool hasOwnKeys = false, string? path = null, string extension = "")
    {
        var sender = new Sender(SenderOf(++_last, source)) { Files = (ulong)files.Trim().Length, HasOwnKeys = true };
        sender.Source = path ?? sender.Source;
        Apply(new Command { BeginSending = sender });
        foreach (char file in files)
        {
            var job = new Job(JobOf(file)) { Run = sender.Run, SourceKey = hasOwnKeys ? 0 : source };
            job.Name += extension;
            Apply(LogProtocol.ToEnqueue(job));
        }

        // As with a wildcard, only a file in common supersedes an earlier run.
        var end = new RunEnd { Sender = sender, Unrelated = { Tables.Runs.OfSource(1, source).Select(run => run.Number) } };
        end.Wildcards.Add(new SourcePath(sender.Source).FindWildcards(prefers: _ => false).Select(StoredKeys.OfSource));
        Assert.True(Apply(new Command { FinishSending = end }).Report.Run.IsFinished);
    }

    private Job JobOf(char file) => new()
    {
        Id = Number(++_last),
        Key = Number(file),
        Digest = Digest(file),
        Iterations = 1,
        Name = $"{file}".Trim(),
        Batch = "b",
        BatchKey = Number(1),
        ClientName = "ana",
    };

    /// <summary>Acknowledges the first jobs of the list, as 'results --pull' does with all.</summary>
    private void Collect(int top = int.MaxValue)
    {
        List<JobRecord> jobs = QueueFixture.ListAll(Tables, new JobFilter(Batches: [1], IsSuperseded: false));
        var ack = new Acknowledgement { Key = Number(++_last), Jobs = { jobs.Take(top).Select(job => job.Id.ToBytes()) } };
        Apply(new Command { Acknowledgement = ack });
    }

    private void ExpirePulled(long? beforeMs = null) =>
        Apply(new Command { Expire = new Expire { FinishedBeforeMs = beforeMs ?? _nowMs, Max = 999 } });

    private ListCounts Count()
    {
        _machine.Tables = JobSnapshot.Read(new MemoryStream(QueueFixture.Write(new JobSnapshot(Tables))));
        return Tables.Lists.Count(1, "ana");
    }

    private Outcome Apply(Command command) => _machine.Apply(command, _nowMs++);
}
