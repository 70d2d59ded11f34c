using System.IO.Compression;
using System.Security.Cryptography;
using JobNode.Api;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Legacy;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage.Legacy;

/// <summary>
/// Opens data written by earlier versions. For each version, <c>Formats</c> holds a data directory, a backup, and the job listing
/// that the version produced (0.8 produced the listing for 0.6). A backup that is older than its directory has its own listing.
/// </summary>
public sealed class FormatTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    private string DataPath => Path.Combine(_root, "my node");

    [Theory]
    [InlineData("0.1")]
    [InlineData("0.2")]
    [InlineData("0.4")]
    [InlineData("0.6")]
    [InlineData("0.8")]
    [InlineData("0.11")]
    [InlineData("0.12")]
    [InlineData("0.13")]
    [InlineData("0.14")]
    [InlineData("0.18")]
    [InlineData("0.19")]
    [InlineData("0.22")]
    [InlineData("0.25")]
    [InlineData("0.26")]
    [InlineData("0.28")]
    [InlineData("0.30")]
    [InlineData("0.35")]
    public async Task A_backup_is_checked_and_restored_whole(string version)
    {
        string backup = FormatSamples.PathOf($"{version}.backup");
        CliRun check = await CliRun.OfAsync(["check", backup]);
        await OfflineData.RestoreAsync(backup, DataPath);
        Assert.Equal(JobsOfBackup(version), ListJobs(ReadState()));
        Assert.Equal(0, check.Code);
        Assert.Contains($"can be restored: {ReadState().Jobs.Count} jobs", check.Output);
    }

    [Theory]
    [InlineData("0.1")]
    [InlineData("0.30")]
    public async Task A_check_fails_as_a_restore_does_for_a_cut_or_damaged_backup_and_writes_nothing(string version)
    {
        byte[] whole = await File.ReadAllBytesAsync(FormatSamples.PathOf($"{version}.backup"));
        byte[] damaged = [.. whole];
        damaged[whole.Length / 2] ^= 0xff;
        string file = Path.Combine(_root, "jobs.backup");
        foreach (byte[] copy in (byte[][])[[], whole[..(whole.Length / 2)], whole[..^1], damaged])
        {
            await File.WriteAllBytesAsync(file, copy);
            CliRun check = await CliRun.OfAsync(["check", file]);
            Assert.Equal([file], Directory.GetFileSystemEntries(_root));
            CliRun restore = await CliRun.OfAsync(["restore", file, "--data-dir", DataPath]);
            Assert.Equal((1, restore.Errors), (check.Code, check.Errors));
        }
    }

    [Theory]
    [InlineData("0.2")]
    [InlineData("0.4")]
    [InlineData("0.6")]
    [InlineData("0.8")]
    [InlineData("0.11")]
    [InlineData("0.12")]
    [InlineData("0.13")]
    [InlineData("0.14")]
    [InlineData("0.18")]
    [InlineData("0.19")]
    [InlineData("0.22")]
    [InlineData("0.25")]
    [InlineData("0.26")]
    [InlineData("0.28")]
    [InlineData("0.30")]
    [InlineData("0.35")]
    public async Task A_data_directory_opens(string version)
    {
        Unpack(version);
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        Assert.Equal(await File.ReadAllLinesAsync(FormatSamples.PathOf($"{version}.jobs")), ListJobs(ReadState()));
    }

    [Theory]
    [InlineData("0.6", 0, 0)]
    [InlineData("0.8", 5, 1)]
    [InlineData("0.11", 1, 1)]
    [InlineData("0.12", 1, 1)]
    public async Task Leases_proofs_and_pauses_are_kept(string version, int pausedJobs, int pausedBatches)
    {
        await OfflineData.RestoreAsync(FormatSamples.PathOf($"{version}.backup"), DataPath);
        Assert.Equal((1, 1, pausedJobs, pausedBatches), Count(ReadState()));

        // The directory holds the backup as its snapshot, plus the same amount again in its journal.
        Directory.Delete(DataPath, recursive: true);
        Unpack(version);
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        Assert.Equal((2, 2, 2 * pausedJobs, 2 * pausedBatches), Count(ReadState()));

        static (int Leases, int Proofs, int Jobs, int Batches) Count(JobTables tables) => (
            tables.Deliveries.Leases.Records.Count,
            new JobPages(tables, new JobFilter()).Read(1000, default).Item1.Count(job => job.HasProof),
            tables.Queues.Pending.PausedCount,
            tables.Pauses.All.Count);
    }

    [Theory]
    [InlineData("0.6")]
    [InlineData("0.8")]
    [InlineData("0.11")]
    [InlineData("0.12")]
    [InlineData("0.13")]
    [InlineData("0.14")]
    [InlineData("0.18")]
    [InlineData("0.19")]
    [InlineData("0.22")]
    [InlineData("0.25")]
    [InlineData("0.28")]
    [InlineData("0.30")]
    [InlineData("0.35")]
    public async Task A_node_resumes_from_the_directory_of_a_killed_older_version(string version)
    {
        Unpack(version);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = DataPath });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.CrashAsync(0);
        await cluster.StartAsync();

        // Finished jobs are old enough to have expired.
        static bool IsPending(string job) => job.Contains("\tpending\t", StringComparison.Ordinal);
        Assert.Equal(
            (await File.ReadAllLinesAsync(FormatSamples.PathOf($"{version}.jobs"))).Where(IsPending),
            cluster.JobsOf(0).Read(ListJobs).Where(IsPending));
    }

    [Fact]
    public async Task The_retries_that_a_backup_of_0_30_keeps_apart_are_restored()
    {
        string backup = FormatSamples.PathOf("0.30.backup");
        await using FileStream file = File.OpenRead(backup);
        Assert.NotNull(JobSnapshot.ReadHeader(file).Nacks);

        await OfflineData.RestoreAsync(backup, DataPath);

        Assert.True(ReadState().Deliveries.Leases.HasRetriesAhead);
    }

    [Fact]
    public async Task The_functions_proofs_and_owners_of_version_0_13_are_kept()
    {
        Unpack("0.13");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        JobTables tables = ReadState();
        List<JobRecord> jobs = QueueFixture.ListAll(tables);
        Assert.Equal((14, 4), (jobs.Count(job => job.Function == HashKind.Sha256), jobs.Count(job => job.HasProof)));
        Assert.Equal(
            (2, 2, 10), (tables.Deliveries.Leases.Active.Count, tables.Pauses.All.Count, tables.Queues.Pending.PausedCount));
        Assert.Equal(3, tables.ListingsOf(StoredKeys.OfBatch("shared first"), "bob").Single().Retained);
    }

    /// <summary>Each folder has an unfinished sender, and a file that was cancelled and sent again.</summary>
    [Fact]
    public async Task The_senders_sources_and_limits_of_version_0_14_are_kept()
    {
        Unpack("0.14");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        JobTables tables = ReadState();
        Assert.True(tables.LegacyRules.HasFairLimits);
        foreach (string batch in (string[])["first", "second"])
        {
            Sender sender = Assert.Single(tables.Senders.Of(StoredKeys.OfBatch(batch), client: null));
            BatchTotals part = tables.ListingsOf(StoredKeys.OfBatch(batch), sender.Client).Single().All;
            Assert.Equal(($"/{batch}", 5UL, StoredKeys.OfSource($"/{batch}")), (sender.Source, sender.Files, part.Source));
            Assert.Equal((4, 2, 0, true), (part.Retained, part.Paused, part[JobState.Cancelled], part.LastCancelledMs > 0));
        }
    }

    /// <summary>Each folder was sent twice, and had lost a file in between.</summary>
    [Theory]
    [InlineData("0.18")]
    [InlineData("0.19")]
    public async Task Runs_keep_their_superseded_jobs(string version)
    {
        Unpack(version);
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        JobTables tables = ReadState();
        Assert.Equal(
            ["first/a", "first/a", "second/a", "second/a"],
            QueueFixture.ListAll(tables).Where(job => tables.Labels.IsSuperseded(job.Id))
                .Select(job => tables.Labels.NameOf(job.Id)).Order());
    }

    /// <summary>Each folder replaced its run with other iterations. One file was then sent under two keys of its own.</summary>
    [Fact]
    public async Task The_replaced_runs_and_own_keys_of_version_0_22_are_kept()
    {
        Unpack("0.22");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        JobTables tables = ReadState();
        foreach (string batch in (string[])["first", "second"])
        {
            var listed = new JobFilter(Batches: [StoredKeys.OfBatch(batch)], IsSuperseded: false);
            Assert.Equal(
                [$"{batch}/b", $"{batch}/c", $"{batch}/b", $"{batch}/b"],
                QueueFixture.ListAll(tables, listed).Select(job => tables.Labels.NameOf(job.Id)));
            Assert.Equal(3, tables.ListingsOf(StoredKeys.OfBatch(batch), client: null).Single().Superseded.Retained);
        }
    }

    /// <summary>The first token and setting are in the snapshot, and the second ones in the journal.</summary>
    [Fact]
    public async Task The_tokens_and_settings_of_version_0_26_are_kept()
    {
        Unpack("0.26");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        ClusterConfig config = ReadState().Config.Current;
        Assert.True(config.RequiresTokens);
        Assert.Equal(["first", "second"], config.Tokens.Select(token => token.Name));
        Assert.Equal(["retention 30d", "verify 1%"], config.Settings.Select(setting => $"{setting.Flag} {setting.Text}"));
    }

    /// <summary>Each batch has a result that is delayed by 12 hours, one that is due, one unstarted, and one leased.</summary>
    [Fact]
    public async Task The_results_that_were_handed_back_in_version_0_28_keep_their_delays_places_and_counts()
    {
        Unpack("0.28");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        var machine = new JobStateMachine { Tables = ReadState() };
        var lease = new Lease { Pull = new Pull { Key = Key(1), Top = 9 }, DurationMs = 1 };
        Outcome outcome = machine.Apply(new Command { Lease = lease }, machine.Tables.LastTimeMs);
        Assert.Equal(
            ["first/unstarted 1", "first/due 2", "second/unstarted 1", "second/due 2"],
            outcome.Jobs.Select(job => $"{job.Name} {job.Deliveries}"));
    }

    [Fact]
    public async Task The_first_retries_of_version_0_30_stay_ahead()
    {
        Unpack("0.30");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        var machine = new JobStateMachine { Tables = ReadState() };
        var lease = new Lease { Pull = new Pull { Key = Key(1), Top = 2 }, DurationMs = 1 };
        Outcome outcome = machine.Apply(new Command { Lease = lease }, machine.Tables.LastTimeMs);
        Assert.Equal(["first/ahead", "second/ahead"], outcome.Jobs.Select(job => job.Name));
    }

    [Fact]
    public async Task The_secret_job_and_the_long_result_of_version_0_35_are_kept_and_need_that_version()
    {
        Unpack("0.35");
        await OfflineData.RecoverAsync(DataPath, apply: true, default);
        List<JobRecord> jobs = QueueFixture.ListAll(ReadState());
        Assert.Single(jobs, job => job.IsSecret);
        Assert.Single(jobs, job => job is { IsLong: true, State: JobState.Pulled });
        using var data = new DataDirectory(DataPath);
        Assert.Equal(new Version(0, 35), VersionMarker.Read(data.Journal));
    }

    /// <summary>In 0.11, "production" and "dev" shared a hash bucket.</summary>
    [Theory]
    [InlineData("0.11", "ana,dev or production")]
    [InlineData("0.12", "ana,dev,production")]
    public async Task A_node_names_the_clients_of_an_older_directory(string version, string names)
    {
        Unpack(version);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = DataPath });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        Assert.Equal(
            ["127.0.0.1", .. names.Split(',')],
            cluster.JobsOf(0).Read(tables => tables.Clients.All.Select(client => client.Name).Order().ToArray()));
    }

    [Theory]
    [InlineData("0.2", "127.0.0.1:27401")]
    [InlineData("0.4", "node-71980ad2b2214bfb")]
    [InlineData("0.6", "node-cc738cd18e4545ea")]
    [InlineData("0.8", "node-6073af1e62674245")]
    public void A_voter_keeps_its_name_when_it_moves(string version, string name)
    {
        Unpack(version);
        using var data = new DataDirectory(DataPath);
        data.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        Assert.Equal(name, data.VoterName!.Authority);
    }

    [Fact]
    public async Task A_data_directory_of_version_0_1_stays_as_it_is_and_the_error_says_how_to_keep_its_jobs()
    {
        Unpack("0.1");
        string[] before = Describe();
        foreach (string command in (string[])["check", "check --yes", "recover --data-dir", "recover --yes --data-dir"])
        {
            CliRun run = await CliRun.OfAsync([.. command.Split(' '), DataPath]);
            Assert.Equal(1, run.Code);
            Assert.EndsWith($"jobnode restore jobs.backup --data-dir '{DataPath}-new'\n", run.Errors, StringComparison.Ordinal);
        }

        Assert.Throws<IOException>(() => new DataDirectory(DataPath));
        Assert.Equal(before, Describe());
    }

    [Fact]
    public async Task A_data_directory_of_version_0_1_that_a_later_one_has_modified_can_be_reverted()
    {
        Unpack("0.1");
        string id = await File.ReadAllTextAsync(Path.Combine(DataPath, "node-id"));
        string[] before = Describe();

        // Reproduce what 'jobnode check' did in version 0.2.
        await File.WriteAllTextAsync(Path.Combine(DataPath, "node-id"), "0123456789abcdef");
        Directory.CreateDirectory(Path.Combine(DataPath, "snapshots"));
        Assert.Contains("check", Assert.Throws<IOException>(() => new DataDirectory(DataPath)).Message, StringComparison.Ordinal);

        // A node that has run there since then keeps working.
        await File.WriteAllTextAsync(Path.Combine(DataPath, "known-voters"), "");
        Assert.Contains("holds jobs from jobnode 0.1", await OfflineData.CheckAsync(DataPath, default), StringComparison.Ordinal);

        await OfflineData.CheckAsync(DataPath, default, repair: true);
        Assert.Equal(id, await File.ReadAllTextAsync(Path.Combine(DataPath, "node-id")));
        Assert.Empty(before.Except(Describe()));
    }

    [Fact]
    public async Task Requests_retried_after_the_upgrade_find_their_jobs_and_results()
    {
        await OfflineData.RestoreAsync(FormatSamples.PathOf("0.1.backup"), DataPath);
        JobTables tables = ReadState();
        Assert.True(tables.LegacyRules.MayHaveOldKeys);
        string known = new JobId(tables.Jobs.Keys[tables.Jobs.Keys.Find(TextKey.Of("enqueue:put-0"))].Job).ToString();
        Assert.Contains(
            await File.ReadAllLinesAsync(FormatSamples.PathOf("0.1.jobs")),
            job => job.StartsWith(known, StringComparison.Ordinal));

        var repeated = new Command
        {
            Enqueue = new Job { Key = Key(1), OldKeys = { LegacySpellings.KeyVariants("put-0", "enqueue") } },
        };
        LegacyKeys.ResolveKey(tables, repeated);
        Assert.Equal(TextKey.Of("enqueue:put-0").ToBytes(), repeated.Enqueue.Key);

        var other = new Command
        {
            Enqueue = new Job { Key = Key(1), OldKeys = { LegacySpellings.KeyVariants("new", "enqueue") } },
        };
        LegacyKeys.ResolveKey(tables, other);
        Assert.Equal((Key(1), true), (other.Enqueue.Key, other.Enqueue.OldKeys.Count == 0));

        var pull = new Command
        {
            Pull = new Pull { Top = 1, Key = Key(1), OldKeys = { LegacySpellings.KeyVariants("pull-0", "pull") } },
        };
        LegacyKeys.ResolveKey(tables, pull);
        var machine = new JobStateMachine { Tables = tables };
        Assert.Equal(2, machine.Apply(pull, tables.LastTimeMs).Jobs.Count);
    }

    [Theory]
    [InlineData("0.1")]
    [InlineData("0.4")]
    [InlineData("0.8")]
    public async Task A_backup_may_be_compressed_but_not_truncated_or_corrupt(string version)
    {
        byte[] whole = await File.ReadAllBytesAsync(FormatSamples.PathOf($"{version}.backup"));
        using var compressed = new MemoryStream();
        await using (var gzip = new GZipStream(compressed, CompressionLevel.Fastest, leaveOpen: true))
        {
            await gzip.WriteAsync(whole);
        }

        string file = Path.Combine(_root, "backup");
        byte[] corrupt = [.. whole];
        corrupt[whole.Length / 2] ^= 1;
        byte[][] invalid = [whole[..^1], whole[..(whole.Length / 2)], whole[..5], corrupt, compressed.ToArray()[..^99]];
        foreach (byte[] bad in invalid)
        {
            await File.WriteAllBytesAsync(file, bad);
            CliRun run = await CliRun.OfAsync(["restore", file, "--data-dir", DataPath]);
            Assert.Equal(1, run.Code);
            Assert.Contains("Use another copy", run.Errors, StringComparison.Ordinal);
            Assert.False(Directory.Exists(DataPath));
        }

        await File.WriteAllBytesAsync(file, compressed.ToArray());
        await OfflineData.RestoreAsync(file, DataPath);
        Assert.Equal(JobsOfBackup(version), ListJobs(ReadState()));
    }

    public void Dispose() => _root.Dispose();

    private static string[] JobsOfBackup(string version) => File.ReadAllLines(
        new[] { FormatSamples.PathOf($"{version}.backup.jobs"), FormatSamples.PathOf($"{version}.jobs") }.First(File.Exists));

    private static Google.Protobuf.ByteString Key(ulong number) => new UInt128(0, number).ToBytes();

    /// <summary>Returns the jobs in the order of <c>GET /jobs</c>.</summary>
    private static List<string> ListJobs(JobTables tables)
    {
        var lines = new List<string>();
        for (PageCursor? next = default(PageCursor); next is not null;)
        {
            (List<JobRecord> page, next) = new JobPages(tables, new JobFilter()).Read(1000, next.Value);
            lines.AddRange(page.Select(job => string.Join(
                '\t',
                new JobId(job.Id),
                job.State.ToString().ToLowerInvariant(),
                job.Iterations,
                job.Done,
                job.Priority,
                IsoTime.Format(job.EnqueuedMs),
                job.FinishedMs == 0 ? "" : IsoTime.Format(job.FinishedMs),
                job.State is JobState.Completed or JobState.Pulled ? HashFunction.Of(job.Function).Format(job.Digest) : "",
                tables.Labels.Of(job.Id).Name,
                tables.Labels.Of(job.Id).Batch).TrimEnd()));
        }

        return lines;
    }

    private void Unpack(string version) => FormatSamples.Unpack(version, DataPath);

    private JobTables ReadState() =>
        SnapshotFile.Load(SnapshotFile.FindNewest(Path.Combine(DataPath, "snapshots"))!.File.FullName);

    /// <summary>Returns the path and content hash of each file.</summary>
    private string[] Describe() =>
    [
        .. Directory.GetFiles(DataPath)
            .Where(file => Path.GetFileName(file) != "node-id" || LegacyDirectory.HasLegacyId(DataPath))
            .Select(file => $"{file} {Convert.ToHexString(SHA256.HashData(File.ReadAllBytes(file)))}"),
    ];
}
