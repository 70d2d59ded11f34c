using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Platform;
using JobNode.Raft;
using JobNode.Storage;

namespace JobNode.Cli.Operations;

/// <summary>The offline commands that operate on backups and on a stopped node's data.</summary>
internal static class DataVerbs
{
    public static Verb CreateRestore()
    {
        var verb = new Verb(
            "restore",
            "Create a single-node cluster from a backup.",
            "jobnode restore jobs.backup --data-dir restored &&",
            "    jobnode serve --data-dir restored");
        Argument<string> file = verb.Define(new Argument<string>("FILE")
        {
            Description = "A backup from any version of jobnode, or a directory to use its newest; - is standard input.",
        });
        Option<string?> dataDir = verb.Define(Flags.Path("--data-dir", "DIR", "A new or empty directory.").Required());
        verb.DefineJson();
        return verb.WithAction((parsed, _) => RunOfflineAsync(
            parsed,
            parsed.GetRequiredValue(dataDir)!,
            dir => OfflineData.RestoreAsync(parsed.GetPath(file), dir, parsed.StateFolders)));
    }

    public static Verb CreateRecover()
    {
        var verb = new Verb(
            "recover",
            "Rebuild a cluster from the last surviving voter.",
            "jobnode recover --data-dir /var/lib/jobnode");
        Option<string?> dataDir = verb.Define(
            Flags.Path("--data-dir", "DIR", "Data directory of the surviving node, which must be stopped.").Required());
        Option<bool> yes = verb.Define(
            Flags.Switch("--yes", "Perform the recovery. Without this flag, only explain what would happen.").Alias("-y"));
        verb.DefineJson();
        return verb.WithAction((parsed, cancellation) => RunOfflineAsync(
            parsed, parsed.GetRequiredValue(dataDir)!, dir => OfflineData.RecoverAsync(dir, parsed.GetValue(yes), cancellation)));
    }

    public static Verb CreateCheck()
    {
        var verb = new Verb(
            "check",
            "Check a backup or a stopped node's data for corruption.",
            "jobnode check jobs.backup",
            "jobnode check /var/lib/jobnode");
        Argument<string> target = verb.Define(new Argument<string>("DIR")
        {
            HelpName = "PATH",
            Description = "A backup, or - for standard input; or a node's data directory.",
        });
        Option<bool> yes = verb.Define(
            Flags.Switch("--yes", "If the directory holds version 0.1 data, revert it so that 0.1 can open it.").Alias("-y"));
        verb.DefineJson();
        return verb.WithAction(async (parsed, cancellation) =>
        {
            string path = parsed.GetPath(target);
            if (!Directory.Exists(path))
            {
                await parsed.WriteDetailAsync(await OfflineData.CheckBackupAsync(path));
                return;
            }

            await RunOfflineAsync(parsed, path, dir => OfflineData.CheckAsync(dir, cancellation, parsed.GetValue(yes)));
        });
    }

    /// <summary>
    /// Runs an offline operation on a data directory. Root often does this for a service account, so the
    /// files are chowned to the owner of the directory, or of its nearest existing parent.
    /// </summary>
    public static async Task AsOwnerAsync(string dir, Func<Task> action)
    {
        string root = Path.GetFullPath(dir);
        string existing = root;
        while (!Directory.Exists(existing))
        {
            root = existing;
            existing = Path.GetDirectoryName(root) ?? throw new IOException($"{root} does not exist.");
        }

        if (existing == root)
        {
            FileOwner.RequireAccess(existing);
        }

        FileOwner owner = FileOwner.Of(existing);
        try
        {
            await action();
        }
        finally
        {
            if (Environment.IsPrivilegedProcess && DataDirectory.Exists(dir))
            {
                owner.ChownTree(root);
            }
        }
    }

    private static Task RunOfflineAsync(ParseResult parsed, string dir, Func<string, Task<string>> action) =>
        AsOwnerAsync(dir, async () => await parsed.WriteDetailAsync(await action(dir)));
}
