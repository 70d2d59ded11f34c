using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Protocol;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Settings;

namespace JobNode.Cli.Queues;

/// <summary><c>jobnode pull</c>: pulls results once, until none is left, or continuously.</summary>
/// <remarks>
/// A pull removes results from the queue. Any node replays the response for the same idempotency key, so the key is kept until
/// the results are written, and printed if they cannot be.
/// </remarks>
internal sealed class PullVerb(ParseResult parsed, ApiClient api, PullOptions options)
{
    private const int MaxLeaseSeconds = 12 * 60 * 60;

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>This is long enough for a reader such as <c>head</c> to exit once it has its lines.</summary>
    private static readonly TimeSpan ReaderExitTimeout = TimeSpan.FromMilliseconds(100);

    /// <summary>The process's standard output, or null if the command writes elsewhere.</summary>
    private readonly StandardOutput? _stdout = parsed.Out == Console.Out ? StandardOutput.Open() : null;

    private readonly JobScope _scope = new(parsed, api, options.Selection)
    {
        IsOwnOnly = options is { Selection.Batch: null, IsFollowing: false },
        IsOwnOnlyForProducers = options.Selection.Batch is null,
    };

    private readonly ProofSaver _proofs =
        new(parsed, api, options.ProofDirectory) { Retry = options.IsFollowing ? Retries.ForConsumer(parsed, api) : null };

    /// <summary>The key of the last pull whose output may not have been read.</summary>
    private string? _doubtedKey;

    public static Verb Create()
    {
        var verb = new Verb(
            "pull",
            $"Pull results, in {HashSetting.SumPrograms} format.",
            "jobnode pull --top 100",
            "jobnode pull --batch photos --all >>sums        # every result that is ready",
            "jobnode pull --top 10 --order newest --json",
            "jobnode pull --follow                           # continuously, until Ctrl-C",
            "jobnode pull --follow --count 1000 --json >>results.ndjson",
            "jobnode pull --follow --exec 'echo \"$JOB_RESULT\" >\"$JOB_ID\"'");
        Option<int?> top = verb.Define(Flags.Number(
            "--top",
            $"Maximum results per pull (default {PullOptions.DefaultTop}; {PullOptions.DefaultFollowTop} with --follow).",
            1,
            int.MaxValue));
        Option<bool> all = verb.Define(Flags.Switch("--all", "Pull every result that is ready."));
        Option<string?> order = verb.Define(
            Flags.Choice("--order", "Which results to pull first (default oldest).", "oldest", "newest"));
        SelectionFlags selection = new SelectionFlags(verb)
            .WithBatch("Only results in this batch.")
            .WithClients("Only results", "The default is your own. If you have none, it is everybody's with --batch, or with "
                + "--follow unless you have a token that may enqueue.");
        Option<string?> key = verb.Define(
            Flags.IdempotencyKey("If a response is lost, repeat the pull with the same key to get the same results. Prefix the "
            + "key with once: to make an empty response final too."));
        Option<bool> follow = verb.Define(
            Flags.Switch("--follow", "Keep pulling results until Ctrl-C. No result is lost if a node fails.").Alias("-f"));
        Option<long?> count = verb.Define(
            Flags.Number("--count", "With --follow: stop after this many results.", 1, long.MaxValue));
        Option<string?> exec = verb.Define(Flags.Text(
            "--exec",
            "COMMAND",
            "With --follow: run this shell command for each result. It gets the result's JSON on standard input, and the "
            + "variables JOB_ID, JOB_RESULT, JOB_ITERATIONS, JOB_NAME, JOB_COMPLETED_AT and JOB_DELIVERIES. If it fails, the "
            + "result is redelivered."));
        Option<int?> lease = verb.Define(
            Flags.Seconds("--lease", "With --exec: time until a result is redelivered if its command fails or this process dies "
            + "(default 60). It doubles with each further delivery, up to an hour.", MaxLeaseSeconds));
        Option<string?> proofs = verb.Define(ProofSaver.Flag());
        verb.DefineJson("Print the response of POST /pullCompleted, a line of JSON; with --follow or --all, a line "
            + "per result.");
        return verb.WithApiAction((parsed, api, cancellation) =>
        {
            var options = new PullOptions
            {
                Selection = selection.Read(parsed),
                Top = parsed.GetValue(top),
                IsAll = parsed.GetValue(all),
                Order = parsed.GetValue(order) ?? "oldest",
                Key = parsed.GetValue(key),
                IsFollowing = parsed.GetValue(follow),
                Count = parsed.GetValue(count),
                Command = parsed.GetValue(exec),
                LeaseSeconds = parsed.GetValue(lease),
                ProofDirectory = parsed.GetValue(proofs),
            };
            if (options.FindUsageError() is { } error)
            {
                throw new CliException(ExitCode.Usage, error);
            }

            return new PullVerb(parsed, api, options).RunAsync(cancellation);
        });
    }

    private async Task RunAsync(CancellationToken cancellation)
    {
        await api.ConnectAsync(cancellation);
        var notices = new PullNotices(parsed, api, _scope);
        if (_proofs.IsEnabled && options.Command is null)
        {
            await new PullWithProofs(this, notices, _proofs, options, parsed, api).RunAsync(cancellation);
        }
        else if (!options.IsFollowing)
        {
            await PullReadyAsync(notices, cancellation);
        }
        else if (options.Command is null)
        {
            await FollowAsync(notices, cancellation);
        }
        else
        {
            await new PullExec(this, notices, _proofs, options, parsed, api).RunAsync(cancellation);
        }
    }

    /// <summary>Pulls once or, with <c>--all</c>, until no result is ready.</summary>
    private async Task PullReadyAsync(PullNotices notices, CancellationToken cancellation)
    {
        if (!HasReader())
        {
            throw new CliException("the output cannot be written, so no results were pulled.");
        }

        bool isAll = options.IsAll;
        int top = options.PageSize;
        int attempts = isAll ? Retries.DefaultAttempts : 1;
        int count;
        do
        {
            cancellation.ThrowIfCancellationRequested();
            string pullKey = options.Key ?? NewKey();
            string json = await PullOrAdviseAsync(top, pullKey, attempts, cancellation);
            count = PrintOrAdvise(json, pullKey);
            notices.Pulled += count;
            if (!HasReader(count, pullKey, ReaderExitTimeout))
            {
                return;
            }
        }
        while (isAll && count == top);

        await notices.AfterPullAsync(isAll, cancellation);
    }

    /// <summary>Pulls with retries. A failure says how to get the results that the pull may have taken.</summary>
    private async Task<string> PullOrAdviseAsync(int top, string key, int attempts, CancellationToken cancellation)
    {
        try
        {
            return await Retries.ForRequest(parsed, attempts).RunAsync(() => PullAsync(top, key, cancellation), cancellation);
        }
        catch (JobNodeException failure) when (failure.IsTransient)
        {
            throw new CliException(failure.Code, $"{failure.Message} {RetryHint(key)}");
        }
        catch (OperationCanceledException)
        {
            throw new CliException(ExitCode.Interrupted, $"interrupted before the response arrived. {RetryHint(key)}");
        }
    }

    private async Task FollowAsync(PullNotices notices, CancellationToken cancellation)
    {
        RetryPolicy retries = Retries.ForConsumer(parsed, api);

        // The key of a pull that has not been answered yet.
        string? key = null;

        // The key and size of the last pull that returned results.
        string lastKey = "";
        int lastCount = 0;
        long remaining = options.Count ?? long.MaxValue;
        while (remaining > 0 && !cancellation.IsCancellationRequested && HasReader(lastCount, lastKey))
        {
            int top = (int)Math.Min(options.PageSize, remaining);
            try
            {
                int pulled = await retries.RunAsync(() => PollAsync(top), cancellation);
                if (pulled < top)
                {
                    await Task.Delay(PollInterval, api.Time, cancellation);
                }
            }
            catch (OperationCanceledException)
            {
                break;
            }
        }

        // This call is made for its notice, in case the reader has missed the last results.
        HasReader(lastCount, lastKey);
        if (key is not null)
        {
            throw new CliException(ExitCode.Unreachable, $"the last pull got no response. {RetryHint(key)}");
        }

        // Returns the number of results.
        async Task<int> PollAsync(int top)
        {
            // The reader may exit during an outage.
            if (!HasReader(lastCount, lastKey))
            {
                return 0;
            }

            // Check for results first: even an empty pull appends to the log.
            (ClusterStatus status, _) = await api.GetStatusAsync(cancellation);
            if (status.Leader is null)
            {
                Uri node = api.Connection.Nodes.Current;
                api.FailOver();
                throw Failures.NoLeader(node, Failures.AdviseWithoutLeader(status.Nodes, status.Verdict.Headline));
            }

            int count = 0;
            if (key is null && status.Queue.Completed == 0)
            {
                await _scope.FixAsync(cancellation);
            }
            else
            {
                // Ctrl-C must not discard a response that is in flight.
                key ??= NewKey();
                string json = await PullAsync(top, key, CancellationToken.None);
                count = PrintOrAdvise(json, key);
                if (count > 0)
                {
                    lastCount = count;
                    lastKey = key;
                }

                key = null;
                remaining -= count;
                notices.Pulled += count;
            }

            if (count == 0)
            {
                await notices.WhileIdleAsync(status, cancellation);
            }

            return count;
        }
    }

    public async Task<string> PullAsync(int top, string key, CancellationToken cancellation, string extraQuery = "")
    {
        await _scope.FixAsync(cancellation);
        string path = $"/pullCompleted?top={Math.Min(top, Limits.MaxJobsPerCommand)}&order={options.Order}{extraQuery}";
        string json = await api.SendAsync(
            HttpMethod.Post, _scope.Selection.AppendTo(path), cancellation, key, ownJobs: _scope.Selection.PrefersOwnJobs);
        if (json != "[]")
        {
            _scope.WarnOfOtherClients();
        }

        return json;
    }

    /// <summary>Creates a key whose first response is final, so that a delayed duplicate request consumes nothing.</summary>
    public static string NewKey() => PullKeys.OncePrefix + ApiClient.NewKey();

    /// <summary>Prints the response to a pull, which has these jobs.</summary>
    /// <exception cref="IOException">The pipe is broken or the disk is full.</exception>
    public void Print(string json, List<PulledJob> jobs)
    {
        var output = new SumWriter(parsed);
        if (parsed.AsJson && !options.IsAll && !options.IsFollowing)
        {
            output.AddLine(json);
        }
        else if (parsed.AsJson)
        {
            jobs.ForEach(job => output.AddLine(JsonSerializer.Serialize(job, ApiJson.Default.PulledJob)));
        }
        else
        {
            jobs.ForEach(job => output.AddJob(job.Result, job.Name, job.Id));
        }

        parsed.WriteNotices(SumWriter.WarnOfShortened(jobs.Select(job => job.Name)));
        output.Flush();
    }

    /// <summary>Whether the reader of the output exits now, as <c>head</c> does once it has its lines.</summary>
    public bool HasLostReader() => _stdout?.HasReader(ReaderExitTimeout) == false;

    /// <returns>The number of results.</returns>
    private int PrintOrAdvise(string json, string key)
    {
        List<PulledJob> jobs = Responses.Parse(json, ApiJson.Default.ListPulledJob);
        _proofs.WarnOfExpiry(jobs.Select(ProvedResult.Of), _scope.Selection);
        try
        {
            Print(json, jobs);
        }
        catch (IOException error)
        {
            throw new CliException($"the results could not be written: {error.Message.TrimEnd('.')}. {RetryHint(key)}");
        }

        return jobs.Count;
    }

    /// <summary>
    /// Whether the output still has a reader. If not, the reader may have missed some of the last results, so this prints how to
    /// fetch them again.
    /// </summary>
    public bool HasReader(int count = 0, string key = "", TimeSpan timeout = default)
    {
        if (_stdout is null)
        {
            return true;
        }

        bool hasSeveralResults = count > 1;
        bool? isOpen = _stdout.HasReader(hasSeveralResults ? timeout : TimeSpan.Zero);
        bool mayHaveMissedResults = hasSeveralResults && isOpen != true;
        if (mayHaveMissedResults && key != _doubtedKey)
        {
            _doubtedKey = key;
            string doubt = isOpen is null
                ? $"this system cannot tell whether all of these {count} results were read."
                : $"the output was closed, possibly before all of these {count} results were read.";
            parsed.WriteNotice($"{doubt} {RetryHint(key)}");
        }

        return isOpen != false;
    }

    private string RetryHint(string key) =>
        $"To get the results of this pull again, run: jobnode pull {Shell.Flag("--idempotency-key", key)}"
        + _scope.Selection.AsFlags;
}
