using System.CommandLine;
using System.Net.Http.Headers;
using JobNode.Api.Endpoints;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Http;
using JobNode.Storage;

namespace JobNode.Cli.Operations;

/// <summary>Downloads a backup, and succeeds only if it has arrived whole.</summary>
internal sealed class BackupDownload(ParseResult parsed, ApiClient api)
{
    /// <summary>Streams the backup to a pipe. Reports on standard error, because standard output may be that pipe.</summary>
    public async Task StreamAsync(Stream pipe, CancellationToken cancellation)
    {
        SavedBackup backup;
        try
        {
            await using (pipe)
            {
                backup = await DownloadAsync(pipe, cancellation);
            }
        }
        catch (IOException error)
        {
            throw new IOException($"what was written is not a complete backup: {error.Message}", error);
        }

        if (backup.Jobs is { } jobs)
        {
            parsed.WriteNotice($"the backup holds {BackupSummary.Describe(jobs, backup.Cluster)}.");
        }
    }

    /// <summary>Downloads to a temporary file and renames it, so that no partial backup has the final name.</summary>
    public async Task<SavedBackup> SaveAsync(string path, CancellationToken cancellation)
    {
        string tempPath = BackupDirectory.PartialPathOf(path);
        using var file = new PendingFile(path, tempPath, FileVisibility.Private);
        SavedBackup backup = await DownloadWithRetriesAsync(file.Stream, cancellation);
        long bytes = file.Stream.Length;
        file.Commit(beforeRename: () => BackupDirectory.SpareOtherCluster(path, replacement: tempPath, parsed.WriteNotice));
        return backup with { Bytes = bytes };
    }

    private static SavedBackup Describe(HttpResponseHeaders headers)
    {
        string? GetHeader(string name) => headers.TryGetValues(name, out IEnumerable<string>? values) ? values.First() : null;
        long? lastIndex = long.TryParse(GetHeader(ClusterEndpoints.IndexHeader), out long index) ? index : null;
        int? jobCount = int.TryParse(GetHeader(ClusterEndpoints.JobsHeader), out int jobs) ? jobs : null;
        string? digest = GetHeader(ClusterEndpoints.DigestHeader);
        return new SavedBackup(File: "", Bytes: 0, lastIndex, digest, jobCount, GetHeader(ClusterEndpoints.ClusterHeader));
    }

    /// <summary>Starts over if the download breaks off, since a leader would rather abandon it than delay its clients.</summary>
    private Task<SavedBackup> DownloadWithRetriesAsync(FileStream file, CancellationToken cancellation)
    {
        var retries = new RetryPolicy(parsed.Time)
        {
            Attempts = Retries.DefaultAttempts,
            IsFinal = (_, attempt) => attempt == 1 && file.Length == 0,
            OnOutage = _ => parsed.WriteNotice("the backup broke off, and starts over. 'jobnode events' may say why."),
        };
        return retries.RunAsync(
            () =>
            {
                file.SetLength(0);
                return DownloadAsync(file, cancellation);
            },
            cancellation);
    }

    private async Task<SavedBackup> DownloadAsync(Stream destination, CancellationToken cancellation)
    {
        var check = new BackupCheck();
        SavedBackup backup = Describe(await api.DownloadAsync("/backup", destination, cancellation, check.Append));
        if (!check.IsComplete)
        {
            bool isFromNode = check.HasHeader || backup.Index is not null;
            throw isFromNode
                ? new JobNodeException(JobNodeException.Unreachable, ApiClient.DescribeBreak(api.Node))
                : new CliException($"what {api.Node} has sent is not a backup. A proxy may have answered with a page of its "
                    + "own: check the address, or try again later.");
        }

        if (check.NewerVersion is { } needed)
        {
            parsed.WriteNotice($"this backup needs jobnode {needed} or newer to be restored, and was checked only in part.");
        }

        return backup;
    }
}
