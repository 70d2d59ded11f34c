using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using JobNode.Api.Memory;
using JobNode.Client.Runtime;
using JobNode.Hashing.Messages;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes request bodies as they stream in. An upload of any size needs one buffer, and the cluster stores only its
/// digest.
/// </summary>
/// <remarks>Every enqueue takes this path, so it avoids allocations.</remarks>
internal static class Uploads
{
    private const int MaxBoundaryLength = 200;
    private const int ChunkBytes = 256 << 10;
    private const int LongUploadBytes = 4 << 20;

    /// <summary>Limits stacked Content-Encodings, because each decoder allocates its own buffers.</summary>
    private const int MaxEncodings = 4;

    private static readonly StreamPipeReaderOptions ReaderOptions = new(bufferSize: 64 << 10, leaveOpen: true);

    public static bool IsMultipart(this HttpRequest request) =>
        request.ContentType?.StartsWith("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Both <c>curl -d</c> and <c>curl --data-binary @file</c> send this type; only the body tells them apart.</summary>
    public static bool IsUrlEncoded(this HttpRequest request) =>
        request.ContentType?.StartsWith("application/x-www-form-urlencoded", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Waits for the memory of the body's Brotli decoders. The others need little.</summary>
    public static ValueTask ReserveDecodersAsync(this HttpRequest request)
    {
        const long MaxWindowBytes = 16 << 20;
        int decoders = request.Headers.ContentEncoding.ToString().ToLowerInvariant().AsSpan().Count("br");
        return decoders is 0 or > MaxEncodings
            ? ValueTask.CompletedTask
            : RequestMemory.Of(request.HttpContext).ReserveFixedAsync(decoders * MaxWindowBytes);
    }

    /// <summary>Wraps the body in streaming decoders according to its Content-Encoding.</summary>
    /// <exception cref="ProblemException">The encoding is unsupported, or Content-Range indicates a partial upload.</exception>
    public static void Decompress(this HttpRequest request)
    {
        string range = request.Headers.ContentRange.ToString();
        if (range.Length > 0 && !IsWholeFile(range))
        {
            throw new ProblemException(Problems.RequestMalformed(
                $"The body is only part of a file (Content-Range: {Query.Excerpt(range)}): send the whole file. With curl, "
                + "omit -C."));
        }

        if (request.Headers.ContentEncoding.Count == 0)
        {
            return;
        }

        string header = request.Headers.ContentEncoding.ToString();
        string[] encodings = header.Split(',', MaxEncodings + 1, StringSplitOptions.TrimEntries);
        if (encodings.Length > MaxEncodings)
        {
            throw new ProblemException(Problems.EncodingUnknown(Query.Excerpt(header)));
        }

        foreach (string encoding in encodings.Reverse())
        {
            Stream? decoder = encoding.ToLowerInvariant() switch
            {
                "gzip" or "x-gzip" => new GZipStream(request.Body, CompressionMode.Decompress, leaveOpen: true),
                "deflate" => new ZLibStream(request.Body, CompressionMode.Decompress, leaveOpen: true),
                "br" => new BrotliStream(request.Body, CompressionMode.Decompress, leaveOpen: true),
                "identity" or "" => null,
                _ => throw new ProblemException(Problems.EncodingUnknown(Query.Excerpt(encoding))),
            };
            if (decoder is not null)
            {
                // Its memory is native, so the GC would be in no hurry to free it.
                request.HttpContext.Response.RegisterForDispose(decoder);
                request.Body = decoder;
            }
        }

        // The default BodyReader would decode in small chunks.
        var decoded = PipeReader.Create(request.Body, ReaderOptions);
        request.HttpContext.Features.Set<IRequestBodyPipeFeature>(new DecodedBody(decoded));
        request.HttpContext.Response.OnCompleted(() => decoded.CompleteAsync().AsTask());
    }

    /// <summary>
    /// Returns the digest of a raw body, or the digest and name of a form's only file. Merges the form's other fields into
    /// <paramref name="fields"/>.
    /// </summary>
    /// <exception cref="ProblemException">The body is too large, malformed or ambiguous.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public static async ValueTask<(UploadDigest Digest, string File)> HashBodyAsync(
        this HttpRequest request, JobFields fields, MessageLanes lanes, NodeOptions options)
    {
        HttpContext http = request.HttpContext;
        if (!request.IsMultipart())
        {
            // With a Content-Length, an oversized body is rejected without reading it.
            if (request.ContentLength > options.MaxBodyBytes)
            {
                throw new ProblemException(Problems.BodyTooLarge(options.MaxBodyBytes));
            }

            if (request.IsUrlEncoded())
            {
                if (await UrlEncodedForm.TryHashAsync(http, fields, options) is { } data)
                {
                    return (data, "");
                }

                // The body is raw data, so no field can follow.
                if (fields.Iterations is null)
                {
                    throw new ProblemException(Problems.IterationsMissing());
                }
            }

            var hasher = new UploadHasher(Query.ParseHash(fields.Hash));
            UploadDigest raw = await HashAsync(
                request.BodyReader, hasher, lanes, options.MaxBodyBytes, http, options.IdleTimeout, http.RequestAborted);
            return (raw, "");
        }

        // Reading goes on after the file, because only the closing boundary proves that the upload is complete.
        (UploadDigest, string)? found = null;
        MultipartPipeReader form = request.OpenForm(options);
        while (await FormPart.ReadNextAsync(form) is { } part)
        {
            if (await part.TryReadSettingAsync(fields))
            {
                continue;
            }

            UploadDigest digest = await HashAsync(part.Body, UploadHasher.ForForm(fields, request), lanes, options.MaxBodyBytes);
            if (part.MayBePlaceholder && digest.IsEmpty)
            {
                continue;
            }

            if (found is not null)
            {
                throw new ProblemException(Problems.MultipartMalformed(
                    "The form has several files, but this endpoint takes one: use POST /jobs, which creates a job per file."));
            }

            found = (digest, part.FileName ?? "");
        }

        return found ?? throw new ProblemException(Problems.BodyFieldMissing(
            $"The form has no file, and no field named \"data\"; put the job's bytes there, {Problems.EnqueueExample}."));
    }

    /// <exception cref="ProblemException">The Content-Type has no valid boundary.</exception>
    public static MultipartPipeReader OpenForm(this HttpRequest request, NodeOptions options)
    {
        string? boundary = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type)
            ? HeaderUtilities.RemoveQuotes(type.Boundary).Value
            : null;
        if (boundary is not { Length: > 0 and <= MaxBoundaryLength })
        {
            throw new ProblemException(Problems.MultipartMalformed(
                "The Content-Type is multipart/form-data without a valid boundary: let your HTTP client build the form, "
                + $"{Problems.EnqueueExample}."));
        }

        return new MultipartPipeReader(request.HttpContext, boundary, options.IdleTimeout);
    }

    /// <summary>Buffers a body that is expected to be small.</summary>
    /// <returns>The body, or null if it exceeds <paramref name="maxBytes"/>.</returns>
    public static async Task<byte[]?> ReadBodyAsync(this HttpRequest request, int maxBytes, NodeOptions options)
    {
        if (request.ContentLength > maxBytes)
        {
            return null;
        }

        ReadResult read = await request.BodyReader.ReadAtLeastAsync(maxBytes + 1)
            .WithIdleTimeout(request.HttpContext, options.IdleTimeout);
        byte[]? body = read.Buffer.Length > maxBytes ? null : read.Buffer.ToArray();
        request.BodyReader.AdvanceTo(read.Buffer.End);
        return body;
    }

    /// <summary>Limits how much is hashed at once.</summary>
    public static (ReadOnlySequence<byte> Chunk, bool IsLast) TakeChunk(in ReadResult read) =>
        read.Buffer.Length > ChunkBytes ? (read.Buffer.Slice(0, ChunkBytes), false) : (read.Buffer, read.IsCompleted);

    /// <summary>Hashes a reader to its end. If <paramref name="http"/> is given, aborts it when the client stalls.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<UploadDigest> HashAsync(
        PipeReader body,
        UploadHasher hasher,
        MessageLanes lanes,
        long maxBytes,
        HttpContext? http = null,
        TimeSpan idleTimeout = default,
        CancellationToken token = default)
    {
        long remaining = maxBytes;
        while (true)
        {
            ReadResult read;
            if (http is null)
            {
                read = await body.ReadAsync(token);
            }
            else
            {
                read = await body.ReadAsync(token).WithIdleTimeout(http, idleTimeout);
            }

            (ReadOnlySequence<byte> chunk, bool isLast) = TakeChunk(read);
            bool isLongUpload = maxBytes - remaining > LongUploadBytes;
            if (isLongUpload && !isLast && !chunk.IsEmpty)
            {
                chunk = await ResumeReceivingAsync(body, chunk, token);
            }

            remaining -= chunk.Length;

            // This call cannot be cancelled, because the buffer must outlive the kernel's use of it.
            hasher.Main = await lanes.AppendAsync(hasher.Main, chunk, mayBlock: true);
            hasher.AppendToOthers(chunk);
            body.AdvanceTo(chunk.End);
            if (remaining < 0)
            {
                throw new ProblemException(Problems.BodyTooLarge(maxBytes));
            }

            if (isLast)
            {
                return hasher.Finish();
            }
        }
    }

    /// <summary>
    /// Has Kestrel receive the next chunk while this one is hashed, and returns it again. A chunk fills the read-ahead, which
    /// counts only bytes that are not examined. The last byte stays unexamined, so that the second read does not wait.
    /// </summary>
    private static async ValueTask<ReadOnlySequence<byte>> ResumeReceivingAsync(
        PipeReader body, ReadOnlySequence<byte> chunk, CancellationToken token)
    {
        long length = chunk.Length;
        body.AdvanceTo(chunk.Start, chunk.GetPosition(length - 1));
        return (await body.ReadAsync(token)).Buffer.Slice(0, length);
    }

    private static bool IsWholeFile(string contentRange) =>
        ContentRangeHeaderValue.TryParse(contentRange, out ContentRangeHeaderValue? part)
        && part.From == 0 && part.To + 1 == part.Length;

    /// <summary>
    /// Discards the rest of the request body after responding, throttled and for at most a minute. Kestrel would reset the
    /// connection after five seconds, so clients that send everything before reading would never see the response.
    /// </summary>
    public static async Task DrainBodyAsync(this HttpContext http, PipeReader body)
    {
        const int BytesPerPause = 1 << 20;
        CancellationToken stopping = http.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var cts = new TimeoutTokenSource(TimeSpan.FromMinutes(1), http.Time, http.RequestAborted, stopping);
        try
        {
            await http.Response.CompleteAsync();
            long unthrottled = 0;
            while (true)
            {
                ReadResult rest = await body.ReadAsync(cts.Token);
                unthrottled += rest.Buffer.Length;
                body.AdvanceTo(rest.Buffer.End);
                if (rest.IsCompleted)
                {
                    return;
                }

                if (unthrottled >= BytesPerPause)
                {
                    unthrottled = 0;
                    await Task.Delay(TimeSpan.FromMilliseconds(10), http.Time, cts.Token);
                }
            }
        }
        catch (Exception error) when (error is OperationCanceledException or IOException or InvalidOperationException)
        {
            // The client disconnected or never stops sending. Kestrel flushes the response and closes the connection.
        }
    }

    /// <summary>
    /// Aborts the request if a read or write stalls. Kestrel's own limit applies only to the average rate since the request
    /// began.
    /// </summary>
    public static ValueTask<T> WithIdleTimeout<T>(this ValueTask<T> transfer, HttpContext http, TimeSpan idleTimeout) =>
        transfer.IsCompleted ? transfer : AbortIfIdleAsync(transfer, http, idleTimeout);

    private static async ValueTask<T> AbortIfIdleAsync<T>(ValueTask<T> transfer, HttpContext http, TimeSpan idleTimeout)
    {
        await using ITimer timer = http.Time.CreateTimer(
            static http => ((HttpContext)http!).Abort(), http, idleTimeout, Timeout.InfiniteTimeSpan);
        return await transfer;
    }

    private sealed record DecodedBody(PipeReader Reader) : IRequestBodyPipeFeature;
}
