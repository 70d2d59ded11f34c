using System.Globalization;

namespace JobNode.Storage;

/// <summary>
/// A directory of backups that are named by their time, for containers that have no shell to name, list or delete them. Other
/// files in it are left alone.
/// </summary>
internal static class BackupDirectory
{
    private const string NameFormat = "'jobnode-'yyyyMMdd'T'HHmmss'Z.backup'";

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
