using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>
/// Puts the earlier binary back on upgraded voters. While an old voter remains, that must work. Afterwards, the earlier version
/// may refuse to run, but it must not mistake newer data for corrupt data.
/// </summary>
internal sealed class Rollback(ChaosOptions options, UpgradeData data)
{
    /// <summary>Long enough for a backup. The results must be delivered before the run ends.</summary>
    private const int RetryDelaySeconds = 15;

    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromSeconds(90);

    /// <summary>The whole cluster may be down for this long, so it is well below the clients' retry timeout.</summary>
    private static readonly TimeSpan StartTimeout = TimeSpan.FromSeconds(45);

    /// <summary>How long an earlier version that does serve stays under load.</summary>
    private static readonly TimeSpan ServingTime = TimeSpan.FromSeconds(6);

    private FolderClient? _folder;

    /// <summary>Sends a folder as a run, and has each of these voters write a snapshot that holds it.</summary>
    public async Task PrepareAsync(FaultContext context, IEnumerable<Host> voters)
    {
        _folder = context.Load.NewFolderClient();
        await _folder.SendFolderAsync(asRun: true);
        await data.SaveSnapshotsAsync(context, voters);
    }

    /// <summary>Restarts a voter with another binary. It must return as the same voter, and the cluster with all jobs.</summary>
    public async Task SwitchAsync(FaultContext context, Host voter, string binary)
    {
        string id = voter.Disk.ReadNodeId();
        context.Report.Log($"  {voter.Name} is restarted with {binary}");
        await context.TerminateAsync(voter);
        voter.Binary = binary;
        voter.AllowStart();
        await ExpectVotersAsync(context, [(voter, id)]);
    }

    /// <summary>Runs the earlier binary on these voters of a fully upgraded cluster, and then the new one again.</summary>
    public async Task TryTooLateAsync(FaultContext context, IReadOnlyList<Host> voters)
    {
        (Host, string)[] ids = [.. voters.Select(voter => (voter, voter.Disk.ReadNodeId()))];
        context.Report.Log($"  put back to {options.UpgradeFrom}: {string.Join(' ', voters.Select(voter => voter.Name))}");
        await Task.WhenAll(voters.Select(context.TerminateAsync));

        // Those that serve keep running until all have been judged, because they are each other's quorum.
        Trial[] trials = [.. voters.Select(voter => new Trial(voter, options.UpgradeFrom!))];
        try
        {
            bool[] isServing = await Task.WhenAll(trials.Select(trial => trial.WaitUntilServingAsync(StartTimeout)));
            if (isServing.Contains(true))
            {
                await Task.Delay(ServingTime);
            }

            foreach ((Trial trial, bool hasServed) in trials.Zip(isServing))
            {
                Judge(context.Report, trial, hasServed);
            }

            if (trials.Where((trial, i) => isServing[i] && trial.ExitCode is null).Any())
            {
                await VerifyJobsAsync(context, "with the earlier version back");
            }
        }
        finally
        {
            await Task.WhenAll(trials.Select(trial => trial.StopAsync()));
        }

        context.Report.Log($"  forward again to {options.Binary}");
        foreach (Host voter in voters)
        {
            voter.AllowStart();
        }

        await ExpectVotersAsync(context, ids);
    }

    /// <summary>Goes back as the manual says: the earlier version restores a backup that has results awaiting a retry.</summary>
    public async Task RestoreBackupAsync(FaultContext context)
    {
        string earlier = options.UpgradeFrom!;
        Host leader = await context.GetLeaderAsync();
        Consumer consumer = context.Load.NewClient([leader]).Consumer;
        string[] failed = [];
        await Poll.UntilAsync(RecoveryTimeout, async () => (failed = await consumer.FailAsync(RetryDelaySeconds)).Length > 0);
        string file = Path.Join(context.Report.OutputDir, "backup-for-rollback");
        context.Report.Log($"  {failed.Length} results await a retry; backup: {await leader.BackUpAsync(file)}");
        try
        {
            const string DataDir = "/run/restored-by-earlier";
            Posix.Run(earlier, "restore", file, "--data-dir", DataDir);
            using ScratchNode node = await ScratchNode.StartAsync(earlier, DataDir);
            RequestSender reader = context.Load.NewSender(node.Http, [node.Http.BaseAddress!]);
            await data.VerifyHeldJobsAsync("after a rollback by backup", reader);
            if (failed.Length == 0 || !await Poll.UntilAsync(RecoveryTimeout, () => PullAsync(node)))
            {
                context.Report.Fail(Anomaly.Lost, $"after the rollback, failed results are missing: {string.Join(' ', failed)}");
            }

            context.Report.Count("rollbacks by backup");
        }
        catch (IOException error)
        {
            context.Report.Fail(Anomaly.Lost, $"the earlier version cannot restore a backup: {error.Message}");
        }

        async Task<bool> PullAsync(ScratchNode node)
        {
            using HttpResponseMessage response = await node.Http.PostAsync("pullCompleted?top=1000", content: null);
            JobRow[] pulled = response.IsSuccessStatusCode ? JobRow.ParseAll(await response.Content.ReadAsStringAsync()) : [];
            failed = [.. failed.Except(pulled.Select(job => job.Id))];
            return failed.Length == 0;
        }
    }

    private static void Judge(Report report, Trial trial, bool hasServed)
    {
        string name = trial.Host.Name;
        int? exitCode = trial.ExitCode;
        string outcome = exitCode is null ? "keeps running" : $"exited with code {exitCode}";
        report.Log($"  on {name}, the earlier version {outcome}, and printed:\n    {trial.ReadOutput()}");
        if (Disk.FindArchives(trial.Host.Disk.DataDir).Except(trial.ArchivesBefore).FirstOrDefault() is { } archive)
        {
            report.Fail(Anomaly.Lost, $"the earlier version set the data of {name} aside, in {Path.GetFileName(archive)}");
        }
        else if (exitCode is null && hasServed)
        {
            report.Count("late rollbacks that served");
        }
        else if (exitCode is null)
        {
            report.Fail(Anomaly.Other, $"on {name}, the earlier version neither serves nor exits");
        }
        else if (exitCode == 0)
        {
            report.Fail(Anomaly.Other, $"on {name}, the earlier version exited as if it had succeeded");
        }
        else if (trial.FindChangedFiles() is [_, ..] changed)
        {
            report.Fail(Anomaly.Other, $"before it exited on {name}, the earlier version changed {string.Join(", ", changed)}");
        }
        else
        {
            report.Count("late rollbacks that exited");
        }
    }

    private async Task ExpectVotersAsync(FaultContext context, (Host Host, string NodeId)[] voters)
    {
        string? reason = await context.Cluster.WaitUntilHealthyAsync(RecoveryTimeout);
        foreach ((Host host, string id) in voters)
        {
            if (Disk.FindArchives(host.Disk.DataDir) is [var archive, ..])
            {
                context.Report.Fail(Anomaly.Lost, $"{host.Name} has data that was set aside, in {Path.GetFileName(archive)}");
            }
            else if (host.Disk.ReadNodeId() != id)
            {
                context.Report.Fail(Anomaly.Lost, $"{host.Name} was the node {id}, and is now {host.Disk.ReadNodeId()}");
            }
            else if (reason is null && await host.GetStatusAsync() is { Role: "worker" })
            {
                context.Report.Fail(Anomaly.Other, $"{host.Name} is no longer a voter");
            }
        }

        if (reason is not null)
        {
            context.Report.Fail(Anomaly.Other, $"{RecoveryTimeout.TotalSeconds} s after a change of version, {reason}");
            return;
        }

        await VerifyJobsAsync(context, "after a change of version");
    }

    /// <summary>Checks the held jobs and the folder at once. The history covers all other jobs, at the end of the run.</summary>
    private async Task VerifyJobsAsync(FaultContext context, string occasion)
    {
        await data.VerifyHeldJobsAsync(occasion, context.Load.NewSender());
        await _folder!.VerifyLastAsync();
    }
}
