using System.Buffers;
using System.IO.Compression;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using System.Text;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Microsoft.AspNetCore.WebUtilities;
using Microsoft.Extensions.Primitives;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api;

/// <summary>
/// Hashes bodies as they stream in, so that an upload of any size needs only one buffer, and the cluster keeps 64 bytes
/// of it.
/// </summary>
internal static class Uploads
{
    private const int BoundaryCharactersMax = 200;
    private const int PieceBytes = 1 << 16;

    /// <summary>Each needs memory of its own.</summary>
    private const int EncodingsMax = 4;

    private static readonly StreamPipeReaderOptions InPieces = new(bufferSize: PieceBytes, leaveOpen: true);

    public static bool IsForm(this HttpRequest request) =>
        request.ContentType?.StartsWith("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>True for what <c>curl -d</c> sends, but also <c>curl --data-binary @file</c>: only the body tells them
    /// apart.</summary>
    public static bool MayBeFields(this HttpRequest request) =>
        request.ContentType?.StartsWith("application/x-www-form-urlencoded", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Decodes a compressed body while it is read.</summary>
    /// <exception cref="ProblemException">The encoding is unknown, or the body is only a part of a file.</exception>
    public static void Decode(this HttpRequest request)
    {
        string range = request.Headers.ContentRange.ToString();
        if (range.Length > 0 && !(ContentRangeHeaderValue.TryParse(range, out ContentRangeHeaderValue? part)
            && part.From == 0 && part.To + 1 == part.Length))
        {
            throw new ProblemException(Problems.RequestMalformed(
                $"The body is only a part of a file (Content-Range: {Query.Quote(range)}): send the whole file. curl does so "
                + "without -C."));
        }

        if (request.Headers.ContentEncoding.Count == 0)
        {
            return;
        }

        string all = request.Headers.ContentEncoding.ToString();
        string[] encodings = all.Split(',', EncodingsMax + 1, StringSplitOptions.TrimEntries);
        if (encodings.Length > EncodingsMax)
        {
            throw new ProblemException(Problems.EncodingUnknown(Query.Quote(all)));
        }

        foreach (string encoding in encodings.Reverse())
        {
            request.Body = encoding.ToLowerInvariant() switch
            {
                "gzip" or "x-gzip" => new GZipStream(request.Body, CompressionMode.Decompress),
                "deflate" => new ZLibStream(request.Body, CompressionMode.Decompress),
                "br" => new BrotliStream(request.Body, CompressionMode.Decompress),
                "identity" or "" => request.Body,
                _ => throw new ProblemException(Problems.EncodingUnknown(Query.Quote(encoding))),
            };
        }
    }

    /// <summary>Returns the SHA-512 of a raw body, or that of the only file in a form and its name. Adds the form's other fields
    /// to those of the query.</summary>
    /// <exception cref="ProblemException">The body is too large, malformed or ambiguous.</exception>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public static async ValueTask<(Digest512 Digest, string File)> HashBodyAsync(
        this HttpRequest request, JobFields fields, NodeOptions options)
    {
        HttpContext http = request.HttpContext;
        if (!request.IsForm())
        {
            // If the length is known, an oversized body is refused without reading it.
            if (request.ContentLength > options.BodyBytesMax)
            {
                throw new ProblemException(Problems.BodyTooLarge(options.BodyBytesMax));
            }

            if (request.MayBeFields())
            {
                if (await UrlEncodedFields.TryHashAsync(http, fields, options) is { } data)
                {
                    return (data, "");
                }

                _ = fields.Iterations ?? throw new ProblemException(Problems.IterationsMissing());
            }
            else if (request.Headers.ContentEncoding.Count > 0)
            {
                // The request's own reader would decode it in small pieces.
                return (await HashAsync(request.Body, options.BodyBytesMax, http.RequestAborted, http, options.SilenceMax), "");
            }

            return (await HashAsync(request.BodyReader, options.BodyBytesMax, http, options.SilenceMax, http.RequestAborted), "");
        }

        (Digest512, string)? found = null;
        await foreach (FormPart part in request.ReadPartsAsync())
        {
            // Later parts are read, too, because only the closing boundary proves that the upload is complete.
            if (!await part.IsSettingAsync(fields) && await part.HashAsync(http, options) is { } digest)
            {
                found = found is null ? (digest, part.File ?? "") : throw new ProblemException(Problems.MultipartMalformed(
                    "The form has several files, but this call takes one: send it to POST /jobs, which creates a job for each."));
            }
        }

        return found ?? throw new ProblemException(Problems.BodyFieldMissing(
            $"The form has no file, and no field named \"data\"; put the job's bytes there, {Problems.EnqueueExample}."));
    }

    /// <summary>The parts of a form. Read each before asking for the next.</summary>
    public static async IAsyncEnumerable<FormPart> ReadPartsAsync(this HttpRequest request)
    {
        string? boundary = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type)
            ? HeaderUtilities.RemoveQuotes(type.Boundary).Value
            : null;
        if (boundary is not { Length: > 0 and <= BoundaryCharactersMax })
        {
            throw new ProblemException(Problems.MultipartMalformed(
                "The Content-Type is multipart/form-data without a valid boundary: let your HTTP client build the form, "
                + $"{Problems.EnqueueExample}."));
        }

        var form = new MultipartReader(boundary, request.Body);
        while (await form.ReadNextSectionAsync(request.HttpContext.RequestAborted) is { } part)
        {
            _ = ContentDispositionHeaderValue.TryParse(part.ContentDisposition, out ContentDispositionHeaderValue? header);
            string? file = header?.FileNameStar.HasValue == true ? header.FileNameStar.Value
                : header?.FileName.HasValue == true ? header.FileName.Value
                : null;

            if (part.Headers?.TryGetValue("Content-Transfer-Encoding", out StringValues encoding) == true
                && encoding.ToString().ToLowerInvariant() is "base64" or "quoted-printable")
            {
                throw new ProblemException(Problems.MultipartMalformed(
                    $"A file in the form is encoded as {encoding}: let your HTTP client send its bytes as they are."));
            }

            // Browsers and curl write a quotation mark as %22, and nothing else in this way.
            yield return new FormPart(
                HeaderUtilities.RemoveQuotes(header?.Name ?? default).ToString(),
                file?.Replace("\\\"", "\"", StringComparison.Ordinal).Replace("%22", "\"", StringComparison.Ordinal),
                part.Body);
        }
    }

    /// <summary>Reads a body that is small, unless it is wrong.</summary>
    /// <returns>Null if it is longer.</returns>
    public static async Task<byte[]?> ReadAsync(this HttpRequest request, int bytesMax, NodeOptions options)
    {
        if (request.ContentLength > bytesMax)
        {
            return null;
        }

        ReadResult read = await request.BodyReader.ReadAtLeastAsync(bytesMax + 1)
            .OrCutAsync(request.HttpContext, options.SilenceMax);
        byte[]? body = read.Buffer.Length > bytesMax ? null : read.Buffer.ToArray();
        request.BodyReader.AdvanceTo(read.Buffer.End);
        return body;
    }

    /// <summary>Reads a file to its end. If it belongs to a call, that ends if its client is silent for too long.</summary>
    public static async ValueTask<Digest512> HashAsync(
        Stream file, long bytesMax, CancellationToken token, HttpContext? http = null, TimeSpan silenceMax = default)
    {
        var reader = PipeReader.Create(file, InPieces);
        try
        {
            return await HashAsync(reader, bytesMax, http, silenceMax, token);
        }
        finally
        {
            await reader.CompleteAsync();
        }
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private static async ValueTask<Digest512> HashAsync(
        PipeReader body, long bytesMax, HttpContext? http, TimeSpan silenceMax, CancellationToken token)
    {
        var hasher = new BodyHasher();
        for (long left = bytesMax; ;)
        {
            ValueTask<ReadResult> reading = body.ReadAsync(token);
            ReadResult read = await (http is null ? reading : reading.OrCutAsync(http, silenceMax));

            // Kestrel receives more while this piece is hashed, but not if its whole buffer is in use.
            ReadOnlySequence<byte> piece = read.Buffer.Length > PieceBytes ? read.Buffer.Slice(0, PieceBytes) : read.Buffer;
            bool isLast = read.IsCompleted && read.Buffer.Length <= PieceBytes;
            left -= piece.Length;
            foreach (ReadOnlyMemory<byte> bytes in piece)
            {
                hasher.Append(bytes.Span);
            }

            body.AdvanceTo(piece.End);
            if (left < 0 || isLast)
            {
                return left < 0 ? throw new ProblemException(Problems.BodyTooLarge(bytesMax)) : hasher.Finish();
            }
        }
    }

    /// <summary>Discards what the client still sends after the answer: slowly, to keep the cost low, and for a minute at most.
    /// Kestrel would reset the connection after five seconds, and programs that send everything first would not see the
    /// answer.</summary>
    public static async Task PassOverRestAsync(this HttpContext http, PipeReader body)
    {
        using var end = CancellationTokenSource.CreateLinkedTokenSource(
            http.RequestAborted, http.RequestServices.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping);
        end.CancelAfter(TimeSpan.FromMinutes(1));
        try
        {
            await http.Response.CompleteAsync();
            for (bool isEnd = false; !isEnd;)
            {
                ReadResult rest = await body.ReadAsync(end.Token);
                body.AdvanceTo(rest.Buffer.End);
                isEnd = rest.IsCompleted;
                await (isEnd ? Task.CompletedTask : Task.Delay(10, end.Token));
            }
        }
        catch (Exception error) when (error is OperationCanceledException or IOException or InvalidOperationException)
        {
            // It stopped sending, or never stops: Kestrel sends what is left of the answer, and closes the connection.
        }
    }

    /// <summary>Waits for the client to send or to read more, and aborts the call if it stalls. Kestrel's own limit is on the
    /// average rate since the call began.</summary>
    public static ValueTask<T> OrCutAsync<T>(this ValueTask<T> transfer, HttpContext http, TimeSpan silenceMax) =>
        transfer.IsCompleted ? transfer : CutIfSilentAsync(transfer, http, silenceMax);

    private static async ValueTask<T> CutIfSilentAsync<T>(ValueTask<T> transfer, HttpContext http, TimeSpan silenceMax)
    {
        await using var silence = new Timer(
            static http => ((HttpContext)http!).Abort(), http, silenceMax, Timeout.InfiniteTimeSpan);
        return await transfer;
    }
}

/// <summary>A field of a form. If it has text, it has no name of a file.</summary>
internal sealed record FormPart(string Name, string? File, Stream Body)
{
    private const int TextBytesMax = 4096;

    private static readonly Digest512 _nothing = BodyHasher.Hash([]);

    /// <summary>Reads the part if it has no data: a setting, or what else a web page has in its form.</summary>
    /// <param name="fields">Gets the setting; null if it is too late for one.</param>
    public async Task<bool> IsSettingAsync(JobFields? fields)
    {
        if (File is not null || (JobFields.InForms.FindInPage(Name) is var name && name is not null && JobFields.IsData(name)))
        {
            return false;
        }

        // A field that a web page leaves empty is not set.
        if (name is not null && await ReadTextAsync() is { Length: > 0 } value)
        {
            (fields ?? throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{name}\" comes too late: put it before the files."))).Set(name, value);
        }

        return true;
    }

    private async Task<string> ReadTextAsync()
    {
        byte[] text = new byte[TextBytesMax];
        int length = await Body.ReadAtLeastAsync(text, text.Length, throwOnEndOfStream: false);
        return length < text.Length
            ? Encoding.UTF8.GetString(text, 0, length)
            : throw new ProblemException(Problems.MultipartMalformed(
                $"The field \"{Query.Quote(Name)}\" is too long. If it is a file, send it with a file name, "
                + $"{Problems.EnqueueExample}."));
    }

    /// <returns>Null if this is a field for a file in a web page, and no file was chosen.</returns>
    public async Task<Digest512?> HashAsync(HttpContext http, NodeOptions options)
    {
        Digest512 digest = await Uploads.HashAsync(Body, options.BodyBytesMax, http.RequestAborted, http, options.SilenceMax);
        return File is "" && digest == _nothing ? null : digest;
    }
}
