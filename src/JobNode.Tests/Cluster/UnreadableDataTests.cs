using System.Net;
using JobNode.Api;
using JobNode.Api.Status;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Raft;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>A node gives up its data only to a live leader of the same cluster, and never bootstraps a second one.</summary>
[SystemTest]
public sealed class UnreadableDataTests
{
    [Theory]
    [InlineData("journal", true)]
    [InlineData("journal", false)]
    [InlineData("voters", false)]
    [InlineData("node-id", true)]
    [InlineData("journal log snapshots voters founders cluster-id", true)]
    [InlineData("journal known-voters voters founders", true)]
    public async Task A_damaged_voter_keeps_its_data_until_a_leader_of_its_cluster_answers(string lost, bool hasPeers)
    {
        await using ClusterUnderTest cluster = await StoppedClusterAsync();
        Delete(cluster, 0, lost);
        cluster.Change(0, options => options with { Peers = hasPeers ? options.Peers : [] });

        await cluster.StartAsync(0);

        await AssertHaltedAsync(cluster, 0, "is corrupt");
        await cluster.StartAsync(1);
        await cluster.UntilSaysAsync(1, "is unreachable: it has halted");
        Assert.False(cluster.HasGivenUpData(0));

        await cluster.StartAsync(2);
        await cluster.UntilRejoinedAsync(0, voters: [0, 1, 2]);
        Assert.Equal(1, cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
        Assert.Single(SetAsideData.List(cluster.OptionsOf(0).DataDirectory));
    }

    [Fact]
    public async Task A_damaged_voter_that_knows_only_a_compute_only_node_follows_its_hint_to_the_leader()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 3, spares: 1);
        SecureCluster.Succeed(await cluster.JoinAsync(3, await cluster.SucceedAsync("invite compute-only")));
        await cluster.ServeAsync(3);
        await cluster.Nodes.StopAsync(2);
        Delete(cluster.Nodes, 2, "journal known-voters voters");
        cluster.Nodes.Change(2, options => options with { Peers = [cluster.Nodes.OptionsOf(3).ClusterListen] });

        await cluster.Nodes.StartAsync(2);

        await cluster.Nodes.UntilRestartedAsync(2);
        Assert.Single(SetAsideData.List(cluster.DataOf(2)));
    }

    [Fact]
    public async Task The_only_intact_voter_says_how_to_recover_and_the_others_keep_their_data_afterwards()
    {
        await using ClusterUnderTest cluster = await StoppedClusterAsync();
        Delete(cluster, 0, "journal");
        Delete(cluster, 1, "journal");
        await cluster.StartAsync();
        await cluster.UntilSaysAsync(2, "2 of 3 voters have lost their data or cannot use it");

        await cluster.StopAsync(2);
        await OfflineData.RecoverAsync(cluster.OptionsOf(2).DataDirectory, apply: true, default);
        await cluster.StartAsync(2);

        await cluster.UntilSaysAsync(2, "are not in the cluster, so only this node's disk holds the jobs");
        await cluster.EnqueueAsync(2);
        await Wait.UntilAsync(
            () => cluster.Get<PeerAuthFailures>(0).Current.Values.Any(reason => reason.Contains("another cluster")),
            "a damaged voter has met the new cluster");
        Assert.False(cluster.HasGivenUpData(0));
        Assert.Equal(2, cluster.JobsOf(2).Read(tables => tables.Jobs.Count));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_damaged_node_that_knows_no_other_exits(bool namesItself)
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        Delete(cluster, 0, "journal");
        HostPort[] peers = namesItself ? [new("localhost", cluster.PortOf(0))] : [];
        cluster.Change(0, options => options with { Peers = peers });

        string error = await cluster.RunUntilExitAsync(0);

        Assert.Contains("jobnode recover --data-dir", error, StringComparison.Ordinal);
        Assert.Empty(SetAsideData.List(cluster.OptionsOf(0).DataDirectory));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_directory_that_has_belonged_to_a_cluster_bootstraps_no_other(bool hasPeers)
    {
        await using ClusterUnderTest cluster = await StoppedClusterAsync();
        using (var directory = new DataDirectory(cluster.OptionsOf(0).DataDirectory))
        {
            directory.StartOver("it was removed", directory.KnownVoters, keepsLog: true);
        }

        cluster.Wipe(1);
        cluster.Wipe(2);
        cluster.Change(0, options => options with { Peers = hasPeers ? options.Peers : [] });

        await cluster.StartAsync();

        await cluster.UntilSaysAsync(0, "belongs to a cluster that has no leader");
        await cluster.UntilSaysAsync(0, "Starting");
        await cluster.UntilSaysAsync(1, "reports: This node belongs to a cluster that has no leader");
        Assert.All(cluster.Running, node => Assert.True(cluster.Get<VoterSet>(node).IsEmpty));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_copy_of_a_running_voter_exits_and_the_original_stays(bool isCalledByOriginal)
    {
        await using ClusterUnderTest cluster = await StoppedClusterAsync();
        cluster.Wipe(1);
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(0).DataDirectory, cluster.OptionsOf(1).DataDirectory);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(2));
        await cluster.EnqueueAsync(0);
        cluster.Clock.Skip(TimeSpan.FromMinutes(1));

        string? error = isCalledByOriginal ? await GreetCopyAsync() : await cluster.RunUntilExitAsync(1);

        Assert.Contains("A node with the same data is running", error, StringComparison.Ordinal);
        await cluster.EnqueueAsync(0);

        async Task<string?> GreetCopyAsync()
        {
            cluster.Network.CutOneWay(cluster.PortOf(1), cluster.PortOf(0));
            cluster.Network.CutOneWay(cluster.PortOf(1), cluster.PortOf(2));

            // The original may greet the copy by itself, even before the copy has finished starting.
            Task<string> exit = cluster.RunUntilExitAsync(1);
            await Wait.UntilAsync(
                async () =>
                {
                    await cluster.Get<LeaderDiscovery>(0).GreetAsync($"{cluster.OptionsOf(1).ClusterListen}", default);
                    return exit.IsCompleted;
                },
                () => "the copy exits");
            return await exit;
        }
    }

    [Fact]
    public async Task Old_copies_of_a_majority_stop_accepting_jobs_once_a_voter_with_newer_ones_returns()
    {
        await using ClusterUnderTest cluster = await ClusterWithTwoOldCopiesAsync();
        long term = cluster.Get<RaftLog>(2).Term;
        await cluster.StopAsync(2);

        // In the same term, their entries would pass for those of the third voter, and only the states would differ.
        foreach (int node in (int[])[0, 1])
        {
            await using LogUnderTest log = await LogUnderTest.OpenAsync(cluster.OptionsOf(node).DataDirectory);
            await log.Log.VoteAsync(term + 1, []);
        }

        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.EnqueueAsync(0);
        await cluster.StartAsync(2);

        await cluster.UntilSaysAsync(0, "has forked from the leader's");
        await UntilHaltedAsync(cluster, 2);
        Assert.Equal("conflict", (await cluster.StatusAsync(0)).Node.State);
        Assert.Equal(2, cluster.JobsOf(2).Read(tables => tables.Jobs.Count));
    }

    [Fact]
    public async Task Old_copies_of_a_majority_do_not_outvote_the_voter_that_has_all_jobs()
    {
        await using ClusterUnderTest cluster = await ClusterWithTwoOldCopiesAsync();

        // This voter would otherwise win some of the elections by chance. In standby, it would never forget its last leader.
        await Wait.UntilAsync(() => cluster.Get<RaftNode>(2).Leader is null, "it has lost its leader");
        await cluster.Get<RaftNode>(2).EnterStandbyAsync(default);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        long committed = cluster.Get<RaftLog>(2).CommitIndex;
        await Wait.UntilAsync(
            () => Enumerable.Range(0, 2).All(node => cluster.Get<RaftLog>(node).ProbedCommitIndex == committed),
            "they have probed the third");
        await cluster.SkipUntilAsync(
            async () => await cluster.StatusAsync(0) is { Node.Condition: "entries_missing", Verdict.Headline: "Stopped" },
            () => $"an old copy says what it lacks\n{cluster.Describe()}");
        Assert.Equal(-1, cluster.Leader());
        await cluster.Get<RaftNode>(2).LeaveStandbyAsync(default);

        Assert.Equal(2, await cluster.WaitForLeaderAsync());
        await cluster.AssertConvergedAsync();
        Assert.Equal(2, cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
    }

    [Theory]
    [InlineData("journal")]
    [InlineData("lock")]
    [InlineData("voters")]
    [InlineData("journal lock log snapshots voters known-voters cluster-id node-id")]
    public async Task A_node_whose_files_are_deleted_halts_and_offers_its_memory_as_a_backup(string lost)
    {
        Needs.Unix();
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        Delete(cluster, 0, lost);

        await UntilHaltedAsync(cluster, 0);
        await AssertHaltedAsync(cluster, 0, "was deleted or replaced");
        cluster.Get<NodeLifetime>(0).Restart("a write failed");
        Assert.False(cluster.Get<NodeLifetime>(0).WillRestart);
        await using Stream backup = await cluster.Http.GetStreamAsync(cluster.Api(0, "/backup"));
        Assert.Equal(1, await Task.Run(() => JobSnapshot.Read(backup).Jobs.Count));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_old_copy_that_is_written_over_the_journal_is_noticed(bool isAppendedTo)
    {
        Needs.Unix();
        using var root = TempPath.CreateDirectory();
        await using (LogUnderTest log = await LogUnderTest.OpenAsync(root))
        {
            string segment = Assert.Single(Directory.GetFiles(log.Folder.Journal));
            await using FileStream file = File.Open(segment, FileMode.Open, FileAccess.ReadWrite, FileShare.ReadWrite);
            byte[] old = new byte[file.Length];
            await file.ReadExactlyAsync(old);
            await log.AppendAsync(1, 1);
            await log.AppendAsync(2, 1);
            Assert.Null(log.Log.FindLostFile());

            await RandomAccess.WriteAsync(file.SafeFileHandle, old, fileOffset: 0);
            if (isAppendedTo)
            {
                await log.AppendAsync(3, 1);
            }

            Assert.Equal([segment, segment], (string?[])[log.Log.FindLostFile(), log.Log.FindLostFile()]);
        }
    }

    [Fact]
    public async Task A_truncated_snapshot_is_noticed()
    {
        await using var cluster = new ClusterUnderTest(1);
        string backup = cluster.OptionsOf(0).DataDirectory + ".backup";
        DurableFile.Write(backup, new JobSnapshot(new JobTables()).Write);
        await OfflineData.RestoreAsync(backup, cluster.OptionsOf(0).DataDirectory);
        await cluster.StartAsync();

        await File.WriteAllTextAsync(cluster.JobsOf(0).Snapshot!.File.FullName, "");

        await UntilHaltedAsync(cluster, 0);
    }

    [Fact]
    public async Task A_leader_whose_directory_is_moved_hands_over_and_restarts_once_it_is_back()
    {
        Needs.Unix();
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int moved = await cluster.WaitForLeaderAsync();
        int other = (moved + 1) % 3;
        string directory = cluster.OptionsOf(moved).DataDirectory;

        Directory.Move(directory, directory + "-moved");

        await UntilHaltedAsync(cluster, moved);
        await cluster.EnqueueAsync(other);
        await cluster.UntilSaysAsync(other, "was deleted or replaced");
        Directory.Move(directory + "-moved", directory);
        await cluster.UntilRejoinedAsync(moved, voters: [0, 1, 2]);
        Assert.Empty(SetAsideData.List(directory));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_status_and_the_events_name_data_that_was_set_aside(bool byOlderVersion)
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        string root = cluster.OptionsOf(0).DataDirectory;
        using (var directory = new DataDirectory(root))
        {
            directory.StartOver("of a test", knownVoters: [], keepsLog: true);
        }

        string folder = Assert.Single(SetAsideData.List(root));
        if (byOlderVersion)
        {
            File.Delete(Path.Combine(folder, SetAsideData.ReasonFile));
        }

        await cluster.StartAsync(0);

        await Wait.UntilAsync(
            async () => await cluster.StatusAsync(0) is { Nodes: [{ SetAside: [var path] }] } && path == folder,
            () => "the status names the folder");
        await cluster.UntilSaysAsync(0, byOlderVersion ? "may hold the only copy" : "All is well");
        await Wait.UntilAsync(
            () => cluster.Get<EventHistory>(0).Read().Events.Any(entry => entry.Text.Contains(folder, StringComparison.Ordinal)),
            "an event names the folder");
    }

    private static Task UntilHaltedAsync(ClusterUnderTest cluster, int node) =>
        Wait.UntilAsync(() => cluster.Get<NodeLifetime>(node).HaltReason is not null, "it halts");

    /// <summary>Returns three stopped voters with one job.</summary>
    private static async Task<ClusterUnderTest> StoppedClusterAsync()
    {
        var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await cluster.EnqueueAsync(0);
        await cluster.AssertConvergedAsync();
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        return cluster;
    }

    /// <summary>Returns three voters with two jobs. The first two are stopped, on copies that have only one.</summary>
    private static async Task<ClusterUnderTest> ClusterWithTwoOldCopiesAsync()
    {
        ClusterUnderTest cluster = await StoppedClusterAsync();
        string[] copies = [.. Enumerable.Range(0, 2).Select(node => cluster.OptionsOf(node).DataDirectory + "-copy")];
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(0).DataDirectory, copies[0]);
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(1).DataDirectory, copies[1]);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(2);
        await cluster.AssertConvergedAsync();
        await Task.WhenAll(cluster.StopAsync(0), cluster.StopAsync(1));
        cluster.Change(0, options => options with { DataDirectory = copies[0] });
        cluster.Change(1, options => options with { DataDirectory = copies[1] });
        return cluster;
    }

    private static void Delete(ClusterUnderTest cluster, int node, string names)
    {
        foreach (string path in names.Split(' ').Select(name => Path.Combine(cluster.OptionsOf(node).DataDirectory, name)))
        {
            if (Directory.Exists(path))
            {
                Directory.Delete(path, recursive: true);
            }
            else
            {
                File.Delete(path);
            }
        }
    }

    private static async Task AssertHaltedAsync(ClusterUnderTest cluster, int node, string cause)
    {
        ClusterStatus status = await cluster.StatusAsync(node);
        Assert.Equal(("halted", ClusterHealth.Down), (status.Node.State, status.Verdict.Health));
        Assert.Contains(cause, status.Verdict.Detail, StringComparison.Ordinal);
        foreach (string path in (string[])["/readyz", "/jobs"])
        {
            await OneNode.AssertProblemAsync(await cluster.Http.GetAsync(cluster.Api(node, path)), 503, "not-ready", cause);
        }

        using HttpResponseMessage refusal = await cluster.Http.PutAsync(
            cluster.Api(node, "/enqueue?iterations=1"), new StringContent("x"));
        Assert.Equal(HttpStatusCode.ServiceUnavailable, refusal.StatusCode);
    }
}
