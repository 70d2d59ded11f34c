using System.CommandLine;
using System.Text;
using JobNode.Cli.Output;
using JobNode.Hashing.Chains;
using JobNode.Storage;

namespace JobNode.Cli.Locks;

/// <summary>
/// Writes a finished lock to <c>--output</c> or standard output, and then deletes its progress. If the write fails, the lock is
/// printed on standard error instead: it may have taken weeks to compute, and it is not secret.
/// </summary>
/// <remarks>
/// That counts as saved only in a file. A cluster's lock has up to 40,000 lines, tmux keeps 2,000, and the reader of a pipe may
/// write to the same full disk.
/// </remarks>
/// <param name="parsed">The command.</param>
/// <param name="created">The lock.</param>
/// <param name="output">Null for standard output.</param>
/// <param name="progress">The finished progress, which the caller has tried to save; null if the command saves none.</param>
internal sealed class LockOutput(ParseResult parsed, TimeLock created, OutputFile? output, LockProgress? progress)
{
    private readonly byte[] _json = Encoding.ASCII.GetBytes(created.ToJson() + "\n");
    private string? _writeError;
    private bool _isPrinted;

    public async Task DeliverAsync(CancellationToken cancellation)
    {
        bool hasFileToRetry = progress is not null || parsed.PrintsErrorsToFile();
        if (!TrySaveWork(mayWrite: true) && hasFileToRetry)
        {
            // Standard output is never retried, since a part of the lock may already be in it.
            await UnsavedResult.RetryAsync(
                parsed, DescribeFailure(), () => TrySaveWork(mayWrite: output is not null), cancellation);
        }

        if (_writeError is not null)
        {
            throw new CliException(progress is null ? DescribeFailure() : $"{DescribeFailure()} {progress.ResumeAdvice}");
        }

        if (output is null && progress is not null && Terminal.IsTerminal(parsed.Out))
        {
            await SaveCopyAsync(Path.GetDirectoryName(progress.ProgressFile.FilePath), cancellation);
        }

        progress?.Delete();
    }

    /// <summary>Returns whether the work is now in the output, in the file behind standard error, or in the progress.</summary>
    private bool TrySaveWork(bool mayWrite)
    {
        if (mayWrite && TryWrite())
        {
            return true;
        }

        if (!_isPrinted)
        {
            _isPrinted = parsed.TryWriteError(_json);
        }

        return (_isPrinted && parsed.PrintsErrorsToFile()) || progress?.ProgressFile.TrySaveAgain() == true;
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
        string failure = $"the lock could not be written{(_isPrinted ? ", so it is printed above" : "")}: {_writeError}.";
        return progress is null
            ? failure
            : $"{failure} Once you have the lock, delete {progress.ProgressFile.FilePath}: it opens the lock.";
    }
}
