using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Jobs.Batches;
using JobNode.Jobs.Sharing;
using JobNode.Runtime;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary><c>jobnode enqueue</c>: submits files as jobs, recursing into directories, and prints their IDs or results.</summary>
/// <remarks>Results are read by job ID, so other jobs in the batch never show up.</remarks>
internal sealed class EnqueueVerb(ParseResult parsed, ApiClient client)
{
    /// <summary>The jobs are already durable, so a notice about them is not worth a long wait.</summary>
    private static readonly TimeSpan NoticeTimeout = TimeSpan.FromSeconds(2);

    private readonly JobOptions _options = JobOptions.Of(parsed);
    private readonly InputFiles _inputs = new(parsed.GetRequiredValue<string[]>("FILE"));
    private readonly bool _waits = parsed.GetValue<bool>("--wait");

    /// <summary>The jobs whose results have been written.</summary>
    private readonly List<string> _printed = [];

    /// <summary>The failure or interruption that ended the command early.</summary>
    private Exception? _fatal;

    /// <summary>Whether repeating the command finds the same jobs.</summary>
    private bool IsRepeatable => _options is { Key: null, IsAgain: false } && !_inputs.Files.Exists(file => file.IsStream);

    public static Verb Create() => new Verb(
        "enqueue",
        "Submit files as jobs and print their IDs.",
        "jobnode enqueue file.bin --iterations 1000000 --wait",
        "jobnode enqueue photos/ --iterations 1000 --wait >sums      # every file in it",
        "jobnode enqueue photos/ --iterations 1e9 --batch photos     # results later",
        "jobnode enqueue seed.bin --iterations 2^20 --hash sha256 --wait",
        "jobnode enqueue file.bin --iterations 3 --again  # a second job",
        "tar c folder | jobnode enqueue - --iterations 3 --priority 5")
    {
        new Argument<string[]>("FILE")
        {
            Description = "Each file becomes a job. It is hashed here, and only its name and digest are sent. Directories are "
                + "read recursively, skipping symlinks; - is standard input.",
            Arity = ArgumentArity.OneOrMore,
        },
        Flags.Iterations("--iterations", "How many times to apply the function: 1000, 5M or 1e9.").Alias("-i").Required(),
        Flags.Hash("The hash function (default sha512)."),
        Flags.Number("--priority", "From 0 to 9; higher runs first (default 0).", 0, Limits.MaxPriority),
        Flags.Text("--batch", "NAME", "Batch name for these jobs; other commands can select by it.").Alias("-b"),
        Flags.Switch("--proof", "Record checkpoints so that 'jobnode verify' can check the result in parallel."),
        Flags.IdempotencyKey("Idempotency key, for a single file."),
        Flags.Switch("--again", "Create new jobs even if the cluster already has them. Without this flag, a file that you "
            + "sent with the same path, bytes, batch, function, iterations, priority and --proof maps to the same job until that "
            + "job expires (--retention)."),
        Flags.Switch("--wait", "Wait for the results and print them in sha512sum or sha256sum format. If you interrupt it, "
            + "repeat the command to continue.").Alias("-w"),
        ResultsVerb.PullFlag(),
        Flags.Switch("--json", "Print a line of JSON per file: {\"file\", \"id\", \"sent\"}, and \"result\" with --wait. "
            + "\"sent\" is false if the cluster already had the job."),
    }
    .WithApiAction((parsed, client, cancellation) => new EnqueueVerb(parsed, client).RunAsync(cancellation));

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        bool pulls = parsed.GetValue<bool>("--pull");
        string? usageError = _options.Key is not null && _inputs.Files.Count > 1
                ? "--idempotency-key identifies one job: send one file at a time with it."
            : pulls && !_waits && !parsed.IsFromVariable("--pull") ? "--pull needs --wait. Later, use: jobnode results --pull"
            : null;
        if (usageError is not null)
        {
            throw new CliException(ExitCode.Usage, usageError);
        }

        int total = _inputs.Files.Count + _inputs.Errors.Count + _inputs.Special.Count;
        (InputFile File, EnqueuedJob Job)[] sent = await parsed.WithProgressAsync(
            $"Sending {HumanFormat.Count(_inputs.Files.Count, "file")}", 1, bar => SendAndPrintAsync(bar, cancellation));
        WriteFileNotices(sent, total);
        if (!_waits && _fatal is null && sent.Length > 0)
        {
            await WarnIfPausedAsync(sent[^1].Job.Id, sent.Length, cancellation);
        }

        if (pulls && _fatal is null)
        {
            await ResultsVerb.PullAsync(parsed, client, _printed, cancellation);
        }

        string ids = sent is [var only] ? only.Job.Id : "ID...";
        string retryHint = sent.Length == 0 ? ""
            : sent.Length < total ? $"{sent.Length} of {total} files are in the cluster; repeat the command to send the rest."
            : !_waits || _fatal is null ? ""
            : IsRepeatable ? "The work continues in the cluster; repeat the command to get the results."
            : $"The work continues in the cluster. To get the results, run: jobnode wait {ids}";
        return _fatal switch
        {
            null when _inputs.Errors.Count + _inputs.Special.Count == 0 => 0,
            null when retryHint.Length == 0 => ExitCode.Failed,
            null => throw new CliException(ExitCode.Failed, retryHint),
            CliException failure => throw new CliException(failure.Code, $"{failure.Message} {retryHint}".TrimEnd()),
            _ => throw new CliException(ExitCode.Interrupted, $"interrupted. {retryHint}".TrimEnd()),
        };
    }

    /// <returns>The files that are in the cluster.</returns>
    private async Task<(InputFile, EnqueuedJob)[]> SendAndPrintAsync(ProgressTask bar, CancellationToken cancellation)
    {
        using var run = new FileRun(parsed, client, _options, _inputs);
        try
        {
            await run.SendAsync(bar, cancellation);
            if (_options.Key is not null && run.Jobs is [{ Replayed: true, Id: var id }]
                && await client.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, cancellation) is { State: "cancelled" })
            {
                run.Jobs[0] = null;
                throw new CliException($"job {id} with this key was cancelled: send it with another --idempotency-key.");
            }
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            _fatal = error;
        }

        (InputFile, EnqueuedJob)[] sent = [.. _inputs.Files.Zip(run.Jobs).Where(file => file.Second is not null)!];
        try
        {
            await PrintAsync(sent, bar, cancellation);
        }
        catch (IOException error) when (!StandardOutput.IsBrokenPipe(error))
        {
            _fatal ??= new CliException($"the output could not be written: {error.Message.TrimEnd('.')}."
                + (IsRepeatable ? "" : $" The jobs are: {string.Join(' ', sent.Select(file => file.Item2.Id))}."));
        }
        catch (IOException)
        {
            // The reader has exited, so it is unknown which results it has seen.
            _printed.Clear();
        }

        return sent;
    }

    /// <summary>Prints a line per file, in order. With --wait, each line waits for its result.</summary>
    private async Task PrintAsync((InputFile File, EnqueuedJob Job)[] files, ProgressTask bar, CancellationToken cancellation)
    {
        var waiter = new JobPoller(parsed, client, [.. files.Select(file => file.Job.Id)], bar, timeout: null);
        var output = new Sums(parsed);
        bool asJson = parsed.AsJson;
        bool isTerminal = Terminal.IsTerminal(parsed.Out);

        // After an interruption, IDs stand in for the missing results, unless they would only spoil a list of checksums.
        bool printsIds = !_waits || !IsRepeatable || _inputs.Files.Count == 1 || asJson;
        foreach ((int index, (InputFile file, EnqueuedJob job)) in files.Index())
        {
            bool mustWait = _waits && _fatal is null && waiter.ResultOf(index) is null;
            if (mustWait || output.IsFull)
            {
                output.Flush();
            }

            try
            {
                await (mustWait ? waiter.WaitAsync(index, cancellation) : Task.CompletedTask);
            }
            catch (CliException failure)
            {
                _inputs.Errors.Add($"{file.Name}: {failure.Message}");
                continue;
            }
            catch (OperationCanceledException interrupted)
            {
                _fatal = interrupted;
            }

            string? result = waiter.ResultOf(index);
            if (result is not null && !asJson)
            {
                output.Add(result, file.Name);
            }
            else if (result is not null || printsIds)
            {
                // Piped output has only the ID; a terminal also shows the file name.
                string path = Utf8.IsValid(file.Path) ? Encoding.UTF8.GetString(file.Path) : file.Name;
                output.AddLine(!asJson ? $"{job.Id}{(isTerminal ? $"\t{file.Name}" : "")}"
                    : JsonSerializer.Serialize(new SentFile(path, job.Id, !job.Replayed, result), CliJson.Default.SentFile));
            }

            _printed.AddRange(result is null ? [] : [job.Id]);
        }

        output.Flush();
    }

    /// <summary>Says what was not sent, or not as it was given.</summary>
    private void WriteFileNotices((InputFile File, EnqueuedJob Job)[] sent, int total)
    {
        parsed.WriteNotices(_inputs.Skipped);
        parsed.WriteNotices([.. _inputs.Special, .. _inputs.Errors]);
        if ((!_waits || _options.Batch is not null)
            && sent.Where(file => StoredName.Shorten(file.File.Name) != file.File.Name).ToArray() is [var first, ..] shortened)
        {
            parsed.WriteNotice($"{HumanFormat.Count(shortened.Length, "path is", "paths are")} too long to be stored whole, such as "
                + $"{first.File.Name}. Only 'enqueue --wait' prints more than the last {Limits.MaxNameBytes} bytes.");
        }

        if (sent.Count(file => file.Job.Replayed) is > 0 and int duplicates)
        {
            parsed.WriteNotice(
                $"the cluster already had {duplicates} of {HumanFormat.Count(total, "file")} with these iterations and this "
                + "priority. Use --again to create new jobs.");
        }
    }

    /// <summary>A paused batch or client holds new jobs too. One job stands for all.</summary>
    private async Task WarnIfPausedAsync(string id, int count, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(NoticeTimeout, client.Time, cancellation);
        try
        {
            if (await client.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, timeout.Token) is { Paused: true } job)
            {
                parsed.WriteNotice(count == 1 ? PausedJobs.Describe(job)
                    : $"the jobs are paused. To resume them, run: {PausedJobs.ResumeCommand(new() { Batch = job.Batch })}");
            }
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            // Best effort: the command has succeeded.
        }
    }
}
