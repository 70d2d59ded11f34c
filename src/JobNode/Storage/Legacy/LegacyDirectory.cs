// Needed for data directories of version 0.1, including those that 0.2 to 0.4 have modified.
using System.Text;
using System.Text.RegularExpressions;
using JobNode.Platform;

namespace JobNode.Storage.Legacy;

/// <summary>
/// Detects a jobnode 0.1 data directory, which this version cannot use. Versions 0.2 to 0.4 did not detect it: they started with
/// an empty queue and replaced the node ID, after which 0.1 considers its data corrupt.
/// </summary>
internal static partial class LegacyDirectory
{
    /// <summary>Whether the directory holds the jobs or the node ID of version 0.1.</summary>
    public static bool Is(string path) => HasLegacyId(path) || FindFiles(path).Any();

    /// <summary>Whether this is a version 0.1 directory that no later version has modified.</summary>
    public static bool HasLegacyId(string path)
    {
        const int Length = 26;
        var file = new FileInfo(Path.Combine(path, "node-id"));
        try
        {
            return file is { Exists: true, Length: Length }
                && File.ReadAllText(file.FullName) is { Length: Length } text
                && text == IdLine(text[..16]) + "\n";
        }
        catch (UnauthorizedAccessException)
        {
            // DataDirectory reports this, with the remedy.
            return false;
        }
    }

    /// <summary>Rejects, without modifying it, a directory that only version 0.1 can use.</summary>
    /// <exception cref="IOException">The directory belongs to version 0.1. The message gives the remedy.</exception>
    public static void ThrowIfLegacy(string path)
    {
        if (HasLegacyId(path))
        {
            string next = Shell.Quote(Path.TrimEndingDirectorySeparator(path) + "-new");
            throw new IOException($"{path} holds data from jobnode 0.1, which this version cannot use. Nothing was changed. To "
                + "keep the jobs, start version 0.1 there again and save them with 'jobnode backup jobs.backup'. Then stop it, "
                + $"and run with this version: jobnode restore jobs.backup --data-dir {next}");
        }

        // 'jobnode check' also replaced the ID. The known voters exist only if a later version has actually run here.
        if (FindWarning(path) is { } warning && !File.Exists(Path.Combine(path, "known-voters")))
        {
            throw new IOException(warning);
        }
    }

    /// <summary>
    /// Returns instructions for recovering version 0.1 jobs from a directory that later versions have modified, or null if it has
    /// no such jobs.
    /// </summary>
    public static string? FindWarning(string path)
    {
        if (HasLegacyId(path) || !FindFiles(path).Any())
        {
            return null;
        }

        return $"{path} holds jobs from jobnode 0.1, which later versions have ignored. To recover them, stop the node and run: "
            + $"jobnode check {Shell.Quote(path)} --yes";
    }

    /// <summary>Reverts the directory to version 0.1, and archives what later versions have written.</summary>
    public static string Repair(string path)
    {
        string newest = FindFiles(path).Where(file => file.EndsWith(".snapshot", StringComparison.Ordinal)).Max()
            ?? throw new IOException($"{path} has no jobnode 0.1 snapshot, so its jobs cannot be recovered.");
        List<(string Id, string Address)> members;
        using (FileStream snapshot = File.OpenRead(newest))
        {
            members = LegacyBackup.ReadMembers(snapshot);
        }

        string file = Path.Combine(path, "node-id");
        if (members is not [var self])
        {
            throw new IOException($"{path} belongs to a multi-node cluster, and does not record which node it was. "
                + "Stop jobnode, run the line for this node, and start jobnode 0.1:\n" + string.Join('\n', members.Select(
                    node => $"echo {IdLine(node.Id)} >{Shell.Quote(file)}  # {node.Address}")));
        }

        string? archive;
        using (var data = new DataDirectory(path, allowLegacy: true))
        {
            archive = data.Archive("the directory was reverted to jobnode 0.1");
            DurableFile.WriteText(file, IdLine(self.Id) + "\n");
            FileOwner.Of(path).ChownTree(path);
        }

        return $"{path} is a jobnode 0.1 data directory again. Start that version there, and save the jobs with 'jobnode "
            + $"backup jobs.backup', which this version can restore. The files of later versions are in {archive}.";
    }

    /// <summary>Formats a node ID followed by its CRC-32C.</summary>
    private static string IdLine(string id) => $"{id} {LegacyBackup.UpdateCrc(uint.MaxValue, Encoding.ASCII.GetBytes(id)):x8}";

    private static IEnumerable<string> FindFiles(string path) => Directory.Exists(path)
        ? Directory.EnumerateFiles(path, "*", new EnumerationOptions())
            .Where(file => FileNamePattern().IsMatch(Path.GetFileName(file)))
        : [];

    /// <summary>Matches log segments and snapshots.</summary>
    [GeneratedRegex(@"^(\d{8,}-\d{20}\.log|\d{20}\.snapshot)$", RegexOptions.ExplicitCapture, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex FileNamePattern();
}
