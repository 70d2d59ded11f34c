using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.RegularExpressions;
using JobNode.Settings;

namespace JobNode.Api.Parsing;

/// <summary>
/// Refuses what HTTP clients send by mistake in place of the data. The data is never stored, so nobody would notice that the
/// result is wrong. Plain <c>application/octet-stream</c> and a form's files are exempt, so that any bytes can be sent.
/// </summary>
/// <remarks>The checks consume nothing, and look beyond the first byte only if a mistake begins with it.</remarks>
internal static partial class MistakenBodies
{
    /// <summary>Room for a boundary and the headers that precede a Content-Disposition.</summary>
    private const int MaxPeekBytes = 1024;

    private const string SendExactly = "To hash exactly these bytes, send them to /enqueue with 'Content-Type: "
        + "application/octet-stream', or as a form's file with a filename.";

    private static readonly Mistake MislabeledForm = new('-', FormStartRegex(), IsWholeBody: false,
        "The body is a multipart form, but its Content-Type is not multipart/form-data: let your HTTP client set that header "
        + "for a form.");

    private static readonly Mistake ObjectAsText = new('[', ObjectTextRegex(), IsWholeBody: true,
        "The data is only a text like \"[object Object]\", which JavaScript makes of a stream, a promise or another library's "
        + "form: send a Blob, a File or the bytes instead.");

    private static readonly Mistake FileAsJson = new('{', EmptyDataFieldRegex(), IsWholeBody: true,
        "The body is JSON with an empty object for the data, which is what remains of a file when a form is serialized as JSON: "
        + "send the form as multipart/form-data, or the file itself as the body.");

    private static readonly Mistake BufferAsJson = new('{', BufferJsonRegex(), IsWholeBody: false,
        "The data is the JSON that JavaScript makes of a Buffer, not its bytes: send a Blob or a File instead.");

    private static readonly Mistake ArrayBufferAsJson = new('{', EmptyObjectRegex(), IsWholeBody: true,
        "The data is only \"{}\", which is the JSON that JavaScript makes of an ArrayBuffer: send a Blob or a File instead.");

    private static readonly Mistake[] InField = [ObjectAsText, BufferAsJson, ArrayBufferAsJson];
    private static readonly Mistake[] InRawBody = [MislabeledForm, FileAsJson, .. InField];
    private static readonly Mistake[] InJobLines = [MislabeledForm];

    /// <summary>Checks a body that is about to be hashed as it is.</summary>
    public static ValueTask CheckRawAsync(HttpContext http, NodeOptions options)
    {
        string type = http.Request.ContentType ?? "";
        if (BoundaryParameterRegex().IsMatch(type))
        {
            throw Refusal("The Content-Type has a boundary, but is not multipart/form-data, so the parts' boundaries and headers "
                + "would be hashed too: send a form as multipart/form-data, and a file without that parameter.");
        }

        bool isExempt = OctetStreamRegex().IsMatch(type);
        return isExempt ? ValueTask.CompletedTask : PeekAsync(http.Request.BodyReader, InRawBody, http, options);
    }

    /// <summary>Checks a body that is about to be read as JSON lines. Each line of a form's file would become a job.</summary>
    public static ValueTask CheckJobLinesAsync(HttpContext http, NodeOptions options) =>
        PeekAsync(http.Request.BodyReader, InJobLines, http, options);

    /// <summary>Checks a part of a multipart form that holds job data.</summary>
    public static ValueTask CheckPartAsync(FormPart part, HttpContext http, NodeOptions options) =>
        part.FileName is null ? PeekAsync(part.Body, InField, http, options) : ValueTask.CompletedTask;

    /// <summary>Checks the decoded data of a URL-encoded form: all of it, or the first chunk of a large one.</summary>
    public static void CheckField(byte[] data)
    {
        if (Find(InField, new(data)) is { } mistake)
        {
            throw Refusal(mistake.Detail);
        }
    }

    private static async ValueTask PeekAsync(PipeReader body, Mistake[] mistakes, HttpContext http, NodeOptions options)
    {
        while (true)
        {
            ReadResult read = await body.ReceiveAsync(http, options.IdleTimeout);
            ReadOnlySequence<byte> start = read.Buffer;
            bool needsMore = start.IsEmpty || (start.Length <= MaxPeekBytes && MayBeginAny(mistakes, start));
            if (needsMore && !read.IsCompleted)
            {
                body.AdvanceTo(start.Start, start.End);
                continue;
            }

            string? detail = Find(mistakes, start)?.Detail;

            // Advance before throwing: Kestrel resets the connection if a rejection leaves a read outstanding.
            body.AdvanceTo(start.Start);
            if (detail is not null)
            {
                throw Refusal(detail);
            }

            return;
        }
    }

    private static bool MayBeginAny(Mistake[] mistakes, in ReadOnlySequence<byte> start)
    {
        foreach (Mistake mistake in mistakes)
        {
            if (mistake.MayBegin(start))
            {
                return true;
            }
        }

        return false;
    }

    private static Mistake? Find(Mistake[] mistakes, in ReadOnlySequence<byte> start)
    {
        foreach (Mistake mistake in mistakes)
        {
            if (mistake.Matches(start))
            {
                return mistake;
            }
        }

        return null;
    }

    private static ProblemException Refusal(string detail) => new(Problems.RequestMalformed($"{detail} {SendExactly}"));

    [GeneratedRegex(@";\s*boundary\s*=", RegexOptions.IgnoreCase, InputParser.RegexTimeoutMs)]
    private static partial Regex BoundaryParameterRegex();

    [GeneratedRegex(@"\Aapplication/octet-stream\s*(?:;|\z)", RegexOptions.IgnoreCase, InputParser.RegexTimeoutMs)]
    private static partial Regex OctetStreamRegex();

    /// <summary>Other headers may come first, as in the forms of .NET.</summary>
    [GeneratedRegex(
        @"\A--.+\n(?:[\w-]+:.*\n)*?Content-Disposition:[ \t]*form-data\b", RegexOptions.IgnoreCase, InputParser.RegexTimeoutMs)]
    private static partial Regex FormStartRegex();

    /// <summary>Some names have several words, such as "Array Iterator".</summary>
    [GeneratedRegex(@"\A\[object [\w$]+(?:[ .][A-Z]\w*)*\]\z", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex ObjectTextRegex();

    [GeneratedRegex(@"\A\{\s*""(?:data|file|text)""\s*:\s*\{\s*\}\s*\}\s*\z", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex EmptyDataFieldRegex();

    /// <summary>A form that was serialized as JSON has the Buffer in its data field.</summary>
    [GeneratedRegex(
        @"\A(?:\{\s*""(?:data|file|text)""\s*:\s*)?\{\s*""type""\s*:\s*""Buffer""\s*,\s*""data""\s*:\s*\[\s*[0-9\]]",
        RegexOptions.None,
        InputParser.RegexTimeoutMs)]
    private static partial Regex BufferJsonRegex();

    [GeneratedRegex(@"\A\{\}\z", RegexOptions.None, InputParser.RegexTimeoutMs)]
    private static partial Regex EmptyObjectRegex();

    /// <param name="FirstByte">What every match begins with.</param>
    /// <param name="Pattern">Matches the first bytes, read as Latin-1.</param>
    /// <param name="IsWholeBody">Whether nothing may follow those bytes.</param>
    /// <param name="Detail">What has happened, and what to send.</param>
    private sealed record Mistake(char FirstByte, Regex Pattern, bool IsWholeBody, string Detail)
    {
        public bool MayBegin(in ReadOnlySequence<byte> start) => new SequenceReader<byte>(start).IsNext((byte)FirstByte);

        /// <param name="start">All the bytes, or more than <see cref="MaxPeekBytes"/> of them.</param>
        public bool Matches(in ReadOnlySequence<byte> start)
        {
            if (!MayBegin(start) || (IsWholeBody && start.Length > MaxPeekBytes))
            {
                return false;
            }

            Span<char> text = stackalloc char[(int)Math.Min(start.Length, MaxPeekBytes)];
            Encoding.Latin1.GetChars(start.Slice(0, text.Length), text);
            return Pattern.IsMatch(text);
        }
    }
}
