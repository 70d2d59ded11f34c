using JobNode.Membership.Voters;
using JobNode.Platform;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Transport;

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
    ClusterIdentity identity,
    NodeOptions options,
    NodeLifetime lifetime,
    ObserverLoop loop) : BackgroundService, IFaultSource
{
    /// <summary>
    /// The most set-aside folders that this node reports. The list is bounded because every heartbeat carries it.
    /// </summary>
    private const int MaxSetAside = 10;

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    /// <summary>A hung disk must not hold up a shutdown.</summary>
    private static readonly TimeSpan StopCheckTimeout = TimeSpan.FromMilliseconds(100);

    /// <summary>Which file has vanished; null until the node halts.</summary>
    private volatile string? _problem;
    private volatile string? _announced;
    private volatile IReadOnlyList<SetAsideData> _setAside = [];
    private volatile bool _wasIntactAtStop;
    private bool _isOnStandby;

    /// <summary>The newest folders that were set aside in the data directory.</summary>
    public IReadOnlyList<SetAsideData> SetAside => _setAside;

    /// <summary>Whether the files were in place when the node was told to stop. Their owner may then delete them.</summary>
    public bool WasIntactAtStop => _wasIntactAtStop;

    private bool HoldsJobs => log.IsOpen && directory.Voters.Names.Count > 0;

    /// <summary>
    /// Whether to write a rescue backup. An existing one is updated even if nothing is left to save, or restoring it would bring
    /// back jobs that have gone since.
    /// </summary>
    private bool NeedsBackup => HoldsJobs && !_wasIntactAtStop && (rescue.Saved is not null || rescue.HasAnythingToSave);

    public void DeclareFaults(NodeConditions conditions)
    {
        string? legacyData = LegacyDirectory.FindWarning(directory.Root);
        conditions.AddWarning(WarningKind.LegacyData, () => legacyData);
        conditions.AddWarnings(
            WarningKind.SetAsideData, () => _setAside.Where(folder => folder.MayBeOnlyCopy(identity.Id)).Select(WarnOfOnlyCopy));
    }

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        // A write into a deleted directory may fail before the next poll, and ask for a restart.
        lifetime.MayRestart = CheckFiles;
        lifetime.OnStopRequested = CheckAtStop;
        return base.StartAsync(cancellationToken);
    }

    /// <summary>
    /// Checks the files a last time, since they may have vanished after the last poll, and saves a backup if so. The host's
    /// shutdown timeout does not cancel that backup.
    /// </summary>
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await base.StopAsync(cancellationToken);
        if (!HoldsJobs || lifetime.WillRestart || _wasIntactAtStop)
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

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        loop.RunAsync("check its files", PollInterval, PollAsync, stoppingToken);

    private static string WarnOfOnlyCopy(SetAsideData folder) =>
        $"An older version set {folder.Path} aside. It may hold the only copy of another cluster's jobs: run "
        + $"'jobnode recover --data-dir {Shell.Quote(folder.Path)}' to count them, and see "
        + $"{Manual.Link("docs/recovery.md#data-was-set-aside")}.";

    private async Task PollAsync(CancellationToken token)
    {
        // These calls can block on a hung disk, so keep them off the thread pool.
        bool areInPlace = await DedicatedThread.RunAsync(Inspect).WaitAsync(token);
        try
        {
            if (areInPlace && _problem is not null)
            {
                lifetime.Restart("its files were missing for a while");
            }
            else if (lifetime.HaltReason is not null && log.IsOpen && !_isOnStandby)
            {
                await transfer.StandByAsync();
                _isOnStandby = true;
            }
        }
        finally
        {
            if (!areInPlace && rescue.IsDue)
            {
                await DedicatedThread.RunAsync(SaveAndAnnounce).WaitAsync(token);
            }
        }
    }

    /// <summary>
    /// Records whether the files are intact when a stop is requested, so that deleting them afterwards causes no backup. After
    /// <c>kill $pid; rm -rf $dir</c>, the check has about a millisecond, so the shutdown waits for it. If it comes too late or
    /// fails, the node saves a backup.
    /// </summary>
    private void CheckAtStop() => Task.WaitAny(
        [DedicatedThread.RunAsync(() => _wasIntactAtStop = _problem is null && FindLostFile() is null)], StopCheckTimeout);

    private string? FindLostFile() => directory.FindLostFile() ?? log.FindLostFile() ?? jobs.FindLostFile();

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

        if (FindLostFile() is not { } lost)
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
        if (NeedsBackup)
        {
            rescue.Save();
        }

        Announce();
    }

    /// <summary>
    /// Halts the node, or updates the reason for its halt. The advice in that reason changes once there is a backup, and if more
    /// files vanish.
    /// </summary>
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
        if (_wasIntactAtStop)
        {
            return "It had already been told to stop, so it needs no backup.";
        }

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
            string page = Manual.Link("docs/recovery.md#files-were-deleted");
            string restore = lacksCredentials ? commands.Restore(backup.Path) : $"restore that backup as {page} says";
            string steps = isAlone ? restore : $"see {page}, since another voter may have newer jobs";
            return $"{backup.Describe()} {next} {steps}.";
        }

        if (!NeedsBackup)
        {
            string steps = isAlone
                ? "restart it, and follow what it then says."
                : "start them, and follow 'jobnode status' on one that has its data.";
            return $"It has no jobs, tokens or settings, so it needs no backup. {next} {steps}";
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
