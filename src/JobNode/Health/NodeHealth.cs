using Google.Protobuf;
using JobNode.Forwarding;
using JobNode.Membership;
using JobNode.Membership.Config;
using JobNode.Platform;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Admission;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Storage.Legacy;
using JobNode.Transport;

namespace JobNode.Health;

/// <summary>Monitors this node's disk, memory, CPU and log, and describes its state for heartbeats.</summary>
internal sealed partial class NodeHealth(
    RaftLog log,
    ReplicatedJobs jobs,
    NodeConditions conditions,
    RivalClusters rivals,
    DataWatch data,
    ClusterIdentity identity,
    PeerAuthFailures authFailures,
    VoterSet voters,
    CredentialStatus credentials,
    AdvertiseConflict address,
    MoveVerifier moves,
    ConfigSync config,
    CertificateRenewal renewal,
    EffectiveSettings settings,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    NodeLifetime lifetime,
    StallTracker stalls,
    MemoryBudget memory,
    DiskBudget disk,
    SnapshotSchedule snapshots,
    ClusterMonitor monitor,
    LeaderDiscovery discovery,
    ObserverLoop loop,
    TimeProvider time,
    ILogger<NodeHealth> logger) : BackgroundService
{
    /// <summary>The warning for a node that has a leader but gets no replies to its commands.</summary>
    public const string CannotCommit = "The leader is not committing this node's commands, so it can neither accept jobs "
        + "nor deliver results. Check the disks of the voters, and the network between the nodes.";

    /// <summary>Only persistent warnings are logged, because some appear briefly on every startup.</summary>
    private const int SamplesBeforeLogged = 10;

    /// <summary>This filters out short latency spikes, such as during a backup.</summary>
    private const int SamplesBeforeSlow = 5;

    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan FailureDisplayTime = TimeSpan.FromSeconds(20);

    private readonly string? _legacyDataWarning = LegacyDirectory.FindWarning(directory.Root);
    private readonly string? _keyWarning = UnusedSigningKey.FindWarning(options, directory.NodeId);

    private readonly SettingValue[] _flags =
    [
        .. ClusterSetting.All.Where(setting => !(setting.IsForLeader && options.ComputeOnly))
            .Select(setting => new SettingValue { Flag = setting.Flag, Text = setting.Format(options) }),
    ];

    public int Threads { get; } = options.Threads ?? Environment.ProcessorCount;

    /// <summary>Whether the disk is too full for new jobs, by this node's measurement or by the leader's.</summary>
    public bool IsDiskLow => disk.IsLow || AsReported is { DiskLow: true };

    /// <summary>Null unless <see cref="IsDiskLow"/>.</summary>
    public string? DiskShortage
    {
        get
        {
            string advice = voters.IsVoter
                ? "New jobs are refused while most voters are low on disk space. Free some space, enlarge the disk, or "
                    + "cancel jobs. Pulled results may stay until they expire: see 'jobnode config set retention TIME'."
                : "Free some space: this node cannot replace a voter until then.";
            return IsDiskLow ? $"{disk.DescribeShortage()} {advice}" : null;
        }
    }

    /// <summary>Like <see cref="DiskShortage"/>, for memory.</summary>
    public string? MemoryShortage
    {
        get
        {
            bool isLow = memory.IsLow || AsReported is { MemoryLow: true };
            string effect = voters.IsVoter ? "new jobs are refused." : "this node refuses new jobs. Send them to another one.";
            if (voters.IsVoter && AsReported is { MemoryLow: false })
            {
                effect = "the next job will evict the oldest pulled or cancelled jobs. To keep them, give it more memory.";
            }
            else if (voters.IsVoter && memory.IsLow && monitor.Report is { Pulled: > 0 })
            {
                effect += " Give it more memory, or shorten the retention. After ten minutes, a new job evicts pulled jobs "
                    + "if that makes room for it.";
            }

            return isLow ? $"jobnode has reached its memory limit of {memory.Limit >> 20} MiB (--max-memory), so {effect}" : null;
        }
    }

    /// <summary>Null while the disk completes writes.</summary>
    public string? DiskHang => stalls.IsDiskHung
        ? $"The disk of {directory.Root} does not complete writes, so this voter cannot store entries. Check the disk ('dmesg' "
            + "may say more), or replace the machine."
        : null;

    /// <summary>Whether write latency has been high for several seconds.</summary>
    public bool IsDiskSlow { get; private set; }

    /// <summary>The current hash rate as a fraction of the rate measured at startup.</summary>
    public double RelativeHashRate { get; set; } = 1;

    /// <summary>See <see cref="CpuContention"/>.</summary>
    public bool IsCpuLow { get; private set; }

    /// <summary>Current problems of this node, each with its remedy. Beside a halt, the others would be symptoms.</summary>
    public IReadOnlyList<string> Warnings => conditions.Halt is { } halt
        ? [halt.Reason]
        : [.. FindWarnings(), .. credentials.Warnings, .. loop.Warnings,
            .. new[] { config.Warning, renewal.Warning, _keyWarning }.OfType<string>()];

    /// <summary>Only the leader knows that the queue is full (<see cref="QueueRoom.MarkLimitingVoters"/>).</summary>
    private Member? AsReported => monitor.Report?.Members.FirstOrDefault(member => member.Id == directory.NodeId);

    private double RoundedWriteLatencyMs =>
        Math.Floor(stalls.WriteLatency / Journal.SlowWriteLatency) * Journal.SlowWriteLatency.TotalMilliseconds;

    private string ForkConflict =>
        $"The log of {self.Name} has forked from the leader's, and may hold jobs that the other voters lack. So the cluster "
        + "accepts no jobs while that node runs. Keep its data, and see docs/recovery.md#a-log-has-forked.";

    public Member Describe()
    {
        Member member = DescribeState();
        if (snapshots.Failure is { } failure)
        {
            member.SnapshotFailureSeconds = time.GetElapsedTime(failure.Since).TotalSeconds;
        }

        return member;
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken)
    {
        long started = time.GetTimestamp();
        int slowSamples = 0;
        var contention = new CpuContention(Math.Min(Threads, Environment.ProcessorCount));
        TimeSpan cpuTime = Environment.CpuUsage.TotalTime;
        var trimmer = new MemoryTrimmer(log, time);
        var warningAges = new Dictionary<string, int>();
        return Task.WhenAll(
            loop.RunAsync("check its health", SampleInterval, SampleAsync, stoppingToken),
            loop.RunAsync("measure its disk", SampleInterval, MeasureDiskAsync, stoppingToken));

        Task MeasureDiskAsync(CancellationToken token) => DedicatedThread.RunAsync(disk.Sample).WaitAsync(token);

        Task SampleAsync(CancellationToken token)
        {
            // This comes first, so that no failing measurement keeps the node from its restart.
            if (log.Failure is { } error && lifetime.HaltReason is null)
            {
                OnLogFailed(error);
            }

            memory.Sample();
            if (options.OwnsProcess)
            {
                trimmer.Tick(jobs.Read(tables => tables.Jobs.Count), isMemoryLow: memory.IsFarExceeded);
            }

            if (time.GetElapsedTime(started) > FailureDisplayTime && !lifetime.WillRestart)
            {
                lifetime.Failure = null;
            }

            bool isSlow = voters.IsVoter && stalls.WriteLatency > Journal.SlowWriteLatency;
            slowSamples = isSlow ? slowSamples + 1 : 0;
            IsDiskSlow = slowSamples >= SamplesBeforeSlow;
            TimeSpan used = Environment.CpuUsage.TotalTime - cpuTime;
            cpuTime += used;
            contention.Sample(RelativeHashRate, used / SampleInterval);
            IsCpuLow = contention.IsHigh;
            warningAges = Warnings.ToDictionary(warning => warning, warning => warningAges.GetValueOrDefault(warning) + 1);
            foreach (string warning in warningAges.Keys.Where(warning => warningAges[warning] == SamplesBeforeLogged))
            {
                LogWarning(logger, warning);
            }

            return Task.CompletedTask;
        }
    }

    private Member DescribeState() => new()
    {
        Id = directory.NodeId,
        Address = self.Cluster,
        ApiAddress = self.Api,
        Zone = options.Zone,
        Version = BuildInfo.Version,
        Protocol = LogProtocol.Current,
        Threads = (uint)Threads,
        ComputeOnly = options.ComputeOnly,
        IsVoter = voters.IsVoter,
        AwaitsPreparation = voters.IsEmpty,
        Draining = lifetime.IsDraining,
        IsLeaving = lifetime.IsLeaving,
        DiskLow = disk.IsLow,
        DiskRoom = disk.Space?.Room ?? long.MaxValue,
        DiskCapacity = disk.Space?.Capacity ?? 0,
        MemoryLow = memory.IsLow,
        MemoryLimit = memory.Limit,
        QueueRoom = memory.Room,
        IsStalled = stalls.CannotCommit || stalls.IsDiskHung || lifetime.HaltReason is not null,
        IsLoading = !log.IsOpen && lifetime.HaltReason is null && lifetime.Failure is null,
        LogIndex = log.LastIndex,
        WriteSeconds = stalls.WriteLatency.TotalSeconds,
        VoterName = directory.VoterName!.ToString(),
        Failure = lifetime.Failure ?? "",
        Warnings = { Warnings },
        Conflict = log.Failure is ForkedLogException ? ForkConflict : rivals.OwnConflict ?? "",
        SetAside = { data.SetAside.Select(folder => folder.Path) },
        Settings = new NodeSettings { Values = { _flags, credentials.Values } }.ToByteString(),
        OverruledFlags = { settings.Overruled.Select(setting => setting.Flag) },
        AuthFailures = { authFailures.Current },
        StateDigests = { voters.IsVoter && lifetime.HaltReason is null ? jobs.RecentChecksums() : [] },

        // The index is read first, so that a change in between cannot make the configuration look stale.
        AppliedIndex = voters.IsVoter ? log.AppliedIndex : 0,
        Configuration = voters.IsVoter ? UnsafeByteOperations.UnsafeWrap(voters.Configuration.Bytes) : ByteString.Empty,
    };

    private void OnLogFailed(Exception error)
    {
        if (error is ForkedLogException)
        {
            lifetime.Halt(ConditionKind.Forked, $"{ForkConflict} This voter found that {error.Message}.");
        }
        else
        {
            lifetime.Restart($"{NodeLifetime.LogFailed}: {error.Message}");
        }
    }

    private IEnumerable<string> FindWarnings()
    {
        if ((address.Warning ?? moves.Warning) is { } misdirection)
        {
            yield return misdirection;
        }

        if (self.IsLearned && LocalAddress.Problem is { } unlisted)
        {
            yield return unlisted;
        }

        foreach (string reason in conditions.Warnings)
        {
            yield return reason;
        }

        if (DiskHang is { } hang)
        {
            yield return hang;
        }

        if (stalls.CannotCommit && discovery.Current is not null)
        {
            yield return CannotCommit;
        }

        if (!voters.IsVoter && DiskShortage is { } shortage)
        {
            yield return shortage;
        }

        if (IsDiskSlow)
        {
            // The latency is rounded down, because a warning is logged only if its text stays the same.
            yield return $"The disk of {directory.Root} needs more than {RoundedWriteLatencyMs} ms for a write, and new jobs "
                + "wait for the disks of most voters. Find out what else is using it, or move the data to a faster one.";
        }

        if (IsCpuLow)
        {
            yield return "Other processes are starving jobnode of CPU time, so jobs run slowly here or move to other nodes. Stop "
                + "those processes, or give jobnode dedicated cores.";
        }

        if (_legacyDataWarning is not null)
        {
            yield return _legacyDataWarning;
        }

        foreach (SetAsideData folder in data.SetAside.Where(folder => folder.MayBeOnlyCopy(identity.Id)))
        {
            yield return $"An older version set {folder.Path} aside. It may hold the only copy of another cluster's jobs: run "
                + $"'jobnode recover --data-dir {Shell.Quote(folder.Path)}' to count them, and see "
                + "docs/recovery.md#data-was-set-aside.";
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "{Warning}", EventName = "LogWarning")]
    private static partial void LogWarning(ILogger logger, string warning);
}
