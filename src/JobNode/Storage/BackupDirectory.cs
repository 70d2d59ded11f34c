using System.Globalization;
using JobNode.Platform;

namespace JobNode.Storage;

/// <summary>
/// A directory of backups that are named by their time, for containers that have no shell to name, list or delete them. Other
/// files in it are left alone.
/// </summary>
internal static class BackupDirectory
{
    private const string NameFormat = "'jobnode-'yyyyMMdd'T'HHmmss'Z.backup'";

    private const string PartialSuffix = ".partial";

    /// <summary>Where a backup is written until it is complete. It is unique, so concurrent backups cannot interleave.</summary>
    public static string PartialPathOf(string path) => $"{path}.{Guid.NewGuid():N}{PartialSuffix}";

    /// <summary>Deletes what killed backups have left behind. A backup that is still running has its file locked.</summary>
    public static void DeletePartial(string directory)
    {
        foreach (string path in Directory.GetFiles(directory, $"jobnode-*Z.backup.*{PartialSuffix}"))
        {
            try
            {
                File.OpenHandle(path, FileMode.Open, FileAccess.Read, FileShare.None, FileOptions.DeleteOnClose).Dispose();
            }
            catch (IOException error) when (error is FileNotFoundException || FileSystem.Current.IsLocked(error))
            {
                // Its backup is running, or has just finished.
            }
        }
    }

    public static string NameOf(DateTimeOffset time) => time.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture);

    /// <summary>Returns the names of the backups, with the latest date first.</summary>
    public static string[] List(string directory) =>
    [
        .. new DirectoryInfo(directory).EnumerateFiles().Select(file => file.Name)
            .Where(name => DateTime.TryParseExact(name, NameFormat, CultureInfo.InvariantCulture, DateTimeStyles.None, out _))
            .OrderDescending(StringComparer.Ordinal),
    ];

    /// <summary>
    /// Deletes the backups with the oldest dates, but not the one just saved, nor the last one of any cluster. A node that has
    /// lost its disk starts a new cluster, whose backups must not push out those with the jobs.
    /// </summary>
    /// <returns>The backups that were kept only because each is the last of its cluster.</returns>
    public static List<BackupSummary> Prune(string directory, string saved, int keep)
    {
        string[] names = List(directory);
        BackupSummary[] last = FindLast(Summarize(directory, names), (later, earlier) => later.ClusterId == earlier.ClusterId);
        var spared = new List<BackupSummary>();
        foreach (string name in names.Where(name => name != saved).Skip(keep - 1))
        {
            if (Array.Find(last, backup => backup.Name == name) is { } backup)
            {
                spared.Add(backup);
            }
            else
            {
                File.Delete(Path.Combine(directory, name));
            }
        }

        return spared;
    }

    /// <summary>Renames a backup that is about to be replaced, if it holds jobs of another cluster than the new one.</summary>
    /// <param name="path">The file to be replaced, which need not exist.</param>
    /// <param name="replacement">The new backup.</param>
    /// <returns>The old backup under its new name, or null if it may be replaced.</returns>
    public static BackupSummary? SpareOtherCluster(string path, string replacement)
    {
        if (BackupSummary.Read(path) is not { Jobs: > 0 } old || BackupSummary.Read(replacement) is not { } next)
        {
            return null;
        }

        if (next.ClusterId == old.ClusterId || next.Follows(old))
        {
            return null;
        }

        string spared = $"{path}.spared-{Guid.NewGuid().ToString("N")[..8]}";
        FileSystem.Current.Replace(path, spared);
        return old with { Name = spared };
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
