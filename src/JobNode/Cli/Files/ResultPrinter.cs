using System.CommandLine;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Jobs;
using JobNode.Platform;
using JobNode.Runtime;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary>Prints a line for each file that <c>enqueue</c> has sent: its ID, or its result once its proof is saved.</summary>
/// <remarks>Results come with the jobs or are read by ID, so other jobs in the batch never show up.</remarks>
internal sealed class ResultPrinter(
    ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, FileRun run, ProofSaver proofs, bool waits)
{
    private readonly List<string> _failures = [];

    /// <summary>The results whose proofs are on disk.</summary>
    private readonly HashSet<string> _proved = [];

    /// <summary>The failure or interruption after which nothing more is read from the cluster.</summary>
    private Exception? _fatal;

    /// <summary>Prints results while the last request is in flight, and returns how many files it has dealt with.</summary>
    private Task<int> _printing = Task.FromResult(0);

    /// <summary>The results that came with their jobs.</summary>
    private IEnumerable<ProvedResult> KnownResults => run.Jobs
        .Where(job => job.Result is not null)
        .Select(job => ToProved($"{job.Id}", options.Function.Format(job.Result!.Value)));

    /// <summary>Prints the first files on a thread of its own, since a slow reader must not hold up the run.</summary>
    public void Start(int files) => _printing = DedicatedThread.RunAsync(() => PrintKnownResults(0, files));

    /// <summary>Prints the remaining lines.</summary>
    /// <param name="bar">Shows the progress.</param>
    /// <param name="fatal">What has ended the sending early, or null.</param>
    /// <param name="cancellation">Ends the wait for results. The lines that are known are still printed.</param>
    public async Task<PrintOutcome> FinishAsync(ProgressTask bar, Exception? fatal, CancellationToken cancellation)
    {
        _fatal = fatal;
        if (_fatal is null)
        {
            await TrySaveProofsAsync(KnownResults, cancellation);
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
            string jobs = run.IsRepeatable ? "" : $" The jobs are: {string.Join(' ', run.Sent.Select(file => file.Job.Id))}.";
            _fatal ??= new CliException($"the output could not be written: {error.Message.TrimEnd('.')}.{jobs}");
        }
        catch (IOException)
        {
            return new PrintOutcome(_fatal, _failures, HasLostReader: true);
        }

        return new PrintOutcome(_fatal, _failures, HasLostReader: false);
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
        while (next < end && run.Jobs[next].Result is { } digest)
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
        int printed = PrintKnownResults(await _printing, run.Jobs.Length);
        if (printed == run.Jobs.Length)
        {
            return;
        }

        JobPoller waiter = CreatePoller(bar, cancellation);
        var output = new SumWriter(parsed);
        bool asJson = parsed.AsJson;
        bool isTerminal = Terminal.IsTerminal(parsed.Out);

        // After an interruption, IDs stand in for the missing results, unless they would only spoil a list of checksums.
        bool printsIds = !waits || !run.IsRepeatable || inputs.Files.Count == 1;
        int polledJobs = 0;
        foreach ((InputFile file, SentJob job) in inputs.Files.Zip(run.Jobs).Skip(printed).Where(file => file.Second.Exists))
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
            foreach (JobId[] ids in run.Sent.Select(file => file.Job.Id).Chunk(JobPoller.PageSize))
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
        IEnumerable<SentJob> unfinished = waits ? run.Jobs.Where(job => job is { Exists: true, Result: null }) : [];
        return new JobPoller(parsed, api, [.. unfinished.Select(job => job.Id.ToString())], bar, timeout: null)
        {
            OthersCompleted = run.Jobs.Count(job => job.Result is not null),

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
}

/// <summary>What a <see cref="ResultPrinter"/> could not print.</summary>
/// <param name="Fatal">The failure or interruption that ended the command early, or null.</param>
/// <param name="Failures">A message for each job without a result, and for each other reason why the list is incomplete.</param>
/// <param name="HasLostReader">Whether the reader of the output has closed it.</param>
internal sealed record PrintOutcome(Exception? Fatal, IReadOnlyList<string> Failures, bool HasLostReader);
