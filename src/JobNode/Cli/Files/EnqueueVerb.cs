using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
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
/// <remarks>Results come with the jobs or are read by ID, so other jobs in the batch never show up.</remarks>
internal sealed class EnqueueVerb(
    ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, ProofSaver proofs, bool waits)
{
    /// <summary>The jobs are already durable, so a notice about them is not worth a long wait.</summary>
    private static readonly TimeSpan NoticeTimeout = TimeSpan.FromSeconds(2);

    private readonly FileRun _run = new(parsed, api, options, inputs, wantsResults: waits);

    /// <summary>A message for each job without a result, and for each other reason why the list is incomplete.</summary>
    private readonly List<string> _failures = [];

    /// <summary>The results whose proofs are on disk.</summary>
    private readonly HashSet<string> _proved = [];

    /// <summary>The failure or interruption that ended the command early.</summary>
    private Exception? _fatal;

    /// <summary>The node's summary of the run. It is null unless the run has finished its part of a batch.</summary>
    private RunView? _finished;

    /// <summary>Prints results while the last request is in flight, and returns how many files it has dealt with.</summary>
    private Task<int> _printing = Task.FromResult(0);

    private bool _hasLostReader;

    /// <summary>Whether repeating the command finds the same jobs.</summary>
    private bool IsRepeatable => options is { Key: null, IsAgain: false } && !inputs.Files.Exists(file => file.IsStream);

    /// <summary>The files that are in the cluster.</summary>
    private IEnumerable<(InputFile File, SentJob Job)> Sent => inputs.Files.Zip(_run.Jobs).Where(file => file.Second.Exists);

    /// <summary>The results that came with their jobs.</summary>
    private IEnumerable<ProvedResult> KnownResults => _run.Jobs
        .Where(job => job.Result is not null)
        .Select(job => ToProved($"{job.Id}", options.Function.Format(job.Result!.Value)));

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
        RunSummary summary = await parsed.WithProgressAsync(
            $"Sending {HumanFormat.Count(inputs.Files.Count, "file")}", 1, bar => SendAndPrintAsync(bar, cancellation));
        int sent = summary.Files;
        WriteFileNotices();
        WriteRunNotices(summary);
        JobView? last = null;
        if (!waits && _fatal is null && sent > 0)
        {
            last = await TryReadAsync(Array.FindLast(_run.Jobs, job => job.Exists).Id, cancellation);
        }

        WriteSummary(summary, last, total);
        if (last is { Paused: true })
        {
            // A paused batch or client holds new jobs too, so the last job stands for all.
            parsed.WriteNotice(sent == 1
                ? PausedJobs.Describe(last, parsed)
                : $"the jobs are paused. To resume them, run: {PausedJobs.ResumeCommand(last.Batch, parsed)}");
        }

        bool isWhole = inputs.Errors.Count + _failures.Count == 0;
        if (pulls && _fatal is null && isWhole && !_hasLostReader)
        {
            await PullAsync(cancellation);
        }

        if (_fatal is null && isWhole && inputs.Special.Count == 0)
        {
            return 0;
        }

        string advice = Advise(sent, total);
        if (options.Replaces && inputs.Errors.Count > 0)
        {
            advice += " Nothing was replaced.";
        }

        if (pulls && !isWhole)
        {
            advice += " Nothing was pulled.";
        }

        if (_fatal is { IsCommandFailure: true } failure)
        {
            throw new CliException(failure.Code, $"{failure.Explanation} {advice}".TrimEnd());
        }

        if (_fatal is not null)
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
        await ResultsVerb.PullAsync(parsed, api, Sent.Select(file => file.Job.Id.ToString()), cancellation);
        proofs.WarnOfExpiry(Sent.Take(1).Select(file => ToProved($"{file.Job.Id}", result: "")), Batch);

        // Only a run reports this count, and a cluster without runs has no superseded jobs.
        if (_finished?.Superseded is not null)
        {
            await SupersededResults.PullAsync(parsed, api, Batch, proofs, cancellation);
        }
    }

    /// <summary>Says how far the command got, and what would finish it.</summary>
    private string Advise(int sent, int total)
    {
        if (sent == 0)
        {
            return "";
        }

        bool isBatchUnfinished = options.Batch is not null && _finished is null;
        string count = $"{sent} of {total} files {(sent == 1 ? "is" : "are")} in the cluster";
        if (sent < total && _fatal is not null)
        {
            return $"{count}; repeat the command to send the rest.";
        }

        if (sent < total)
        {
            return $"{count}{(isBatchUnfinished ? ", and the batch is incomplete" : "")}. "
                + "Repeat the command once the others can be read, or with --exclude NAME to leave them out.";
        }

        if (_fatal is null)
        {
            return "";
        }

        if (!waits)
        {
            return isBatchUnfinished ? "Repeat the command to finish the batch." : "";
        }

        if (IsRepeatable)
        {
            return "The work continues in the cluster; repeat the command to get the results.";
        }

        return "The work continues in the cluster. To get the results, run: "
            + $"jobnode wait {(sent == 1 ? Sent.First().Job.Id : "ID...")}{ConnectionFlags.Repeat(parsed)}";
    }

    private async Task<RunSummary> SendAndPrintAsync(ProgressTask bar, CancellationToken cancellation)
    {
        try
        {
            await SendAsync(bar, cancellation);
            await TrySaveProofsAsync(KnownResults, cancellation);
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            _fatal = error;
        }

        try
        {
            // On a terminal, the batch's name says more than a screen of IDs.
            bool isQuiet = !waits && !parsed.AsJson && options.Batch is not null && Terminal.IsTerminal(parsed.Out);
            if (!isQuiet)
            {
                await PrintAsync(bar, cancellation);
            }

            if (waits && options.Iterations > 1 && _fatal is null)
            {
                await CheckForSuspectResultsAsync(cancellation);
            }
        }
        catch (IOException error) when (!StandardOutput.IsBrokenPipe(error))
        {
            if (_fatal is null)
            {
                string jobs = IsRepeatable ? "" : $" The jobs are: {string.Join(' ', Sent.Select(file => file.Job.Id))}.";
                _fatal = new CliException($"the output could not be written: {error.Message.TrimEnd('.')}.{jobs}");
            }
        }
        catch (IOException)
        {
            _hasLostReader = true;
        }

        return RunSummary.Of(_run.Jobs, _finished?.Superseded ?? 0);
    }

    private async Task SendAsync(ProgressTask bar, CancellationToken cancellation)
    {
        try
        {
            _finished = await _run.SendAsync(bar, StartPrinting, cancellation);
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
        if (!options.HasProof || Sent.Where(file => file.Job.ContinuedFrom > 0).ToArray() is not [var first, .. var others])
        {
            return;
        }

        string more = others.Length == 0 ? "" : $", like {HumanFormat.Count(others.Length, "other file")}";
        parsed.WriteNotice($"{first.File.Name} continues its cancelled job from iteration {first.Job.ContinuedFrom}{more}. "
            + "Use --again to start from zero.");
    }

    /// <summary>Prints on a thread of its own, since a slow reader must not hold up the run.</summary>
    private void StartPrinting(int files) => _printing = DedicatedThread.RunAsync(() => PrintKnownResults(0, files));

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

    /// <summary>Prints the sums of a range of files, up to the first whose result did not come with its job.</summary>
    /// <remarks>It prints none if their proofs must be saved first.</remarks>
    /// <returns>The index of that file, or the end of the range.</returns>
    private int PrintKnownResults(int next, int end)
    {
        if (parsed.AsJson || proofs.IsEnabled)
        {
            return next;
        }

        var output = new SumWriter(parsed);
        while (next < end && _run.Jobs[next].Result is { } digest)
        {
            output.Add(digest.Bytes[..options.Function.DigestBytes], inputs.Files[next].Path);
            if (output.IsFull)
            {
                output.Flush();
            }

            next++;
        }

        output.Flush();
        return next;
    }

    /// <summary>Prints a line per file, in order. With --wait, each line waits for its result.</summary>
    private async Task PrintAsync(ProgressTask bar, CancellationToken cancellation)
    {
        int printed = PrintKnownResults(await _printing, _run.Jobs.Length);
        if (printed == _run.Jobs.Length)
        {
            return;
        }

        JobPoller waiter = CreatePoller(bar, cancellation);
        var output = new SumWriter(parsed);
        bool asJson = parsed.AsJson;
        bool isTerminal = Terminal.IsTerminal(parsed.Out);

        // After an interruption, IDs stand in for the missing results, unless they would only spoil a list of checksums.
        bool printsIds = !waits || !IsRepeatable || inputs.Files.Count == 1;
        int polledJobs = 0;
        foreach ((InputFile file, SentJob job) in inputs.Files.Zip(_run.Jobs).Skip(printed).Where(file => file.Second.Exists))
        {
            bool isPolled = waits && job.Result is null;
            int index = polledJobs;
            if (isPolled)
            {
                polledJobs++;
            }

            bool mustWait = isPolled && waiter.ResultOf(index) is null;
            if (output.IsFull || mustWait)
            {
                output.Flush();
            }

            string? result = job.Result is { } known ? options.Function.Format(known) : null;
            try
            {
                // After a failure, only the results that have already been read are taken.
                if (isPolled && (_fatal is null || !mustWait))
                {
                    result = (await waiter.WaitAsync(index, cancellation)).Result;
                }
            }
            catch (Exception failure) when (failure.IsCommandFailure && failure != _fatal)
            {
                _failures.Add($"{file.Name}: {failure.Explanation}");
                continue;
            }
            catch (Exception error) when (error is OperationCanceledException || error == _fatal)
            {
                _fatal = error;
            }

            if (proofs.IsEnabled && result is not null && !await HasProofAsync(file, ToProved($"{job.Id}", result), cancellation))
            {
                continue;
            }

            if (asJson)
            {
                output.AddLine(ToJson(file, job, result));
            }
            else if (result is not null)
            {
                output.Add(result, file.Path);
            }
            else if (printsIds)
            {
                // Piped output has only the ID; a terminal also shows the file name.
                output.AddLine(isTerminal ? $"{job.Id}\t{Printable.Of(file.Name)}" : $"{job.Id}");
            }
        }

        output.Flush();
    }

    /// <summary>Fails the list if it has a result from before a quarantine. Without any, that takes one request.</summary>
    private async Task CheckForSuspectResultsAsync(CancellationToken cancellation)
    {
        RetryPolicy retries = Retries.ForWait(parsed);
        try
        {
            foreach (JobId[] ids in Sent.Select(file => file.Job.Id).Chunk(JobPoller.PageSize))
            {
                string path = $"/results?id={string.Join(',', ids)}";
                ResultPage page =
                    await retries.RunAsync(() => api.GetAsync(path, ApiJson.Default.ResultPage, cancellation), cancellation);
                if (page.Suspect is not null)
                {
                    _failures.Add($"the list is incomplete. {page.Suspect}");
                }

                if (page.Suspect is not null || page.Quarantined == 0)
                {
                    return;
                }
            }
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            _fatal = error;
        }
    }

    private JobPoller CreatePoller(ProgressTask bar, CancellationToken cancellation)
    {
        IEnumerable<SentJob> unfinished = waits ? _run.Jobs.Where(job => job is { Exists: true, Result: null }) : [];
        return new JobPoller(parsed, api, [.. unfinished.Select(job => job.Id.ToString())], bar, timeout: null)
        {
            OthersCompleted = _run.Jobs.Count(job => job.Result is not null),

            // A job may expire while an earlier line is still waiting.
            OnResults = async results =>
            {
                if (!await TrySaveProofsAsync(results.Select(job => ToProved(job.Id, job.Result!)), cancellation))
                {
                    throw _fatal!;
                }
            },
        };
    }

    private ProvedResult ToProved(string id, string result) => new(id, result, options.Iterations, options.HasProof);

    /// <returns>False after a failure that ends the command. An expired proof is none.</returns>
    private async Task<bool> TrySaveProofsAsync(IEnumerable<ProvedResult> results, CancellationToken cancellation)
    {
        if (!proofs.IsEnabled)
        {
            return true;
        }

        try
        {
            ProvedResult[] unsaved = [.. results.Where(job => !_proved.Contains(job.Result))];
            HashSet<ProvedResult> expired = await proofs.SaveUnexpiredAsync(unsaved, cancellation);
            _proved.UnionWith(unsaved.Except(expired).Select(job => job.Result));
            return true;
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            _fatal ??= error;
            return false;
        }
    }

    /// <summary>Whether a result's line may be printed. One that was read in a round that failed gets its proof now.</summary>
    private async Task<bool> HasProofAsync(InputFile file, ProvedResult job, CancellationToken cancellation)
    {
        if (_fatal is null && await TrySaveProofsAsync([job], cancellation) && !_proved.Contains(job.Result))
        {
            _failures.Add($"{file.Name}: {job.ExpiryMessage} Repeat the command to compute it again.");
        }

        return _proved.Contains(job.Result);
    }

    private static string ToJson(InputFile file, SentJob job, string? result)
    {
        string path = Utf8.IsValid(file.Path) ? Encoding.UTF8.GetString(file.Path) : file.Name;
        return JsonSerializer.Serialize(new SentFile(path, $"{job.Id}", !job.IsReplay, result), CliJson.Default.SentFile);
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
            Sent.Where(file => file.Job.Warning is not null).Take(summary.Unlisted);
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
    private void WriteSummary(RunSummary summary, JobView? last, int total)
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

        bool hasNextStep = !waits && !parsed.AsJson && _fatal is null && _failures.Count == 0 && summary.Files == total;
        if (hasNextStep)
        {
            string estimate = last?.EtaSeconds is { } left ? $"; {HumanFormat.Estimate(left)} to go" : "";

            // The cluster has only the end of a long path, so 'results' would fail.
            string next = !inputs.Files.Exists(file => StoredName.IsTooLong(file.Path))
                ? $"run: jobnode wait{Batch.AsFlags} && jobnode results{Batch.AsFlags}"
                : IsRepeatable ? "repeat this command with --wait." : "give these IDs to 'jobnode wait'.";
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
