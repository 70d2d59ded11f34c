using System.CommandLine;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Platform;

namespace JobNode.Cli.Chains;

/// <summary>
/// Writes a finished lock to <c>--output</c> or standard output, and then deletes its progress. If the write fails, the lock is
/// printed on standard error instead: it may have taken weeks to compute, and it is not secret.
/// </summary>
internal static class LockOutput
{
    public static async Task DeliverAsync(
        ParseResult parsed, TimeLock created, OutputFile? output, LockProgress? progress, CancellationToken cancellation)
    {
        byte[] json = Encoding.ASCII.GetBytes(created.ToJson() + "\n");
        string? writeError = null;
        bool isPrinted = false;

        // Under nohup, standard error is often a file on the same full disk. Only files are worth waiting for.
        bool canRetry = progress is not null || FileSystem.Current.Stat(StandardStream.Error).Type == FileType.Regular;
        if (!TryDeliver(mayWrite: true) && canRetry)
        {
            // Standard output is never retried, since a part of the lock may already be in it.
            await UnsavedResult.RetryAsync(
                parsed, "cannot write the lock.", () => TryDeliver(mayWrite: output is not null), cancellation);
        }

        if (writeError is not null)
        {
            throw new CliException(DescribeFailure(writeError, isPrinted, progress?.ProgressFile));
        }

        progress?.Delete();

        bool TryDeliver(bool mayWrite)
        {
            progress?.MarkAsUsed();
            if (mayWrite && TryWrite())
            {
                return true;
            }

            isPrinted = parsed.TryWriteError(json);
            return isPrinted || progress?.ProgressFile.TrySaveAgain() == true;
        }

        bool TryWrite()
        {
            try
            {
                parsed.WriteResult(output, json);
                writeError = null;
            }
            catch (Exception error) when (error is IOException or CliException)
            {
                writeError = error.Message.TrimEnd('.');
            }

            return writeError is null;
        }
    }

    /// <summary>Says how to resume with another output, whose default progress file would have another name.</summary>
    public static string ResumeAdvice(ProgressFile progressFile) =>
        $"To resume from the saved progress, repeat the command with {Shell.Flag("--progress-file", progressFile.FilePath)}";

    private static string DescribeFailure(string reason, bool isPrinted, ProgressFile? progressFile)
    {
        string failure = $"the lock could not be written{(isPrinted ? ", so it is printed here" : "")}: {reason}.";
        if (progressFile is null)
        {
            return failure;
        }

        return $"{failure} Once you have the lock, delete {progressFile.FilePath}: it opens the lock, and must never be used for "
            + $"another secret. {ResumeAdvice(progressFile)}";
    }
}
