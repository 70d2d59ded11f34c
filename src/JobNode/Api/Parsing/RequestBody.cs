using System.Buffers;
using System.IO.Pipelines;
using JobNode.Api.Limiting;
using JobNode.Client.Runtime;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Parsing;

/// <summary>
/// Decodes, reads and drains a request's body. Only errors that arise here are blamed on the client's connection or encoding.
/// </summary>
/// <remarks>Every enqueue takes this path, so a body without an encoding gets no object of its own.</remarks>
internal static class RequestBody
{
    /// <summary>Limits stacked Content-Encodings, because each decoder allocates its own buffers.</summary>
    private const int MaxEncodings = 4;

    /// <summary>Makes <see cref="HttpRequest.BodyReader"/> undo the Content-Encoding. Only Brotli waits for memory.</summary>
    /// <exception cref="ProblemException">The encoding is unsupported, or Content-Range indicates a partial upload.</exception>
    public static async ValueTask DecodeBodyAsync(this HttpRequest request, NodeOptions options)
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

        Stream source = request.Body;
        foreach (string encoding in encodings.Reverse())
        {
            Stream? decoder = encoding.ToLowerInvariant() switch
            {
                "gzip" or "x-gzip" => DecodingStream.GZip(source),
                "deflate" => DecodingStream.ZLib(source),
                "br" => await OpenBrotliAsync(source, request.HttpContext, options),
                "identity" or "" => null,
                _ => throw new ProblemException(Problems.EncodingUnknown(Query.Excerpt(encoding))),
            };
            if (decoder is not null)
            {
                var decoded = new DecodedBody(decoder, header);
                request.HttpContext.Features.Set<IRequestBodyPipeFeature>(decoded);
                source = decoded.AsStream();
            }
        }
    }

    /// <summary>Reads from the body, or from a reader on top of it. Aborts the request if the client stalls or is gone.</summary>
    /// <exception cref="ProblemException">The body is malformed.</exception>
    public static ValueTask<ReadResult> ReceiveAsync(
        this PipeReader body, HttpContext http, TimeSpan idleTimeout, int minBytes = 0)
    {
        CancellationToken aborted = http.RequestAborted;
        ValueTask<ReadResult> read = minBytes > 0 ? body.ReadAtLeastAsync(minBytes, aborted) : body.ReadAsync(aborted);
        return read.IsCompletedSuccessfully ? read : TranslateErrorsAsync(read.WithIdleTimeout(http, idleTimeout), http);
    }

    /// <summary>Buffers a body that is expected to be small.</summary>
    /// <returns>The body, or null if it exceeds <paramref name="maxBytes"/>.</returns>
    public static async Task<byte[]?> ReadBodyAsync(this HttpRequest request, int maxBytes, NodeOptions options)
    {
        if (request.ContentLength > maxBytes)
        {
            return null;
        }

        ReadResult read = await request.BodyReader.ReceiveAsync(request.HttpContext, options.IdleTimeout, maxBytes + 1);
        byte[]? body = read.Buffer.Length > maxBytes ? null : read.Buffer.ToArray();
        request.BodyReader.AdvanceTo(read.Buffer.End);
        return body;
    }

    /// <summary>Frees the decoders before the request's share of the allowance, which accounts for their native memory.</summary>
    public static void ReleaseMemory(this HttpContext http)
    {
        (http.Request.BodyReader as DecodedBody)?.Complete();
        RequestMemory.Find(http)?.Release();
    }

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
            while (!stopping.IsCancellationRequested)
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
        catch (Exception error) when (IsBadFraming(error) || error is InvalidOperationException)
        {
            // The rest is unreadable. Kestrel flushes the response and closes the connection.
        }
        catch (Exception error) when (error is OperationCanceledException or IOException)
        {
            // The client has disconnected, or never stops sending.
            http.Abort();
        }
    }

    /// <summary>
    /// Aborts the request if a read or write stalls. Kestrel's own limit applies only to the average rate since the request
    /// began.
    /// </summary>
    public static ValueTask<T> WithIdleTimeout<T>(this ValueTask<T> transfer, HttpContext http, TimeSpan idleTimeout) =>
        transfer.IsCompleted ? transfer : AbortIfIdleAsync(transfer, http, idleTimeout);

    public static ProblemException Truncated(string reason) => new(Problems.BodyTruncated(
        $"The body ended early, so nothing was enqueued ({reason.TrimEnd('.')}). Send it again, {Problems.EnqueueExample}."));

    private static async ValueTask<T> AbortIfIdleAsync<T>(ValueTask<T> transfer, HttpContext http, TimeSpan idleTimeout)
    {
        await using ITimer timer = http.Time.CreateTimer(
            static http => ((HttpContext)http!).Abort(), http, idleTimeout, Timeout.InfiniteTimeSpan);
        return await transfer;
    }

    private static async ValueTask<ReadResult> TranslateErrorsAsync(ValueTask<ReadResult> read, HttpContext http)
    {
        try
        {
            return await read;
        }
        catch (IOException error) when (IsBadFraming(error) && !http.RequestAborted.IsCancellationRequested)
        {
            throw Truncated(error.Message);
        }
        catch (IOException error)
        {
            // Kestrel may not yet know that the connection is lost. It would try to drain the body, and log that as an error.
            http.Abort();
            throw new OperationCanceledException("The client has disconnected.", error);
        }
    }

    /// <summary>Kestrel reports a chunk of 2 GiB or more as a plain <see cref="IOException"/>.</summary>
    private static bool IsBadFraming(Exception error) =>
        error is BadHttpRequestException or IOException { InnerException: OverflowException };

    private static bool IsWholeFile(string contentRange) =>
        ContentRangeHeaderValue.TryParse(contentRange, out ContentRangeHeaderValue? part)
        && part.From == 0 && part.To + 1 == part.Length;

    /// <summary>
    /// Waits for the window that the stream's first byte declares (RFC 7932, section 9.1). The decoder rejects the larger windows
    /// of RFC 9841. Even the smallest counts as 1 MiB, because the decoder also has its code tables.
    /// </summary>
    private static async ValueTask<Stream> OpenBrotliAsync(Stream source, HttpContext http, NodeOptions options)
    {
        const int MinWindowBits = 20;
        PipeReader body = http.Request.BodyReader;
        ReadResult start = await body.ReceiveAsync(http, options.IdleTimeout, minBytes: 1);
        _ = new SequenceReader<byte>(start.Buffer).TryPeek(out byte first);
        body.AdvanceTo(start.Buffer.Start);
        int windowBits = (first & 1) == 0 ? 16 : 17 + ((first >> 1) & 7);
        await RequestMemory.Of(http).ReserveFixedAsync(1L << Math.Max(windowBits, MinWindowBits));
        return DecodingStream.Brotli(source);
    }

    /// <summary>The output of a decoder. Completing it disposes of that decoder, and of those that it reads from.</summary>
    private sealed class DecodedBody(Stream decoder, string encoding) : PipeReader, IRequestBodyPipeFeature
    {
        private readonly PipeReader _output = Create(decoder, new StreamPipeReaderOptions(bufferSize: 64 << 10));

        public PipeReader Reader => this;

        public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            try
            {
                return await _output.ReadAsync(cancellationToken);
            }
            catch (InvalidDataException error)
            {
                throw new ProblemException(Problems.RequestMalformed(
                    $"The body cannot be decoded ({error.Message}). Its Content-Encoding is {encoding}: compress all of it that "
                    + "way in one piece, or omit the header."));
            }
        }

        public override bool TryRead(out ReadResult result) => _output.TryRead(out result);

        public override void AdvanceTo(SequencePosition consumed) => _output.AdvanceTo(consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
            _output.AdvanceTo(consumed, examined);

        public override void CancelPendingRead() => _output.CancelPendingRead();

        public override void Complete(Exception? exception = null) => _output.Complete(exception);
    }
}
