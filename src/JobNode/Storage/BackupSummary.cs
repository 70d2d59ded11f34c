using JobNode.Jobs;
using JobNode.Jobs.Snapshots;
using JobNode.Protocol;
using JobNode.Settings.Text;

namespace JobNode.Storage;

/// <summary>What a backup's header says about where and when it was taken.</summary>
/// <param name="Name">The file's name.</param>
/// <param name="ClusterId">Empty if a node up to 0.22 wrote the backup.</param>
/// <param name="Index">The last log entry that it includes; 0 if the cluster is unknown.</param>
/// <param name="TimeMs">The time of that entry.</param>
/// <param name="Jobs">The jobs that it holds.</param>
/// <param name="Finished">How many jobs the cluster had ever completed or cancelled.</param>
internal sealed record BackupSummary(string Name, string ClusterId, long Index, long TimeMs, long Jobs, ulong Finished)
{
    /// <summary>False if this user may not read the file. Nothing but its name is known then.</summary>
    public bool IsReadable { get; private init; } = true;

    /// <returns>Null if the file is gone, or does not begin as a backup does.</returns>
    public static BackupSummary? Read(string path)
    {
        SnapshotHeader header;
        try
        {
            using Stream file = new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete);
            header = JobSnapshot.ReadHeader(file);
        }
        catch (Exception error) when (error is InvalidDataException or FileNotFoundException)
        {
            return null;
        }
        catch (UnauthorizedAccessException)
        {
            return new BackupSummary(Path.GetFileName(path), "", 0, 0, 0, 0) { IsReadable = false };
        }

        ulong finished = header.Queues.Where(queue => QueueIndex.HoldsFinishedJobs(queue.Number))
            .Aggregate(0UL, (sum, queue) => sum + queue.Next);
        return new BackupSummary(
            Path.GetFileName(path), header.ClusterId, header.LogIndex, header.LastTimeMs, header.Jobs, finished);
    }

    /// <summary>Returns text such as "12 jobs of cluster 0123456789abcdef".</summary>
    public static string Describe(long jobs, string? clusterId) =>
        HumanFormat.Count(jobs, "job") + (string.IsNullOrEmpty(clusterId) ? "" : $" of cluster {clusterId}");

    /// <summary>
    /// Whether this can be the same or a later state of another backup's cluster. Every job of that backup is then either in this
    /// one or has finished. If that backup names no cluster, there is nothing else to go by.
    /// </summary>
    public bool Follows(BackupSummary other)
    {
        if (!IsReadable || !other.IsReadable)
        {
            return false;
        }

        bool accountsForJobs = Finished >= other.Finished && Finished + (ulong)Jobs >= (ulong)other.Jobs;
        if (other.ClusterId.Length == 0)
        {
            return accountsForJobs && TimeMs >= other.TimeMs;
        }

        return accountsForJobs && ClusterId == other.ClusterId && Index >= other.Index;
    }

    public override string ToString() => $"{Name} ({(IsReadable ? Describe(Jobs, ClusterId) : "which this user may not read")})";
}
