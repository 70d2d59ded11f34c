using System.CommandLine;
using System.Runtime.InteropServices;
using System.Text.Json;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Sending;
using JobNode.Hashing.Messages;
using JobNode.Jobs;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary>Hashes files on all cores, and submits their digests in bulk while it hashes.</summary>
/// <remarks>
/// <para>The node identifies each job by its path or key, so any request can be retried on any node.</para>
/// <para>A pipeline: <see cref="FileHasher"/> hashes the <see cref="InputFiles"/>, and <see cref="HashOrder"/> restores their
/// order. To keep that order, one request is in flight at a time, and the next is written meanwhile. It carries whatever has
/// been hashed by then, so requests grow until they hide the network's latency.</para>
/// </remarks>
/// <param name="parsed">The command line.</param>
/// <param name="api">The cluster.</param>
/// <param name="options">The jobs' settings.</param>
/// <param name="inputs">The files. Those that cannot be read are added to its errors.</param>
/// <param name="wantsResults">Whether to ask for the results that are known at once.</param>
internal sealed class FileRun(ParseResult parsed, ApiClient api, JobOptions options, InputFiles inputs, bool wantsResults)
{
    /// <summary>In the progress bar, submitting a file weighs as much as hashing this many bytes.</summary>
    private const int BytesPerFile = 16 << 10;
    private const int UsualPathBytes = 256;

    private static readonly JsonEncodedText DigestField = JsonEncodedText.Encode("digest");
    private static readonly JsonEncodedText NameField = JsonEncodedText.Encode("name");
    private static readonly JsonEncodedText PathField = JsonEncodedText.Encode("path");

    private readonly BulkEnqueue _bulk = new(api, options.Function, wantsResults);
    private readonly RequestSize _requestSize = new(HashOrder.MaxChunkFiles);
    private string _query = $"{options.Query}&source={Uri.EscapeDataString(inputs.Source.Name)}";

    /// <summary>The job of each input file. Still valid if sending fails.</summary>
    public SentJob[] Jobs { get; } = new SentJob[inputs.Files.Count];

    /// <summary>The files that are in the cluster.</summary>
    public IEnumerable<(InputFile File, SentJob Job)> Sent => inputs.Files.Zip(Jobs).Where(file => file.Second.Exists);

    /// <summary>Whether repeating the command finds the same jobs.</summary>
    public bool IsRepeatable => options is { Key: null, IsAgain: false } && !inputs.Files.Exists(file => file.IsStream);

    /// <param name="bar">Shows the progress.</param>
    /// <param name="onLastRequest">Receives the number of leading <see cref="Jobs"/> that no longer change.</param>
    /// <param name="cancellation">Ends the command.</param>
    /// <returns>How the run has changed its batch, or null if it has no batch or could not read every file.</returns>
    public async Task<RunView?> SendAsync(ProgressTask bar, Action<int> onLastRequest, CancellationToken cancellation)
    {
        List<InputFile> files = inputs.Files;
        Task connecting = api.ConnectAsync(cancellation);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var hasher = new FileHasher(options.Function, files.Count, i => files[i].Open(), mayBlock: i => files[i].IsStream);
        IAsyncEnumerable<List<HashedFile>> chunks =
            HashOrder.ReadChunksAsync(hasher.Start(stop.Token), files.Count, api.Time, stop.Token);
        try
        {
            await connecting;
            await using BatchSender? sender = await BatchSender.BeginAsync(parsed, api, options, inputs, cancellation);
            _query += sender?.RunQuery;

            // The sizes are read only if there is a bar, since that takes a system call per file.
            Task<long> sizes = Task.FromResult(0L);
            if (Terminal.IsTerminal(parsed.Error))
            {
                sizes = Task.Run(
                    () => files.TakeWhile(_ => !cancellation.IsCancellationRequested).Sum(file => file.Size), stop.Token);
            }

            await SubmitAllAsync(chunks, ShowProgress, onLastRequest, cancellation);
            if (sender is null || inputs.Errors.Count > 0)
            {
                return null;
            }

            return await parsed.RetryAsync(() => sender.FinishAsync(cancellation), cancellation);

            void ShowProgress(long submitted)
            {
                if (sizes is { IsCompletedSuccessfully: true, Result: long bytes })
                {
                    long done = Math.Min(bytes, hasher.BytesRead) + (submitted * BytesPerFile);
                    double total = bytes + ((double)files.Count * BytesPerFile) + 1;
                    bar.Value = done / total;
                }
            }
        }
        finally
        {
            await stop.CancelAsync();
        }
    }

    private async Task SubmitAllAsync(
        IAsyncEnumerable<List<HashedFile>> chunks,
        Action<long> showProgress,
        Action<int> onLastRequest,
        CancellationToken cancellation)
    {
        Task<RequestLines> sending = Task.FromResult(new RequestLines());
        var spare = new RequestLines();
        long submitted = 0;
        int firstInFlight = 0;
        try
        {
            await foreach (List<HashedFile> chunk in chunks.WithCancellation(cancellation))
            {
                int count = chunk.Count;
                inputs.Errors.AddRange(chunk.FindAll(file => file.Error is not null)
                    .Select(file => $"{inputs.Files[file.Index].Name} cannot be read: {file.Error!.TrimEnd('.')}."));
                chunk.RemoveAll(file => file.Error is not null);
                RequestLines lines = spare;
                lines.Write(CollectionsMarshal.AsSpan(chunk), WriteFields);
                spare = await sending;
                showProgress(submitted);
                sending = SubmitAsync(lines, cancellation);
                submitted += count;
                firstInFlight = chunk.Count == 0 ? Jobs.Length : chunk.Min(file => file.Index);
            }

            onLastRequest(firstInFlight);
        }
        finally
        {
            await sending;
        }
    }

    /// <returns>A buffer that no request uses.</returns>
    private async Task<RequestLines> SubmitAsync(RequestLines lines, CancellationToken cancellation)
    {
        // After a failure, a job that the cluster already has is most likely from the attempt that failed.
        bool mayBeOurs = false;
        while (lines.Count > 0)
        {
            // Whenever some files get through, the wait for room starts again.
            int before = lines.Count;
            await Retries.ForRoom(parsed).RunAsync(
                () => parsed.RetryAsync(() => AttemptAsync(before), cancellation), cancellation);
        }

        return lines;

        async Task<bool> AttemptAsync(int before)
        {
            int count = Math.Min(lines.Count, _requestSize.MaxJobs);
            try
            {
                await _bulk.SendAsync(_query, lines.Take(count), StoreJob, cancellation);
                lines.Skip(count);
            }
            catch (JobNodeException failure)
            {
                lines = lines.Where(file => !Jobs[file].Exists);
                if (_requestSize.TryHalve(failure, count))
                {
                    return true;
                }

                if (!failure.NeedsRoom)
                {
                    mayBeOurs = true;
                    throw;
                }

                bool hasMadeProgress = lines.Count != before;
                if (!hasMadeProgress)
                {
                    throw;
                }
            }

            return true;
        }

        void StoreJob(int line, SentJob job) => Jobs[lines.FileOf(line)] = job with { IsReplay = job.IsReplay && !mayBeOurs };
    }

    private void WriteFields(Utf8JsonWriter json, HashedFile hashed)
    {
        InputFile file = inputs.Files[hashed.Index];
        Digest512 digest = hashed.Digest;
        Span<byte> hex = stackalloc byte[2 * options.Function.DigestBytes];
        Convert.TryToHexStringLower(digest.Bytes[..options.Function.DigestBytes], hex, out _);
        json.WriteString(DigestField, hex);
        if (!file.IsStream)
        {
            json.WriteString(NameField, file.EncodeName());
        }

        if (options.KeyOf(file, hashed.Index) is { } key)
        {
            json.WriteString("idempotencyKey"u8, key);
        }
        else
        {
            json.WriteString(PathField, file.EncodeIdentity(stackalloc byte[UsualPathBytes]));
        }
    }
}
