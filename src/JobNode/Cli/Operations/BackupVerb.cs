using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Platform;
using JobNode.Platform;
using JobNode.Storage;

namespace JobNode.Cli.Operations;

/// <summary><c>jobnode backup</c>: saves the state of a running cluster in a file, a series of files, or a pipe.</summary>
internal static class BackupVerb
{
    public static Verb Create()
    {
        var verb = new Verb(
            "backup",
            "Save the state of the running cluster to a file.",
            "jobnode backup jobs.backup",
            "jobnode backup /mnt/backups --keep 7 --node 10.0.0.2:5000");
        Argument<string> file = verb.Define(new Argument<string>("FILE")
        {
            Description = "An existing file is replaced once the new backup is complete; - writes to standard output.",
        });
        Option<int?> keep = verb.Define(Flags.Number(
            "--keep",
            "Treat FILE as a directory: add a backup named by its time, and keep the newest N and the last of each cluster.",
            1,
            10_000));
        Option<bool> local = verb.Define(Flags.Switch(
            "--local-node",
            "Find this machine's node by the variables of 'jobnode serve'. With --keep, leave it room on its disk."));
        verb.DefineJson("Print a line of JSON: {\"file\", \"bytes\", \"index\", \"digest\", \"jobs\", \"cluster\"}.");
        verb.DefineConnection();
        return verb.WithAction(async (parsed, cancellation) =>
        {
            LocalNode? node = parsed.GetValue(local) ? ServeFlags.ReadLocalNode(parsed.Variables) : null;
            using ApiClient api = await (node?.ConnectAsync(parsed) ?? ConnectionFlags.ConnectAsync(parsed));
            if (parsed.GetValue(keep) is { } count)
            {
                await AddToSeriesAsync(parsed, api, parsed.GetPath(file), count, node, cancellation);
            }
            else
            {
                await BackUpAsync(parsed, api, parsed.GetPath(file), cancellation);
            }
        });
    }

    private static async Task BackUpAsync(ParseResult parsed, ApiClient api, string file, CancellationToken cancellation)
    {
        var download = new BackupDownload(parsed, api);
        if (file is "-" or "/dev/stdout" or "/dev/fd/1" or "/proc/self/fd/1")
        {
            if (!Console.IsOutputRedirected)
            {
                throw new CliException(ExitCode.Usage, "a backup is binary data: specify a file, or redirect the output.");
            }

            parsed.WarnIfShellCorrupts(StandardStream.Output);
            await download.StreamAsync(StandardOutput.Open(), cancellation);
            return;
        }

        string path = Path.GetFullPath(file);
        if (Directory.Exists(path))
        {
            throw new CliException(
                ExitCode.Usage, $"{path} is a directory. Add a file name, such as {path}/jobs.backup, or --keep N.");
        }

        bool isSpecialFile = FileSystem.Current.Stat(path).Type is not (FileType.Regular or FileType.Unknown);
        if (isSpecialFile)
        {
            await download.StreamAsync(new FileStream(path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite), cancellation);
            return;
        }

        FileSystemInfo? linkTarget = File.Exists(path) ? File.ResolveLinkTarget(path, returnFinalTarget: true) : null;
        string target = linkTarget?.FullName ?? path;
        SavedBackup saved = await SaveAsync(target, () => download.SaveAsync(target, cancellation), series: null);
        await ReportAsync(parsed, saved with { File = path });
    }

    private static async Task AddToSeriesAsync(
        ParseResult parsed, ApiClient api, string directory, int keep, LocalNode? node, CancellationToken cancellation)
    {
        if (!Directory.Exists(directory))
        {
            string nearest = FullPaths.NearestExisting(directory);
            string reason = UserFiles.MayRead(nearest)
                ? $"{directory} is none. Mount its disk, or create it"
                : $"this user may not read {nearest}";
            throw new CliException(ExitCode.Usage, $"--keep needs an existing directory, and {reason}.");
        }

        directory = Path.GetFullPath(directory);
        var series = new BackupSeries(parsed, directory, keep);
        if (node is not null && node.SharesDiskWith(directory))
        {
            ClusterStatus status = await api.GetAsync("/status", ApiJson.Default.ClusterStatus, cancellation);
            series.Neighbor = (node, status.Queue.MemoryBytes);
        }

        // Partial backups go first, because they may hold the space that this one needs.
        await BackupDirectory.DeletePartialAsync(directory, parsed.WriteNotice, cancellation);
        SavedBackup saved = await SaveAsync(directory, SaveUnderNewNameAsync, series);
        await ReportAsync(parsed, saved);
        series.Prune(Path.GetFileName(saved.File));

        async Task<SavedBackup> SaveUnderNewNameAsync()
        {
            (string name, IDisposable claim) = BackupDirectory.ClaimName(directory, api.Time.GetUtcNow());
            using (claim)
            {
                string path = Path.Combine(directory, name);
                return await new BackupDownload(parsed, api).SaveAsync(path, cancellation) with { File = path };
            }
        }
    }

    /// <summary>If the disk is full, prunes the series and tries once more.</summary>
    private static async Task<SavedBackup> SaveAsync(string destination, Func<Task<SavedBackup>> save, BackupSeries? series)
    {
        try
        {
            return await save();
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException or ArgumentOutOfRangeException)
        {
            if (FileSystem.Current.IsFull(error) && series?.Prune(saved: null) == true)
            {
                return await SaveAsync(destination, save, series: null);
            }

            throw new IOException($"no backup was saved to {destination}: {Explain(error)}", error);
        }
    }

    private static string Explain(Exception error) => error switch
    {
        DirectoryNotFoundException => "its directory does not exist. Mount its disk, or create it.",
        UnauthorizedAccessException => "permission denied. Choose a directory that this user may write to.",
        ArgumentOutOfRangeException => DurableFile.DescribeTooLarge("it"),
        _ when FileSystem.Current.IsFull(error) => "its disk is full. Free some space there, or choose another place.",
        _ => error.Message,
    };

    private static Task ReportAsync(ParseResult parsed, SavedBackup saved)
    {
        string content = saved.Jobs is { } jobs ? $": {BackupSummary.Describe(jobs, saved.Cluster)}" : "";
        return parsed.WriteAsync($"Saved {saved.Bytes} bytes to {saved.File}{content}.", saved, CliJson.Default.SavedBackup);
    }
}
