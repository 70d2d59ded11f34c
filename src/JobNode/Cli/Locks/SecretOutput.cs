using System.CommandLine;
using System.Runtime.ExceptionServices;
using JobNode.Cli.Output;

namespace JobNode.Cli.Locks;

/// <summary>
/// Writes the secret of an opened lock to <c>--output</c> or standard output. The progress is deleted only once the secret is
/// synced in a regular file, because the reader of a pipe may fail and a terminal may close.
/// </summary>
/// <param name="parsed">The command.</param>
/// <param name="secret">The decrypted secret, which must never reach standard error.</param>
/// <param name="output">Null for standard output.</param>
/// <param name="progress">The finished progress, which the caller has tried to save.</param>
internal sealed class SecretOutput(ParseResult parsed, byte[] secret, OutputFile? output, UnlockProgress progress)
{
    private bool _isSynced;
    private Exception? _writeError;

    private bool GoesToTerminal => output is null && Terminal.IsTerminal(parsed.Out);

    public async Task DeliverAsync(CancellationToken cancellation)
    {
        // On a screen, the notice comes first. After the secret, it could continue the secret's line, or be garbled by it.
        bool goesToFile = output is not null || parsed.PrintsToFile();
        if (!goesToFile)
        {
            parsed.WriteNotice(progress.Describe());
        }

        // A terminal may close unread. After a write to a pipe, the command must exit, because the reader waits for that.
        bool isDelivered = TryWrite() && !GoesToTerminal;
        bool mustRetry = !isDelivered && progress.SaveError is not null;
        if (mustRetry)
        {
            // Standard output is never retried, since a part of the secret may already be in it.
            await UnsavedResult.RetryAsync(
                parsed,
                $"neither the secret nor its progress could be saved: {progress.SaveError}.",
                () => (output is not null && TryWrite()) || progress.TrySaveFinished(),
                cancellation);
        }

        if (_isSynced)
        {
            progress.Delete();
            return;
        }

        // With --output, no work may depend on the home directory alone, which a container loses when this command exits.
        bool keepsCopies = output is not null && _writeError is not null;
        if (!keepsCopies)
        {
            progress.DeleteOtherCopies();
        }

        if (goesToFile || mustRetry)
        {
            // Notices are kept out of a file that has the secret. If the write has failed, the user must get this one.
            Action<string> report = _writeError is null ? parsed.WriteNotice : parsed.WriteWarning;
            report(progress.Describe() + (keepsCopies ? " Until then, keep any progress beside the lock secret too." : ""));
        }

        if (_writeError is not null)
        {
            ExceptionDispatchInfo.Throw(_writeError);
        }
    }

    private bool TryWrite()
    {
        // A shell erases an unfinished line when it redraws its prompt.
        bool needsLineEnd = GoesToTerminal && secret is not [.., (byte)'\n'];
        try
        {
            _isSynced = parsed.WriteResult(output, needsLineEnd ? [.. secret, (byte)'\n'] : secret);
            return true;
        }
        catch (Exception error) when (error is IOException or CliException)
        {
            _writeError = error;
            return false;
        }
    }
}
