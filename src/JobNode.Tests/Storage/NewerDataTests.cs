using Google.Protobuf;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Storage;

/// <summary>Data names the version that it needs, and data of a newer version is never taken for corrupt.</summary>
public sealed class NewerDataTests : IDisposable
{
    private readonly TempPath _root = TempPath.CreateDirectory();

    private string DataPath => Path.Combine(_root, "node");

    [Theory]
    [InlineData("marker", "needs jobnode 9.1 or newer")]
    [InlineData("snapshot", "needs jobnode 9.1 or newer")]
    [InlineData("command", "needs a newer jobnode")]
    public async Task Check_and_recover_say_so_and_change_nothing(string newer, string message)
    {
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(DataPath))
        {
            var command = new Command { Release = "x", Protocol = newer == "command" ? LogProtocol.Current + 1 : 0 };
            log.Log.Add(index: 1, term: 1, isConfiguration: false, new Entry { Commands = { command } }.ToByteArray());
            await log.Log.SyncAsync(1);
        }

        if (newer == "marker")
        {
            VersionMarker.Write(Path.Combine(DataPath, "journal"), new Version(9, 1));
        }
        else if (newer == "snapshot")
        {
            SnapshotFile.Write(Path.Combine(DataPath, "snapshots"), 1, 1, NewerSnapshot().Write);
        }

        string[] before = ListFiles();
        foreach (string command in (string[])[$"check {DataPath}", $"recover --yes --data-dir {DataPath}"])
        {
            CliRun run = await CliRun.OfAsync(command);
            Assert.Equal(1, run.Code);
            Assert.Contains($"{message}. It is not corrupt", run.Errors, StringComparison.Ordinal);
        }

        Assert.Equal(before, ListFiles());
    }

    [Fact]
    public async Task Restore_names_the_version_that_a_backup_needs()
    {
        string backup = Path.Combine(_root, "backup");
        DurableFile.Write(backup, NewerSnapshot().Write);

        CliRun run = await CliRun.OfAsync($"restore {backup} --data-dir {DataPath}");

        Assert.Equal(1, run.Code);
        Assert.Contains("needs jobnode 9.1 or newer", run.Errors, StringComparison.Ordinal);
        Assert.False(Directory.Exists(DataPath));
    }

    [Fact]
    public async Task A_voter_with_a_newer_snapshot_fails_to_start_even_beside_a_leader()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.StopAsync(0);
        SnapshotFile.Write(Path.Combine(cluster.OptionsOf(0).DataDirectory, "snapshots"), 1, 1, NewerSnapshot().Write);

        string error = await cluster.RunUntilExitAsync(0);

        Assert.Contains("jobnode 9.1 or newer", error, StringComparison.Ordinal);
        Assert.Empty(SetAsideData.List(cluster.OptionsOf(0).DataDirectory));
    }

    [Theory]
    [InlineData("nack", LogProtocol.Oldest - 1, null)]
    [InlineData("nack", LogProtocol.Oldest, "0.30")]
    [InlineData("nack", LogProtocol.Current, "0.30")]
    [InlineData("expiry", 0U, "0.35")]
    [InlineData("stop", 0U, "0.35")]
    public void The_marker_waits_for_the_floor_and_rises_only_with_a_newer_command(string kind, uint ofVoters, string? version)
    {
        using var directory = new DataDirectory(DataPath);
        Directory.CreateDirectory(directory.Journal);
        var voters = new VoterSet(directory);
        var guard = new DowngradeGuard(directory, voters);
        Command command = kind switch
        {
            "nack" => new() { NackAhead = new() },
            "expiry" => new() { ExpireShort = new() },
            _ => new() { ExpireTombstones = new(), Protocol = LogProtocol.Oldest },
        };

        guard.OnApplied(new Entry { Commands = { command } });
        voters.SetProtocol(ofVoters);
        guard.WriteMarker();

        Assert.Equal(version, VersionMarker.Read(directory.Journal)?.ToString());
    }

    [Fact]
    public void The_lines_that_stop_old_versions_stay_until_the_log_is_set_aside()
    {
        const string Voter = "node-0123456789abcdef 10.0.0.2:5001";
        using var directory = new DataDirectory(DataPath);
        Directory.CreateDirectory(directory.Journal);
        int CountStops() => File.ReadLines(Path.Combine(DataPath, "known-voters"))
            .Count(line => line.StartsWith("this-data-needs-jobnode-0.23-or-newer ", StringComparison.Ordinal));

        directory.RequireVersion(new Version(0, 23));
        directory.KnownVoters = [Voter];
        Assert.Equal([Voter], directory.KnownVoters);
        Assert.Equal(2, CountStops());

        directory.StartOver("it was removed", [Voter], keepsLog: true);
        Assert.Equal((0, null), (CountStops(), directory.NeededVersion));
    }

    [Fact]
    public async Task A_running_cluster_marks_every_voter_even_while_it_is_idle()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();

        await Wait.UntilAsync(
            () => cluster.Running.All(node => VersionMarker.Read(cluster.Get<DataDirectory>(node).Journal) is not null),
            "all are marked");
    }

    [Fact]
    public void Every_protocol_has_its_own_version_and_this_build_can_read_the_newest()
    {
        IEnumerable<uint> protocols = Enumerable.Sequence(LogProtocol.BaseFormat, LogProtocol.Current, step: 1U);
        Version[] versions = [.. protocols.Select(LogProtocol.VersionOf)];
        Assert.Equal(versions.Distinct().Order(), versions);
        Assert.True(versions[^1] <= Version.Parse(BuildInfo.Version));
    }

    public void Dispose() => _root.Dispose();

    private static JobSnapshot NewerSnapshot() => new(new JobTables(), new SnapshotHeader { NeededVersion = "9.1" });

    private string[] ListFiles() => [.. Directory.GetFiles(DataPath, "*", SearchOption.AllDirectories).Order()];
}
