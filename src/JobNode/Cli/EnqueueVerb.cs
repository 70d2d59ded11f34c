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

/// <summary><c>jobnode enqueue</c>: sends files, and all files of directories, as jobs.</summary>
/// <remarks>
/// Every upload has an idempotency key, so after any failure the file can safely be sent again, to any node. The key is
/// derived from the file's bytes, the iterations and the priority, so repeating the whole command creates no new jobs either.
/// </remarks>
internal sealed class EnqueueVerb(ParseResult parsed, ApiClient client)
{
    /// <summary>Files up to this size are read once, and kept in memory while they are in flight.</summary>
    private const long MaxSmallFileBytes = 1 << 20;

    /// <summary>Files of at least this size are looked up by their key before they are sent.</summary>
    private const long MinLookupBytes = 64 << 10;

    /// <summary>After so many new files, small ones are sent without a lookup, until the cluster already has one. The lookup only
    /// saves bandwidth: an upload finds the existing job, too.</summary>
    private const int MaxLookupMisses = 16;

    /// <summary>For less, lanes would save less time than it takes to test and measure their kernels.</summary>
    private const long MinBytesForLanes = 32 << 20;

    /// <summary>Concurrent reads of results: enough to hide the round trips.</summary>
    private const int MaxConcurrentReads = 16;

    /// <summary>
    /// How much of a pipe is read before it is sent, because nodes disconnect clients that are silent for long. What fits can
    /// also be sent again.
    /// </summary>
    private const int ReadAheadBytes = 32 << 20;

    /// <summary>With the pause between them, enough for an election.</summary>
    private const int MaxAttempts = 6;

    /// <summary>After this many refusals, the rest is not sent.</summary>
    private const int MaxRejections = 10;

    private static readonly TimeSpan RetryDelay = TimeSpan.FromSeconds(1);

    private readonly ulong _iterations = parsed.GetValue<ulong?>("--iterations")!.Value;
    private readonly int _priority = parsed.GetValue<int?>("--priority") ?? 0;
    private readonly string? _batch = parsed.GetValue<string>("--batch");
    private readonly bool _hasProof = parsed.GetValue<bool>("--proof");
    private readonly string? _key = parsed.GetValue<string>("--idempotency-key");
    private readonly InputFiles _inputs = new(parsed.GetRequiredValue<string[]>("FILE"));

    /// <summary>How many files with the same content have been found.</summary>
    private readonly ConcurrentDictionary<Digest512, int> _copies = new();

    private readonly UploadWindow _window = new(client.Time);

    private MessageLanes _lanes = MessageLanes.Scalar;
    private int _rejections;

    /// <summary>A heuristic, so a lost update does no harm.</summary>
    private volatile int _lookupMisses;

    public static Verb Create() => new Verb(
        "enqueue",
        "Send files as jobs and print their ids.",
        "jobnode enqueue file.bin --iterations 1000000 --wait",
        "jobnode enqueue photos/ --iterations 1000 --batch photos    # every file in it",
        "jobnode enqueue file.bin --iterations 3 --again  # a second job",
        "tar c folder | jobnode enqueue - --iterations 3 --priority 5")
    {
        new Argument<string[]>("FILE")
        {
            Description = "Each file is a job. For a directory, all files in it are sent, except links; - is standard input.",
            Arity = ArgumentArity.OneOrMore,
        },
        Flags.Iterations("--iterations", "How many times to apply SHA-512: 1000, 5M or 1e9.").Alias("-i").Required(),
        Flags.Number("--priority", "From 0 to 9; higher goes first (default 0).", 0, Limits.MaxPriority),
        Flags.Text("--batch", "NAME", "Batch name for these jobs; jobs, pull and cancel can select by it.").Alias("-b"),
        Flags.Switch("--proof", "Keep checkpoints, with which 'jobnode verify' checks the result many times faster."),
        Flags.IdempotencyKey("Idempotency key, for a single file."),
        Flags.Switch("--again", "Create new jobs even if the cluster already has them. Without this flag, a file with the "
            + "same bytes, iterations, priority and --proof is the same job until the cluster forgets it (--retention)."),
        Flags.Switch("--wait", "Wait for the results, and print them in the format of sha512sum.").Alias("-w"),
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
            throw new CliException(ExitCode.Usage, "--idempotency-key names one job: send one file at a time with it.");
        }

        // Fails early if there is no cluster, and learns about other nodes in case this one fails.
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
                // The ids are the only way to the results, so they are still printed.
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
        // Each byte counts twice: when it is hashed for the key, and when it is sent.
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

    /// <summary>Adds the results that are ready, up to about the first job that is not. Whatever goes wrong is left to the wait
    /// for each job, which retries and reports.</summary>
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

        // A read from a network file system may hang, and cannot be cancelled.
        ArraySegment<byte>? small = await Task.Run(() => ReadSmall(info), cancellation).WaitAsync(cancellation);
        Stream Open(long maxLength) => small is { } content
            ? new MemoryStream(content.Array!, 0, content.Count)
            : new FilePrefixStream(file, maxLength, progress);

        (Digest512 digest, long length) = await HashAsync(Open(long.MaxValue), cancellation);
        string key = _key ?? ApiClient.NewKey();
        bool isByContent = _key is null && !parsed.GetValue<bool>("--again");
        if (isByContent)
        {
            // Each file is a job, even if another one has the same content.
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

    /// <returns>Null if the file is large, or longer than the system says.</returns>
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

    /// <summary>Sends what comes out of a pipe.</summary>
    private async Task<SentFile> SendStreamAsync(string file, UploadWindow.Slot slot, CancellationToken cancellation)
    {
        // Opening a pipe may wait for ever, and cannot be cancelled.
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

    /// <summary>Sends a job, unless a lookup finds it. If it was cancelled before, sends it again under another key.</summary>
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
                    // After a failed attempt, the known job may have been created by that attempt.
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

    /// <summary>The key for a job that was cancelled and is sent again: always the same, so that this creates one job.</summary>
    private static string SuccessorKey(string key, string cancelledId) => $"{key[..Math.Min(key.Length, 200)]}-{cancelledId}";

    /// <summary>Finds a job by its id, or by "key:" and its key.</summary>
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
        // A path may be too long for the name of a job, but the name of a file is not.
        string name = InputFiles.IsStream(file) ? ""
            : Query.SanitizeFileName(Encoding.UTF8.GetByteCount(file) <= Limits.MaxNameBytes ? file : Path.GetFileName(file));
        return $"iterations={_iterations}&priority={_priority}&name={Uri.EscapeDataString(name)}"
            + $"&batch={Uri.EscapeDataString(_batch ?? "")}{(_hasProof ? "&proof=true" : "")}";
    }

    private void Print(SentFile file)
    {
        // Programs get the bare id; people also see the file that it belongs to.
        string name = new AnsiConsoleOutput(parsed.Out).IsTerminal ? $"\t{file.File}" : "";
        parsed.Out.WriteLine(parsed.AsJson ? JsonSerializer.Serialize(file, CliJson.Default.SentFile)
            : file.Result is null ? $"{file.Id}{name}"
            : ChecksumLine(file.Result, file.File));
    }

    /// <summary>As sha512sum prints it, which marks a line whose name has a line end.</summary>
    private static string ChecksumLine(string result, string name) => name.Contains('\n', StringComparison.Ordinal)
        ? $@"\{result}  {name.Replace(@"\", @"\\", StringComparison.Ordinal).Replace("\n", @"\n", StringComparison.Ordinal)}"
        : $"{result}  {name}";

    /// <summary>The first bytes of a file. It may grow, and the system does not know the length of those in /proc and /sys.
    /// Advances the progress bar as it is read.</summary>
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
