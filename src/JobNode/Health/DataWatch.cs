using JobNode.Membership;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>
/// Watches the files of a running node. If they are deleted or replaced, its memory may be the only copy of the jobs. So it
/// halts, saves a backup, and does not restart unless the files return. A halted voter neither leads nor campaigns.
/// </summary>
internal sealed class DataWatch(
    DataDirectory directory,
    RaftLog log,
    ReplicatedJobs jobs,
    LeadershipTransfer transfer,
    Rescue rescue,
    NodeOptions options,
    NodeLifetime lifetime,
    TimeProvider time) : BackgroundService
{
    /// <summary>Every heartbeat repeats the list.</summary>
    private const int MaxSetAside = 10;

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>Which file has vanished; null until the node halts.</summary>
    private volatile string? _problem;
    private volatile string? _announced;
    private volatile IReadOnlyList<SetAsideData> _setAside = [];

    /// <summary>The newest folders that were set aside in the data directory.</summary>
    public IReadOnlyList<SetAsideData> SetAside => _setAside;

    private bool HoldsJobs => log.IsOpen && directory.Voters.Names.Count > 0;

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        // A write into a deleted directory may fail before the next poll, and ask for a restart.
        lifetime.MayRestart = CheckFiles;
        return base.StartAsync(cancellationToken);
    }

    /// <summary>The files may have vanished since the last poll. The backup takes its time, whatever the host's timeout.
    /// </summary>
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken);
        if (!HoldsJobs || lifetime.WillRestart)
        {
            return;
        }

        Task checking = DedicatedThread.RunAsync(CheckFiles);
        await checking.WaitAsync(cancellationToken).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (_problem is not null)
        {
            await DedicatedThread.RunAsync(SaveAndAnnounce);
        }
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        bool isOnStandby = false;
        while (true)
        {
            // These calls can block on a hung disk, so keep them off the thread pool.
            bool areInPlace = await DedicatedThread.RunAsync(Inspect).WaitAsync(stoppingToken);
            if (areInPlace && _problem is not null)
            {
                lifetime.Restart("its files were missing for a while");
            }
            else if (lifetime.HaltReason is not null && log.IsOpen && !isOnStandby)
            {
                isOnStandby = true;
                await transfer.StandByAsync();
            }

            if (!areInPlace && rescue.IsDue)
            {
                await DedicatedThread.RunAsync(SaveAndAnnounce).WaitAsync(stoppingToken);
            }

            await Task.Delay(PollInterval, time, stoppingToken);
        }
    }

    private bool Inspect()
    {
        if (!CheckFiles())
        {
            return false;
        }

        try
        {
            _setAside =
            [
                .. SetAsideData.List(directory.Root).TakeLast(MaxSetAside)
                    .Select(path => _setAside.FirstOrDefault(known => known.Path == path) ?? SetAsideData.Read(path)),
            ];
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            // An operator is deleting or moving a folder. The last list stands until the next poll.
        }

        return true;
    }

    /// <summary>Halts the node if a file is no longer in place.</summary>
    /// <returns>Whether all are in place.</returns>
    private bool CheckFiles()
    {
        // A compute-only node stores nothing that matters.
        if (options.ComputeOnly && directory.Voters.Names.Count == 0)
        {
            return true;
        }

        if ((directory.FindLostFile() ?? log.FindLostFile() ?? jobs.FindLostFile()) is not { } lost)
        {
            return true;
        }

        if (_problem is null)
        {
            _problem = $"{lost} was deleted or replaced while this node was running, so it can store nothing.";
            log.Fail(new IOException(_problem));
            Announce();
        }

        return false;
    }

    private void SaveAndAnnounce()
    {
        if (HoldsJobs)
        {
            rescue.Save();
        }

        Announce();
    }

    /// <summary>The advice changes once there is a backup, and if more files vanish.</summary>
    private void Announce()
    {
        string reason = $"{_problem} {Advise()}";
        if (reason != _announced)
        {
            _announced = reason;
            lifetime.Halt(ConditionKind.FilesVanished, reason);
        }
    }

    private string Advise()
    {
        var commands = new NodeCommands(options.StateFolders, directory.Root);
        bool lacksCredentials = options.IsEnrolled && NodeCredentials.Find(directory.Root) is null;
        bool mustJoin = lacksCredentials || (options.IsEnrolled && !DataDirectory.KnowsCluster(directory.Root));
        string restart = mustJoin ? commands.Rejoin(options.ComputeOnly) : "restart it";
        if (!HoldsJobs)
        {
            return $"To bring it back, {restart}.";
        }

        bool isAlone = directory.Voters.Names.Count == 1;
        string next = isAlone ? "Unless the files return," : $"If the other voters have a leader, {restart}. Otherwise,";
        if (rescue.Saved is { } backup)
        {
            string restore = lacksCredentials
                ? commands.Restore(backup.Name)
                : "restore that backup as docs/recovery.md#files-were-deleted says";
            string saved = $"It has saved {HumanFormat.Count(backup.Jobs, "job")} to {backup.Name} (index {backup.Index}).";
            if (isAlone)
            {
                return $"{saved} {next} {restore}.";
            }

            return $"{saved} {next} start them, and follow 'jobnode status' on one that has its data. If none has, or that names "
                + "this node, restore a backup with the highest index on one node only, and let the others join it. To restore "
                + $"this one, {restore}.";
        }

        if (rescue.Failure is { } failure)
        {
            string login = lacksCredentials ? " from a machine that has logged in" : "";
            return $"It cannot save a backup ({failure}), and keeps trying. {next} leave it running, since its memory may hold "
                + $"the only copy: make one of those places writable, or run 'jobnode backup'{login}.";
        }

        return "Do not stop it yet: it is saving its memory to a backup.";
    }
}
