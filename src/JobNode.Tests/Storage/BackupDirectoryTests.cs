using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Storage;

public sealed class BackupDirectoryTests : IDisposable
{
    private const string Old = "jobnode-20010101T000000Z.backup";
    private const string Newer = "jobnode-20020101T000000Z.backup";
    private const string Future = "jobnode-29990101T000000Z.backup";

    private static readonly string s_new = FakeNode.BackupOf("new");

    private readonly TempPath _directory = TempPath.CreateDirectory();

    [Theory]
    [InlineData(1, new string[0])]
    [InlineData(3, new[] { Future, Newer })]
    public async Task A_backup_deletes_only_the_oldest_of_its_series_and_never_itself(int keep, string[] kept)
    {
        string[] others = ["jobs.backup", $"{Old}.gz"];
        Array.ForEach([Old, Newer, Future, .. others], name => File.WriteAllText(PathOf(name), "old"));
        await using FakeNode node = await FakeNode.StartAsync(_ => s_new);

        Assert.Equal(0, (await node.RunAsync($"backup {_directory} --keep {keep}")).Code);

        string saved = Assert.Single(BackupDirectory.List(_directory).Except(kept));
        Assert.Equal(s_new, await File.ReadAllTextAsync(PathOf(saved)));
        Assert.All(kept.Concat(others), name => Assert.True(File.Exists(PathOf(name)), name));
    }

    [Fact]
    public void A_backup_takes_the_next_name_if_its_own_is_saved_or_being_saved()
    {
        DateTimeOffset now = DateTimeOffset.UnixEpoch;
        File.WriteAllText(PathOf(BackupDirectory.NameOf(now)), "saved");

        (string Name, IDisposable Claim)[] running =
            [.. Enumerable.Range(0, 2).Select(_ => BackupDirectory.ClaimName(_directory, now))];

        Assert.Equal(["jobnode-19700101T000001Z.backup", "jobnode-19700101T000002Z.backup"], running.Select(each => each.Name));
        Array.ForEach(running, each => each.Claim.Dispose());
        Assert.Single(Directory.GetFiles(_directory));
    }

    [Fact]
    public async Task A_backup_deletes_what_a_killed_one_has_left_but_not_the_file_of_a_running_one()
    {
        string killed = BackupDirectory.PartialPathOf(PathOf(Old));
        await File.WriteAllTextAsync(killed, "half");
        await using FileStream running = DurableFile.Create(BackupDirectory.PartialPathOf(PathOf(Newer)));
        await using FakeNode node = await FakeNode.StartAsync(_ => s_new);

        Assert.Equal(0, (await node.RunAsync($"backup {_directory} --keep 1")).Code);

        Assert.Equal((false, true), (File.Exists(killed), File.Exists(running.Name)));
    }

    [Fact]
    public async Task A_file_that_a_running_backup_has_yet_to_lock_is_not_deleted()
    {
        string created = BackupDirectory.PartialPathOf(PathOf(Old));
        await File.WriteAllTextAsync(created, "");

        Task deleting = BackupDirectory.DeletePartialAsync(_directory, Assert.Fail, CancellationToken.None);
        using (File.OpenHandle(created, FileMode.Open, FileAccess.Write, FileShare.None))
        {
            await deleting;
        }

        Assert.True(File.Exists(created));
    }

    [Fact]
    public async Task A_backup_that_breaks_off_starts_over_even_if_the_next_attempt_gets_no_answer()
    {
        int attempts = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            attempts++;
            if (attempts == 2)
            {
                http.Abort();
            }

            http.Response.ContentLength = s_new.Length;
            return attempts == 1 ? s_new[..^1] : s_new;
        });

        Assert.Equal(0, (await node.RunAsync($"backup {PathOf("jobs")}")).Code);
        Assert.Equal(s_new, await File.ReadAllTextAsync(PathOf("jobs")));
    }

    [Fact]
    public async Task A_backup_that_keeps_breaking_off_says_so()
    {
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            http.Response.ContentLength = s_new.Length;
            return s_new[..^1];
        });

        CliRun run = await node.RunAsync($"backup {PathOf("jobs")}");
        Assert.Equal(3, run.Code);
        Assert.Contains("broke off, so it is incomplete", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_that_a_proxy_ends_early_starts_over()
    {
        int attempts = 0;
        await using FakeNode node = await FakeNode.StartAsync(_ => Interlocked.Increment(ref attempts) < 3 ? s_new[..^1] : s_new);

        Assert.Equal(0, (await node.RunAsync($"backup {PathOf("jobs")}")).Code);
        Assert.Equal(s_new, await File.ReadAllTextAsync(PathOf("jobs")));
    }

    [Theory]
    [InlineData(null, 3, "broke off, so it is incomplete")]
    [InlineData("<html>We are back soon.</html>", 1, "is not a backup")]
    [InlineData("", 1, "is not a backup")]
    public async Task A_response_that_is_no_whole_backup_replaces_and_prunes_nothing(string? page, int code, string reason)
    {
        Array.ForEach([Old, Newer], name => File.WriteAllText(PathOf(name), "old"));
        await using FakeNode node = await FakeNode.StartAsync(_ => page ?? s_new[..^1]);

        foreach (string target in new[] { PathOf(Old), $"{_directory} --keep 1" })
        {
            CliRun run = await node.RunAsync($"backup {target}");
            Assert.Equal((code, ""), (run.Code, run.Output));
            Assert.Contains(reason, run.Errors, StringComparison.Ordinal);
            Assert.Equal(["old", "old"], Directory.GetFiles(_directory).Select(File.ReadAllText));
        }
    }

    [Fact]
    public async Task A_missing_directory_is_named_as_the_cause_and_is_not_created()
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => s_new);

        CliRun run = await node.RunAsync($"backup {PathOf("nas/jobs")}");

        Assert.Equal(1, run.Code);
        Assert.EndsWith("its directory does not exist. Mount its disk, or create it.\n", run.Errors, StringComparison.Ordinal);
        Assert.Empty(Directory.GetFileSystemEntries(_directory));
    }

    [Fact]
    public async Task Files_that_this_user_may_not_read_are_named_and_fail_no_backup()
    {
        Needs.FilePermissions();
        string[] foreign = [BackupDirectory.PartialPathOf(PathOf(Old)), PathOf(Old)];
        foreach (string path in foreign)
        {
            await File.WriteAllTextAsync(path, "of root");
            File.SetUnixFileMode(path, UnixFileMode.None);
        }

        await using FakeNode node = await FakeNode.StartAsync(_ => s_new);
        CliRun run = await node.RunAsync($"backup {_directory} --keep 1");

        Assert.Equal((0, 3), (run.Code, Directory.GetFiles(_directory).Length));
        Assert.Equal(2, run.Errors.Split('\n').Count(line => line.Contains(Old) && line.Contains("may not read")));
    }

    [Fact]
    public void A_backup_that_cannot_be_deleted_is_named_and_skipped()
    {
        Needs.FilePermissions();
        Write(Old, "a", index: 1, jobs: 1);
        Write(Newer, "a", index: 2, jobs: 1);
        var notices = new List<string>();
        UnixFileMode mode = File.GetUnixFileMode(_directory);
        File.SetUnixFileMode(_directory, mode & ~UnixFileMode.UserWrite);

        int deleted = BackupDirectory.Prune(_directory, Newer, keep: 1, notices.Add);

        File.SetUnixFileMode(_directory, mode);
        Assert.Equal(0, deleted);
        Assert.Equal([$"kept {PathOf(Old)}, because it cannot be deleted: Permission denied."], notices);
    }

    [Theory]
    [InlineData(0, "54321")]
    [InlineData(1, "5431")]
    [InlineData(1_000, "51")]
    public void Space_is_freed_from_the_oldest_on_but_each_clusters_last_backup_stays(long bytes, string left)
    {
        for (int year = 1; year <= 5; year++)
        {
            Write($"jobnode-200{year}0101T000000Z.backup", year == 1 ? "other" : "ours", index: year, jobs: 1);
        }

        BackupDirectory.Free(_directory, saved: null, bytes, notify: Assert.Fail);

        Assert.Equal(left, string.Concat(BackupDirectory.List(_directory).Select(name => name["jobnode-200".Length])));
    }

    /// <summary>The queue takes 100, the node's files 50, and all backups 300. The next one takes 60, and 10 must stay free.
    /// </summary>
    [Theory]
    [InlineData(360, 0)]
    [InlineData(359, 1)]
    [InlineData(60, 300)]
    [InlineData(59, 161)]
    public void Backups_go_until_twice_the_queue_fits_or_else_until_the_node_accepts_jobs(long free, long excess) =>
        Assert.Equal(excess, new DiskSpace(free, MinFreeBytes: 10, 20, 30).FindExcess(100, backupBytes: 300, 60));

    [Theory]
    [InlineData(220)]
    [InlineData(99)]
    public void No_backup_goes_for_a_shortage_that_has_another_cause(long free) =>
        Assert.Equal(0, new DiskSpace(free, MinFreeBytes: 10, 20, 30).FindExcess(100, backupBytes: 60, 60));

    [Fact]
    public async Task A_failed_backup_deletes_nothing()
    {
        await File.WriteAllTextAsync(PathOf(Old), "old");
        await using FakeNode node = await FakeNode.StartAsync(_ => null);

        Assert.NotEqual(0, (await node.RunAsync($"backup {_directory} --keep 1")).Code);
        Assert.Equal([PathOf(Old)], Directory.GetFiles(_directory));
    }

    [Theory]
    [InlineData("-")]
    [InlineData("/nowhere/jobs.backup")]
    public async Task Keeping_several_backups_requires_a_directory(string target)
    {
        CliRun run = await CliRun.OfAsync($"backup {target} --keep 2 --node 127.0.0.1:1");
        Assert.Equal(2, run.Code);
        Assert.Contains("existing directory", run.Errors, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_names_its_cluster_and_spares_the_last_one_of_another()
    {
        Write(Old, "other", index: 1, jobs: 4);
        Write(Newer, "other", index: 2, jobs: 5);
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        CliRun run = await CliRun.OfAsync($"backup {_directory} --keep 1 --node {cluster.OptionsOf(0).Listen}");

        Assert.Contains($": 1 job of cluster {cluster.Get<ClusterIdentity>(0).Id}.", run.Output, StringComparison.Ordinal);
        Assert.Contains($"kept {Newer} (5 jobs of cluster other)", run.Errors, StringComparison.Ordinal);
        Assert.Equal([Newer], BackupDirectory.List(_directory).Skip(1));
    }

    [Fact]
    public async Task A_backup_replaces_a_file_of_its_own_cluster_but_renames_one_of_another()
    {
        Write("jobs", "other", index: 1, jobs: 4);
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        string command = $"backup {PathOf("jobs")} --node {cluster.OptionsOf(0).Listen}";

        Assert.Contains("(4 jobs of cluster other)", (await CliRun.OfAsync(command)).Errors, StringComparison.Ordinal);
        Assert.Equal("", (await CliRun.OfAsync(command)).Errors);

        Assert.Equal([1, 4], Directory.GetFiles(_directory).Order().Select(path => BackupSummary.Read(path)!.Jobs));
    }

    /// <summary>The older backup is at index 50 with 5 jobs. Versions up to 0.22 name no cluster.</summary>
    [Theory]
    [InlineData("a", "a", 60, 5, false, Newer)]
    [InlineData("a", "a", 50, 5, false, Newer)]
    [InlineData("a", "a", 40, 5, true, Old)]
    [InlineData("a", "b", 60, 9, true, null)]
    [InlineData("", "", 60, 9, false, Newer)]
    [InlineData("", "", 60, 0, true, null)]
    [InlineData("", "a", 60, 9, true, Newer)]
    [InlineData("", "a", 60, 0, true, null)]
    public void The_content_decides_which_backup_is_spared_and_which_is_restored(
        string oldCluster, string cluster, long index, uint jobs, bool isOldSpared, string? restored)
    {
        Write(Old, oldCluster, index: 50, jobs: 5);
        Write(Newer, cluster, index, jobs);

        if (restored is null)
        {
            string message = Assert.Throws<IOException>(() => BackupDirectory.ChooseLatest(_directory)).Message;
            Assert.All([Old, Newer, "Specify the file"], part => Assert.Contains(part, message, StringComparison.Ordinal));
        }
        else
        {
            Assert.Equal(restored, BackupDirectory.ChooseLatest(_directory));
        }

        BackupDirectory.Prune(_directory, saved: Newer, keep: 1, notify: _ => { });
        Assert.Equal(isOldSpared, File.Exists(PathOf(Old)));
    }

    [Fact]
    public async Task Restoring_a_directory_takes_its_newest_backup_and_names_the_others()
    {
        await Assert.ThrowsAsync<IOException>(() => OfflineData.RestoreAsync(_directory, PathOf("data")));
        await File.WriteAllTextAsync(PathOf(Old), "corrupt");
        await using (FileStream file = File.Create(PathOf(Newer)))
        {
            new JobSnapshot(new JobStateMachine().Tables).Write(file);
        }

        string message = await OfflineData.RestoreAsync(_directory, PathOf("data"));
        Assert.StartsWith($"The newest backup is {Newer}; older ones: {Old}.\n", message, StringComparison.Ordinal);

        await File.WriteAllTextAsync(PathOf(Future), "corrupt");
        var error = await Assert.ThrowsAsync<InvalidDataException>(() => OfflineData.RestoreAsync(_directory, PathOf("next")));
        Assert.Contains($"older ones: {Newer}, {Old}.", error.Message, StringComparison.Ordinal);
    }

    public void Dispose() => _directory.Dispose();

    private string PathOf(string name) => Path.Combine(_directory, name);

    /// <summary>Writes the header of a backup, whose time follows its index.</summary>
    private void Write(string name, string cluster, long index, uint jobs)
    {
        using FileStream file = File.Create(PathOf(name));
        new SnapshotHeader { ClusterId = cluster, LogIndex = cluster.Length == 0 ? 0 : index, LastTimeMs = index, Jobs = jobs }
            .WriteDelimitedTo(file);
    }
}
