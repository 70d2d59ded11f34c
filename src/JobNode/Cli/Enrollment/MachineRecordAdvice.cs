using JobNode.Client.Platform;
using JobNode.Client.Security.Enrollment;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;

namespace JobNode.Cli.Enrollment;

/// <summary>Says where a recorded node is, and how to get it running.</summary>
internal static class MachineRecordAdvice
{
    /// <summary>Says where a recorded node's data is, and whether the directory that takes its place is a copy of it.</summary>
    public static string Compare(MachineRecordFile file, MachineRecord wanted)
    {
        if (file is not { IsTrusted: true, Node: { } node })
        {
            return $"this machine has a node on port {file.Port}, whose record {file.FullName} is damaged or another user's.";
        }

        Presence presence = node.Locate();
        string place = presence is Presence.Present or Presence.Hidden
            ? $"this machine's node on port {file.Port} has its data in {node.Directory}."
            : $"this machine had a node on port {file.Port}, whose data is no longer in {node.Directory}.";
        if (node.Cluster == wanted.Cluster && presence != Presence.Present)
        {
            return $"{place} {wanted.Directory} belongs to the same cluster, and takes its place.";
        }

        return presence == Presence.Present && DataDirectory.HaveSameId(node.Directory, wanted.Directory)
            ? $"{place} {wanted.Directory} is a copy of it: keep the one that has run last, and never start both."
            : $"{place} The node in {wanted.Directory} is another one, and no copy of it.";
    }

    public static string Describe(MachineRecordFile file, StateFolders folders)
    {
        if (!file.IsTrusted)
        {
            return $"another user of this machine has a node on port {file.Port}. Start it as the owner of {file.FullName}, "
                + "which names its directory.";
        }

        if (file.Node is not { } node)
        {
            return $"this machine has a node on port {file.Port}, but its record is damaged or unreadable. Start that node with "
                + "its --data-dir, which repairs the record.";
        }

        var commands = new NodeCommands(folders, node.Directory);
        string subject = $"this machine's node on port {file.Port}";
        return node.Locate() switch
        {
            Presence.Present => $"{subject} has its data in {node.Directory}. Start it with {commands.Start}.",
            Presence.Hidden when commands.IsService => $"{subject} is the service. Start it with {commands.Start}.",
            Presence.Hidden => $"{subject} has its data in {node.Directory}. Start it as its owner, with {commands.Start}.",
            Presence.Replaced => $"{subject} was in {node.Directory}, which now has the data of another cluster. Start that "
                + $"with {commands.Start}, or put the node's own data back first.",
            _ => $"{subject} {DescribeLoss(file, node, commands, folders)}",
        };
    }

    /// <summary>Whether a node looks like a trial that its user has thrown away: it is not the service, its whole directory was
    /// deleted, and it has left no rescue backup.</summary>
    public static bool IsDiscarded(MachineRecordFile file, StateFolders folders) =>
        file is { IsTrusted: true, Node: { IsDeleted: true } node }
        && !folders.BelongsToService(node.Directory)
        && new RescueFiles(folders, node.Directory).FindLast(file.WrittenAt) is null;

    private static string DescribeLoss(MachineRecordFile file, MachineRecord node, NodeCommands commands, StateFolders folders)
    {
        string rejoin = commands.Rejoin(node.IsComputeOnly);
        if (DataDirectory.HasState(node.Directory))
        {
            return $"has data in {node.Directory}, but no credentials. If it is the only node, or that is a restored backup, "
                + $"stop it, and run {commands.Quote("init")}. If its cluster still runs, stop this node, move the contents of "
                + "that directory away, and repeat this command.";
        }

        RescueFile? backup = node.IsComputeOnly ? null : new RescueFiles(folders, node.Directory).FindLast(file.WrittenAt);
        string lastCopy = node.IsComputeOnly || backup is not null ? "" : ", or no other voter has the jobs";
        string lost = $"has lost its data in {node.Directory}. If that was moved or is not mounted{lastCopy}, first read "
            + $"{Manual.Link("docs/machines.md#the-machines-record")}. If its cluster still runs, {rejoin}.";

        // A voter knows only its own backup, and the others may have accepted jobs after it halted.
        return backup is null
            ? lost
            : $"{lost} {backup.Describe()} If no other voter has its data, compare the backups of all voters, and restore the "
                + $"one with the highest index, on one node only. To restore this one, {commands.Restore(backup.Path)}.";
    }
}
