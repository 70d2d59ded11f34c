using System.Buffers;
using System.CommandLine;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using System.Text;
using JobNode.Api;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using Spectre.Console;

namespace JobNode.Cli;

/// <summary>Uploads the files of <c>jobnode enqueue</c> as jobs, and skips those that the cluster already has.</summary>
/// <remarks>Every upload carries an idempotency key, so it can be retried on any node after any failure.</remarks>
/// <param name="parsed">The command line.</param>
/// <param name="client">The cluster.</param>
/// <param name="inputs">The files. Those that cannot be sent are added to its errors.</param>
/// <param name="keys">Null if every file becomes a new job, or the user has chosen the key.</param>
internal sealed class FileUploader(ParseResult parsed, ApiClient client, InputFiles inputs, ContentKeys? keys)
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
    private readonly string _hashParameter = ApiClient.HashParameter(parsed.Function);
    private readonly string? _key = parsed.GetValue<string>("--idempotency-key");
    private readonly UploadWindow _window = new(client.Time);

    private MessageLanes _lanes = MessageLanes.Scalar;
    private int _rejections;

    /// <summary>Only a heuristic, so lost updates are harmless.</summary>
    private volatile int _lookupMisses;

    /// <summary>Fills in <paramref name="sent"/> as it goes, so that the caller knows the jobs after a failure too.</summary>
    public Task SendAsync(SentFile?[] sent, ProgressTask progress, CancellationToken cancellation)
    {
        // Progress counts each byte twice: once hashed for the key, once uploaded.
        List<string> files = inputs.Files;
        long[] lengths = [.. files.Select(file => new FileInfo(file) is { Exists: true } found ? found.Length : 0)];
        progress.MaxValue = Math.Max(1, 2 * lengths.Sum());
        if (lengths.Length > 1 && lengths.Sum() >= MinBytesForLanes)
        {
            _lanes = new MessageLanes(ChainKernel.Create(forcedPath: null).MessagePlan, new WorkQueue());
        }

        return Parallel.ForEachAsync(
            AdmitAsync(lengths, CancellationToken.None),
            new ParallelOptions { MaxDegreeOfParallelism = UploadWindow.MaxUploads, CancellationToken = cancellation },
            async (upload, token) =>
            {
                using UploadWindow.Slot slot = upload.Slot;
                try
                {
                    sent[upload.Index] = upload.IsStream
                        ? await SendStreamAsync(upload.File, slot, token)
                        : await SendFileAsync(upload, progress, token);
                }
                catch (Exception error) when (error is IOException or UnauthorizedAccessException)
                {
                    AddError(error.Message);
                }
                catch (CliException rejection) when (rejection.Code == ExitCode.Failed && files.Count > 1
                    && Interlocked.Increment(ref _rejections) < MaxRejections)
                {
                    AddError($"{upload.File}: {rejection.Message}");
                }
                finally
                {
                    upload.Keyed.TrySetResult();
                }
            });
    }

    /// <summary>Admits the files to the window in order, so a file waits only for others that are already being hashed.</summary>
    private async IAsyncEnumerable<Upload> AdmitAsync(long[] lengths, [EnumeratorCancellation] CancellationToken cancellation)
    {
        Task earlierKeyed = Task.CompletedTask;
        foreach ((int index, string file) in inputs.Files.Index())
        {
            bool isStream = InputFiles.IsStream(file);
            UploadWindow.Slot slot = await _window.AcquireAsync(index, isStream ? ReadAheadBytes : lengths[index], cancellation);
            var upload = new Upload(index, file, isStream, slot, earlierKeyed);
            earlierKeyed = keys is null || isStream ? earlierKeyed : Task.WhenAll(earlierKeyed, upload.Keyed.Task);
            yield return upload;
        }
    }

    private void AddError(string problem)
    {
        lock (inputs)
        {
            inputs.Errors.Add(problem);
        }
    }

    private async Task<SentFile> SendFileAsync(Upload upload, ProgressTask progress, CancellationToken cancellation)
    {
        string file = upload.File;
        var info = new FileInfo(file);
        DateTime modifiedAt = info.LastWriteTimeUtc;

        // Reads from a network file system can hang and are not cancellable.
        ArraySegment<byte>? small = await Task.Run(() => ReadSmall(info), cancellation).WaitAsync(cancellation);
        Stream Open(long maxLength) => small is { } content
            ? new MemoryStream(content.Array!, 0, content.Count)
            : new FilePrefixStream(file, maxLength, progress);

        (Digest512 digest, long length) = await HashAsync(Open(long.MaxValue), cancellation);
        await upload.EarlierKeyed.WaitAsync(cancellation);
        (string key, string? unscopedKey) = keys?.Next(digest, upload.Index) ?? (_key ?? ApiClient.NewKey(), null);
        upload.Keyed.SetResult();
        if (unscopedKey is not null && await FindUnscopedAsync(unscopedKey, cancellation) is { } earlier)
        {
            progress.Increment(small is not null ? 2 * length : length);
            return new SentFile(file, earlier.Id, Sent: false);
        }

        bool lookUp = keys is not null && length >= MinLookupBytes && (small is null || _lookupMisses < MaxLookupMisses);
        bool isOpened = false;
        Stream OpenBody()
        {
            isOpened = true;
            return Open(length);
        }

        SentFile sent = await UploadAsync(file, key, OpenBody, lookUp, MaxAttempts, upload.Slot, cancellation);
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

    /// <summary>Finds the job that a version before 0.12 created for the same file, client and batch.</summary>
    private async Task<JobView?> FindUnscopedAsync(string key, CancellationToken cancellation)
    {
        for (int attempt = 1; ; attempt++)
        {
            try
            {
                JobView? job;
                while ((job = await FindAsync($"key:{key}", cancellation)) is { State: "cancelled" })
                {
                    key = SuccessorKey(key, job.Id);
                }

                return job is not null && keys!.TryAdopt(job) ? job : null;
            }
            catch (CliException) when (attempt < MaxAttempts)
            {
                await Task.Delay(RetryDelay, client.Time, cancellation);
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
            + $"&batch={Uri.EscapeDataString(_batch ?? "")}{(_hasProof ? "&proof=true" : "")}{_hashParameter}";
    }

    /// <summary>A file in the window. Files are hashed concurrently, but take their keys in order.</summary>
    private sealed record Upload(int Index, string File, bool IsStream, UploadWindow.Slot Slot, Task EarlierKeyed)
    {
        /// <summary>Completes once the file has its key, or has failed.</summary>
        public TaskCompletionSource Keyed { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }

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
