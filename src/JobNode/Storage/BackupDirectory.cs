using System.Globalization;
using JobNode.Platform;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Storage;

/// <summary>
/// A directory of backups that are named by their time, for containers that have no shell to name, list or delete them. Other
/// files in it are left alone.
/// </summary>
internal static class BackupDirectory
{
    private const string NameFormat = "'jobnode-'yyyyMMdd'T'HHmmss'Z.backup'";

    private const string PartialSuffix = ".partial";

    private static readonly TimeSpan MaxUnlockedTime = TimeSpan.FromSeconds(1);

    /// <summary>Where a backup is written until it is complete. It is unique, so concurrent backups cannot interleave.</summary>
    public static string PartialPathOf(string path) => $"{path}.{Guid.NewGuid():N}{PartialSuffix}";

    /// <summary>
    /// Deletes what killed backups have left behind. A backup that is running has its files locked, except for a moment after it
    /// has created one, and before it renames one. So a file must be unlocked twice, with a pause in between.
    /// </summary>
    public static async Task DeletePartialAsync(string directory, Action<string> notify, CancellationToken token)
    {
        string[] unlocked = Array.FindAll(Directory.GetFiles(directory, $"jobnode-*Z.backup.*{PartialSuffix}"), IsUnlocked);
        if (unlocked.Length > 0)
        {
            await Task.Delay(MaxUnlockedTime, TimeProvider.System, token);
            Array.ForEach(Array.FindAll(unlocked, IsUnlocked), path => TryDelete(path, notify));
        }

        bool IsUnlocked(string path)
        {
            try
            {
                File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.None).Dispose();
                return true;
            }
            catch (IOException error) when (error is FileNotFoundException || FileSystem.Current.IsLocked(error))
            {
                // Its backup is running, or has just finished.
                return false;
            }
            catch (UnauthorizedAccessException)
            {
                notify($"kept {path}, which this user may not read. Delete it unless another user's backup is running.");
                return false;
            }
        }
    }

    public static string NameOf(DateTimeOffset time) => time.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture);

    /// <summary>
    /// Returns the name of this second, or else the next free one. Two clusters may be saved in the same second, even at once, so
    /// an empty file claims the name until it is disposed.
    /// </summary>
    public static (string Name, IDisposable Claim) ClaimName(string directory, DateTimeOffset time)
    {
        for (; ; time = time.AddSeconds(1))
        {
            string path = Path.Combine(directory, NameOf(time));
            string claimPath = $"{path}.name{PartialSuffix}";
            try
            {
                SafeFileHandle claim = File.OpenHandle(
                    claimPath, FileMode.CreateNew, FileAccess.Write, FileShare.None, FileOptions.DeleteOnClose);
                if (!File.Exists(path))
                {
                    return (NameOf(time), claim);
                }

                claim.Dispose();
            }
            catch (IOException) when (File.Exists(claimPath) || File.Exists(path))
            {
                // Another backup has that name.
            }
        }
    }

    /// <summary>Returns the names of the backups, with the latest date first.</summary>
    public static string[] List(string directory) =>
    [
        .. new DirectoryInfo(directory).EnumerateFiles().Select(file => file.Name)
            .Where(name => DateTime.TryParseExact(name, NameFormat, CultureInfo.InvariantCulture, DateTimeStyles.None, out _))
            .OrderDescending(StringComparer.Ordinal),
    ];

    /// <summary>Returns the sizes of the backups, with the latest date first.</summary>
    public static long[] Measure(string directory) => Array.ConvertAll(List(directory), name => SizeOf(directory, name));

    /// <summary>
    /// Deletes the backups with the oldest dates, but not the one just saved, nor the last one of any cluster. A node that has
    /// lost its disk starts a new cluster, whose backups must not push out those with the jobs.
    /// </summary>
    /// <returns>How many it has deleted.</returns>
    public static int Prune(string directory, string? saved, int keep, Action<string> notify)
    {
        int deleted = 0;
        foreach ((string name, BackupSummary? spared) in Rank(directory, saved).Skip(keep))
        {
            if (spared is not null)
            {
                notify(DescribeSpared(spared));
            }
            else if (TryDelete(Path.Combine(directory, name), notify))
            {
                deleted++;
            }
        }

        return deleted;
    }

    /// <summary>Deletes the oldest backups until so many bytes are free. It spares the same as pruning to one.</summary>
    /// <returns>How many it has deleted.</returns>
    public static int Free(string directory, string? saved, long bytes, Action<string> notify)
    {
        int deleted = 0;
        foreach ((string name, BackupSummary? spared) in Rank(directory, saved).Skip(1).Reverse())
        {
            long size = SizeOf(directory, name);
            if (bytes > 0 && spared is null && TryDelete(Path.Combine(directory, name), notify))
            {
                bytes -= size;
                deleted++;
            }
        }

        return deleted;
    }

    /// <summary>Renames a backup that is about to be replaced, if it holds jobs of another cluster than the new one.</summary>
    /// <param name="path">The file to be replaced, which need not exist.</param>
    /// <param name="replacement">The new backup.</param>
    /// <param name="notify">Is told the old backup's new name.</param>
    public static void SpareOtherCluster(string path, string replacement, Action<string> notify)
    {
        if (BackupSummary.Read(path) is not { Jobs: > 0 } old || BackupSummary.Read(replacement) is not { } next)
        {
            return;
        }

        if (next.ClusterId == old.ClusterId || next.Follows(old))
        {
            return;
        }

        string spared = $"{path}.spared-{Guid.NewGuid().ToString("N")[..8]}";
        FileSystem.Current.Replace(path, spared);
        notify(DescribeSpared(old with { Name = spared }));
    }

    /// <summary>Returns the name of the backup with the latest state. Dates do not decide, because clocks can be wrong.</summary>
    /// <exception cref="IOException">There is no backup, or there are those of several clusters.</exception>
    public static string ChooseLatest(string directory)
    {
        string[] names = List(directory);
        if (names.Length == 0)
        {
            throw new IOException(
                $"{directory} is a directory, and holds no backup from 'jobnode backup DIR --keep N'. Specify a backup file.");
        }

        BackupSummary[] backups = Summarize(directory, names);
        if (backups.FirstOrDefault()?.Name != names[0])
        {
            // It is corrupt, and may well have been the latest. Its error must not be hidden.
            return names[0];
        }

        BackupSummary[] last = FindLast(backups, (_, _) => true);
        if (last is [var only])
        {
            return only.Name;
        }

        throw new IOException(
            $"{directory} holds backups of several clusters. Specify the file to restore. The last of each are "
            + $"{string.Join<BackupSummary>(", ", last)}.");
    }

    /// <summary>Lists the saved backup first, and then the newest. The last one of each cluster comes with its summary.</summary>
    private static IEnumerable<(string Name, BackupSummary? Spared)> Rank(string directory, string? saved)
    {
        string[] names = List(directory);
        BackupSummary[] last = FindLast(Summarize(directory, names), (later, earlier) => later.ClusterId == earlier.ClusterId);
        return names.OrderBy(name => name != saved).Select(name => (name, Array.Find(last, backup => backup.Name == name)));
    }

    private static string DescribeSpared(BackupSummary backup) =>
        $"kept {backup}, because no newer backup is known to be of the same cluster. Delete it if you no longer need its jobs.";

    /// <summary>A file that a concurrent backup has just pruned has the size 0.</summary>
    private static long SizeOf(string directory, string name) => FileSystem.Current.Stat(Path.Combine(directory, name)).Size;

    private static bool TryDelete(string path, Action<string> notify)
    {
        try
        {
            File.Delete(path);
            return true;
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            notify($"kept {path}, because it cannot be deleted: {(error.InnerException ?? error).Message.TrimEnd('.')}.");
            return false;
        }
    }

    /// <summary>Reads the headers, and skips the files that are corrupt, or that a concurrent backup has just pruned.</summary>
    private static BackupSummary[] Summarize(string directory, string[] names) =>
        [.. names.Select(name => BackupSummary.Read(Path.Combine(directory, name))).OfType<BackupSummary>()];

    /// <summary>Returns the backups that no other one follows. Of several with the same state, that is the first.</summary>
    /// <param name="backups">The backups.</param>
    /// <param name="mayFollow">A further condition for one backup to follow another.</param>
    private static BackupSummary[] FindLast(BackupSummary[] backups, Func<BackupSummary, BackupSummary, bool> mayFollow)
    {
        var last = new List<BackupSummary>();
        foreach (BackupSummary backup in backups)
        {
            if (!last.Exists(later => Follows(later, backup)))
            {
                last.RemoveAll(earlier => Follows(backup, earlier));
                last.Add(backup);
            }
        }

        return [.. last];

        bool Follows(BackupSummary later, BackupSummary earlier) => mayFollow(later, earlier) && later.Follows(earlier);
    }
}
