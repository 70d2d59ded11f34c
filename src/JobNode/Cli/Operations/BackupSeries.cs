using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Storage;

namespace JobNode.Cli.Operations;

/// <summary>The backups of <c>jobnode backup DIR --keep N</c>, and how many of them stay.</summary>
internal sealed class BackupSeries(ParseResult parsed, string directory, int keep)
{
    /// <summary>The node on the same disk, and the size of its queue; null if there is none.</summary>
    public (LocalNode Node, long QueueBytes)? Neighbor { get; set; }

    /// <summary>Deletes the backups beyond the number to keep, and those that take the node's room.</summary>
    /// <param name="saved">The name of the backup that has just been saved, if any.</param>
    /// <returns>Whether a backup was deleted.</returns>
    public bool Prune(string? saved)
    {
        int deleted = BackupDirectory.Prune(directory, saved, keep, parsed.WriteNotice);
        if (Neighbor is var (node, queueBytes))
        {
            deleted += LeaveRoom(saved, DiskSpace.Measure(node.DataDirectory, node.MinFreeDiskBytes), queueBytes);
        }

        return deleted > 0;
    }

    private int LeaveRoom(string? saved, DiskSpace disk, long queueBytes)
    {
        const string Advice = "Save the backups on another disk: set BACKUP_DIR in /etc/jobnode/backup.env.";
        long[] sizes = BackupDirectory.Measure(directory);
        long excess = disk.FindExcess(queueBytes, backupBytes: sizes.Sum(), nextBackupBytes: sizes.FirstOrDefault());
        int deleted = BackupDirectory.Free(directory, saved, excess, parsed.WriteNotice);
        if (deleted > 0)
        {
            parsed.WriteNotice($"kept {sizes.Length - deleted} instead of {keep} backups in {directory}, to leave the node room "
                + $"on the same disk. {Advice}");
        }

        long shortage = disk.ShortageFor(2 * queueBytes) - (sizes.Sum() - BackupDirectory.Measure(directory).Sum());
        if (shortage > 0)
        {
            parsed.WriteWarning($"{directory} is on the node's disk, which lacks {(shortage >> 20) + 1} MiB to hold twice its "
                + $"queue. {Advice}");
        }

        return deleted;
    }
}
