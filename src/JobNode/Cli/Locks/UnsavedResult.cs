using System.CommandLine;
using JobNode.Cli.Output;

namespace JobNode.Cli.Locks;

/// <summary>Keeps <c>lock</c> or <c>unlock</c> running until the result of its work is in a file.</summary>
internal static class UnsavedResult
{
    public static readonly TimeSpan RetryInterval = TimeSpan.FromSeconds(5);

    /// <summary>Reports the problem, and calls <paramref name="trySave"/> until it returns true.</summary>
    /// <exception cref="CliException">The command was interrupted, and a last attempt has failed too.</exception>
    public static async Task RetryAsync(ParseResult parsed, string problem, Func<bool> trySave, CancellationToken cancellation)
    {
        parsed.WriteWarning($"{problem} The result is not in a file yet, so leave this command running. It will keep trying "
            + "while you free some space, or restore the directory.");
        do
        {
            await Task.Delay(RetryInterval, parsed.Time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (trySave())
            {
                parsed.WriteWarning("the work is saved now.");
                return;
            }
        }
        while (!cancellation.IsCancellationRequested);

        throw new CliException(
            ExitCode.Interrupted, "stopped. Unless you have copied the result, the work since the last saved progress is lost.");
    }
}
