using System.CommandLine;
using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Jobs;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary><c>jobnode pull</c>: takes results, once or as they come.</summary>
/// <remarks>
/// A pull takes results out of the queue. With the same key, any node repeats the answer, so the key is kept until the results
/// are written, and named if they are not.
/// </remarks>
internal sealed class PullVerb(ParseResult parsed, ApiClient client)
{
    private const int DefaultTop = 10;
    private const int DefaultFollowTop = 1000;
    private const int MaxLeaseSeconds = 12 * 60 * 60;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Enough for <c>head</c> to end after it has read what it wants.</summary>
    private static readonly TimeSpan ReaderExitTimeout = TimeSpan.FromMilliseconds(100);

    /// <summary>Null if the output goes elsewhere.</summary>
    private readonly StandardOutput? _stdout = parsed.Out == Console.Out ? new StandardOutput() : null;

    public static Verb Create() => new Verb(
        "pull",
        "Take results and print them as sha512sum does.",
        "jobnode pull --top 100",
        "jobnode pull --top 10 --order newest --json",
        "jobnode pull --follow                           # as they come, until Ctrl-C",
        "jobnode pull --follow --count 1000 --json >results.ndjson",
        "jobnode pull --follow --exec 'echo \"$JOB_RESULT\" >\"$JOB_ID\"'")
    {
        Flags.Number("--top", $"At most this many results (default {DefaultTop}).", 1, int.MaxValue),
        Flags.Choice("--order", "Which results first (default oldest).", "oldest", "newest"),
        JobVerbs.BatchFlag("Only results of this batch."),
        Flags.IdempotencyKey("If an answer gets lost, pull again with the same key to get the same results. Begin it with once: to make an "
            + "empty answer final, too."),
        Flags.Switch("--follow", "Keep taking results until Ctrl-C. No result is lost if a node fails.").Alias("-f"),
        Flags.Number("--count", "With --follow: stop after this many results.", 1, long.MaxValue),
        Flags.Text(
            "--exec",
            "COMMAND",
            "With --follow: run this shell command for each result. It gets the line of --json as standard input, and the "
            + "variables JOB_ID, JOB_RESULT, JOB_ITERATIONS, JOB_NAME, JOB_COMPLETED_AT and JOB_DELIVERIES. If it fails, the "
            + "result comes back."),
        Flags.Seconds("--lease", "With --exec: how soon a result comes back if its command failed or this program died "
            + "(default 60).", MaxLeaseSeconds),
        Flags.Switch("--json", "Print the answer to POST /pullCompleted, a line of JSON; with --follow, a line "
            + "per result."),
    }
    .WithApiAction((parsed, client, cancellation) => new PullVerb(parsed, client).RunAsync(cancellation));

    private async Task RunAsync(CancellationToken cancellation)
    {
        string? key = parsed.GetValue<string>("--idempotency-key");
        string? command = parsed.GetValue<string>("--exec");
        bool isFollowing = parsed.GetValue<bool>("--follow");
        string? usageError =
            isFollowing && key is not null ? "--follow chooses its own keys: remove --idempotency-key."
            : !isFollowing && parsed.GetValue<long?>("--count") is not null
                ? "--count needs --follow. To limit a single pull, use --top."
            : command is null && parsed.GetValue<int?>("--lease") is not null
                ? "--lease needs --exec. Without it, results do not come back."
            : command is null ? null
            : string.IsNullOrWhiteSpace(command) ? "--exec is empty: write the command to run, in quotation marks."
            : !isFollowing ? "--exec needs --follow. For a single result, add --count 1, too."
            : parsed.GetValue<int?>("--top") is not null ? "--exec takes one result at a time: remove --top."
            : null;
        if (usageError is not null)
        {
            throw new CliException(ExitCode.Usage, usageError);
        }

        // Fails before anything is taken if there is no cluster, and learns about other nodes in case this one fails.
        await client.GetStatusAsync(cancellation);
        await (command is not null ? new PullExec(this, parsed, client).RunAsync(cancellation)
            : isFollowing ? FollowAsync(cancellation)
            : PullOnceAsync(key ?? NewKey(), cancellation));
    }

    private async Task PullOnceAsync(string key, CancellationToken cancellation)
    {
        if (!HasReader())
        {
            throw new CliException("the output cannot be written, so no results were taken.");
        }

        string json;
        try
        {
            json = await PullAsync(parsed.GetValue<int?>("--top") ?? DefaultTop, key, cancellation);
        }
        catch (CliException failure) when (failure.Code != ExitCode.Failed)
        {
            throw new CliException(failure.Code, $"{failure.Message} {RetryHint(key)}");
        }
        catch (OperationCanceledException)
        {
            throw new CliException(ExitCode.Interrupted, $"stopped before the answer arrived. {RetryHint(key)}");
        }

        int count = Print(json, key, raw: parsed.AsJson);
        HasReader(count, key, ReaderExitTimeout);
    }

    private async Task FollowAsync(CancellationToken cancellation)
    {
        string? key = null;
        string lastKey = "";
        int lastCount = 0;
        bool hasWarned = false;
        long remaining = parsed.GetValue<long?>("--count") ?? long.MaxValue;
        while (remaining > 0 && !cancellation.IsCancellationRequested)
        {
            if (!HasReader(lastCount, lastKey))
            {
                return;
            }

            int top = (int)Math.Min(parsed.GetValue<int?>("--top") ?? DefaultFollowTop, remaining);
            int count = 0;
            string node = client.Node;
            try
            {
                // Ask first whether there are results, because every pull writes to the log, even if it finds nothing.
                (ClusterStatus status, _) = await client.GetStatusAsync(cancellation);
                if (status.Leader is null)
                {
                    client.FailOver();
                }
                else if (key is not null || status.Queue.Completed > 0)
                {
                    // Ctrl-C must not discard an answer that is on its way.
                    key ??= NewKey();
                    count = Print(await PullAsync(top, key, CancellationToken.None), key, raw: false);
                    if (count > 0)
                    {
                        (lastCount, lastKey) = (count, key);
                        remaining -= count;
                    }

                    key = null;
                }

                hasWarned = false;
            }
            catch (CliException failure) when (failure.Code != ExitCode.Failed)
            {
                if (!hasWarned)
                {
                    await parsed.Error.WriteLineAsync(
                        $"jobnode: no answer from {node}; trying {client.Node}. No result is lost.");
                }

                hasWarned = true;
            }
            catch (OperationCanceledException)
            {
                break;
            }

            if (count < top && remaining > 0)
            {
                await Task.Delay(PollInterval, client.Time, cancellation).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }

        HasReader(lastCount, lastKey);
        if (key is not null)
        {
            throw new CliException(ExitCode.Unreachable, $"the last pull got no answer. {RetryHint(key)}");
        }
    }

    public Task<string> PullAsync(int top, string key, CancellationToken cancellation, string extraQuery = "") => client.SendAsync(
        HttpMethod.Post,
        $"/pullCompleted?top={Math.Min(top, Limits.MaxJobsPerCommand)}&order={parsed.GetValue<string>("--order") ?? "oldest"}"
            + $"&batch={Uri.EscapeDataString(parsed.GetValue<string>("--batch") ?? "")}{extraQuery}",
        cancellation,
        key);

    /// <summary>A key whose first answer is final, so that a late copy of its call takes nothing.</summary>
    public static string NewKey() => PullOperation.OncePrefix + ApiClient.NewKey();

    /// <returns>The number of results.</returns>
    private int Print(string json, string key, bool raw)
    {
        List<PulledJob> jobs = ApiClient.Deserialize(json, ApiJson.Default.ListPulledJob);
        string text = raw ? json + "\n" : string.Concat(jobs.Select(job => parsed.AsJson
            ? JsonSerializer.Serialize(job, ApiJson.Default.PulledJob) + "\n"
            : $"{job.Result}  {job.Name ?? job.Id}\n"));
        try
        {
            parsed.WriteOrThrow(Encoding.UTF8.GetBytes(text));
        }
        catch (IOException error)
        {
            throw new CliException($"the results could not be written: {error.Message.TrimEnd('.')}. {RetryHint(key)}");
        }

        return jobs.Count;
    }

    /// <summary>
    /// Whether something reads the output. If not, it may have ended before it had read all of the last results, so this says how
    /// to get them again.
    /// </summary>
    private bool HasReader(int count = 0, string key = "", TimeSpan timeout = default)
    {
        if (_stdout?.HasReader(count > 1 ? timeout : TimeSpan.Zero) != false)
        {
            return true;
        }

        if (count > 1)
        {
            parsed.Error.WriteLine(
                $"jobnode: the program or terminal that got these {count} results has gone, perhaps before all were read. "
                + RetryHint(key));
        }

        return false;
    }

    public string RetryHint(string key) =>
        $"To get the results of this pull again, run: jobnode pull --idempotency-key {key}"
        + (parsed.GetValue<string>("--batch") is { } batch ? $" --batch {InputParser.ShellQuote(batch)}" : "");
}
