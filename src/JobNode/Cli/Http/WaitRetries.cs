using System.CommandLine;
using JobNode.Cli.Output;

namespace JobNode.Cli.Http;

/// <summary>Keeps a wait going across node restarts and elections, because accepted jobs are durable.</summary>
/// <param name="parsed">The command line.</param>
/// <param name="time">The clock.</param>
/// <param name="timeout">For the whole wait; null for none.</param>
internal sealed class WaitRetries(ParseResult parsed, TimeProvider time, TimeSpan? timeout)
{
    private static readonly TimeSpan RetryDelay = TimeSpan.FromMilliseconds(500);

    private readonly long _startedAt = time.GetTimestamp();

    public bool HasTimedOut => time.GetElapsedTime(_startedAt) > timeout;

    /// <summary>Repeats a read until a node answers or the wait times out. Warns once per outage.</summary>
    public async Task<T> RunAsync<T>(Func<Task<T>> read, CancellationToken cancellation)
    {
        for (bool hasWarned = false; ; hasWarned = true)
        {
            try
            {
                return await read();
            }
            catch (CliException failure) when (failure.Code != ExitCode.Failed && !HasTimedOut)
            {
                if (!hasWarned)
                {
                    parsed.WriteNotice($"{failure.Message} Still waiting: no job is lost.");
                }
            }

            await Task.Delay(RetryDelay, time, cancellation);
        }
    }
}
