using JobNode.Raft;
using JobNode.Raft.Applying;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Health;

/// <summary>Measures the disk of the data directory, and says whether it is too full for new jobs.</summary>
internal sealed class DiskBudget(
    DataDirectory directory, ReplicatedJobs jobs, SnapshotSchedule snapshots, VoterSet voters, NodeOptions options)
{
    /// <summary>The last measurement, or null before the first.</summary>
    public DiskSpace? Space => snapshots.Disk;

    /// <summary>Whether less than <c>--min-free-disk</c> was free, or the queue exceeded the disk's room.</summary>
    public bool IsLow { get; private set; }

    /// <inheritdoc cref="DiskSpace.Measure"/>
    public void Sample()
    {
        DiskSpace space;
        try
        {
            space = DiskSpace.Measure(directory, options.MinFreeDiskBytes);
        }
        catch (IOException) when (!Directory.Exists(directory.Journal) || !Directory.Exists(directory.Snapshots))
        {
            // DataWatch reports this.
            return;
        }

        // A volume in a shared pool, as on ZFS, seems to shrink while others fill the pool.
        snapshots.Disk = space with { TotalBytes = Math.Max(space.TotalBytes, Space?.TotalBytes ?? 0) };

        // A spare that has copied the queue must not disqualify itself by that.
        bool isOutgrown = voters.IsVoter && jobs.Read(tables => tables.Footprint.Bytes) > space.Room;
        IsLow = !options.ComputeOnly && (space.IsBelowMinimum || isOutgrown);
    }

    /// <summary>Says what the disk lacks.</summary>
    public string DescribeShortage()
    {
        long minFree = options.MinFreeDiskBytes >> 20;
        return Space is { IsBelowMinimum: true }
            ? $"The disk of {directory.Root} has less than {minFree} MiB left."
            : $"The disk of {directory.Root} has no room for a larger queue: it must hold two snapshots, and keep "
                + $"{minFree} MiB free.";
    }
}
