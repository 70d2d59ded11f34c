using System.CommandLine;
using JobNode.Cli.Output;
using JobNode.Client.Http;

namespace JobNode.Cli.Http;

/// <summary>The retry policies of the commands, which differ only in when they give up.</summary>
internal sealed class Retries : RetryPolicy<CliException>
{
    /// <summary>This many attempts outlast an election. They are counted, not timed, because a single one may be slow.</summary>
    public const int DefaultAttempts = 6;

    /// <summary>A consumer may make room at any moment, so the delay that the node asks for is ignored.</summary>
    private static readonly TimeSpan RoomPollInterval = TimeSpan.FromSeconds(2);

    /// <summary>A node asks for more only if somebody must make room first, so the user should see its message at once.</summary>
    private static readonly TimeSpan MaxSilentDelay = TimeSpan.FromSeconds(10);

    private Retries(ParseResult parsed)
        : base(parsed.Time)
    {
    }

    private bool WaitsForRoom { get; init; }

    public static Retries ForRequest(ParseResult parsed, int attempts = DefaultAttempts) => new(parsed)
    {
        Attempts = attempts,
        OnOutage = failure => AnnounceLongDelay(parsed, failure),
    };

    /// <summary>Keeps a wait going across node restarts and elections, because accepted jobs are durable.</summary>
    /// <param name="parsed">The command line.</param>
    /// <param name="timeout">The limit for the whole wait, or null for none.</param>
    public static Retries ForWait(ParseResult parsed, TimeSpan? timeout = null) => new(parsed)
    {
        Timeout = timeout,
        OnOutage = failure => parsed.WriteNotice($"{failure.Message} Still waiting: no job is lost."),
    };

    /// <summary>Waits as long as the libraries do for a consumer to make room.</summary>
    public static Retries ForRoom(ParseResult parsed) => new(parsed)
    {
        Timeout = TimeSpan.FromMinutes(1),
        WaitsForRoom = true,
        OnOutage = failure => parsed.WriteNotice($"{failure.Message} Waiting up to a minute for room."),
    };

    /// <summary>Retries forever, because a consumer never gives up.</summary>
    public static Retries ForConsumer(ParseResult parsed, ApiClient api) => new(parsed)
    {
        OnOutage = failure => parsed.WriteNotice($"no answer from {failure.Node}; trying {api.Node}. No result is lost."),
    };

    protected override bool IsTransient(CliException failure)
    {
        bool asksForLongDelay = failure.Problem is not null && failure.RetryAfter > MaxSilentDelay;
        if (asksForLongDelay && Attempts is not null)
        {
            return false;
        }

        return failure.IsTransient || (WaitsForRoom && failure.NeedsRoom);
    }

    protected override TimeSpan? RetryAfterOf(CliException failure) => WaitsForRoom ? RoomPollInterval : failure.RetryAfter;

    private static void AnnounceLongDelay(ParseResult parsed, CliException failure)
    {
        if (failure.RetryAfter is { } delay && delay > MaxSilentDelay)
        {
            parsed.WriteNotice($"{failure.Message} Retrying in {delay.TotalSeconds:F0} s, as it asks.");
        }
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
