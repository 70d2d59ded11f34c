using JobNode.Harness;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Platform;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage;

public sealed class DataDirectoryTests
{
    [Fact]
    public async Task A_pipe_in_place_of_a_file_is_rejected_without_blocking()
    {
        Needs.Unix();
        using var directory = TempPath.CreateDirectory();
        string pipe = Path.Combine(directory, "node-id");
        await Subprocess.RunAsync("mkfifo", pipe);

        Assert.Contains(pipe, Assert.Throws<IOException>(() => new DataDirectory(directory)).Message, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("is in use by another jobnode", "")]
    [InlineData("cannot be used: ", "/lock/data")]
    public void The_error_for_an_unusable_directory_gives_the_reason_and_the_flag(string reason, string path)
    {
        using var root = TempPath.CreateDirectory();
        using var directory = new DataDirectory(root);
        string message = Assert.Throws<IOException>(() => new DataDirectory(directory.Root + path)).Message;
        Assert.Contains($"{directory.Root}{path} {reason}", message, StringComparison.Ordinal);
        Assert.Contains("--data-dir", message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Root_leaves_files_that_the_owner_of_the_directory_can_use()
    {
        using var directory = TempPath.CreateDirectory();
        using var backup = TempPath.CreateFile();
        DurableFile.Write(backup, new JobSnapshot(new JobStateMachine().Tables).Write);
        new FileOwner(User: 65534, Group: 65534).ChownTree(directory);
        uint owner = FileOwner.Of(directory).User;

        string data = $"{directory}/new/data";
        foreach (string command in (string[])
            [$"restore {backup} --data-dir {data}", $"recover --yes --data-dir {data}", $"check {data}"])
        {
            CliRun run = await CliRun.OfAsync(command);
            Assert.Equal((0, ""), (run.Code, run.Errors));
            Assert.All(
                Directory.EnumerateFileSystemEntries(directory, "*", SearchOption.AllDirectories),
                path => Assert.Equal((path, owner), (path, FileOwner.Of(path).User)));
        }

        // If root names some other directory by mistake, its ownership must not change.
        File.Delete($"{data}/node-id");
        await File.WriteAllTextAsync($"{data}/of-another-user", "");
        uint other = FileOwner.Of($"{data}/of-another-user").User;
        Assert.Equal(1, (await CliRun.OfAsync($"check {data}")).Code);
        Assert.Equal(other, FileOwner.Of($"{data}/of-another-user").User);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(85)]
    public async Task A_torn_working_copy_of_the_voters_from_an_older_version_is_deleted(int bytes)
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        string id = cluster.Get<DataDirectory>(2).NodeId;
        await cluster.StopAsync(2);
        string workingCopy = Path.Combine(cluster.OptionsOf(2).DataDirectory, "voters.working");
        File.WriteAllBytes(workingCopy, new byte[bytes]);

        await cluster.StartAsync(2);

        await cluster.EnqueueAsync(0);
        await cluster.AssertConvergedAsync();
        Assert.Equal(id, cluster.Get<DataDirectory>(2).NodeId);
        await cluster.UntilVotersAsync(0, 1, 2);
        Assert.False(File.Exists(workingCopy));
    }
}
