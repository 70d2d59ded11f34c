using System.CommandLine;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Platform;
using JobNode.Storage;

namespace JobNode.Cli.Chains;

/// <summary>
/// Writes a finished lock to <c>--output</c> or standard output, and then deletes its progress. If the write fails, the lock is
/// printed on standard error instead: it may have taken weeks to compute, and it is not secret.
/// </summary>
/// <remarks>A lock on a terminal does not count as saved: a cluster's has up to 40,000 lines, and tmux keeps 2,000.</remarks>
/// <param name="parsed">The command.</param>
/// <param name="created">The lock.</param>
/// <param name="output">Null for standard output.</param>
/// <param name="progress">The finished progress, which the caller has tried to save; null if the command saves none.</param>
internal sealed class LockOutput(ParseResult parsed, TimeLock created, OutputFile? output, LockProgress? progress)
{
    private readonly byte[] _json = Encoding.ASCII.GetBytes(created.ToJson() + "\n");
    private string? _writeError;
    private bool _isPrinted;

    /// <summary>Names the saved work, since a command with another output would not find it by default.</summary>
    public static string ResumeAdvice(ProgressFile progressFile) =>
        $"To resume from the saved progress, repeat the command with {Shell.Flag("--progress-file", progressFile.FilePath)}";

    public async Task DeliverAsync(CancellationToken cancellation)
    {
        // Under nohup, standard error is often a file on the same full disk. Only files are worth waiting for.
        bool canRetry = progress is not null || FileSystem.Current.Stat(StandardStream.Error).Type == FileType.Regular;
        if (!TrySaveWork(mayWrite: true) && canRetry)
        {
            // Standard output is never retried, since a part of the lock may already be in it.
            await UnsavedResult.RetryAsync(
                parsed, "cannot write the lock.", () => TrySaveWork(mayWrite: output is not null), cancellation);
        }

        if (_writeError is not null)
        {
            throw new CliException(DescribeFailure());
        }

        if (output is null && progress is not null && Terminal.IsTerminal(parsed.Out))
        {
            await SaveCopyAsync(Path.GetDirectoryName(progress.ProgressFile.FilePath), cancellation);
        }

        progress?.Delete();
    }

    /// <summary>Returns whether the work is now in the output, in a redirected standard error, or in the progress.</summary>
    private bool TrySaveWork(bool mayWrite)
    {
        progress?.MarkAsUsed();
        if (mayWrite && TryWrite())
        {
            return true;
        }

        if (!_isPrinted)
        {
            _isPrinted = parsed.TryWriteError(_json);
        }

        return (_isPrinted && !Terminal.IsTerminal(parsed.Error)) || progress?.ProgressFile.TrySaveAgain() == true;
    }

    private bool TryWrite()
    {
        try
        {
            parsed.WriteResult(output, _json);
            _writeError = null;
        }
        catch (Exception error) when (error is IOException or CliException)
        {
            _writeError = error.Message.TrimEnd('.');
        }

        return _writeError is null;
    }

    private async Task SaveCopyAsync(string? folder, CancellationToken cancellation)
    {
        string path = Path.Join(folder, $"lock-{created.Sum[..16]}.json");
        if (Save() is { } reason)
        {
            await UnsavedResult.RetryAsync(parsed, $"cannot save the lock: {reason}.", () => Save() is null, cancellation);
        }

        parsed.WriteNotice($"a terminal may not keep the whole lock, so it is also saved in {path}.");

        string? Save()
        {
            try
            {
                DurableFile.Write(path, stream => stream.Write(_json), isShared: true);
                return null;
            }
            catch (Exception error) when (error is IOException or UnauthorizedAccessException)
            {
                return error.Message.TrimEnd('.');
            }
        }
    }

    private string DescribeFailure()
    {
        string failure = $"the lock could not be written{(_isPrinted ? ", so it is printed here" : "")}: {_writeError}.";
        if (progress?.ProgressFile is not { } file)
        {
            return failure;
        }

        return $"{failure} Once you have the lock, delete {file.FilePath}: it opens the lock, and must never be used for "
            + $"another secret. {ResumeAdvice(file)}";
    }
}
