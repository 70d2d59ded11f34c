using System.Reflection;
using JobNode.Forwarding;
using JobNode.Membership;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Transport;

namespace JobNode.Health;

/// <summary>Monitors this node's disk, memory and log, and describes its state to the others.</summary>
internal sealed partial class NodeCondition(
    VoterLog log,
    ReplicatedJobs jobs,
    Formation formation,
    Refusals refusals,
    WarningSource findExpiry,
    DataFolder folder,
    NodeAddress self,
    NodeOptions options,
    NodeLife life,
    NodeProgress progress,
    LeaderFinder leaders,
    TimeProvider time,
    ILogger<NodeCondition> logger) : BackgroundService
{
    /// <summary>The warning of a node that has a leader, but whose commands get no answers.</summary>
    public const string CannotCommit = "Nothing that this node sends to the leader is committed, so it can neither accept jobs "
        + "nor deliver results. Check the disks of the voters, and the network between the nodes.";

    /// <summary>Warnings are logged only if they persist, because some appear briefly at every start.</summary>
    private const int LooksBeforeLogged = 10;

    /// <summary>A disk may be slow for moments, because of a backup for example.</summary>
    private const int LooksBeforeSlow = 5;

    private static readonly TimeSpan Pause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan FailureShown = TimeSpan.FromSeconds(20);

    private readonly string? _oldJobs = OldFolder.FindWarning(folder.Root);

    private readonly long _memoryMax =
        options.MemoryBytesMax ?? GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 5 * 4;

    /// <summary>A disk that needs longer for a write is slow.</summary>
    public static TimeSpan SlowWrite { get; } = TimeSpan.FromMilliseconds(100);

    public static string Version { get; } = typeof(NodeCondition).Assembly
        .GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion.Split('+')[0];

    public int Threads { get; } = options.Threads ?? Environment.ProcessorCount;

    /// <summary>Whether this node is handing over its work and about to stop.</summary>
    public bool IsDraining { get; set; }

    /// <summary>Whether this node wants to give up its vote.</summary>
    public bool IsLeaving { get; set; }

    /// <summary>Whether the disk has less free space than <c>--min-free-disk</c>.</summary>
    public bool IsDiskLow { get; private set; }

    /// <summary>The free space on the disk, as last measured.</summary>
    public long FreeBytes { get; private set; }

    /// <summary>Whether writes to the disk have taken long for several seconds.</summary>
    public bool IsDiskSlow { get; private set; }

    /// <summary>Whether this process uses more memory than <c>--max-memory</c>.</summary>
    public bool IsMemoryLow { get; private set; }

    /// <summary>The speed of the hash threads as a share of that at start.</summary>
    public double HashSpeedShare { get; set; } = 1;

    /// <summary>See <see cref="CpuContention"/>.</summary>
    public bool IsCpuLow { get; private set; }

    /// <summary>What is wrong with this node, and what to do.</summary>
    public IReadOnlyList<string> Warnings =>
    [
        .. new[]
        {
            formation.Obstacle,
            !progress.IsDiskHung ? null
                : $"The disk of {folder.Root} does not complete writes, so this voter stores nothing. Check the disk "
                    + "('dmesg' may say more), or replace the machine.",
            progress.CannotCommit && leaders.Current is not null ? CannotCommit : null,
            !IsDiskLow ? null
                : $"The disk of {folder.Root} has less than {options.FreeDiskBytesMin >> 20} MiB left. Free some space: "
                    + (formation.IsVoter ? "new jobs are refused while most voters are short of it."
                        : "this node cannot replace a voter until then."),

            // With a number that changes each second, it would never persist, and so not reach the log.
            !IsDiskSlow ? null
                : $"The disk of {folder.Root} needs more than "
                    + $"{Math.Floor(progress.WriteTime / SlowWrite) * SlowWrite.TotalMilliseconds} ms for a write, and new jobs "
                    + "wait for the disks of most voters. Find out what else is using it, or move the data to a faster one.",
            !IsMemoryLow ? null
                : $"jobnode is using more than {_memoryMax >> 20} MiB of memory, so "
                    + (formation.IsVoter ? "new jobs are refused. Pull results, or use a larger machine."
                        : "this node refuses new jobs. Send them to another one, or use a larger machine."),
            !IsCpuLow ? null
                : "Other programs leave jobnode little CPU time, so jobs are slow here, or go to other nodes. Stop those "
                    + "programs, or give jobnode cores of its own.",
            _oldJobs,
        }.OfType<string>(),
        .. findExpiry(),
    ];

    /// <summary>Without the memory that new jobs take first: what the collector holds but cannot return to the system, and free
    /// slots between jobs.</summary>
    private long MemoryInUse =>
        Environment.WorkingSet - GC.GetGCMemoryInfo().TotalCommittedBytes + GC.GetTotalMemory(forceFullCollection: false)
        - jobs.Read(tables => tables.FreeBytes);

    public Member Describe() => new()
    {
        Id = folder.NodeId,
        Address = self.Cluster,
        ApiAddress = self.Api,
        Zone = options.Zone,
        Version = Version,
        Threads = (uint)Threads,
        ComputeOnly = options.ComputeOnly,
        IsVoter = formation.IsVoter,
        AwaitsAdmission = formation.AwaitsAdmission,
        Draining = IsDraining,
        IsLeaving = IsLeaving,
        DiskLow = IsDiskLow,
        MemoryLow = IsMemoryLow,
        IsStalled = progress.CannotCommit || progress.IsDiskHung,
        LogIndex = log.LastIndex,
        WriteSeconds = progress.WriteTime.TotalSeconds,
        CountsCopies = true,
        VoterName = folder.VoterName!.ToString(),
        Failure = life.Failure ?? "",
        Warnings = { Warnings },
        Refusals = { refusals.Current },
        States = { formation.IsVoter ? jobs.Marks() : [] },
    };

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        long started = time.GetTimestamp();
        int slowLooks = 0;
        var contention = new CpuContention(Math.Min(Threads, Environment.ProcessorCount));
        TimeSpan cpuTime = Environment.CpuUsage.TotalTime;
        var garbage = new Garbage(log, time);
        var seen = new Dictionary<string, int>();
        Task measuring = Task.CompletedTask;
        for (; ; await Task.Delay(Pause, time, stoppingToken))
        {
            garbage.Look(jobs.Read(tables => tables.Jobs.Count), isMemoryShort: Environment.WorkingSet > _memoryMax);
            IsMemoryLow = MemoryInUse > _memoryMax;

            if (time.GetElapsedTime(started) > FailureShown && !life.StartsOver)
            {
                life.Failure = null;
            }

            if (measuring.IsCompleted)
            {
                // A network file system that hangs would block a pool thread even for this.
                await measuring;
                measuring = OwnThread.RunAsync(MeasureFreeSpace);
            }

            slowLooks = formation.IsVoter && progress.WriteTime > SlowWrite ? slowLooks + 1 : 0;
            IsDiskSlow = slowLooks >= LooksBeforeSlow;
            TimeSpan used = Environment.CpuUsage.TotalTime - cpuTime;
            cpuTime += used;
            contention.Sample(HashSpeedShare, used / Pause);
            IsCpuLow = contention.IsHigh;
            seen = Warnings.ToDictionary(warning => warning, warning => seen.GetValueOrDefault(warning) + 1);
            foreach (string warning in seen.Keys.Where(warning => seen[warning] == LooksBeforeLogged))
            {
                LogWarning(logger, warning);
            }

            if (log.Failure is { } error)
            {
                life.StartOver($"{NodeLife.LogFailed}: {error.Message}", setLogAside: false);
                return;
            }
        }
    }

    private void MeasureFreeSpace()
    {
        FreeBytes = new DriveInfo(folder.Root).AvailableFreeSpace;
        IsDiskLow = !options.ComputeOnly && FreeBytes < options.FreeDiskBytesMin;
    }

    [LoggerMessage(1, LogLevel.Warning, "{Warning}", EventName = "LogWarning")]
    private static partial void LogWarning(ILogger logger, string warning);
}

/// <summary>Says which of this node's certificates expire soon, and what to do.</summary>
internal delegate IEnumerable<string> WarningSource();
