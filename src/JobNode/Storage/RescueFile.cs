using System.Globalization;
using JobNode.Settings.Text;

namespace JobNode.Storage;

/// <summary>One of the <see cref="RescueFiles"/>, and what every message says about it.</summary>
/// <param name="Path">The full path.</param>
/// <param name="SavedAt">In UTC.</param>
/// <param name="Summary">The file's header.</param>
internal sealed record RescueFile(string Path, DateTime SavedAt, BackupSummary Summary)
{
    /// <returns>Null if the file is gone, or is no backup.</returns>
    public static RescueFile? Read(string path) =>
        BackupSummary.Read(path) is { } summary ? new RescueFile(path, File.GetLastWriteTimeUtc(path), summary) : null;

    /// <summary>A sentence whose subject is the node.</summary>
    public string Describe()
    {
        string place = $"to {Path} at {SavedAt.ToString("yyyy-MM-dd HH:mm:ss", CultureInfo.InvariantCulture)} UTC";
        return Summary.IsReadable
            ? $"It has saved {HumanFormat.Count(Summary.Jobs, "job")} {place} (index {Summary.Index})."
            : $"It has saved its memory {place}. To see its jobs and its index, repeat this command with sudo.";
    }
}
