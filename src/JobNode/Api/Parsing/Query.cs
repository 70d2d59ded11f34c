using System.Buffers;
using System.Globalization;
using System.Text;
using System.Text.Json;
using DotNext.Buffers;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Settings;
using Microsoft.AspNetCore.Http.Features;

namespace JobNode.Api.Parsing;

/// <summary>Reads parameters. Errors say what is allowed.</summary>
internal static class Query
{
    private const int MaxKeyLength = 255;

    /// <summary>No number or time is longer.</summary>
    private const int MaxValueLength = 100;

    /// <summary>Composed letters have at least a third of the bytes of their parts, as in Hangul.</summary>
    private const int MaxNfcShrinkFactor = 3;

    public static ulong ParseIterations(string? text, ulong max) => text is null
        ? throw new ProblemException(Problems.IterationsMissing())
        : ParseCount(
            text,
            "iterations",
            1,
            max,
            static max => $"must be a whole number from 1 to {max}, such as 1000, 5M or 1e9, {Problems.EnqueueExample}",
            Problems.IterationsInvalid);

    public static int ParsePriority(string? text) => string.IsNullOrEmpty(text) ? 0 : (int)ParseCount(
        text,
        "priority",
        0,
        Limits.MaxPriority,
        static max => $"must be a whole number from 0 to {max}; higher goes first",
        Problems.PriorityInvalid);

    /// <summary>How many results the client wants. It gets what one call can give.</summary>
    public static int ParseTop(string? text) => text is null ? throw new ProblemException(Problems.TopMissing()) : ParseClamped(
        Limits.MaxJobsPerCommand, text, "top", "; pull again for more", Problems.TopInvalid);

    /// <summary>How many jobs the client wants on a page. The next page has those beyond the limit.</summary>
    public static int ParseLimit(string? text) => text is null ? 100 : ParseClamped(1000, text, "limit", "", Problems.PageInvalid);

    public static bool IsNewestFirst(string? order) => order?.ToLowerInvariant() switch
    {
        null or "oldest" => false,
        "newest" => true,
        _ => throw new ProblemException(Problems.OrderInvalid("\"order\" must be oldest (the default) or newest.")),
    };

    /// <summary>Whether a list of jobs begins with the newest, and whether it has all states together.</summary>
    public static (bool IsNewestFirst, bool IsOneList) ParseListOrder(string? order) => order?.ToLowerInvariant() switch
    {
        null or "oldest" => (false, false),
        "newest" => (true, false),
        "first-sent" => (false, true),
        "last-sent" => (true, true),
        _ => throw new ProblemException(Problems.OrderInvalid(
            "\"order\" must be oldest (the default) or newest, which apply to each state, or first-sent or last-sent.")),
    };

    /// <summary>Hashes a client's key to 128 bits; zero means none.</summary>
    /// <param name="text">The key. Some clients send it in quotation marks, as the draft of the header's standard has it.</param>
    /// <param name="scope">Keeps the keys of enqueues, pulls and batches apart.</param>
    /// <param name="part">The number of a job that shares its key with others of the same call; 0 if it does not.</param>
    public static UInt128 ParseKey(string? text, string scope, int part = 0)
    {
        text = Unquote(text);
        if (string.IsNullOrEmpty(text))
        {
            return UInt128.Zero;
        }

        if (text.Length > MaxKeyLength)
        {
            throw new ProblemException(Problems.IdempotencyKeyInvalid(
                $"The Idempotency-Key must have at most {MaxKeyLength} characters; a random UUID is enough."));
        }

        return HashKey(text, scope, part);
    }

    /// <inheritdoc cref="ParseKey"/>
    public static UInt128 HashKey(string text, string scope, int part) =>
        Hash($"{scope}\0{text}{(part == 0 ? "" : $"\0{part}")}");

    public static UInt128 Hash(string text) => System.Buffers.Binary.BinaryPrimitives.ReadUInt128BigEndian(
        BodyHasher.Hash(Encoding.UTF8.GetBytes(text)).Bytes);

    public static string? Unquote(string? text) => text is ['"', .. var quoted, '"'] ? quoted : text;

    /// <summary>The name of a batch; empty for none. Different ways to write the same one give the same text.</summary>
    public static string NormalizeName(string? text)
    {
        string name = text?.Trim() ?? "";
        return ValidateName(name.Length <= MaxNfcShrinkFactor * Limits.MaxNameBytes ? UnicodeNfc.Compose(name) : name);
    }

    /// <summary>The name of a job; empty for none. It stays as it is, because it may be that of a file.</summary>
    public static string ParseJobName(string? text) =>
        string.IsNullOrWhiteSpace(text) || Encoding.UTF8.GetByteCount(text) > Limits.MaxNameBytes ? NormalizeName(text)
            : ValidateName(text.Trim('\r', '\n', '\t'));

    /// <summary>The name of an uploaded file. No upload fails because of it.</summary>
    public static string SanitizeFileName(string text)
    {
        string name = !HasControlChars(text) ? text
            : string.Concat(text.Select(c => char.IsControl(c) ? ' ' : c));
        return string.IsNullOrWhiteSpace(name) ? ""
            : Encoding.UTF8.GetByteCount(name) <= Limits.MaxNameBytes ? name
            : Truncate(UnicodeNfc.Compose(name), Limits.MaxNameBytes);
    }

    /// <summary>Cuts a name after a whole character, with its accents.</summary>
    private static string Truncate(string name, int maxBytes)
    {
        if (Encoding.UTF8.GetByteCount(name) <= maxBytes)
        {
            return name;
        }

        int end = 0;
        for (int bytes = 0; end < name.Length;)
        {
            int next = StringInfo.GetNextTextElementLength(name.AsSpan(end));
            bytes += Encoding.UTF8.GetByteCount(name.AsSpan(end, next));
            if (bytes > maxBytes)
            {
                break;
            }

            end += next;
        }

        return name[..end];
    }

    /// <summary>What a client has written, for an error: the beginning is enough to recognize it.</summary>
    public static string Excerpt(string text) => text.Length <= MaxValueLength ? text : $"{text[..MaxValueLength]}…";

    /// <summary>The name of a batch; empty for none. A blank name is a mistake: the results of all batches would match.</summary>
    public static string ParseBatch(string? text) => NormalizeName(text) is { Length: > 0 } name ? name
        : string.IsNullOrEmpty(text) ? ""
        : throw new ProblemException(Problems.NameInvalid(
            "The name of the batch has only spaces: write its name, or leave it out."));

    /// <param name="name">The result of <see cref="ParseBatch"/>.</param>
    public static UInt128 BatchKey(string name) => name.Length == 0 ? UInt128.Zero : Hash($"batch\0{name}");

    /// <summary>The last part of the path, decoded once. ASP.NET Core leaves slashes encoded, so it cannot tell %2F from
    /// %252F.</summary>
    public static string LastPathSegment(HttpContext http)
    {
        string path = http.Features.GetRequiredFeature<IHttpRequestFeature>().RawTarget.Split('?')[0].TrimEnd('/');
        return Uri.UnescapeDataString(path[(path.LastIndexOf('/') + 1)..]);
    }

    public static JobId ParseJobId(string text) => JobId.TryParse(text, out JobId id) ? id : throw new ProblemException(
        Problems.JobIdInvalid("The id in the path must be a UUID, as returned by an enqueue."));

    /// <summary>A time up to five minutes; without a unit, in seconds.</summary>
    public static TimeSpan ParseWait(string? text) => ParseDuration(
        text, "wait", TimeSpan.Zero, TimeSpan.FromMinutes(5), "a time up to 300 seconds, such as 500ms, 30s or 2m",
        Problems.WaitInvalid);

    /// <summary>How long a client holds results; zero if it takes them at once.</summary>
    public static TimeSpan ParseLease(string? text) => ParseDuration(
        text, "lease", TimeSpan.FromSeconds(1), TimeSpan.FromMilliseconds(Limits.MaxLeaseMs),
        "a time from 1 second to 12 hours, such as 60s or 10m", Problems.LeaseInvalid);

    public static bool ParseProof(string? text) => ParseBool(text, "proof", Problems.ProofInvalid);

    public static bool ParseBool(string? text, string name, Func<string, Problem> reject)
    {
        bool value = false;
        return string.IsNullOrEmpty(text) || InputParser.TryParseBool(text, out value) ? value : throw new ProblemException(
            reject($"\"{name}\" is '{Excerpt(text)}', but it must be true or false."));
    }

    /// <summary>Whether the client prefers plain text to JSON. Many libraries name it although they accept anything, and expect
    /// JSON.</summary>
    public static bool WantsText(HttpRequest request)
    {
        string accepted = request.Headers.Accept.ToString();
        if (accepted is "" or "*/*")
        {
            return false;
        }

        double text = 0;
        double json = 0;
        foreach (string type in accepted.Split(','))
        {
            string[] parts = type.Split(';', StringSplitOptions.TrimEntries);
            string? qValue = parts.FirstOrDefault(part => part.StartsWith("q=", StringComparison.OrdinalIgnoreCase))?[2..];
            double quality = double.TryParse(
                qValue, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out double number) ? number : 1;
            switch (parts[0].ToLowerInvariant())
            {
                case "text/plain" or "text/*":
                    text = Math.Max(text, quality);
                    break;
                case "application/json" or "application/*":
                    json = Math.Max(json, quality);
                    break;
                case "*/*" when quality > 0:
                    json = 1;
                    break;
            }
        }

        return text > json;
    }

    public static string ToIso(long unixMs) =>
        DateTimeOffset.FromUnixTimeMilliseconds(unixMs).UtcDateTime.ToString("yyyy-MM-dd'T'HH:mm:ss.fff'Z'");

    private static TimeSpan ParseDuration(
        string? text, string name, TimeSpan min, TimeSpan max, string rule, Func<string, Problem> reject)
    {
        string? hint = null;
        TimeSpan time = TimeSpan.Zero;
        return string.IsNullOrEmpty(text) || (text.Length <= MaxValueLength
            && InputParser.TryParseDuration(RestorePlus(text), needsUnit: false, out time, out hint) && time >= min && time <= max)
            ? time
            : throw new ProblemException(reject(
                $"\"{name}\" is '{Excerpt(text)}', but {(hint is null ? "" : hint + "; ")}it must be {rule}."));
    }

    private static int ParseClamped(int max, string text, string name, string advice, Func<string, Problem> reject) => (int)Math.Min(
        (ulong)max, ParseCount(text, name, 1, ulong.MaxValue, _ => $"must be a whole number from 1 to {max}{advice}", reject));

    /// <summary>Spreadsheets and programs write 1e+06, and in a URL, the plus sign means a space.</summary>
    private static string RestorePlus(string text) =>
        text.IndexOf("e ", StringComparison.OrdinalIgnoreCase) is > 0 and var e && e + 2 < text.Length
            && char.IsAsciiDigit(text[e - 1]) && char.IsAsciiDigit(text[e + 2])
            ? $"{text[..(e + 1)]}+{text[(e + 2)..]}"
            : text;

    /// <summary>The rule says what is allowed. It is a function because it is long, and hardly ever needed.</summary>
    private static ulong ParseCount(
        string text, string name, ulong min, ulong max, Func<ulong, string> rule, Func<string, Problem> reject)
    {
        string? hint = null;
        return text.Length <= MaxValueLength
            && InputParser.TryParseCount(RestorePlus(text), out ulong count, out hint) && count >= min && count <= max
            ? count
            : throw new ProblemException(reject(
                $"\"{name}\" is '{Excerpt(text)}', but {(hint is null ? "" : hint + "; ")}it {rule(max)}."));
    }

    private static bool HasControlChars(string text)
    {
        foreach (char c in text)
        {
            if (char.IsControl(c))
            {
                return true;
            }
        }

        return false;
    }

    private static string ValidateName(string name) =>
        Encoding.UTF8.GetByteCount(name) <= Limits.MaxNameBytes && !HasControlChars(name) ? name
            : throw new ProblemException(Problems.NameInvalid(
                $"A name must have at most {Limits.MaxNameBytes} bytes in UTF-8, and no control characters."));
}

/// <summary>A JSON response that ends with a line feed, so that the shell's prompt appears on a new line.</summary>
internal sealed class JsonResponse(object value) : IResult
{
    /// <summary>Its memory is from a pool. A thousand results would be a large object, which costs a collection of the whole
    /// heap.</summary>
    [ThreadStatic]
    private static PoolingBufferWriter<byte>? s_json;

    [ThreadStatic]
    private static Utf8JsonWriter? s_writer;

    public Task ExecuteAsync(HttpContext httpContext)
    {
        PoolingBufferWriter<byte> json = s_json ??= new PoolingBufferWriter<byte>();
        Utf8JsonWriter writer = s_writer ??= new Utf8JsonWriter(json);
        try
        {
            writer.Reset(json);
            JsonSerializer.Serialize(writer, value, value.GetType(), ApiJson.Default);
            writer.Flush();
            json.Add((byte)'\n');
            httpContext.Response.ContentType = "application/json";
            httpContext.Response.ContentLength = json.WrittenCount;
            httpContext.Response.BodyWriter.Write(json.WrittenMemory.Span);
        }
        finally
        {
            json.Clear();
        }

        return httpContext.Response.Body.FlushAsync(httpContext.RequestAborted);
    }
}
