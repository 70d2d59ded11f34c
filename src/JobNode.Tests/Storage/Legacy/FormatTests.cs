using System.Formats.Tar;
using System.IO.Compression;
using JobNode.Api.Legacy;
using JobNode.Api.Parsing;
using JobNode.Jobs;
using JobNode.Jobs.Legacy;
using JobNode.Protocol;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Tests.Cli;
using JobNode.Tests.Cluster;
using JobNode.Tests.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage.Legacy;

/// <summary>
/// Opens what earlier versions have stored. <c>Formats</c> has a data directory and a backup of each, and the jobs in them as
/// that version listed them (0.8 listed those of 0.6). If the backup is older than the directory, it has a list of its own.
/// </summary>
public sealed class FormatTests : IDisposable
{
    private readonly string _root = Directory.CreateTempSubdirectory("jobnode").FullName;

    private string Folder => Path.Combine(_root, "my node");

    [Theory]
    [InlineData("0.1")]
    [InlineData("0.2")]
    [InlineData("0.4")]
    [InlineData("0.6")]
    [InlineData("0.8")]
    public async Task A_backup_is_restored_whole(string version)
    {
        await OfflineData.RestoreAsync(Sample($"{version}.backup"), Folder);
        Assert.Equal(JobsOfBackup(version), ListJobs(ReadState()));
    }

    [Theory]
    [InlineData("0.2")]
    [InlineData("0.4")]
    [InlineData("0.6")]
    [InlineData("0.8")]
    public async Task A_data_directory_opens(string version)
    {
        Unpack(version);
        await OfflineData.RecoverAsync(Folder, apply: true, default);
        Assert.Equal(await File.ReadAllLinesAsync(Sample($"{version}.jobs")), ListJobs(ReadState()));
    }

    [Theory]
    [InlineData("0.6", 0, 0)]
    [InlineData("0.8", 5, 1)]
    public async Task Leases_proofs_and_pauses_are_kept(string version, int pausedJobs, int pausedBatches)
    {
        await OfflineData.RestoreAsync(Sample($"{version}.backup"), Folder);
        Assert.Equal((1, 1, pausedJobs, pausedBatches), Count(ReadState()));

        // The directory has the backup as its snapshot, and as much again in its journal.
        Directory.Delete(Folder, recursive: true);
        Unpack(version);
        await OfflineData.RecoverAsync(Folder, apply: true, default);
        Assert.Equal((2, 2, 2 * pausedJobs, 2 * pausedBatches), Count(ReadState()));

        static (int Leases, int Proofs, int Jobs, int Batches) Count(JobTables tables) => (
            tables.Leases.Records.Count,
            tables.ReadPage(new JobFilter(), 1000, default).Item1.Count(job => job.HasProof),
            tables.Pending.PausedCount,
            tables.Pauses.All.Count);
    }

    [Theory]
    [InlineData("0.6")]
    [InlineData("0.8")]
    public async Task A_node_goes_on_with_the_directory_of_one_that_was_killed(string version)
    {
        Unpack(version);
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { DataDirectory = Folder });
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.CrashAsync(0);
        await cluster.StartAsync();

        // Finished jobs may have been forgotten, because they are old.
        static bool IsPending(string job) => job.Contains("\tpending\t", StringComparison.Ordinal);
        Assert.Equal(
            (await File.ReadAllLinesAsync(Sample($"{version}.jobs"))).Where(IsPending),
            cluster.JobsOf(0).Read(ListJobs).Where(IsPending));
    }

    [Theory]
    [InlineData("0.2", "127.0.0.1:27401")]
    [InlineData("0.4", "node-71980ad2b2214bfb")]
    [InlineData("0.6", "node-cc738cd18e4545ea")]
    [InlineData("0.8", "node-6073af1e62674245")]
    public void A_voter_keeps_its_name_when_it_moves(string version, string name)
    {
        Unpack(version);
        using var data = new DataDirectory(Folder);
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
            CliRun run = await CliRun.OfAsync([.. command.Split(' '), Folder]);
            Assert.Equal(1, run.Code);
            Assert.EndsWith($"jobnode restore jobs.backup --data-dir '{Folder}-new'\n", run.Errors, StringComparison.Ordinal);
        }

        Assert.Throws<IOException>(() => new DataDirectory(Folder));
        Assert.Equal(before, Describe());
    }

    [Fact]
    public async Task A_data_directory_of_version_0_1_that_a_later_one_has_changed_can_be_given_back()
    {
        Unpack("0.1");
        string id = await File.ReadAllTextAsync(Path.Combine(Folder, "node-id"));
        string[] before = Describe();

        // What 'jobnode check' of version 0.2 did.
        await File.WriteAllTextAsync(Path.Combine(Folder, "node-id"), "0123456789abcdef");
        Directory.CreateDirectory(Path.Combine(Folder, "snapshots"));
        Assert.Contains("check", Assert.Throws<IOException>(() => new DataDirectory(Folder)).Message, StringComparison.Ordinal);

        // A node that has run there since then keeps working.
        await File.WriteAllTextAsync(Path.Combine(Folder, "known-voters"), "");
        Assert.Contains("has jobs of jobnode 0.1", await OfflineData.CheckAsync(Folder, default), StringComparison.Ordinal);

        await OfflineData.CheckAsync(Folder, default, repair: true);
        Assert.Equal(id, await File.ReadAllTextAsync(Path.Combine(Folder, "node-id")));
        Assert.Empty(before.Except(Describe()));
    }

    [Fact]
    public async Task Calls_that_are_repeated_after_the_upgrade_find_their_jobs_and_results()
    {
        await OfflineData.RestoreAsync(Sample("0.1.backup"), Folder);
        JobTables tables = ReadState();
        Assert.True(tables.HasLegacyKeys);
        string known = new JobId(tables.Keys[tables.Keys.Find(Query.Hash("enqueue:put-0"))].Job).ToString();
        Assert.Contains(await File.ReadAllLinesAsync(Sample("0.1.jobs")), job => job.StartsWith(known, StringComparison.Ordinal));

        var repeated = new Command { Enqueue = new Job { Key = Key(1), OldKeys = { LegacySpellings.KeyVariants("put-0", "enqueue") } } };
        LegacyKeys.ResolveKey(tables, repeated);
        Assert.Equal(Query.Hash("enqueue:put-0").ToBytes(), repeated.Enqueue.Key);

        var other = new Command { Enqueue = new Job { Key = Key(1), OldKeys = { LegacySpellings.KeyVariants("new", "enqueue") } } };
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
    public async Task A_backup_may_be_packed_but_not_cut_or_damaged(string version)
    {
        byte[] whole = await File.ReadAllBytesAsync(Sample($"{version}.backup"));
        using var packed = new MemoryStream();
        await using (var gzip = new GZipStream(packed, CompressionLevel.Fastest, leaveOpen: true))
        {
            await gzip.WriteAsync(whole);
        }

        string file = Path.Combine(_root, "backup");
        byte[] damaged = [.. whole];
        damaged[whole.Length / 2] ^= 1;
        foreach (byte[] bad in (byte[][])[whole[..^1], whole[..(whole.Length / 2)], whole[..5], damaged, packed.ToArray()[..^99]])
        {
            await File.WriteAllBytesAsync(file, bad);
            CliRun run = await CliRun.OfAsync(["restore", file, "--data-dir", Folder]);
            Assert.Equal(1, run.Code);
            Assert.Contains("Use another copy", run.Errors, StringComparison.Ordinal);
            Assert.False(Directory.Exists(Folder));
        }

        await File.WriteAllBytesAsync(file, packed.ToArray());
        await OfflineData.RestoreAsync(file, Folder);
        Assert.Equal(JobsOfBackup(version), ListJobs(ReadState()));
    }

    public void Dispose() => Directory.Delete(_root, recursive: true);

    internal static string Sample(string name) => Repository.PathOf($"src/JobNode.Tests/Storage/Legacy/Formats/{name}");

    internal static void Unpack(string version, string folder)
    {
        using var packed = new GZipStream(File.OpenRead(Sample($"{version}.tgz")), CompressionMode.Decompress);
        Directory.CreateDirectory(folder);
        TarFile.ExtractToDirectory(packed, folder, overwriteFiles: false);
    }

    private static string[] JobsOfBackup(string version) =>
        File.ReadAllLines(new[] { Sample($"{version}.backup.jobs"), Sample($"{version}.jobs") }.First(File.Exists));

    private static Google.Protobuf.ByteString Key(ulong number) => new UInt128(0, number).ToBytes();

    /// <summary>Returns the jobs in the order of <c>GET /jobs</c>.</summary>
    private static List<string> ListJobs(JobTables tables)
    {
        var lines = new List<string>();
        for (PageCursor? next = default(PageCursor); next is not null;)
        {
            (List<JobRecord> page, next) = tables.ReadPage(new JobFilter(), 1000, next.Value);
            lines.AddRange(page.Select(job => string.Join(
                '\t',
                new JobId(job.Id),
                job.State.ToString().ToLowerInvariant(),
                job.Iterations,
                job.Done,
                job.Priority,
                Query.ToIso(job.EnqueuedMs),
                job.FinishedMs == 0 ? "" : Query.ToIso(job.FinishedMs),
                job.State is JobState.Completed or JobState.Pulled ? job.Digest.ToString() : "",
                tables.FindLabel(job.Id).Name,
                tables.FindLabel(job.Id).Batch).TrimEnd()));
        }

        return lines;
    }

    private void Unpack(string version) => Unpack(version, Folder);

    private JobTables ReadState() =>
        SnapshotFile.Load(SnapshotFile.FindNewest(Path.Combine(Folder, "snapshots"))!.File.FullName);

    /// <summary>Returns the name, time and content of each file.</summary>
    private string[] Describe() =>
    [
        .. Directory.GetFiles(Folder).Where(file => Path.GetFileName(file) != "node-id" || LegacyDirectory.HasLegacyId(Folder)).Select(
            file => $"{file} {Convert.ToHexString(System.Security.Cryptography.SHA256.HashData(File.ReadAllBytes(file)))}"),
    ];
}
