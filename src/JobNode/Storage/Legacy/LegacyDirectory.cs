// Needed for data directories of version 0.1, also if 0.2 to 0.4 have changed them.
using System.Text;
using System.Text.RegularExpressions;
using JobNode.Settings;

namespace JobNode.Storage.Legacy;

/// <summary>
/// Recognizes the data directory of jobnode 0.1, which this version cannot use. Versions 0.2 to 0.4 did not recognize it. They
/// started there with an empty queue and replaced the node's id, without which 0.1 takes its data for damaged.
/// </summary>
internal static partial class LegacyDirectory
{
    /// <summary>Whether the directory has the jobs or the id of a node of version 0.1.</summary>
    public static bool Is(string path) => HasLegacyId(path) || FindFiles(path).Any();

    /// <summary>Whether no later version has changed this directory of version 0.1.</summary>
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
            // DataFolder says what to do.
            return false;
        }
    }

    /// <summary>Leaves a directory alone that only version 0.1 can use.</summary>
    /// <exception cref="IOException">It is one. The message says what to do.</exception>
    public static void ThrowIfLegacy(string path)
    {
        if (HasLegacyId(path))
        {
            string next = InputParser.ShellQuote(Path.TrimEndingDirectorySeparator(path) + "-new");
            throw new IOException($"{path} has the data of jobnode 0.1, which this version cannot use. Nothing was changed. To "
                + "keep the jobs, start version 0.1 there again and save them with 'jobnode backup jobs.backup'. Then stop it, "
                + $"and run with this version: jobnode restore jobs.backup --data-dir {next}");
        }

        // 'jobnode check' replaced the id, too. Only a node that has run there knows voters.
        if (FindWarning(path) is { } warning && !File.Exists(Path.Combine(path, "known-voters")))
        {
            throw new IOException(warning);
        }
    }

    /// <summary>Says how to get the jobs of version 0.1 out of a directory that later versions have changed, or returns null if
    /// there are none.</summary>
    public static string? FindWarning(string path) => HasLegacyId(path) || !FindFiles(path).Any()
        ? null
        : $"{path} has jobs of jobnode 0.1, which later versions have ignored. To get them back, stop the node and run: "
            + $"jobnode check {InputParser.ShellQuote(path)} --yes";

    /// <summary>Gives the directory back to version 0.1, and sets aside what later versions have written.</summary>
    public static string Repair(string path)
    {
        string newest = FindFiles(path).Where(file => file.EndsWith(".snapshot", StringComparison.Ordinal)).Max()
            ?? throw new IOException($"{path} has no snapshot of jobnode 0.1, without which its jobs are lost.");
        List<(string Id, string Address)> members;
        using (FileStream snapshot = File.OpenRead(newest))
        {
            members = LegacyBackup.ReadMembers(snapshot);
        }

        string file = Path.Combine(path, "node-id");
        if (members is not [var self])
        {
            throw new IOException($"{path} is of a cluster with several nodes, and does not say which of them it belongs to. "
                + "Stop jobnode, run the line for this node, and start jobnode 0.1:\n" + string.Join('\n', members.Select(
                    node => $"echo {IdLine(node.Id)} >{InputParser.ShellQuote(file)}  # {node.Address}")));
        }

        string aside;
        using (var data = new DataDirectory(path, allowLegacy: true))
        {
            aside = data.Archive();
            DurableFile.WriteText(file, IdLine(self.Id) + "\n");
            UnixFile.Of(path).ChownTree(path);
        }

        return $"{path} is a data directory of jobnode 0.1 again. Start that version there, and save the jobs with 'jobnode "
            + $"backup jobs.backup', which this version can restore. What later versions had written is in {aside}.";
    }

    /// <summary>The id and its CRC-32C.</summary>
    private static string IdLine(string id) => $"{id} {LegacyBackup.Continue(uint.MaxValue, Encoding.ASCII.GetBytes(id)):x8}";

    private static IEnumerable<string> FindFiles(string path) => Directory.Exists(path)
        ? Directory.EnumerateFiles(path, "*", new EnumerationOptions()).Where(file => Names().IsMatch(Path.GetFileName(file)))
        : [];

    /// <summary>Parts of the log, and snapshots.</summary>
    [GeneratedRegex(@"^(\d{8,}-\d{20}\.log|\d{20}\.snapshot)$", RegexOptions.ExplicitCapture, matchTimeoutMilliseconds: 1_000)]
    private static partial Regex Names();
}
