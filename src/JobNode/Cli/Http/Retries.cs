using System.CommandLine;
using JobNode.Cli.Output;

namespace JobNode.Cli.Http;

/// <summary>Retries idempotent requests for long enough to outlast an election. <see cref="WaitRetries"/> is for waits.</summary>
internal static class Retries
{
    /// <summary>Attempts are counted, not timed, because an upload that fails may have taken hours.</summary>
    private const int MaxAttempts = 6;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    public static async Task<T> RetryAsync<T>(this ParseResult parsed, Func<Task<T>> request, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await request();
            }
            catch (CliException failure) when (failure.Code is ExitCode.Unreachable or ExitCode.NoLeader && attempt < MaxAttempts)
            {
                await Task.Delay(RetryDelay, parsed.Time, cancellation);
            }
        }
    }

    public static Task RetryAsync(this ParseResult parsed, Func<Task> request, CancellationToken cancellation) =>
        parsed.RetryAsync(
            async () =>
            {
                await request();
                return true;
            },
            cancellation);
}
