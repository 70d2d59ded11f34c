using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Text;
using JobNode.Settings;

namespace JobNode.Api.Parsing;

/// <summary>
/// Parses URL-encoded forms, as sent by <c>curl -d "data=Hello"</c>. <c>curl --data-binary @file</c> uses the same Content-Type
/// for raw data, so the body is sniffed, and rejected if ambiguous.
/// </summary>
internal static class UrlEncodedForm
{
    private const int MaxNameBytes = 32;
    private const int MaxBufferedBytes = 1 << 20;

    /// <summary>
    /// The conventional name of an HTML submit button, and the only unknown field that is ignored. Any other may be part of the
    /// data, following an unescaped ampersand.
    /// </summary>
    private const string SubmitButton = "submit";

    private static readonly SearchValues<byte> NameChars =
        SearchValues.Create("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-"u8);

    /// <summary>Hashes the form's data field and merges its other fields into <paramref name="fields"/>.</summary>
    /// <returns>The digest of the data, or null if the body is not a form, in which case it is left unconsumed.</returns>
    /// <exception cref="ProblemException">The body is ambiguous.</exception>
    public static async Task<UploadDigest?> TryHashAsync(HttpContext http, JobFields fields, NodeOptions options)
    {
        PipeReader body = http.Request.BodyReader;
        ReadResult start = await body.ReadAtLeastAsync(MaxNameBytes + 1).WithIdleTimeout(http, options.IdleTimeout);
        bool mayBeFields = StartsWithName(start.Buffer.Slice(0, Math.Min(start.Buffer.Length, MaxNameBytes + 1)).ToArray());
        body.AdvanceTo(start.Buffer.Start);
        if (!mayBeFields)
        {
            return null;
        }

        ReadResult buffered = await body.ReadAtLeastAsync(MaxBufferedBytes).WithIdleTimeout(http, options.IdleTimeout);
        byte[] text = buffered.Buffer.ToArray();
        bool isComplete = buffered.IsCompleted && text.Length < MaxBufferedBytes;

        // Advance before anything can throw: Kestrel resets the connection if a rejection leaves a read outstanding.
        body.AdvanceTo(buffered.Buffer.Start);
        if (!isComplete && FindDataOffset(text) is > 0 and var dataOffset)
        {
            Parse(text[..dataOffset], isComplete: true, fields);
            body.AdvanceTo((await body.ReadAsync()).Buffer.GetPosition(dataOffset));
            return await HashStreamingAsync(http, fields, options);
        }

        return Parse(text, isComplete, fields) is { } data && Query.ParseHash(fields.Hash) is var function
            ? new UploadDigest(function, function.Hash(data))
            : null;
    }

    /// <returns>The offset of the data field's value, or 0 if anything but settings precedes it.</returns>
    private static int FindDataOffset(ReadOnlySpan<byte> body)
    {
        for (int start = 0, end; ; start += end + 1)
        {
            int equals = body[start..].IndexOf((byte)'=');
            string? name = equals is > 0 and <= MaxNameBytes
                ? JobField.FormNames.TryFind(Encoding.UTF8.GetString(body.Slice(start, equals)))
                : null;
            end = body[start..].IndexOf((byte)'&');
            if (name is not null && JobField.Named(name).IsData)
            {
                return start + equals + 1;
            }

            if (name is null || end < 0)
            {
                return 0;
            }
        }
    }

    /// <summary>
    /// Streams a large data field through the hasher, then reads the settings after it. Forms this large come from libraries,
    /// which escape whitespace, so raw whitespace suggests a file.
    /// </summary>
    private static async Task<UploadDigest> HashStreamingAsync(HttpContext http, JobFields fields, NodeOptions options)
    {
        PipeReader body = http.Request.BodyReader;
        var hasher = UploadHasher.ForForm(fields, http.Request);
        long remaining = options.MaxBodyBytes;
        for (bool isEnd = false; !isEnd;)
        {
            ReadResult read = await body.ReadAsync().WithIdleTimeout(http, options.IdleTimeout);
            byte[] chunk = read.Buffer.ToArray();
            int end = chunk.AsSpan().IndexOf((byte)'&');
            isEnd = end >= 0 || read.IsCompleted;
            if (end < 0)
            {
                // Hold back an incomplete percent escape.
                int escape = chunk.AsSpan(Math.Max(0, chunk.Length - 2)).IndexOf((byte)'%');
                end = isEnd || escape < 0 ? chunk.Length : Math.Max(0, chunk.Length - 2) + escape;
            }

            body.AdvanceTo(read.Buffer.GetPosition(end), isEnd ? read.Buffer.GetPosition(end) : read.Buffer.End);
            if (chunk.AsSpan(0, end).ContainsAnyInRange((byte)0, (byte)' '))
            {
                throw AmbiguousBody("data");
            }

            remaining -= end;
            if (remaining < 0)
            {
                throw new ProblemException(Problems.BodyTooLarge(options.MaxBodyBytes));
            }

            byte[] data = WebUtility.UrlDecodeToBytes(chunk, 0, end);
            hasher.Main.Append(data);
            hasher.AppendToOthers(new(data));
        }

        ReadResult rest = await body.ReadAtLeastAsync(MaxBufferedBytes).WithIdleTimeout(http, options.IdleTimeout);
        byte[] settings = [.. "data="u8, .. rest.Buffer.ToArray()];
        body.AdvanceTo(rest.Buffer.End);
        Parse(settings, rest.IsCompleted && settings.Length < MaxBufferedBytes, fields);
        return hasher.Finish();
    }

    /// <summary>Parses a complete body. Given only a prefix, merely checks that it does not look like a form.</summary>
    /// <returns>The data, or null if the body is not a form.</returns>
    internal static byte[]? Parse(byte[] body, bool isComplete, JobFields fields)
    {
        var pairs = new List<(string Name, Range Value)>();
        bool hasData = false;
        bool isForm = isComplete;
        string first = "";
        for (int start = 0, end; start < body.Length; start = end + 1)
        {
            int length = body.AsSpan(start).IndexOf((byte)'&');
            end = length < 0 ? body.Length : start + length;
            ReadOnlySpan<byte> pair = body.AsSpan(start..end);
            int equals = pair.IndexOf((byte)'=');
            string name = Encoding.UTF8.GetString(equals < 0 ? pair : pair[..equals]);
            first = start == 0 ? name : first;
            bool isData = JobField.FormNames.TryFind(name) is { } known && JobField.Named(known).IsData;
            hasData |= isData;
            isForm &= equals > 0
                && !pair[..equals].ContainsAnyExcept(NameChars)
                && LooksLikeFormValue(pair[(equals + 1)..], isData);
            if (isForm)
            {
                pairs.Add((name, (start + equals + 1)..end));
            }
        }

        if (!isForm)
        {
            // Many files start with "name=", but few contain a data field.
            return hasData ? throw AmbiguousBody(first) : null;
        }

        if (!hasData && JobField.FormNames.TryFind(first) is null)
        {
            // A trailing "=" or "==" is base64 padding.
            return body.AsSpan(pairs[0].Value) is [] or [(byte)'='] ? null : throw AmbiguousBody(first);
        }

        byte[]? data = null;
        foreach ((string field, Range range) in pairs)
        {
            if (field.Equals(SubmitButton, StringComparison.OrdinalIgnoreCase))
            {
                continue;
            }

            string name = JobField.FormNames.Find(field, "field");
            (int offset, int length) = range.GetOffsetAndLength(body.Length);

            // Decode to bytes, because the data may be binary. A percent sign that starts no valid escape is literal.
            byte[] value = WebUtility.UrlDecodeToBytes(body, offset, length) ?? [];
            if (JobField.Named(name).IsData)
            {
                data = data is null ? value : throw new ProblemException(Problems.ParameterInvalid(
                    "The body has two data fields: send one per request, and escape ampersands in the data as %26."));
            }
            else if (value.Length > 0)
            {
                fields.Set(name, Encoding.UTF8.GetString(value));
            }
        }

        return data ?? throw new ProblemException(Problems.BodyFieldMissing(
            $"The body has no field named \"data\"; put the job's bytes there, {Problems.EnqueueExample}."));
    }

    /// <summary>
    /// Heuristic that tells form values from file content: text files end with a newline, and configuration files start each line
    /// with a name.
    /// </summary>
    private static bool LooksLikeFormValue(ReadOnlySpan<byte> value, bool isData)
    {
        if (value.ContainsAnyInRange((byte)0, (byte)8) || value.ContainsAnyInRange((byte)14, (byte)31) || value.EndsWith("\n"u8))
        {
            return false;
        }

        for (int end; (end = value.IndexOf((byte)'\n')) >= 0;)
        {
            value = value[(end + 1)..];
            if (!isData || StartsWithName(value))
            {
                return false;
            }
        }

        return true;
    }

    private static bool StartsWithName(ReadOnlySpan<byte> text) =>
        text.IndexOfAnyExcept(NameChars) is > 0 and var end && text[end] == '=' && char.IsAsciiLetter((char)text[0]);

    private static ProblemException AmbiguousBody(string name) => new(Problems.RequestMalformed(
        $"The body begins with \"{name}=\", so it could be a form or the data itself. To send a form, use the field \"data\", "
        + "such as curl --data-urlencode \"data=Hello\". To send the data itself, use curl -T, or the header 'Content-Type: "
        + "application/octet-stream'."));
}
