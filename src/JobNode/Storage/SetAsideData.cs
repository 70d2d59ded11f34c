using System.Text.RegularExpressions;
using DotNext.IO.Log;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;

namespace JobNode.Storage;

/// <summary>A folder in the data directory with the log and snapshots of an earlier node.</summary>
/// <param name="Path">The folder, which is a data directory itself.</param>
/// <param name="Reason">Why it was set aside; null if a version up to 0.22 did that.</param>
internal sealed partial record SetAsideData(string Path, string? Reason)
{
    public const string Prefix = "set-aside-";
    public const string ReasonFile = "reason";

    /// <summary>Begins the reason of a voter that was removed. Existing folders are recognized by it, so it must not change.
    /// </summary>
    public const string VoterRemoved = "the cluster removed this voter while it was down";

    /// <summary>The cluster that its journal names; empty if unknown. It is read only if there is no reason.</summary>
    private string ClusterId { get; set; } = "";

    private bool MayHoldJobs { get; set; }

    /// <summary>Returns the folders in a data directory, oldest first.</summary>
    public static string[] List(string root) => [.. Directory.GetDirectories(root, Prefix + "*").Order(StringComparer.Ordinal)];

    /// <summary>
    /// Call this before a log is set aside. One of two voters is removed whenever it shuts down, and a copy of the queue for each
    /// restart would fill its disk. So a removal deletes the folders of earlier removals from the same cluster. Only an operator
    /// deletes any other.
    /// </summary>
    public static void DeleteSuperseded(DataDirectory directory, string reason)
    {
        if (!IsRemoval(reason) || directory.ClusterId is not { Length: > 0 } clusterId)
        {
            return;
        }

        foreach (string path in List(directory.Root).Where(IsSuperseded))
        {
            // The files that identify the folder go last, so that the next removal can finish an interrupted deletion.
            Array.ForEach(Directory.GetDirectories(path), part => Directory.Delete(part, recursive: true));
            Directory.Delete(path, recursive: true);
        }

        // An operator who wants to keep a folder renames it, or moves it elsewhere and leaves a link.
        bool IsSuperseded(string path) => GeneratedNameRegex().IsMatch(System.IO.Path.GetFileName(path))
            && new DirectoryInfo(path).LinkTarget is null
            && DataDirectory.ReadClusterId(path) == clusterId
            && IsRemoval(Read(path).Reason)
            && !DataDirectory.IsInUse(path);

        static bool IsRemoval(string? reason) => reason?.StartsWith(VoterRemoved, StringComparison.Ordinal) == true;
    }

    public static SetAsideData Read(string path)
    {
        string reason = System.IO.Path.Combine(path, ReasonFile);
        if (File.Exists(reason))
        {
            return new SetAsideData(path, File.ReadAllText(reason).TrimEnd());
        }

        var data = new SetAsideData(path, Reason: null);
        data.ReadLog();
        return data;
    }

    /// <summary>
    /// Whether it may hold jobs that this cluster lacks. Versions up to 0.22 set data aside without asking a leader, and could
    /// then bootstrap an empty cluster.
    /// </summary>
    public bool MayBeOnlyCopy(string clusterId) => MayHoldJobs && clusterId.Length > 0 && clusterId != ClusterId;

    /// <summary>Matches the names that <see cref="DataDirectory"/> gives: a time, and a number if that name was taken.</summary>
    [GeneratedRegex($@"^{Prefix}[0-9]{{8}}T[0-9]{{6}}(-[2-9])?\z", RegexOptions.ExplicitCapture, InputParser.RegexTimeoutMs)]
    private static partial Regex GeneratedNameRegex();

    private void ReadLog()
    {
        string snapshots = System.IO.Path.Combine(Path, "snapshots");
        MayHoldJobs = Directory.Exists(snapshots) && SnapshotFile.FindNewest(snapshots) is not null;
        try
        {
            using var segments = new JournalSegments(System.IO.Path.Combine(Path, "journal"), FileAccess.Read);
            segments.Read(OnEntry, OnMetadata, mayBeNew: true);
        }
        catch (Exception error) when (error is IntegrityException or NewerDataException)
        {
            MayHoldJobs = true;
        }

        void OnEntry(JournalEntry entry) => MayHoldJobs = MayHoldJobs
            || entry.Commands.Commands.Any(command => command.NewJob is not null || command.EnqueueFiles is not null);

        void OnMetadata(JournalRecord record)
        {
            if (record.Kind == RecordKind.Origin)
            {
                ClusterId = JournalOrigin.Parser.ParseFrom(record.Content.Span).ClusterId;
            }
        }
    }
}
