using System.Buffers;
using System.IO.Pipelines;
using JobNode.Hashing.Messages;
using JobNode.Settings;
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

    public static bool IsMultipart(this HttpRequest request) =>
        request.ContentType?.StartsWith("multipart/form-data", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>Both <c>curl -d</c> and <c>curl --data-binary @file</c> send this type; only the body tells them apart.</summary>
    public static bool IsUrlEncoded(this HttpRequest request) =>
        request.ContentType?.StartsWith("application/x-www-form-urlencoded", StringComparison.OrdinalIgnoreCase) == true;

    /// <summary>
    /// Returns the digest of a raw body, or the digest and name of a form's only file. Merges the form's other fields into
    /// <paramref name="fields"/>.
    /// </summary>
    /// <exception cref="ProblemException">The body is too large, malformed, ambiguous or not the data.</exception>
    public static async ValueTask<(UploadDigest Digest, string File)> HashBodyAsync(
        this HttpRequest request, JobFields fields, MessageLanes lanes, NodeOptions options)
    {
        HttpContext http = request.HttpContext;
        bool isMultipart = request.IsMultipart();

        // With a Content-Length, an oversized body is rejected without reading it.
        if (!isMultipart && request.ContentLength > options.MaxBodyBytes)
        {
            throw new ProblemException(Problems.BodyTooLarge(options.MaxBodyBytes));
        }

        await request.DecodeBodyAsync(options);
        if (!isMultipart)
        {
            if (request.IsUrlEncoded() && await UrlEncodedForm.TryHashAsync(http, fields, options) is { } data)
            {
                return (data, "");
            }

            await MistakenBodies.CheckRawAsync(http, options);

            // The body is raw data, so no field can follow.
            if (fields.Iterations is null)
            {
                throw new ProblemException(Problems.IterationsMissing());
            }

            var hasher = new UploadHasher(Query.ParseHash(fields.Hash));
            return (await HashAsync(request.BodyReader, hasher, lanes, http, options), "");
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

            await MistakenBodies.CheckPartAsync(part, http, options);
            UploadDigest digest = await HashAsync(part.Body, UploadHasher.ForForm(fields, request), lanes, http, options);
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

    /// <summary>Limits how much is hashed at once.</summary>
    public static (ReadOnlySequence<byte> Chunk, bool IsLast) TakeChunk(in ReadResult read) =>
        read.Buffer.Length > ChunkBytes ? (read.Buffer.Slice(0, ChunkBytes), false) : (read.Buffer, read.IsCompleted);

    /// <summary>Hashes the body, or a part of a form, to its end.</summary>
    private static async ValueTask<UploadDigest> HashAsync(
        PipeReader body, UploadHasher hasher, MessageLanes lanes, HttpContext http, NodeOptions options)
    {
        long length = 0;
        while (true)
        {
            // A form's reader has its own idle timer.
            ReadResult read =
                await (body is MultipartPipeReader ? body.ReadAsync() : body.ReceiveAsync(http, options.IdleTimeout));
            (ReadOnlySequence<byte> chunk, bool isLast) = TakeChunk(read);
            if (length > LongUploadBytes && !isLast && !chunk.IsEmpty)
            {
                chunk = await ResumeReceivingAsync(body, chunk, http, options);
            }

            length += chunk.Length;

            // This call cannot be cancelled, because the buffer must outlive the kernel's use of it.
            hasher.Main = await lanes.AppendAsync(hasher.Main, chunk, mayBlock: true);
            hasher.AppendToOthers(chunk);
            body.AdvanceTo(chunk.End);
            if (length > options.MaxBodyBytes)
            {
                throw new ProblemException(Problems.BodyTooLarge(options.MaxBodyBytes));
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
        PipeReader body, ReadOnlySequence<byte> chunk, HttpContext http, NodeOptions options)
    {
        long length = chunk.Length;
        body.AdvanceTo(chunk.Start, chunk.GetPosition(length - 1));
        return (await body.ReceiveAsync(http, options.IdleTimeout)).Buffer.Slice(0, length);
    }
}
