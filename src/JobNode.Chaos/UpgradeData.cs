using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>
/// Checks that data written during an upgrade opens after it. An old voter stores fields of a new leader's commands that it does
/// not know, so its files can differ from those of either version alone.
/// </summary>
internal sealed class UpgradeData(ChaosOptions options)
{
    private const int PaddingBytes = 2 << 20;
    private const int PaddingClients = 2;

    private static readonly TimeSpan SnapshotTimeout = TimeSpan.FromMinutes(5);

    private readonly List<BulkClient> _holders = [];
    private readonly List<string> _files = [];

    /// <summary>Pauses jobs by batch and by client until <see cref="VerifyAsync"/>, so that all files hold the pauses.</summary>
    public async Task HoldJobsAsync(FaultContext context)
    {
        foreach (BulkScope scope in Enum.GetValues<BulkScope>())
        {
            _holders.Add(context.Load.NewBulkClient());
            await _holders[^1].HoldAsync(scope);
        }
    }

    /// <summary>Checks the paused jobs in the cluster that <paramref name="reader"/> reaches.</summary>
    public async Task VerifyHeldJobsAsync(string occasion, RequestSender reader)
    {
        foreach (BulkClient holder in _holders)
        {
            await holder.VerifyAsync(occasion, reader);
        }
    }

    /// <summary>Pads the log until each of these voters has written a snapshot, and keeps a copy of it.</summary>
    public async Task SaveSnapshotsAsync(FaultContext context, IEnumerable<Host> voters)
    {
        Host leader = await context.GetLeaderAsync();
        long index = (await leader.GetStatusAsync())?.AppliedIndex ?? throw new IOException($"{leader.Name} is unreachable");
        foreach (Host voter in voters)
        {
            if (!await Poll.UntilAsync(SnapshotTimeout, () => TrySaveAsync(voter), intervalMs: 0))
            {
                context.Report.Fail(Anomaly.Other, $"{voter.Name} wrote no snapshot in {SnapshotTimeout.TotalMinutes} minutes");
            }
        }

        async Task<bool> TrySaveAsync(Host voter)
        {
            if (voter.Disk.FindSnapshotAfter(index) is not { } snapshot)
            {
                await Task.WhenAll(
                    Enumerable.Range(0, PaddingClients).Select(_ => context.Load.NewClient([leader]).PadLogAsync(PaddingBytes)));
                return false;
            }

            _files.Add(Path.Join(context.Report.OutputDir, $"{voter.Name}-{Path.GetFileName(snapshot)}"));
            File.Copy(snapshot, _files[^1]);
            context.Report.Log($"  {voter.Name} wrote {Path.GetFileName(snapshot)} while {leader.Name} was the leader");
            return true;
        }
    }

    /// <summary>Takes a backup with this host's CLI. It is the leader that writes it.</summary>
    public async Task SaveBackupAsync(FaultContext context, Host host)
    {
        Host leader = await context.GetLeaderAsync();
        string file = Path.Join(context.Report.OutputDir, $"backup-{_files.Count}-by-{leader.Name}");
        context.Report.Log($"  backup at {host.Name}: {await host.BackUpAsync(file)}");
        _files.Add(file);
    }

    /// <summary>Restores every file with the new binary, and checks the paused jobs in each copy and in the cluster.</summary>
    public async Task VerifyAsync(FaultContext context)
    {
        foreach (Host host in context.Hosts.Where(host => Disk.FindArchives(host.Disk.DataDir).Length > 0))
        {
            context.Report.Fail(Anomaly.Other, $"{host.Name} discarded its data during the upgrade");
        }

        foreach (string file in _files)
        {
            string dataDir = $"/run/restored-{Path.GetFileName(file)}";
            try
            {
                Posix.Run(options.Binary, "restore", file, "--data-dir", dataDir);
                using ScratchNode node = await ScratchNode.StartAsync(options.Binary, dataDir);
                await VerifyHeldJobsAsync($"after restoring {file}", context.Load.NewSender(node.Http, [node.Http.BaseAddress!]));
                context.Report.Count("snapshots and backups restored");
            }
            catch (IOException error)
            {
                context.Report.Fail(Anomaly.Lost, $"data from the upgrade does not open: {error.Message}");
            }
        }

        await Task.WhenAll(_holders.Select(holder => holder.ReleaseAsync()));
    }
}
