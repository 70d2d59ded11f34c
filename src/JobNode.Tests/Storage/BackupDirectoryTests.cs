using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Storage;
using JobNode.Tests.Cli;

namespace JobNode.Tests.Storage;

public sealed class BackupDirectoryTests : IDisposable
{
    private const string Old = "jobnode-20010101T000000Z.backup";
    private const string Newer = "jobnode-20020101T000000Z.backup";
    private const string Future = "jobnode-29990101T000000Z.backup";

    private readonly string _directory = Directory.CreateTempSubdirectory().FullName;

    [Theory]
    [InlineData(1, new string[0])]
    [InlineData(3, new[] { Future, Newer })]
    public async Task A_backup_deletes_only_the_oldest_of_its_series_and_never_itself(int keep, string[] kept)
    {
        string[] others = ["jobs.backup", $"{Old}.gz"];
        Array.ForEach([Old, Newer, Future, .. others], name => File.WriteAllText(PathOf(name), "old"));
        await using FakeNode node = await FakeNode.StartAsync(_ => "new");

        Assert.Equal(0, (await node.RunAsync($"backup {_directory} --keep {keep}")).Code);

        string saved = Assert.Single(BackupDirectory.List(_directory).Except(kept));
        Assert.Equal("new", await File.ReadAllTextAsync(PathOf(saved)));
        Assert.All(kept.Concat(others), name => Assert.True(File.Exists(PathOf(name)), name));
    }

    [Fact]
    public async Task A_backup_deletes_what_a_killed_one_has_left_but_not_the_file_of_a_running_one()
    {
        string killed = BackupDirectory.PartialPathOf(PathOf(Old));
        await File.WriteAllTextAsync(killed, "half");
        await using FileStream running = DurableFile.Create(BackupDirectory.PartialPathOf(PathOf(Newer)));
        await using FakeNode node = await FakeNode.StartAsync(_ => "new");

        Assert.Equal(0, (await node.RunAsync($"backup {_directory} --keep 1")).Code);

        Assert.Equal((false, true), (File.Exists(killed), File.Exists(running.Name)));
    }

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

    public void Dispose() => Directory.Delete(_directory, recursive: true);

    private string PathOf(string name) => Path.Combine(_directory, name);
}
