using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Runtime;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary><c>jobnode enqueue</c>: submits files as jobs, recursing into directories, and prints their IDs or results.</summary>
/// <remarks>Results are read by job ID, so other jobs in the batch never show up.</remarks>
internal sealed class EnqueueVerb(ParseResult parsed, ApiClient client, JobOptions options, InputFiles inputs, bool waits)
{
    /// <summary>The jobs are already durable, so a notice about them is not worth a long wait.</summary>
    private static readonly TimeSpan NoticeTimeout = TimeSpan.FromSeconds(2);

    /// <summary>The jobs whose results have been written.</summary>
    private readonly List<string> _printed = [];

    /// <summary>The failure or interruption that ended the command early.</summary>
    private Exception? _fatal;

    /// <summary>Whether repeating the command finds the same jobs.</summary>
    private bool IsRepeatable => options is { Key: null, IsAgain: false } && !inputs.Files.Exists(file => file.IsStream);

    public static Verb Create()
    {
        var verb = new Verb(
            "enqueue",
            "Submit files as jobs and print their IDs.",
            "jobnode enqueue file.bin --iterations 1000000 --wait",
            "jobnode enqueue photos/ --iterations 1000 --wait >sums      # every file in it",
            "jobnode enqueue photos/ --iterations 1e9 --batch photos     # results later",
            "jobnode enqueue seed.bin --iterations 2^20 --hash sha256 --wait",
            "jobnode enqueue file.bin --iterations 3 --again  # a second job",
            "tar c folder | jobnode enqueue - --iterations 3 --priority 5");
        Argument<string[]> files = verb.Define(new Argument<string[]>("FILE")
        {
            Description = "Each file becomes a job. It is hashed here, and only its name and digest are sent. Directories are "
                + "read recursively, skipping symlinks; - is standard input.",
            Arity = ArgumentArity.OneOrMore,
        });
        Func<ParseResult, JobOptions> readOptions = JobOptions.DefineFlags(verb);
        Option<bool> wait = verb.Define(
            Flags.Switch("--wait", $"Wait for the results and print them in {HashSetting.SumPrograms} format. If you "
            + "interrupt it, repeat the command to continue.").Alias("-w"));
        Option<bool> pull = verb.Define(ResultsVerb.PullFlag());
        verb.DefineJson("Print a line of JSON per file: {\"file\", \"id\", \"sent\"}, and \"result\" with --wait. "
            + "\"sent\" is false if the cluster already had the job.");
        return verb.WithApiAction((parsed, client, cancellation) =>
        {
            (bool waits, bool pulls) = (parsed.GetValue(wait), parsed.GetValue(pull));
            return pulls && !waits && !parsed.IsFromVariable(pull)
                ? throw new CliException(ExitCode.Usage, "--pull needs --wait. Later, use: jobnode results --pull")
                : new EnqueueVerb(parsed, client, readOptions(parsed), new InputFiles(parsed.GetRequiredValue(files)), waits)
                    .RunAsync(pulls, cancellation);
        });
    }

    private async Task<int> RunAsync(bool pulls, CancellationToken cancellation)
    {
        if (options.Key is not null && inputs.Files.Count > 1)
        {
            throw new CliException(ExitCode.Usage, "--idempotency-key identifies one job: send one file at a time with it.");
        }

        if (inputs.Files.Exists(file => file.Name == InputFiles.StandardInput))
        {
            parsed.WarnIfShellCorrupts(StandardStream.Input);
        }

        int total = inputs.Files.Count + inputs.Errors.Count + inputs.Special.Count;
        (InputFile File, EnqueuedJob Job)[] sent = await parsed.WithProgressAsync(
            $"Sending {HumanFormat.Count(inputs.Files.Count, "file")}", 1, bar => SendAndPrintAsync(bar, cancellation));
        WriteFileNotices(sent, total);
        if (!waits && _fatal is null && sent.Length > 0)
        {
            WriteNextStep(await TryReadAsync(sent[^1].Job.Id, cancellation), sent.Length, isComplete: sent.Length == total);
        }

        if (pulls && _fatal is null)
        {
            await ResultsVerb.PullAsync(parsed, client, _printed, cancellation);
        }

        string ids = sent is [var only] ? only.Job.Id : "ID...";
        string retryHint = sent.Length == 0 ? ""
            : sent.Length < total ? $"{sent.Length} of {total} files {(sent.Length == 1 ? "is" : "are")} in the cluster; repeat "
                + "the command to send the rest."
            : !waits || _fatal is null ? ""
            : IsRepeatable ? "The work continues in the cluster; repeat the command to get the results."
            : $"The work continues in the cluster. To get the results, run: jobnode wait {ids}{ConnectionFlags.Repeat(parsed)}";
        return _fatal switch
        {
            null when inputs.Errors.Count + inputs.Special.Count == 0 => 0,
            null when retryHint.Length == 0 => ExitCode.Failed,
            null => throw new CliException(ExitCode.Failed, retryHint),
            CliException failure => throw new CliException(failure.Code, $"{failure.Message} {retryHint}".TrimEnd()),
            _ => throw new CliException(ExitCode.Interrupted, $"interrupted. {retryHint}".TrimEnd()),
        };
    }

    /// <returns>The files that are in the cluster.</returns>
    private async Task<(InputFile, EnqueuedJob)[]> SendAndPrintAsync(ProgressTask bar, CancellationToken cancellation)
    {
        var run = new FileRun(parsed, client, options, inputs);
        try
        {
            await run.SendAsync(bar, cancellation);
            if (options.Key is not null && run.Jobs is [{ Replayed: true, Id: var id }]
                && await client.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, cancellation) is { State: JobStates.Cancelled })
            {
                run.Jobs[0] = null;
                throw new CliException($"job {id} with this key was cancelled: send it with another --idempotency-key.");
            }
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            _fatal = error;
        }

        (InputFile, EnqueuedJob)[] sent = [.. inputs.Files.Zip(run.Jobs).Where(file => file.Second is not null)!];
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
        bool printsIds = !waits || !IsRepeatable || inputs.Files.Count == 1 || asJson;
        foreach ((int index, (InputFile file, EnqueuedJob job)) in files.Index())
        {
            bool mustWait = waits && _fatal is null && waiter.ResultOf(index) is null;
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
                inputs.Errors.Add($"{file.Name}: {failure.Message}");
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
                output.AddLine(!asJson ? $"{job.Id}{(isTerminal ? $"\t{Printable.Of(file.Name)}" : "")}"
                    : JsonSerializer.Serialize(new SentFile(path, job.Id, !job.Replayed, result), CliJson.Default.SentFile));
            }

            _printed.AddRange(result is null ? [] : [job.Id]);
        }

        output.Flush();
    }

    /// <summary>Says what was not sent, or not as it was given.</summary>
    private void WriteFileNotices((InputFile File, EnqueuedJob Job)[] sent, int total)
    {
        parsed.WriteNotices(inputs.Skipped);
        parsed.WriteNotices([.. inputs.Special, .. inputs.Errors]);
        if ((!waits || options.Batch is not null)
            && sent.Where(file => StoredName.Shorten(file.File.Name) != file.File.Name).ToArray() is [var first, ..] shortened)
        {
            parsed.WriteNotice($"{HumanFormat.Count(shortened.Length, "path is", "paths are")} too long to be stored whole, "
                + $"such as {first.File.Name}. Only 'enqueue --wait' prints more than the last {Limits.MaxNameBytes} bytes.");
        }

        if (sent.Count(file => file.Job.Replayed) is > 0 and int duplicates)
        {
            parsed.WriteNotice(
                $"the cluster already had {duplicates} of {HumanFormat.Count(total, "file")} with these iterations and this "
                + "priority. Use --again to create new jobs.");
        }
    }

    /// <summary>Sums up a batch, and names the command that comes next. A paused batch or client holds new jobs too.</summary>
    /// <param name="last">The last job, which stands for all; null if it could not be read.</param>
    /// <param name="count">The number of files that are in the cluster.</param>
    /// <param name="isComplete">Whether those are all.</param>
    private void WriteNextStep(JobView? last, int count, bool isComplete)
    {
        if (options.Batch is { } batch && isComplete && !parsed.AsJson)
        {
            string flags = new JobSelection { Batch = batch, Connection = ConnectionFlags.Repeat(parsed) }.AsFlags;
            parsed.WriteNotice($"sent {HumanFormat.Count(count, "file")} to batch {batch}"
                + (last?.EtaSeconds is { } left ? $", {HumanFormat.Estimate(left)} left" : "")
                + $". To get the results, run: jobnode wait{flags} && jobnode results{flags}");
        }

        if (last is { Paused: true })
        {
            parsed.WriteNotice(count == 1 ? PausedJobs.Describe(last, parsed)
                : $"the jobs are paused. To resume them, run: {PausedJobs.ResumeCommand(last.Batch, parsed)}");
        }
    }

    /// <summary>Best effort: the command has succeeded.</summary>
    private async Task<JobView?> TryReadAsync(string id, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(NoticeTimeout, client.Time, cancellation);
        try
        {
            return await client.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, timeout.Token);
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            return null;
        }
    }
}
