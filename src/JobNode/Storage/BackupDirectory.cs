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

    /// <summary>Returns the names of the backups, newest first.</summary>
    public static string[] List(string directory) =>
    [
        .. new DirectoryInfo(directory).EnumerateFiles().Select(file => file.Name)
            .Where(name => DateTime.TryParseExact(name, NameFormat, CultureInfo.InvariantCulture, DateTimeStyles.None, out _))
            .OrderDescending(StringComparer.Ordinal),
    ];

    /// <summary>Deletes the oldest backups, but never the one just saved: a wrong clock may have named others.</summary>
    public static void Prune(string directory, string saved, int keep)
    {
        foreach (string name in List(directory).Where(name => name != saved).Skip(keep - 1))
        {
            File.Delete(Path.Combine(directory, name));
        }
    }
}
