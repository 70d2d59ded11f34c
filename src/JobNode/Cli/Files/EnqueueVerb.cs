using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Runtime;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Platform;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary><c>jobnode enqueue</c>: submits files as jobs, recursing into directories, and prints their IDs or results.</summary>
internal sealed class EnqueueVerb(
    ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, ProofSaver proofs, bool waits)
{
    /// <summary>The jobs are already durable, so a notice about them is not worth a long wait.</summary>
    private static readonly TimeSpan NoticeTimeout = TimeSpan.FromSeconds(2);

    private readonly FileRun _run = new(parsed, api, options, inputs, wantsResults: waits);

    /// <summary>A message for each reason why the list is incomplete.</summary>
    private readonly List<string> _failures = [];

    /// <summary>The node's summary of the run. It is null unless the run has finished its part of a batch.</summary>
    private RunView? _finished;

    private JobSelection Batch =>
        new() { Batch = options.Batch, Client = _finished?.Client, Connection = ConnectionFlags.Repeat(parsed) };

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
            "find . -name '*.jpg' | jobnode enqueue --files-from - -i 1000 --wait",
            "tar c folder | jobnode enqueue - --iterations 3 --priority 5");
        Argument<string[]> files = verb.Define(new Argument<string[]>("FILE")
        {
            Description = "Each file becomes a job. It is hashed here: its digest, name and absolute path are sent, but not its "
                + "content. Directories are read recursively, skipping symlinks; - is standard input.",
            Arity = ArgumentArity.ZeroOrMore,
        });
        Func<ParseResult, JobOptions> readOptions = JobOptions.DefineFlags(verb);
        Func<ParseResult, FileList?> readList = FileList.DefineFlags(verb);
        Option<string[]> exclude = verb.Define(new Option<string[]>("--exclude")
        {
            HelpName = "PATTERN",
            Description = "Leave out files and directories with this name, such as lost+found or '*.tmp'. A pattern with a slash "
                + "must match the whole path. May be repeated.",
        });
        Option<bool> replace = verb.Define(Flags.Switch(
            "--replace",
            "Once every file is sent, list only these in the batch: your other jobs in it are superseded, whatever their "
            + "paths, settings or keys."));
        Option<bool> wait = verb.Define(
            Flags.Switch("--wait", $"Wait for the results and print them in {HashSetting.SumPrograms} format. If you "
            + "interrupt it, repeat the command to continue.").Alias("-w"));
        Option<bool> pull = verb.Define(ResultsVerb.PullFlag());
        Option<string?> directory = verb.Define(ProofSaver.Flag(" Needs --wait, and implies --proof."));
        verb.DefineJson("Print a line of JSON per file: {\"file\", \"id\", \"sent\"}, and \"result\" with --wait. "
            + "\"sent\" is false if the cluster already had the job.");
        return verb.WithApiAction(async (parsed, api, cancellation) =>
        {
            string[] arguments = parsed.GetValue(files) ?? [];
            FileList? list = readList(parsed);
            if (arguments.Length == 0 && list is null)
            {
                throw new CliException(ExitCode.Usage, "FILE is missing. Name the files, or a list of them with --files-from.");
            }

            bool waits = parsed.GetValue(wait);
            bool pulls = parsed.GetValue(pull);
            if (pulls && !waits && !parsed.IsFromVariable(pull))
            {
                throw new CliException(ExitCode.Usage, "--pull needs --wait. Later, use: jobnode results --batch NAME --pull");
            }

            JobOptions options = readOptions(parsed);
            if (parsed.GetValue(directory) is not null && !parsed.IsFromVariable(directory))
            {
                if (!waits)
                {
                    throw new CliException(
                        ExitCode.Usage,
                        "--proofs needs --wait. Or use --proof, and later: jobnode results --batch NAME --proofs DIR");
                }

                options = options with { HasProof = true };
            }

            if (options.Batch is not null)
            {
                options = options with { Replaces = parsed.GetValue(replace) };
            }
            else if (parsed.GetValue(replace) && !parsed.IsFromVariable(replace))
            {
                throw new CliException(ExitCode.Usage, "--replace needs --batch: name the batch whose list it replaces.");
            }

            var proofs = new ProofSaver(parsed, api, waits && options.HasProof ? parsed.GetValue(directory) : null)
            {
                Retry = Retries.ForWait(parsed),
            };

            // The listing has a thread of its own, since a slow disk must not hold up Ctrl-C.
            Task<InputFiles> listing = DedicatedThread.RunAsync(() => new InputFiles(
                arguments, list, parsed.GetValue(exclude) ?? [], parsed.GetValue(directory), cancellation));
            InputFiles inputs = await parsed.WithProgressAsync(
                "Listing the files",
                1,
                _ => SlowListing.WaitAsync(listing, api.ConnectAsync, api.Time, cancellation),
                showEta: false);
            return await new EnqueueVerb(parsed, api, options, inputs, proofs, waits).RunAsync(pulls && waits, cancellation);
        });
    }

    private async Task<int> RunAsync(bool pulls, CancellationToken cancellation)
    {
        if (options.Key is not null && inputs.Files.Count > 1)
        {
            throw new CliException(ExitCode.Usage, "--idempotency-key identifies one job: send one file at a time with it.");
        }

        if (inputs.Files.Exists(file => file.IsStandardInput))
        {
            parsed.WarnIfShellCorrupts(StandardStream.Input);
        }

        int total = inputs.Files.Count + inputs.Errors.Count + inputs.Special.Count;
        (Exception? fatal, IReadOnlyList<string> unprinted, bool hasLostReader) = await parsed.WithProgressAsync(
            $"Sending {HumanFormat.Count(inputs.Files.Count, "file")}", 1, bar => SendAndPrintAsync(bar, cancellation));
        _failures.AddRange(unprinted);
        var summary = RunSummary.Of(_run.Jobs, _finished?.Superseded ?? 0);
        int sent = summary.Files;
        WriteFileNotices();
        WriteRunNotices(summary);
        JobView? last = null;
        if (!waits && fatal is null && sent > 0)
        {
            last = await TryReadAsync(Array.FindLast(_run.Jobs, job => job.Exists).Id, cancellation);
        }

        WriteSummary(summary, last, total, hasFailed: fatal is not null || _failures.Count > 0);
        if (last is { Paused: true })
        {
            // A paused batch or client holds new jobs too, so the last job stands for all.
            parsed.WriteNotice(sent == 1
                ? PausedJobs.Describe(last, parsed)
                : $"the jobs are paused. To resume them, run: {PausedJobs.ResumeCommand(last.Batch, parsed)}");
        }

        bool isWhole = inputs.Errors.Count + _failures.Count == 0;
        if (pulls && fatal is null && isWhole && !hasLostReader)
        {
            await PullAsync(cancellation);
        }

        if (fatal is null && isWhole && inputs.Special.Count == 0)
        {
            return 0;
        }

        string advice = Advise(sent, total, hasEndedEarly: fatal is not null);
        if (options.Replaces && inputs.Errors.Count > 0)
        {
            advice += " Nothing was replaced.";
        }

        if (pulls && !isWhole)
        {
            advice += " Nothing was pulled.";
        }

        if (fatal is { IsCommandFailure: true } failure)
        {
            throw new CliException(failure.Code, $"{failure.Explanation} {advice}".TrimEnd());
        }

        if (fatal is not null)
        {
            throw new CliException(ExitCode.Interrupted, $"interrupted. {advice}".TrimEnd());
        }

        if (advice.Length > 0)
        {
            throw new CliException(ExitCode.Failed, advice.TrimStart());
        }

        return ExitCode.Failed;
    }

    private async Task PullAsync(CancellationToken cancellation)
    {
        IEnumerable<string> ids = _run.Sent.Select(file => file.Job.Id.ToString());
        await ResultsVerb.PullAsync(parsed, api, ids, cancellation);
        proofs.WarnOfExpiry(ids.Take(1).Select(id => new ProvedResult(id, "", options.Iterations, options.HasProof)), Batch);
        if (_finished is not null)
        {
            await SupersededResults.PullAsync(parsed, api, Batch, proofs, cancellation);
        }
    }

    /// <summary>Says how far the command got, and what would finish it.</summary>
    private string Advise(int sent, int total, bool hasEndedEarly)
    {
        if (sent == 0)
        {
            return "";
        }

        bool isBatchUnfinished = options.Batch is not null && _finished is null;
        string count = $"{sent} of {total} files {(sent == 1 ? "is" : "are")} in the cluster";
        if (sent < total && hasEndedEarly)
        {
            return $"{count}; repeat the command to send the rest.";
        }

        if (sent < total)
        {
            return $"{count}{(isBatchUnfinished ? ", and the batch is incomplete" : "")}. "
                + "Repeat the command once the others can be read, or with --exclude NAME to leave them out.";
        }

        if (!hasEndedEarly)
        {
            return "";
        }

        if (!waits)
        {
            return isBatchUnfinished ? "Repeat the command to finish the batch." : "";
        }

        if (_run.IsRepeatable)
        {
            return "The work continues in the cluster; repeat the command to get the results.";
        }

        return "The work continues in the cluster. To get the results, run: "
            + $"jobnode wait {(sent == 1 ? _run.Sent.First().Job.Id : "ID...")}{ConnectionFlags.Repeat(parsed)}";
    }

    private async Task<PrintOutcome> SendAndPrintAsync(ProgressTask bar, CancellationToken cancellation)
    {
        var printer = new ResultPrinter(parsed, api, options, inputs, _run, proofs, waits);
        Exception? fatal = null;
        try
        {
            await SendAsync(bar, printer, cancellation);
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            fatal = error;
        }

        return await printer.FinishAsync(bar, fatal, cancellation);
    }

    private async Task SendAsync(ProgressTask bar, ResultPrinter printer, CancellationToken cancellation)
    {
        try
        {
            _finished = await _run.SendAsync(bar, printer.Start, cancellation);
        }
        catch (JobNodeException failure) when (failure.Problem is { Type: "/problems/run-incomplete" } problem)
        {
            _failures.Add($"the batch is incomplete. {problem.Detail}");
        }

        WriteContinuations();
        if (options.Key is not null && _run.Jobs is [{ IsReplay: true } replayed])
        {
            await RejectIfCancelledAsync(replayed.Id, cancellation);
        }
    }

    /// <summary>Names the files that continue their cancelled jobs. With --wait, this must not wait for the results.</summary>
    private void WriteContinuations()
    {
        if (!options.HasProof
            || _run.Sent.Where(file => file.Job.ContinuedFrom > 0).ToArray() is not [var first, .. var others])
        {
            return;
        }

        string more = others.Length == 0 ? "" : $", like {HumanFormat.Count(others.Length, "other file")}";
        parsed.WriteNotice($"{first.File.Name} continues its cancelled job from iteration {first.Job.ContinuedFrom}{more}. "
            + "Use --again to start from zero.");
    }

    /// <summary>Fails if the job that --idempotency-key has found will never have a result.</summary>
    private async Task RejectIfCancelledAsync(JobId id, CancellationToken cancellation)
    {
        JobView job = await api.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, cancellation);
        if (job is { State: JobStates.Cancelled })
        {
            _run.Jobs[0] = default;
            _failures.Clear();
            throw new CliException($"job {id} with this key was cancelled: send it with another --idempotency-key.");
        }
    }

    /// <summary>Says what was not sent, or not as it was given.</summary>
    private void WriteFileNotices()
    {
        parsed.WriteNotices(inputs.Skipped);
        parsed.WriteNotices([.. inputs.Special, .. inputs.Errors, .. _failures]);
        bool needsStoredNames = !waits || options.Batch is not null;
        if (!needsStoredNames)
        {
            return;
        }

        InputFile[] tooLong = [.. inputs.Files.Where((file, i) => StoredName.IsTooLong(file.Path) && _run.Jobs[i].Exists)];
        if (tooLong.Length > 0)
        {
            parsed.WriteNotice($"{HumanFormat.Count(tooLong.Length, "path is", "paths are")} too long to be stored whole, "
                + $"such as {tooLong[0].Name}. Only 'enqueue --wait' prints more than the last {Limits.MaxNameBytes} bytes.");
        }
    }

    /// <summary>Says which files the batch does not list, and what it has besides the finished run.</summary>
    private void WriteRunNotices(RunSummary summary)
    {
        IEnumerable<(InputFile File, SentJob Job)> unlisted =
            _run.Sent.Where(file => file.Job.Warning is not null).Take(summary.Unlisted);
        foreach (IGrouping<string?, string> names in unlisted.GroupBy(file => file.Job.Warning, file => file.File.Name))
        {
            int others = names.Count() - 1;
            parsed.WriteNotice($"{names.First()}{(others > 0 ? $" and {others} more" : "")}: {names.Key}");
        }

        if (_finished?.Warning is { } warning)
        {
            parsed.WriteNotice(warning);
        }

        long pending = _finished?.SupersededPending ?? 0;
        if (pending > 0)
        {
            parsed.WriteNotice($"{HumanFormat.Count(pending, "superseded job is", "superseded jobs are")} still computing. To "
                + $"stop that, run: jobnode cancel --state {JobStates.Superseded}{Batch.AsFlags}");
        }

        long left = _finished?.LeftInOtherRun ?? 0;
        if (left > 0)
        {
            string own = _finished?.LastRun is { } run ? $"the {run.Sent}" : "those";
            string xargs = inputs.HasList ? "" : " If xargs splits the files among commands, use --files-from instead.";
            parsed.WriteNotice($"the batch still lists {HumanFormat.Count(left, "other job")} besides {own} of this run. "
                + $"To list only what this command sends, repeat it with --replace.{xargs}");
        }
    }

    /// <summary>Sums up a finished run, and names the command that comes next. Otherwise, only counts the known files.</summary>
    /// <param name="summary">The counts.</param>
    /// <param name="last">The last job, for its estimate; null if it was not read.</param>
    /// <param name="total">The number of files that should be in the cluster.</param>
    /// <param name="hasFailed">Whether the command ends with an error.</param>
    private void WriteSummary(RunSummary summary, JobView? last, int total, bool hasFailed)
    {
        if (_finished is null)
        {
            if (summary.Unchanged > 0)
            {
                parsed.WriteNotice($"the cluster already had {summary.Unchanged} of {HumanFormat.Count(total, "file")} with "
                    + "these iterations and this priority. Use --again to create new jobs.");
            }

            return;
        }

        bool hasNextStep = !waits && !parsed.AsJson && !hasFailed && summary.Files == total;
        if (hasNextStep)
        {
            string estimate = last?.EtaSeconds is { } left ? $"; {HumanFormat.Estimate(left)} to go" : "";

            // The cluster has only the end of a long path, so 'results' would fail.
            string next = !inputs.Files.Exists(file => StoredName.IsTooLong(file.Path))
                ? $"run: jobnode wait{Batch.AsFlags} && jobnode results{Batch.AsFlags}"
                : _run.IsRepeatable ? "repeat this command with --wait." : "give these IDs to 'jobnode wait'.";
            parsed.WriteNotice($"{summary}{estimate}. To get the results, {next}");
        }
        else if (summary.IsRepeat)
        {
            parsed.WriteNotice($"{summary}.");
        }
    }

    /// <summary>Returns null if the job cannot be read in time, since the command has already succeeded.</summary>
    private async Task<JobView?> TryReadAsync(JobId id, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(NoticeTimeout, api.Time, cancellation);
        try
        {
            return await api.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, timeout.Token);
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            return null;
        }
    }
}
