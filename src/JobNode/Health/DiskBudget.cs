using JobNode.Membership.Reports;
using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>Measures the disk of the data directory, and says whether it is too full for new jobs.</summary>
internal sealed class DiskBudget(
    DataDirectory directory,
    ReplicatedJobs jobs,
    SnapshotSchedule snapshots,
    VoterSet voters,
    ClusterView view,
    NodeOptions options,
    ObserverLoop loop) : BackgroundService, IFaultSource
{
    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(1);

    /// <summary>The last measurement, or null before the first.</summary>
    public DiskSpace? Space => snapshots.Disk;

    /// <summary>Whether less than <c>--min-free-disk</c> was free, or the queue exceeded the disk's room.</summary>
    public bool IsLow { get; private set; }

    /// <summary>Whether the disk is too full for new jobs, by this node's measurement or by the leader's.</summary>
    public bool IsTooFull => IsLow || view.Report?.FindMember(directory.NodeId) is { DiskLow: true };

    public void DeclareFaults(NodeConditions conditions)
    {
        string forVoter = "New jobs are refused while most voters are low on disk space. Free some space, or see "
            + $"{Manual.Link("docs/troubleshooting.md#the-disk-is-full")}.";
        const string ForWorker = "Free some space: this node cannot replace a voter until then.";
        conditions.Measure(ConditionKind.DiskLow, () => voters.IsVoter ? FindShortage(forVoter) : null);
        conditions.AddWarning(WarningKind.WorkerDiskLow, () => voters.IsVoter ? null : FindShortage(ForWorker));
    }

    /// <summary>A hung disk blocks the measurement, so that runs outside the thread pool.</summary>
    protected override Task ExecuteAsync(CancellationToken stoppingToken) => loop.RunAsync(
        "measure its disk", SampleInterval, token => DedicatedThread.RunAsync(Sample).WaitAsync(token), stoppingToken);

    private void Sample()
    {
        DiskSpace space;
        try
        {
            space = DiskSpace.Measure(directory.Root, options.MinFreeDiskBytes);
        }
        catch (IOException) when (!Directory.Exists(directory.Journal) || !Directory.Exists(directory.Snapshots))
        {
            // DataWatch reports this.
            return;
        }

        // Keep the largest total size seen so far. A volume in a shared pool, as on ZFS, seems to shrink while others fill the
        // pool.
        snapshots.Disk = space with { TotalBytes = Math.Max(space.TotalBytes, Space?.TotalBytes ?? 0) };

        // Only a voter reports a queue that has outgrown its disk. A worker may hold a copy of the queue while it is being
        // promoted, and reporting a low disk because of that copy would disqualify it.
        bool isOutgrown = voters.IsVoter && jobs.Read(tables => tables.Footprint.Bytes) > space.Room;
        IsLow = !options.ComputeOnly && (space.IsBelowMinimum || isOutgrown);
    }

    private string? FindShortage(string advice) => IsTooFull ? $"{DescribeShortage()} {advice}" : null;

    private string DescribeShortage()
    {
        long minFree = options.MinFreeDiskBytes >> 20;
        return Space is { IsBelowMinimum: true }
            ? $"The disk of {directory.Root} has less than {minFree} MiB left."
            : $"The disk of {directory.Root} has no room for a larger queue: it must hold two snapshots, and keep "
                + $"{minFree} MiB free.";
    }
}
