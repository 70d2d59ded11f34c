using JobNode.Membership;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>
/// Watches the files of a running node. If they are deleted or replaced, its memory may be the only copy of the jobs. So it
/// halts, and does not restart unless the files return. A halted voter neither leads nor campaigns.
/// </summary>
internal sealed class DataWatch(
    DataDirectory directory,
    RaftLog log,
    ReplicatedJobs jobs,
    LeadershipTransfer transfer,
    NodeOptions options,
    NodeLifetime lifetime,
    TimeProvider time) : BackgroundService
{
    /// <summary>Every heartbeat repeats the list.</summary>
    private const int MaxSetAside = 10;

    private static readonly TimeSpan PollInterval = TimeSpan.FromSeconds(1);

    private volatile bool _hasHalted;
    private volatile IReadOnlyList<SetAsideData> _setAside = [];

    /// <summary>The newest folders that were set aside in the data directory.</summary>
    public IReadOnlyList<SetAsideData> SetAside => _setAside;

    public override Task StartAsync(CancellationToken cancellationToken)
    {
        // A write into a deleted directory may fail before the next poll, and ask for a restart.
        lifetime.MayRestart = CheckFiles;
        return base.StartAsync(cancellationToken);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        bool isOnStandby = false;
        while (true)
        {
            // These calls can block on a hung disk, so keep them off the thread pool.
            bool areInPlace = await DedicatedThread.RunAsync(Inspect).WaitAsync(stoppingToken);
            if (areInPlace && _hasHalted)
            {
                lifetime.Restart("its files were missing for a while");
            }
            else if (lifetime.HaltReason is not null && log.IsOpen && !isOnStandby)
            {
                isOnStandby = true;
                await transfer.StandByAsync();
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

        if (!_hasHalted)
        {
            _hasHalted = true;
            string problem = $"{lost} was deleted or replaced while this node was running, so it can store nothing.";
            log.Fail(new IOException(problem));
            lifetime.Halt($"{problem} {Advise()}");
        }

        return false;
    }

    private string Advise()
    {
        if (!log.IsOpen || directory.Voters.Names.Count == 0)
        {
            return "Restart it.";
        }

        return "If the other voters have a leader, restart this node, and it copies the jobs from them. Otherwise, do not stop "
            + "it yet: its memory may hold the only copy. First save that with 'jobnode backup', and then see "
            + "docs/operations.md#files-were-deleted.";
    }
}
