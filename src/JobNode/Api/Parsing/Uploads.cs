using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Runtime;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>
/// Hashes bodies as they stream in, so that an upload of any size needs only one buffer, and the cluster keeps 64 bytes
/// of it.
/// </summary>
internal static class Uploads
{
    private const int MaxBoundaryLength = 200;
    private const int ChunkBytes = 256 << 10;

    /// <summary>Each needs memory of its own.</summary>
    private const int MaxEncodings = 4;

    private static readonly StreamPipeReaderOptions ReaderOptions = new(bufferSize: 64 << 10, leaveOpen: true);
    private static readonly Digest512 EmptyDigest = BodyHasher.Hash([]);

    public static bool IsMultipart(this HttpRequest request) =>
        request.ContentType?.StartsWith("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>True for what <c>curl -d</c> sends, but also <c>curl --data-binary @file</c>: only the body tells them
    /// apart.</summary>
    public static bool IsUrlEncoded(this HttpRequest request) =>
        request.ContentType?.StartsWith("application/x-www-form-urlencoded", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Decodes a compressed body while it is read.</summary>
    /// <exception cref="ProblemException">The encoding is unknown, or the body is only a part of a file.</exception>
    public static void Decompress(this HttpRequest request)
    {
        string range = request.Headers.ContentRange.ToString();
        if (range.Length > 0 && !(ContentRangeHeaderValue.TryParse(range, out ContentRangeHeaderValue? part)
            && part.From == 0 && part.To + 1 == part.Length))
        {
            throw new ProblemException(Problems.RequestMalformed(
                $"The body is only a part of a file (Content-Range: {Query.Excerpt(range)}): send the whole file. curl does so "
                + "without -C."));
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
            request.Body = encoding.ToLowerInvariant() switch
            {
                "gzip" or "x-gzip" => new GZipStream(request.Body, CompressionMode.Decompress),
                "deflate" => new ZLibStream(request.Body, CompressionMode.Decompress),
                "br" => new BrotliStream(request.Body, CompressionMode.Decompress),
                "identity" or "" => request.Body,
                _ => throw new ProblemException(Problems.EncodingUnknown(Query.Excerpt(encoding))),
            };
        }

        // The request's own reader would decode it in small pieces.
        var decoded = PipeReader.Create(request.Body, ReaderOptions);
        request.HttpContext.Features.Set<IRequestBodyPipeFeature>(new DecodedBody(decoded));
        request.HttpContext.Response.OnCompleted(() => decoded.CompleteAsync().AsTask());
    }

    /// <summary>Returns the SHA-512 of a raw body, or that of the only file in a form and its name. Adds the form's other fields
    /// to those of the query.</summary>
    /// <exception cref="ProblemException">The body is too large, malformed or ambiguous.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public static async ValueTask<(Digest512 Digest, string File)> HashBodyAsync(
        this HttpRequest request, JobFields fields, MessageLanes lanes, NodeOptions options)
    {
        HttpContext http = request.HttpContext;
        if (!request.IsMultipart())
        {
            // If the length is known, an oversized body is refused without reading it.
            if (request.ContentLength > options.MaxBodyBytes)
            {
                throw new ProblemException(Problems.BodyTooLarge(options.MaxBodyBytes));
            }

            if (request.IsUrlEncoded())
            {
                if (await UrlEncodedFields.TryHashAsync(http, fields, options) is { } data)
                {
                    return (data, "");
                }

                _ = fields.Iterations ?? throw new ProblemException(Problems.IterationsMissing());
            }

            PipeReader body = request.BodyReader;
            return (await HashAsync(body, lanes, options.MaxBodyBytes, http, options.IdleTimeout, http.RequestAborted), "");
        }

        (Digest512, string)? found = null;
        MultipartPipeReader form = request.OpenForm(options);
        while (await FormPart.ReadNextAsync(form) is { } part)
        {
            // Later parts are read, too, because only the closing boundary proves that the upload is complete.
            if (!await part.TryReadSettingAsync(fields)
                && await HashAsync(part.Body, lanes, options.MaxBodyBytes) is var digest
                && !(part.MayBePlaceholder && digest == EmptyDigest))
            {
                found = found is null ? (digest, part.FileName ?? "") : throw new ProblemException(Problems.MultipartMalformed(
                    "The form has several files, but this call takes one: send it to POST /jobs, which creates a job for each."));
            }
        }

        return found ?? throw new ProblemException(Problems.BodyFieldMissing(
            $"The form has no file, and no field named \"data\"; put the job's bytes there, {Problems.EnqueueExample}."));
    }

    /// <exception cref="ProblemException">The request names no boundary.</exception>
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

    /// <summary>Reads a body that is small, unless it is wrong.</summary>
    /// <returns>Null if it is longer.</returns>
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

    /// <summary>Hashes a file on this machine, in lanes if others are hashed at the same time.</summary>
    public static async ValueTask<Digest512> HashAsync(Stream file, MessageLanes lanes, CancellationToken token)
    {
        var reader = PipeReader.Create(file, ReaderOptions);
        try
        {
            return await HashAsync(reader, lanes, long.MaxValue, token: token);
        }
        finally
        {
            await reader.CompleteAsync();
        }
    }

    /// <summary>Limits what is hashed at a time: Kestrel receives more meanwhile, but not if its whole buffer is in
    /// use.</summary>
    public static (ReadOnlySequence<byte> Chunk, bool IsLast) TakeChunk(in ReadResult read) =>
        read.Buffer.Length > ChunkBytes ? (read.Buffer.Slice(0, ChunkBytes), false) : (read.Buffer, read.IsCompleted);

    /// <summary>Reads a file to its end. If a request is given, it is aborted if the client stalls.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<Digest512> HashAsync(
        PipeReader body,
        MessageLanes lanes,
        long maxBytes,
        HttpContext? http = null,
        TimeSpan idleTimeout = default,
        CancellationToken token = default)
    {
        var hasher = new BodyHasher();
        for (long remaining = maxBytes; ;)
        {
            ValueTask<ReadResult> reading = body.ReadAsync(token);
            (ReadOnlySequence<byte> chunk, bool isLast) =
                TakeChunk(await (http is null ? reading : reading.WithIdleTimeout(http, idleTimeout)));
            remaining -= chunk.Length;

            // This cannot be cancelled, because the buffer must outlive the kernel call.
            hasher = await lanes.AppendAsync(hasher, chunk, mayBlock: true);
            body.AdvanceTo(chunk.End);
            if (remaining < 0 || isLast)
            {
                return remaining < 0 ? throw new ProblemException(Problems.BodyTooLarge(maxBytes)) : hasher.Finish();
            }
        }
    }

    /// <summary>Discards what the client still sends after the answer: slowly, to keep the cost low, and for a minute at most.
    /// Kestrel would reset the connection after five seconds, and programs that send everything first would not see the
    /// answer.</summary>
    public static async Task DrainBodyAsync(this HttpContext http, PipeReader body)
    {
        CancellationToken stopping = http.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var cts = new TimeoutTokenSource(TimeSpan.FromMinutes(1), http.Time, http.RequestAborted, stopping);
        try
        {
            await http.Response.CompleteAsync();
            for (bool isEnd = false; !isEnd;)
            {
                ReadResult rest = await body.ReadAsync(cts.Token);
                body.AdvanceTo(rest.Buffer.End);
                isEnd = rest.IsCompleted;
                await (isEnd ? Task.CompletedTask : Task.Delay(TimeSpan.FromMilliseconds(10), http.Time, cts.Token));
            }
        }
        catch (Exception error) when (error is OperationCanceledException or IOException or InvalidOperationException)
        {
            // It stopped sending, or never stops: Kestrel sends what is left of the answer, and closes the connection.
        }
    }

    /// <summary>Waits for the client to send or to read more, and aborts the call if it stalls. Kestrel's own limit is on the
    /// average rate since the call began.</summary>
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
