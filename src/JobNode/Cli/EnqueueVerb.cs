using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Jobs;
using JobNode.Runtime;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode enqueue</c>: submits files as jobs, recursing into directories, and prints their IDs or results.</summary>
/// <remarks>
/// Results are read by job ID and not pulled. Other jobs in the batch therefore never show up, and an interrupted command can be
/// repeated (<see cref="ContentKeys"/>).
/// </remarks>
internal sealed class EnqueueVerb(ParseResult parsed, ApiClient client)
{
    /// <summary>The jobs are already durable, so a remark about them is not worth a long wait.</summary>
    private static readonly TimeSpan RemarkTimeout = TimeSpan.FromSeconds(2);

    private readonly InputFiles _inputs = new(parsed.GetRequiredValue<string[]>("FILE"));
    private readonly bool _waits = parsed.GetValue<bool>("--wait");

    /// <summary>Whether repeating the command finds the same jobs.</summary>
    private bool _isRepeatable;

    /// <summary>The failure or interruption that ended the command early.</summary>
    private Exception? _fatal;

    public static Verb Create() => new Verb(
        "enqueue",
        "Submit files as jobs and print their IDs.",
        "jobnode enqueue file.bin --iterations 1000000 --wait",
        "jobnode enqueue photos/ --iterations 1000 --wait >sums      # every file in it",
        "jobnode enqueue photos/ --iterations 1e9 --batch photos     # pull them later",
        "jobnode enqueue seed.bin --iterations 2^20 --hash sha256 --wait",
        "jobnode enqueue file.bin --iterations 3 --again  # a second job",
        "tar c folder | jobnode enqueue - --iterations 3 --priority 5")
    {
        new Argument<string[]>("FILE")
        {
            Description = "Each file becomes a job. Directories are sent recursively, skipping symlinks; - is standard input.",
            Arity = ArgumentArity.OneOrMore,
        },
        Flags.Iterations("--iterations", "How many times to apply the function: 1000, 5M or 1e9.").Alias("-i").Required(),
        Flags.Hash("The hash function (default sha512)."),
        Flags.Number("--priority", "From 0 to 9; higher runs first (default 0).", 0, Limits.MaxPriority),
        Flags.Text("--batch", "NAME", "Batch name for these jobs; other commands can select by it.").Alias("-b"),
        Flags.Switch("--proof", "Record checkpoints so that 'jobnode verify' can check the result in parallel."),
        Flags.IdempotencyKey("Idempotency key, for a single file."),
        Flags.Switch("--again", "Create new jobs even if the cluster already has them. Without this flag, a file that you "
            + "sent with the same bytes, batch, function, iterations, priority and --proof maps to the same job until that job "
            + "expires (--retention)."),
        Flags.Switch("--wait", "Wait for the results and print them in sha512sum or sha256sum format. If you interrupt it, "
            + "repeat the command to continue.").Alias("-w"),
        Flags.Switch("--json", "Print a line of JSON per file: {\"file\", \"id\", \"sent\"}, and \"result\" with --wait. "
            + "\"sent\" is false if the cluster already had the job."),
    }
    .WithApiAction((parsed, client, cancellation) => new EnqueueVerb(parsed, client).RunAsync(cancellation));

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        List<string> files = _inputs.Files;
        int total = files.Count + _inputs.Errors.Count;
        bool hasKey = parsed.GetValue<string>("--idempotency-key") is not null;
        if (hasKey && files.Count > 1)
        {
            throw new CliException(ExitCode.Usage, "--idempotency-key identifies one job: send one file at a time with it.");
        }

        // Fail fast if the cluster is unreachable, and discover other nodes for failover.
        await client.GetStatusAsync(cancellation);
        ContentKeys? keys = hasKey || parsed.GetValue<bool>("--again") ? null
            : await ContentKeys.CreateAsync(parsed, client, cancellation);
        _isRepeatable = keys is not null && !files.Exists(InputFiles.IsStream);
        SentFile[] done = await parsed.WithProgressAsync($"Sending {HumanFormat.Count(files.Count, "file")}", 1, async bar =>
        {
            SentFile[] sent = await SendAsync(keys, bar, cancellation);
            await PrintAsync(sent, bar, cancellation);
            return sent;
        });

        _inputs.Errors.ForEach(parsed.Remark);
        if (done.Count(file => !file.Sent) is > 0 and int duplicates)
        {
            parsed.Remark(
                $"the cluster already had {duplicates} of {HumanFormat.Count(total, "file")} with these iterations and this "
                + "priority. Use --again to create new jobs.");
        }

        if (!_waits && _fatal is null && done.Length > 0)
        {
            await RemarkIfPausedAsync(done, cancellation);
        }

        string retryHint = total > 1 && done.Length < total
                ? $"{done.Length} of {total} files are in the cluster; repeat the command to send the rest."
            : !_waits || _fatal is null || done.Length == 0 ? ""
            : _isRepeatable ? "The work continues in the cluster; repeat the command to get the results."
            : $"The work continues in the cluster. To get the results, run: jobnode wait {(total == 1 ? done[0].Id : "ID...")}";
        return _fatal switch
        {
            null when _inputs.Errors.Count == 0 => 0,
            null when retryHint.Length == 0 => ExitCode.Failed,
            null => throw new CliException(ExitCode.Failed, retryHint),
            CliException failure => throw new CliException(failure.Code, $"{failure.Message} {retryHint}".TrimEnd()),
            _ => throw new CliException(ExitCode.Interrupted, $"interrupted. {retryHint}".TrimEnd()),
        };
    }

    /// <returns>The files that are in the cluster.</returns>
    private async Task<SentFile[]> SendAsync(ContentKeys? keys, ProgressTask bar, CancellationToken cancellation)
    {
        SentFile?[] sent = new SentFile?[_inputs.Files.Count];
        try
        {
            await new FileUploader(parsed, client, _inputs, keys).SendAsync(sent, bar, cancellation);
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            _fatal = error;
        }

        return [.. sent.OfType<SentFile>()];
    }

    /// <summary>Prints a line per file, in order. With --wait, each line waits for its result.</summary>
    private async Task PrintAsync(SentFile[] files, ProgressTask bar, CancellationToken cancellation)
    {
        var waiter = new JobWaiter(parsed, client, [.. files.Select(file => file.Id)], bar, timeout: null);

        // After an interruption, IDs stand in for the missing results, unless they would only spoil a list of checksums.
        bool printsIds = !_waits || !_isRepeatable || _inputs.Files.Count == 1 || parsed.AsJson;
        foreach ((int index, SentFile file) in files.Index())
        {
            try
            {
                if (_waits && _fatal is null)
                {
                    await waiter.WaitAsync(index, cancellation);
                }
            }
            catch (CliException failure)
            {
                _inputs.Errors.Add($"{file.File}: {failure.Message}");
                continue;
            }
            catch (OperationCanceledException interrupted)
            {
                _fatal = interrupted;
            }

            try
            {
                if (waiter.ResultOf(index) is var result && (result is not null || printsIds))
                {
                    Print(file with { Result = result });
                }
            }
            catch (IOException error) when (StandardOutput.IsBrokenPipe(error))
            {
                break;
            }
            catch (IOException error)
            {
                _inputs.Errors.Add($"{file.File} is job {file.Id}, which could not be printed: {error.Message}");
            }
        }
    }

    /// <summary>A paused batch or client holds new jobs too. One job stands for all.</summary>
    private async Task RemarkIfPausedAsync(SentFile[] files, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(RemarkTimeout, client.Time, cancellation);
        try
        {
            if (await client.GetAsync($"/jobs/{files[^1].Id}", ApiJson.Default.JobView, timeout.Token) is { Paused: true } job)
            {
                parsed.Remark(files.Length == 1 ? PausedJobs.Describe(job)
                    : $"the jobs are paused. To resume them, run: {PausedJobs.ResumeCommand(new() { Batch = job.Batch })}");
            }
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            // Best effort: the command has succeeded.
        }
    }

    private void Print(SentFile file)
    {
        // Piped output has only the ID; a terminal also shows the file name.
        string name = Terminal.IsTerminal(parsed.Out) ? $"\t{file.File}" : "";
        parsed.PrintLine(parsed.AsJson ? JsonSerializer.Serialize(file, CliJson.Default.SentFile)
            : file.Result is null ? $"{file.Id}{name}"
            : ChecksumLine(file.Result, file.File));
    }

    /// <summary>Formats like sha512sum, which escapes a name with a newline and starts that line with a backslash.</summary>
    internal static string ChecksumLine(string result, string name) => name.Contains('\n', StringComparison.Ordinal)
        ? $@"\{result}  {name.Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\n", @"\n", StringComparison.Ordinal)}"
        : $"{result}  {name}";
}
