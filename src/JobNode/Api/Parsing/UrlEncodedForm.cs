using System.Buffers;
using System.IO.Pipelines;
using System.Net;
using System.Text;
using JobNode.Api.Limiting;
using JobNode.Hashing;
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
        ReadResult start = await body.ReceiveAsync(http, options.IdleTimeout, MaxNameBytes + 1);
        bool mayBeFields = StartsWithName(start.Buffer.Slice(0, Math.Min(start.Buffer.Length, MaxNameBytes + 1)).ToArray());
        body.AdvanceTo(start.Buffer.Start);
        if (!mayBeFields)
        {
            return null;
        }

        // A form that is known to be large waits at once, before it holds anything.
        var memory = RequestMemory.Of(http);
        await memory.ReserveAsync(Math.Min(http.Request.ContentLength ?? 0, MaxBufferedBytes));
        (UploadDigest? digest, int? dataOffset) = HashBuffered(body, await BufferAsync(http, options), fields);

        // What is left in the buffer is hashed without another wait for the client.
        memory.Settle(0);
        if (digest is not null)
        {
            // Kestrel would keep the form until the job is committed.
            body.AdvanceTo((await body.ReceiveAsync(http, options.IdleTimeout)).Buffer.End);
        }

        if (dataOffset is null)
        {
            return digest;
        }

        body.AdvanceTo((await body.ReceiveAsync(http, options.IdleTimeout)).Buffer.GetPosition(dataOffset.Value));
        return await HashStreamingAsync(http, fields, options);
    }

    /// <summary>Reads until the body ends, or until <see cref="MaxBufferedBytes"/> are buffered.</summary>
    private static async ValueTask<ReadResult> BufferAsync(HttpContext http, NodeOptions options)
    {
        PipeReader body = http.Request.BodyReader;
        long? length = http.Request.Headers.ContentEncoding.Count == 0 ? http.Request.ContentLength : null;
        long maxBytes = Math.Min(length ?? long.MaxValue, MaxBufferedBytes);
        while (true)
        {
            ReadResult read = await body.ReceiveAsync(http, options.IdleTimeout);
            if (read.IsCompleted || read.Buffer.Length >= MaxBufferedBytes)
            {
                return read;
            }

            await RequestMemory.Of(http).KeepAsync(body, read.Buffer, maxBytes);
        }
    }

    /// <returns>The digest of a complete form, or the offset of a larger form's data, or neither if this is no form.</returns>
    private static (UploadDigest? Digest, int? DataOffset) HashBuffered(PipeReader body, ReadResult buffered, JobFields fields)
    {
        byte[] text = buffered.Buffer.ToArray();
        bool isComplete = buffered.IsCompleted && text.Length < MaxBufferedBytes;

        // Advance before anything can throw: Kestrel resets the connection if a rejection leaves a read outstanding.
        body.AdvanceTo(buffered.Buffer.Start);
        if (!isComplete && TryFindData(text, out int dataOffset))
        {
            Parse(text[..dataOffset], isComplete: true, fields);
            return (null, dataOffset);
        }

        if (Parse(text, isComplete, fields) is not { } data)
        {
            return (null, null);
        }

        MistakenBodies.CheckField(data);
        HashFunction function = Query.ParseHash(fields.Hash);
        return (new UploadDigest(function, function.Hash(data)), null);
    }

    /// <summary>Finds the offset of the data field's value. It fails if anything but settings precedes that field.</summary>
    private static bool TryFindData(ReadOnlySpan<byte> body, out int offset)
    {
        offset = 0;
        foreach (Range range in body.Split((byte)'&'))
        {
            ReadOnlySpan<byte> pair = body[range];
            int equals = pair.IndexOf((byte)'=');
            if (equals is <= 0 or > MaxNameBytes)
            {
                return false;
            }

            if (JobField.FormNames.TryFind(Encoding.UTF8.GetString(pair[..equals])) is not { } name)
            {
                return false;
            }

            if (JobField.Named(name).IsData)
            {
                offset = range.Start.Value + equals + 1;
                return true;
            }
        }

        return false;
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
        for (bool isStart = true, isEnd = false; !isEnd; isStart = false)
        {
            ReadResult read = await body.ReceiveAsync(http, options.IdleTimeout);
            byte[] chunk = read.Buffer.ToArray();
            int end = chunk.AsSpan().IndexOf((byte)'&');
            isEnd = end >= 0 || read.IsCompleted;
            if (end < 0)
            {
                end = isEnd ? chunk.Length : LengthBeforeOpenEscape(chunk);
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
            if (isStart)
            {
                MistakenBodies.CheckField(data);
            }

            hasher.Main.Append(data);
            hasher.AppendToOthers(new(data));
        }

        ReadResult rest = await BufferAsync(http, options);
        byte[] settings = [.. "data="u8, .. rest.Buffer.ToArray()];
        body.AdvanceTo(rest.Buffer.End);
        Parse(settings, rest.IsCompleted && settings.Length < MaxBufferedBytes, fields);
        return hasher.Finish();
    }

    /// <summary>A percent escape that the chunk cuts off must wait for the next chunk.</summary>
    private static int LengthBeforeOpenEscape(byte[] chunk)
    {
        int tail = Math.Max(0, chunk.Length - 2);
        int escape = chunk.AsSpan(tail).IndexOf((byte)'%');
        return escape < 0 ? chunk.Length : tail + escape;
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
            if (start == 0)
            {
                first = name;
            }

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

        // Many files start with "name=", but few contain a data field.
        if (!isForm && hasData)
        {
            throw AmbiguousBody(first);
        }

        if (!isForm)
        {
            return null;
        }

        if (hasData || JobField.FormNames.TryFind(first) is not null)
        {
            return ReadFields(body, pairs, fields);
        }

        bool isBase64Padding = body.AsSpan(pairs[0].Value) is [] or [(byte)'='];
        if (!isBase64Padding)
        {
            throw AmbiguousBody(first);
        }

        return null;
    }

    /// <summary>Returns the data of a form, and puts its settings into <paramref name="fields"/>.</summary>
    private static byte[] ReadFields(byte[] body, List<(string Name, Range Value)> pairs, JobFields fields)
    {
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
                if (data is not null)
                {
                    throw new ProblemException(Problems.ParameterInvalid(
                        "The body has two data fields: send one per request, and escape ampersands in the data as %26."));
                }

                data = value;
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

        while (value.Contains((byte)'\n'))
        {
            value = value[(value.IndexOf((byte)'\n') + 1)..];
            if (!isData || StartsWithName(value))
            {
                return false;
            }
        }

        return true;
    }

    private static bool StartsWithName(ReadOnlySpan<byte> text)
    {
        int end = text.IndexOfAnyExcept(NameChars);
        return end > 0 && text[end] == '=' && char.IsAsciiLetter((char)text[0]);
    }

    private static ProblemException AmbiguousBody(string name) => new(Problems.RequestMalformed(
        $"The body begins with \"{name}=\", so it could be a form or the data itself. To send a form, use the field \"data\", "
        + "such as curl --data-urlencode \"data=Hello\". To send the data itself, use curl -T, or the header 'Content-Type: "
        + "application/octet-stream'."));
}
