using System.Buffers;
using System.CommandLine;
using System.Text.Json;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Legacy;
using JobNode.Cli.Output;
using JobNode.Hashing.Messages;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Files;

/// <summary>Hashes files on all cores, and submits their digests in bulk while it hashes.</summary>
/// <remarks>
/// <para>The node identifies each job by its path or key, so any request can be retried on any node.</para>
/// <para>A pipeline: <see cref="InputFiles"/> lists the files, <see cref="FileHasher"/> hashes them, and <see cref="HashOrder"/>
/// restores their order.</para>
/// </remarks>
/// <param name="parsed">The command line.</param>
/// <param name="client">The cluster.</param>
/// <param name="options">The jobs' settings.</param>
/// <param name="inputs">The files. Those that cannot be sent are added to its errors.</param>
internal sealed class FileRun(ParseResult parsed, ApiClient client, JobOptions options, InputFiles inputs)
{
    /// <summary>In the progress bar, submitting a file weighs as much as hashing this many bytes.</summary>
    private const int BytesPerFile = 16 << 10;

    private readonly string _query = $"{options.Query}&source={Uri.EscapeDataString(inputs.Source)}";
    private readonly LegacyRun _legacy = new(parsed, client, options, inputs);

    /// <summary>The job of each file that has one so far, also after a failure.</summary>
    public EnqueuedJob?[] Jobs { get; } = new EnqueuedJob?[inputs.Files.Count];

    public async Task SendAsync(ProgressTask bar, CancellationToken cancellation)
    {
        List<InputFile> files = inputs.Files;
        Task connecting = client.ConnectAsync(cancellation);
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(cancellation);
        var hasher = new FileHasher(options.Function, files.Count, i => files[i].Open(), mayBlock: i => files[i].IsStream);
        IAsyncEnumerable<List<HashedFile>> chunks = HashOrder.ReadChunksAsync(hasher.Start(stop.Token), client.Time, stop.Token);
        try
        {
            await connecting;
            await using BatchSender? sender = options.Batch is not { } batch ? null
                : await parsed.RetryAsync(() => BatchSender.BeginAsync(client, batch, inputs, cancellation), cancellation);

            // Only for the bar, since it takes a system call per file.
            long bytes = Terminal.IsTerminal(parsed.Error) ? files.Sum(file => file.Size) : 0;
            bar.MaxValue = Math.Max(1, bytes + ((long)files.Count * BytesPerFile));
            long submitted = 0;
            await foreach (List<HashedFile> chunk in chunks.WithCancellation(cancellation))
            {
                inputs.Errors.AddRange(chunk.Where(file => file.Error is not null)
                    .Select(file => $"{files[file.Index].Name} cannot be read: {file.Error!.TrimEnd('.')}."));
                if (chunk.FindAll(file => file.Error is null) is { Count: > 0 } readable)
                {
                    await _legacy.AddAsync(readable, cancellation);
                    await SubmitAsync(readable, cancellation);
                }

                submitted += chunk.Count;
                bar.Value = Math.Min(bytes, hasher.BytesRead) + (submitted * BytesPerFile);
            }

            if (sender is not null && inputs.Errors.Count == 0)
            {
                await parsed.RetryAsync(() => sender.FinishAsync(cancellation), cancellation);
            }
        }
        finally
        {
            await stop.CancelAsync();
        }
    }

    private Task SubmitAsync(List<HashedFile> chunk, CancellationToken cancellation)
    {
        bool isRetry = false;
        return parsed.RetryAsync(SubmitRestAsync, cancellation);

        async Task SubmitRestAsync()
        {
            // On a retry, a job that the cluster already has is most likely from the attempt that failed.
            (bool mayBeOurs, isRetry) = (isRetry, true);
            List<HashedFile> rest = chunk.FindAll(file => Jobs[file.Index] is null);
            var jobs = new EnqueuedJob?[rest.Count];
            try
            {
                await BulkEnqueue.SendAsync(client, _query, ToLines(rest), jobs, cancellation);
            }
            finally
            {
                foreach ((HashedFile file, EnqueuedJob? job) in rest.Zip(jobs))
                {
                    Jobs[file.Index] = mayBeOurs && job is not null ? new EnqueuedJob(job.Id) : job;
                }
            }
        }
    }

    private ReadOnlyMemory<byte> ToLines(List<HashedFile> chunk)
    {
        // Not reused, because a request that was abandoned may still be reading it.
        var lines = new ArrayBufferWriter<byte>(1 + (chunk.Count * 256));
        using var json = new Utf8JsonWriter(lines);
        foreach (HashedFile hashed in chunk)
        {
            InputFile file = inputs.Files[hashed.Index];
            json.WriteStartObject();
            json.WriteString("digest"u8, options.Function.Format(hashed.Digest));
            WriteUnlessNull("name"u8, file.IsStream ? null : StoredName.Shorten(file.Name));
            string? key = options.KeyOf(file, hashed.Index);
            WriteUnlessNull("idempotencyKey"u8, key);
            WriteUnlessNull("path"u8, key is null ? file.Identity : null);
            WriteUnlessNull("legacyKey"u8, _legacy.KeyOf(hashed.Index));
            json.WriteEndObject();
            json.Flush();
            json.Reset();
            lines.Write("\n"u8);
        }

        return lines.WrittenMemory;

        void WriteUnlessNull(ReadOnlySpan<byte> field, string? value)
        {
            if (value is not null)
            {
                json.WriteString(field, value);
            }
        }
    }
}
