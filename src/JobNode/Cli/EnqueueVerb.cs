using System.Buffers;
using System.Collections.Concurrent;
using System.CommandLine;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary><c>jobnode enqueue</c>: uploads files as jobs, recursing into directories.</summary>
/// <remarks>
/// Every upload carries an idempotency key, so it can be retried on any node after any failure. The key is derived from the
/// file's content, iterations, priority and --proof, which makes rerunning the whole command idempotent too.
/// </remarks>
internal sealed class EnqueueVerb(ParseResult parsed, ApiClient client)
{
    /// <summary>Files up to this size are read once, and kept in memory while they are in flight.</summary>
    private const long MaxSmallFileBytes = 1 << 20;

    /// <summary>Files of at least this size are looked up by their key before they are sent.</summary>
    private const long MinLookupBytes = 64 << 10;

    /// <summary>
    /// After this many consecutive new files, small files skip the lookup until a duplicate turns up. The lookup only saves
    /// bandwidth: the upload itself is deduplicated too.
    /// </summary>
    private const int MaxLookupMisses = 16;

    /// <summary>Below this total, SIMD lanes save less time than self-testing and calibrating their kernels costs.</summary>
    private const long MinBytesForLanes = 32 << 20;

    /// <summary>Enough concurrent result reads to hide round-trip latency.</summary>
    private const int MaxConcurrentReads = 16;

    /// <summary>
    /// How much of a pipe is buffered before the upload starts, because nodes disconnect idle clients. Input that fits in the
    /// buffer can also be retried.
    /// </summary>
    private const int ReadAheadBytes = 32 << 20;

    /// <summary>Together with <see cref="RetryDelay"/>, enough to outlast an election.</summary>
    private const int MaxAttempts = 6;

    /// <summary>The remaining files are skipped after this many rejections.</summary>
    private const int MaxRejections = 10;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private readonly ulong _iterations = parsed.GetValue<ulong?>("--iterations")!.Value;
    private readonly int _priority = parsed.GetValue<int?>("--priority") ?? 0;
    private readonly string? _batch = parsed.GetValue<string>("--batch");
    private readonly bool _hasProof = parsed.GetValue<bool>("--proof");
    private readonly string? _key = parsed.GetValue<string>("--idempotency-key");
    private readonly InputFiles _inputs = new(parsed.GetRequiredValue<string[]>("FILE"));

    /// <summary>The number of files seen so far per content digest.</summary>
    private readonly ConcurrentDictionary<Digest512, int> _copies = new();

    private readonly UploadWindow _window = new(client.Time);

    private MessageLanes _lanes = MessageLanes.Scalar;
    private int _rejections;

    /// <summary>Only a heuristic, so lost updates are harmless.</summary>
    private volatile int _lookupMisses;

    public static Verb Create() => new Verb(
        "enqueue",
        "Submit files as jobs and print their IDs.",
        "jobnode enqueue file.bin --iterations 1000000 --wait",
        "jobnode enqueue photos/ --iterations 1000 --batch photos    # every file in it",
        "jobnode enqueue file.bin --iterations 3 --again  # a second job",
        "tar c folder | jobnode enqueue - --iterations 3 --priority 5")
    {
        new Argument<string[]>("FILE")
        {
            Description = "Each file becomes a job. Directories are sent recursively, skipping symlinks; - is standard input.",
            Arity = ArgumentArity.OneOrMore,
        },
        Flags.Iterations("--iterations", "How many times to apply SHA-512: 1000, 5M or 1e9.").Alias("-i").Required(),
        Flags.Number("--priority", "From 0 to 9; higher runs first (default 0).", 0, Limits.MaxPriority),
        Flags.Text("--batch", "NAME", "Batch name for these jobs; jobs, pull and cancel can select by it.").Alias("-b"),
        Flags.Switch("--proof", "Record checkpoints so that 'jobnode verify' can check the result in parallel."),
        Flags.IdempotencyKey("Idempotency key, for a single file."),
        Flags.Switch("--again", "Create new jobs even if the cluster already has them. Without this flag, a file with the "
            + "same bytes, iterations, priority and --proof maps to the same job until that job expires (--retention)."),
        Flags.Switch("--wait", "Wait for the results and print them in sha512sum format.").Alias("-w"),
        Flags.Switch("--json", "Print a line of JSON per file: {\"file\", \"id\", \"sent\"}, and \"result\" with --wait. "
            + "\"sent\" is false if the cluster already had the job."),
    }
    .WithApiAction((parsed, client, cancellation) => new EnqueueVerb(parsed, client).RunAsync(cancellation));

    private async Task<int> RunAsync(CancellationToken cancellation)
    {
        List<string> files = _inputs.Files;
        int total = files.Count + _inputs.Errors.Count;
        if (_key is not null && files.Count > 1)
        {
            throw new CliException(ExitCode.Usage, "--idempotency-key identifies one job: send one file at a time with it.");
        }

        // Fail fast if the cluster is unreachable, and discover other nodes for failover.
        await client.GetStatusAsync(cancellation);
        SentFile?[] sent = new SentFile?[files.Count];
        Exception? fatal = null;
        try
        {
            await SendAsync(files, sent, cancellation);
        }
        catch (Exception error) when (error is CliException or OperationCanceledException)
        {
            fatal = error;
        }

        SentFile[] done = [.. sent.OfType<SentFile>()];
        bool wait = parsed.GetValue<bool>("--wait");
        if (wait && fatal is null && done.Length > 1)
        {
            await ReadResultsAsync(done, cancellation);
        }

        foreach (SentFile file in done)
        {
            string? result = file.Result;
            try
            {
                if (wait && fatal is null && result is null)
                {
                    result = (await JobVerbs.WaitAsync(parsed, client, file.Id, null, cancellation)).Result;
                }
            }
            catch (CliException failure)
            {
                _inputs.Errors.Add($"{file.File}: {failure.Message}");
                continue;
            }
            catch (OperationCanceledException interrupted)
            {
                // Still print the IDs: the user needs them to fetch the results later.
                fatal = interrupted;
            }

            try
            {
                Print(file with { Result = result });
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

        foreach (string problem in _inputs.Errors)
        {
            await parsed.Error.WriteLineAsync($"jobnode: {problem}");
        }

        if (done.Count(file => !file.Sent) is > 0 and int duplicates)
        {
            await parsed.Error.WriteLineAsync(
                $"jobnode: the cluster already had {duplicates} of {HumanFormat.Count(total, "file")} with these "
                + "iterations and this priority. Use --again to create new jobs.");
        }

        string retryHint = total == done.Length || total == 1 ? ""
            : $"{done.Length} of {total} files are in the cluster; repeat the command to send the rest.";
        return fatal switch
        {
            null when _inputs.Errors.Count == 0 => 0,
            null when retryHint.Length == 0 => ExitCode.Failed,
            null => throw new CliException(ExitCode.Failed, retryHint),
            CliException failure => throw new CliException(failure.Code, $"{failure.Message} {retryHint}".TrimEnd()),
            _ => throw new CliException(ExitCode.Interrupted, $"interrupted. {retryHint}".TrimEnd()),
        };
    }

    private Task<bool> SendAsync(List<string> files, SentFile?[] sent, CancellationToken cancellation)
    {
        // Progress counts each byte twice: once hashed for the key, once uploaded.
        long[] lengths = [.. files.Select(file => new FileInfo(file) is { Exists: true } found ? found.Length : 0)];
        long bytes = 2 * lengths.Sum();
        if (lengths.Length > 1 && lengths.Sum() >= MinBytesForLanes)
        {
            _lanes = new MessageLanes(ChainKernel.Create(forcedPath: null).MessagePlan, new WorkQueue());
        }

        return parsed.WithProgressAsync(HumanFormat.Count(files.Count, "file"), Math.Max(1, bytes), async progress =>
        {
            await Parallel.ForEachAsync(
                files.Index(),
                new ParallelOptions { MaxDegreeOfParallelism = UploadWindow.MaxUploads, CancellationToken = cancellation },
                async (file, token) =>
                {
                    try
                    {
                        bool isStream = InputFiles.IsStream(file.Item);
                        using UploadWindow.Slot slot = await _window.AcquireAsync(
                            file.Index, isStream ? ReadAheadBytes : lengths[file.Index], token);
                        sent[file.Index] = isStream
                            ? await SendStreamAsync(file.Item, slot, token)
                            : await SendFileAsync(file.Item, slot, progress, token);
                    }
                    catch (Exception error) when (error is IOException or UnauthorizedAccessException)
                    {
                        AddError(error.Message);
                    }
                    catch (CliException rejection) when (rejection.Code == ExitCode.Failed && files.Count > 1
                        && Interlocked.Increment(ref _rejections) < MaxRejections)
                    {
                        AddError($"{file.Item}: {rejection.Message}");
                    }
                });
            return true;
        });
    }

    /// <summary>
    /// Prefetches finished results, stopping at about the first unfinished job. Errors are left to the per-job wait, which
    /// retries and reports them.
    /// </summary>
    private async Task ReadResultsAsync(SentFile[] files, CancellationToken cancellation)
    {
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        await Parallel.ForAsync(
            0,
            files.Length,
            new ParallelOptions { MaxDegreeOfParallelism = MaxConcurrentReads, CancellationToken = stop.Token },
            async (i, token) =>
            {
                files[i] = files[i] with { Result = (await FindAsync(files[i].Id, token))?.Result };
                if (files[i].Result is null)
                {
                    await stop.CancelAsync();
                }
            }).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    private void AddError(string problem)
    {
        lock (_inputs)
        {
            _inputs.Errors.Add(problem);
        }
    }

    private async Task<SentFile> SendFileAsync(
        string file, UploadWindow.Slot slot, ProgressTask progress, CancellationToken cancellation)
    {
        var info = new FileInfo(file);
        DateTime modifiedAt = info.LastWriteTimeUtc;

        // Reads from a network file system can hang and are not cancellable.
        ArraySegment<byte>? small = await Task.Run(() => ReadSmall(info), cancellation).WaitAsync(cancellation);
        Stream Open(long maxLength) => small is { } content
            ? new MemoryStream(content.Array!, 0, content.Count)
            : new FilePrefixStream(file, maxLength, progress);

        (Digest512 digest, long length) = await HashAsync(Open(long.MaxValue), cancellation);
        string key = _key ?? ApiClient.NewKey();
        bool isByContent = _key is null && !parsed.GetValue<bool>("--again");
        if (isByContent)
        {
            // Files with identical content still become separate jobs.
            int copy = _copies.AddOrUpdate(digest, 1, (_, count) => count + 1);
            key = $"cli-{_iterations}-{_priority}{(_hasProof ? "-proof" : "")}-{digest}{(copy == 1 ? "" : $"-{copy}")}";
        }

        bool lookUp = isByContent && length >= MinLookupBytes && (small is null || _lookupMisses < MaxLookupMisses);
        bool isOpened = false;
        Stream OpenBody()
        {
            isOpened = true;
            return Open(length);
        }

        SentFile sent = await UploadAsync(file, key, OpenBody, lookUp, MaxAttempts, slot, cancellation);
        _lookupMisses = sent.Sent ? _lookupMisses + 1 : 0;
        progress.Increment(small is not null ? 2 * length : isOpened ? 0 : length);
        return !isOpened || File.GetLastWriteTimeUtc(file) == modifiedAt
            || (await HashAsync(new FilePrefixStream(file, length, progress), cancellation)).Digest == digest ? sent
            : throw new IOException(
                $"{file} changed while it was being sent, so job {sent.Id} may have a mixture of old and new bytes. Send it "
                + "again when nothing is writing to it, with --again.");
    }

    /// <returns>Null if the file is large, or longer than its reported size.</returns>
    private static ArraySegment<byte>? ReadSmall(FileInfo file)
    {
        if (file.Length > MaxSmallFileBytes)
        {
            return null;
        }

        using var stream = new FileStream(file.FullName, FileMode.Open, FileAccess.Read, FileShare.Read, bufferSize: 0);
        byte[] buffer = GC.AllocateUninitializedArray<byte>((int)file.Length + 1);
        int length = stream.ReadAtLeast(buffer, buffer.Length, throwOnEndOfStream: false);
        return length < buffer.Length ? new ArraySegment<byte>(buffer, 0, length) : default(ArraySegment<byte>?);
    }

    private async Task<(Digest512 Digest, long Length)> HashAsync(Stream content, CancellationToken cancellation)
    {
        await using (content)
        {
            Digest512 digest = await Uploads.HashAsync(content, _lanes, cancellation).AsTask().WaitAsync(cancellation);
            return (digest, content.Position);
        }
    }

    /// <summary>Uploads from a pipe or another source that can be read only once.</summary>
    private async Task<SentFile> SendStreamAsync(string file, UploadWindow.Slot slot, CancellationToken cancellation)
    {
        // Opening a FIFO can block indefinitely and is not cancellable.
        await using Stream source = file == InputFiles.StandardInput
            ? Console.OpenStandardInput()
            : await Task.Run(() => File.OpenRead(file), cancellation).WaitAsync(cancellation);
        var input = PipeReader.Create(source);
        ReadResult start = await input.ReadAtLeastAsync(ReadAheadBytes, cancellation).AsTask().WaitAsync(cancellation);
        string key = _key ?? ApiClient.NewKey();
        if (start.IsCompleted)
        {
            byte[] content = start.Buffer.ToArray();
            return await UploadAsync(file, key, () => new MemoryStream(content), lookUp: false, MaxAttempts, slot, cancellation);
        }

        input.AdvanceTo(start.Buffer.Start);
        try
        {
            return await UploadAsync(file, key, () => input.AsStream(), lookUp: false, 1, slot, cancellation);
        }
        catch (CliException failure) when (failure.Code != ExitCode.Failed)
        {
            throw new CliException(
                failure.Code, $"{failure.Message} The input cannot be read again: save it to a file, and send that.");
        }
    }

    /// <summary>Uploads a job unless a lookup finds it. A job that was cancelled is resubmitted under a new key.</summary>
    private async Task<SentFile> UploadAsync(
        string file,
        string key,
        Func<Stream> open,
        bool lookUp,
        int maxAttempts,
        UploadWindow.Slot slot,
        CancellationToken cancellation)
    {
        bool hasFailed = false;
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                while (lookUp && await FindAsync($"key:{key}", cancellation) is { } existing)
                {
                    if (existing.State != "cancelled")
                    {
                        return new SentFile(file, existing.Id, Sent: false);
                    }

                    key = SuccessorKey(key, existing.Id);
                }

                lookUp = false;
                await using Stream body = open();
                (string id, bool isDuplicate) = await client.EnqueueAsync(body, BuildQuery(file), key, cancellation);
                slot.OnDelivered();
                if (!isDuplicate || await FindAsync(id, cancellation) is not { State: "cancelled" })
                {
                    // A duplicate may have been created by our own failed attempt.
                    return new SentFile(file, id, Sent: !isDuplicate || hasFailed);
                }

                key = _key is null ? SuccessorKey(key, id) : throw new CliException(
                    $"job {id} with this key was cancelled: send it with another --idempotency-key.");
            }
            catch (CliException failure) when (failure.Code is ExitCode.Unreachable or ExitCode.NoLeader)
            {
                if (attempt == maxAttempts)
                {
                    throw maxAttempts == 1 ? failure : new CliException(
                        failure.Code, $"{failure.Message} To retry {file}, use --idempotency-key {key}.");
                }

                hasFailed = !lookUp;
                await Task.Delay(RetryDelay, client.Time, cancellation);
                await slot.BackOffAsync(cancellation);
            }
        }
    }

    /// <summary>The key for resubmitting a cancelled job. Deterministic, so that repeats create only one job.</summary>
    private static string SuccessorKey(string key, string cancelledId) => $"{key[..Math.Min(key.Length, 200)]}-{cancelledId}";

    /// <summary>Looks up a job by ID or by <c>key:KEY</c>.</summary>
    private async Task<JobView?> FindAsync(string id, CancellationToken cancellation)
    {
        try
        {
            return await client.GetAsync($"/jobs/{id}", ApiJson.Default.JobView, cancellation);
        }
        catch (CliException failure) when (failure.Code == ExitCode.Failed)
        {
            return null;
        }
    }

    private string BuildQuery(string file)
    {
        // A path can exceed the limit on job names; a bare file name cannot.
        string name = InputFiles.IsStream(file) ? ""
            : Query.SanitizeFileName(Encoding.UTF8.GetByteCount(file) <= Limits.MaxNameBytes ? file : Path.GetFileName(file));
        return $"iterations={_iterations}&priority={_priority}&name={Uri.EscapeDataString(name)}"
            + $"&batch={Uri.EscapeDataString(_batch ?? "")}{(_hasProof ? "&proof=true" : "")}";
    }

    private void Print(SentFile file)
    {
        // Piped output has only the ID; a terminal also shows the file name.
        string name = new AnsiConsoleOutput(parsed.Out).IsTerminal ? $"\t{file.File}" : "";
        parsed.Out.WriteLine(parsed.AsJson ? JsonSerializer.Serialize(file, CliJson.Default.SentFile)
            : file.Result is null ? $"{file.Id}{name}"
            : ChecksumLine(file.Result, file.File));
    }

    /// <summary>Formats like sha512sum, which escapes a name with a newline and starts that line with a backslash.</summary>
    private static string ChecksumLine(string result, string name) => name.Contains('\n', StringComparison.Ordinal)
        ? $@"\{result}  {name.Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\n", @"\n", StringComparison.Ordinal)}"
        : $"{result}  {name}";

    /// <summary>
    /// Reads a fixed-length prefix of a file and advances the progress bar. The length is explicit because the file may grow, and
    /// files in /proc and /sys report a wrong size.
    /// </summary>
    private sealed class FilePrefixStream(string path, long length, ProgressTask progress)
        : FileStream(path, FileMode.Open, FileAccess.Read, FileShare.Read, 1 << 16, FileOptions.Asynchronous)
    {
        private long _bytesRead;

        public override long Length => length;

        public override async ValueTask<int> ReadAsync(
            Memory<byte> buffer, CancellationToken cancellationToken = default)
        {
            int wanted = (int)Math.Min(buffer.Length, length - _bytesRead);
            int read = await base.ReadAsync(buffer[..wanted], cancellationToken);
            _bytesRead += read;
            progress.Increment(read);
            return read > 0 || wanted == 0 || length == long.MaxValue ? read : throw new CliException(
                $"{Name} became shorter while it was being sent. Send it again when nothing is writing to it.");
        }
    }
}
