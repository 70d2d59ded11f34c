using System.CommandLine;
using JobNode.Cli.Output;

namespace JobNode.Cli.Http;

/// <summary>
/// The retry policy of all commands. An idempotent request is repeated while its failure is transient, after the delay that the
/// response asks for. Callers differ only in when they give up.
/// </summary>
internal sealed class Retries
{
    /// <summary>Enough to outlast an election. Attempts are counted, not timed, because a single one may be slow.</summary>
    public const int DefaultAttempts = 6;

    private static readonly TimeSpan DefaultDelay = TimeSpan.FromSeconds(1);

    /// <summary>A node asks for more only if somebody must make room first, so the user should see its message at once.</summary>
    private static readonly TimeSpan MaxRequestDelay = TimeSpan.FromSeconds(10);

    private readonly ParseResult _parsed;
    private readonly long _startedAt;

    private Retries(ParseResult parsed) => (_parsed, _startedAt) = (parsed, parsed.Time.GetTimestamp());

    public bool HasTimedOut => TimeLeft < TimeSpan.Zero;

    /// <summary>Null for a wait.</summary>
    private int? Attempts { get; init; }

    private TimeSpan? Timeout { get; init; }

    /// <summary>Replaces the delay that a response asks for.</summary>
    private TimeSpan? FixedDelay { get; init; }

    /// <summary>Describes the first failure of an outage; null to say nothing.</summary>
    private Func<CliException, string>? Notice { get; init; }

    private TimeSpan? TimeLeft => Timeout - _parsed.Time.GetElapsedTime(_startedAt);

    public static Retries ForRequest(ParseResult parsed, int attempts = DefaultAttempts) => new(parsed) { Attempts = attempts };

    /// <summary>Keeps a wait going across node restarts and elections, because accepted jobs are durable.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="timeout">For the whole wait; null for none.</param>
    public static Retries ForWait(ParseResult parsed, TimeSpan? timeout = null) =>
        new(parsed) { Timeout = timeout, Notice = failure => $"{failure.Message} Still waiting: no job is lost." };

    /// <summary>Waits as long as the libraries do for a consumer to make room. It polls, since that may happen any moment.
    /// </summary>
    public static Retries ForRoom(ParseResult parsed) => new(parsed)
    {
        Timeout = TimeSpan.FromMinutes(1),
        FixedDelay = TimeSpan.FromSeconds(2),
        Notice = failure => $"{failure.Message} Waiting up to a minute for room.",
    };

    /// <summary>For a consumer, which never gives up.</summary>
    public static Retries ForConsumer(ParseResult parsed, ApiClient client) => new(parsed)
    {
        Notice = failure => $"no answer from {failure.Node}; trying {client.Node}. No result is lost.",
    };

    /// <param name="request">Must be idempotent.</param>
    /// <param name="cancellation">Ends the delays.</param>
    /// <param name="isFinal">Selects transient failures that are not retried either.</param>
    public async Task<T> RunAsync<T>(
        Func<Task<T>> request, CancellationToken cancellation, Predicate<CliException>? isFinal = null)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                return await request();
            }
            catch (CliException failure) when (isFinal?.Invoke(failure) != true && DelayAfter(failure, attempt) is { } delay)
            {
                if (attempt == 1 && Notice is not null)
                {
                    _parsed.WriteNotice(Notice(failure));
                }

                await Task.Delay(delay, _parsed.Time, cancellation);
            }
        }
    }

    /// <returns>Null to give up.</returns>
    private TimeSpan? DelayAfter(CliException failure, int attempt)
    {
        TimeSpan delay = FixedDelay ?? failure.RetryAfter ?? DefaultDelay;
        TimeSpan? left = TimeLeft;
        return !(failure.IsTransient || (failure.NeedsRoom && FixedDelay is not null))
                || attempt == Attempts || left < TimeSpan.Zero ? null
            : Attempts is not null && delay > MaxRequestDelay ? null
            : left < delay ? left + TimeSpan.FromMilliseconds(1) // The last attempt, just after the timeout.
            : delay;
    }
}

internal static class RetryExtensions
{
    /// <summary>Runs an idempotent request under <see cref="Retries.ForRequest"/>.</summary>
    public static Task<T> RetryAsync<T>(this ParseResult parsed, Func<Task<T>> request, CancellationToken cancellation) =>
        Retries.ForRequest(parsed).RunAsync(request, cancellation);

    /// <inheritdoc cref="RetryAsync{T}"/>
    public static Task RetryAsync(this ParseResult parsed, Func<Task> request, CancellationToken cancellation) =>
        parsed.RetryAsync(
            async () =>
            {
                await request();
                return true;
            },
            cancellation);
}
