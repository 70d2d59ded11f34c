using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Hashing;
using JobNode.Jobs;

namespace JobNode.Api.Parsing;

/// <summary>
/// Incrementally splits a JSON body into jobs. Accepts NDJSON, arrays and pretty-printed objects, and resynchronizes at the next
/// line after a syntax error.
/// </summary>
internal sealed class JsonJobParser
{
    /// <summary>Stands for invalid bytes in a transcoded body. It is ASCII's SUB, which JSON forbids.</summary>
    public const char Undecodable = '\u001a';

    private const string Example = "for example {\"text\":\"hello\",\"iterations\":3}";

    /// <summary>Bytes of the next object already scanned for its end.</summary>
    private long _scanned;
    private int _depth;
    private bool _isInString;
    private bool _isAtLineStart;

    /// <summary>Line number at which the unconsumed input starts.</summary>
    public int Line { get; private set; } = 1;

    /// <summary>Consumes the next object, or the next line if it does not start with one.</summary>
    /// <returns>False if more input is needed.</returns>
    public bool TryTake(ref ReadOnlySequence<byte> body, bool isEnd, out byte[] json, out int line)
    {
        if (_scanned == 0)
        {
            SkipSeparators(ref body);
        }

        json = [];
        line = Line;
        if (FindEnd(body) is not { } length)
        {
            if (!isEnd || body.IsEmpty)
            {
                return false;
            }

            length = body.Length;
        }

        json = Copy(body.Slice(0, length));
        body = body.Slice(length);
        Line += json.AsSpan().Count((byte)'\n');
        _scanned = 0;
        _depth = 0;
        _isInString = false;
        _isAtLineStart = false;
        return true;
    }

    /// <summary>
    /// Parses an object returned by <see cref="TryTake"/>. <paramref name="defaults"/> holds the request-wide settings. Errors
    /// include the line number. The data is decoded in place, which overwrites <paramref name="json"/>.
    /// </summary>
    /// <returns>The job, and the data to hash unless the line gives the digest.</returns>
    public static (NewJob Job, ReadOnlyMemory<byte>? Data) Parse(
        byte[] json, int line, JobFields defaults, int part, ulong maxIterations)
    {
        try
        {
            return Parse(json, defaults, part, maxIterations);
        }
        catch (ProblemException rejection)
        {
            throw new ProblemException(rejection.Problem.AtLine(line));
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            line += (int)((error as JsonException)?.LineNumber ?? 0);
            string reason = error.Message.Split(" LineNumber")[0].TrimEnd('.');

            // UTF-8 that was appended to UTF-16 is decoded as one line of symbols and ideographs.
            string hint = json is [>= 0x80, ..] ? " If lines were appended in another encoding, save all as UTF-8." : "";
            throw new ProblemException(Problems.LineInvalid(
                $"This is not valid JSON ({Query.Excerpt(reason)}). Write each job as JSON, {Example}.{hint}").AtLine(line));
        }
    }

    /// <summary>
    /// In a container, .NET can refuse an array of several megabytes while half of the heap is free: it keeps free regions of
    /// other sizes committed, and those count towards the limit. Only an aggressive collection releases them.
    /// </summary>
    private static byte[] Copy(in ReadOnlySequence<byte> line)
    {
        try
        {
            return line.ToArray();
        }
        catch (OutOfMemoryException)
        {
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, blocking: true, compacting: true);
            return line.ToArray();
        }
    }

    private static (NewJob, ReadOnlyMemory<byte>?) Parse(byte[] json, JobFields defaults, int part, ulong maxIterations)
    {
        if (!Utf8.IsValid(json) || json.AsSpan().ContainsAny((byte)0, (byte)Undecodable))
        {
            throw new ProblemException(Problems.LineInvalid(
                "The text is not valid UTF-8, or has a NUL: save the file as UTF-8 and send it again."));
        }

        var fields = new JobFields();
        ReadOnlyMemory<byte>? data = null;
        bool isDigest = false;
        var reader = new Utf8JsonReader(
            json.AsSpan().TrimEnd("\r\n"u8), new() { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip });
        if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
        {
            throw new ProblemException(Problems.LineInvalid($"This is not a job. Write it as JSON, {Example}."));
        }

        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            (JobField field, string property) = FindField(ref reader);
            reader.Read();
            if (reader.TokenType == JsonTokenType.Null)
            {
                continue;
            }

            bool isString = reader.TokenType == JsonTokenType.String;
            (bool hasType, string expected) = field.Type switch
            {
                FieldType.Integer or FieldType.Count => (reader.TokenType == JsonTokenType.Number, "a number"),
                FieldType.Boolean => (reader.TokenType is JsonTokenType.True or JsonTokenType.False, "true or false"),
                _ => (isString, "a string in quotation marks"),
            };
            if (!isString && !hasType)
            {
                throw new ProblemException(Problems.LineInvalid($"\"{Query.Excerpt(property)}\" must be {expected}, {Example}."));
            }

            if (!field.IsData)
            {
                fields.Set(field.Name, isString ? reader.GetString()! : Encoding.UTF8.GetString(reader.ValueSpan));
                continue;
            }

            // Decoding only shortens a value, so it needs no second array, which the allowance would not count.
            // CopyString does not promise that its destination may overlap its source, so a test checks that.
            Memory<byte> value = json.AsMemory((int)reader.TokenStartIndex + 1, reader.ValueSpan.Length);
            value = reader.ValueIsEscaped ? value[..reader.CopyString(value.Span)] : value;
            if (data is not null)
            {
                throw new ProblemException(Problems.LineInvalid(
                    $"A job has either \"data\" (base64), \"text\" or \"digest\", and only once, {Example}."));
            }

            data = field.Type == FieldType.Base64 ? value[..DecodeBase64(value.Span)] : value;
            isDigest = field.Name == "digest";
        }

        // This read throws if anything follows the object.
        reader.Read();

        NewJob job = defaults.ToJob(fields, maxIterations, part);
        if (data is not { } content)
        {
            throw new ProblemException(Problems.LineInvalid(
                $"The job has no data: put it in \"text\", in \"data\" as base64, or its hash in \"digest\", {Example}."));
        }

        if (isDigest)
        {
            return (job with { Digest = ParseDigest(content.Span, HashFunction.Of(job.Settings.Hash)) }, null);
        }

        return (job, content);
    }

    /// <returns>The field, and its name as the line spells it.</returns>
    private static (JobField, string) FindField(ref Utf8JsonReader reader)
    {
        foreach (JobField field in JobField.All)
        {
            if (field.IsIn(Places.Json) && reader.ValueSpan.SequenceEqual(field.Utf8Name))
            {
                return (field, field.Name);
            }
        }

        string property = reader.GetString()!;
        return (JobField.Named(JobField.JsonNames.Find(property, "field")), property);
    }

    private static Digest512 ParseDigest(ReadOnlySpan<byte> utf8, HashFunction function)
    {
        if (function.TryParse(utf8, out Digest512 digest))
        {
            return digest;
        }

        string hex = Encoding.UTF8.GetString(utf8).Trim();
        if (function.TryParse(hex, out digest))
        {
            return digest;
        }

        if (HashFunction.OfDigest(hex) is { } other)
        {
            throw new ProblemException(Problems.DigestInvalid(
                $"\"digest\" has the length of {other.Title}, but the job's function is {function.Title}: set \"hash\" to "
                + $"{other.Name}, or send the data's {function.Title}."));
        }

        throw new ProblemException(Problems.DigestInvalid(
            $"\"digest\" must be the {function.Title} of the data, as {2 * function.DigestBytes} hex digits."));
    }

    /// <summary>Decodes base64 or base64url in place, with or without padding.</summary>
    /// <returns>The length of the data.</returns>
    private static int DecodeBase64(Span<byte> text)
    {
        text.Replace((byte)'+', (byte)'-');
        text.Replace((byte)'/', (byte)'_');
        text = text.TrimEnd("= \t\r\n"u8);

        // DecodeFromUtf8InPlace is not vectorized, and doubles the cost of a long line. This method does not promise that its
        // destination may overlap its source, so a test checks that. It would also take '%' for padding.
        if (text.EndsWith((byte)'%') || Base64Url.DecodeFromUtf8(text, text, out _, out int length) != OperationStatus.Done)
        {
            throw new ProblemException(Problems.LineInvalid(
                "\"data\" is not base64: correct it, or put plain text in \"text\"."));
        }

        return length;
    }

    /// <summary>Skips whitespace, commas, array brackets and byte order marks between jobs.</summary>
    private void SkipSeparators(ref ReadOnlySequence<byte> body)
    {
        var reader = new SequenceReader<byte>(body);
        while (reader.TryPeek(out byte next)
            && (next <= ' ' || next is (byte)',' or (byte)'[' or (byte)']' or 0xef or 0xbb or 0xbf))
        {
            Line += next == '\n' ? 1 : 0;
            reader.Advance(1);
        }

        body = body.Slice(reader.Position);
    }

    /// <summary>Returns the length of the leading object or line, or null if it is incomplete.</summary>
    private long? FindEnd(in ReadOnlySequence<byte> body)
    {
        if (body.IsEmpty)
        {
            return null;
        }

        var reader = new SequenceReader<byte>(body);
        reader.Advance(_scanned);
        if (body.FirstSpan[0] != '{')
        {
            if (reader.TryAdvanceTo((byte)'\n', advancePastDelimiter: false))
            {
                return reader.Consumed;
            }

            _scanned = body.Length;
            return null;
        }

        while (!reader.End)
        {
            // Within a string, only these three characters matter.
            if (_isInString && !reader.TryAdvanceToAny("\"\\\n"u8, advancePastDelimiter: false))
            {
                break;
            }

            reader.TryRead(out byte next);
            switch ((char)next)
            {
                // JSON strings cannot contain a raw newline, so the closing quote is missing.
                case '\n' when _isInString:
                    return reader.Consumed;
                case '\n':
                    _isAtLineStart = true;
                    continue;
                case '\\' when _isInString && reader.End:
                    // The escaped character has not arrived yet.
                    _scanned = reader.Consumed - 1;
                    return null;
                case '\\' when _isInString:
                    reader.Advance(1);
                    break;
                case '"':
                    _isInString = !_isInString;
                    break;

                // A brace at the start of a line begins the next job, so the current one is unterminated.
                case '{' when _isAtLineStart:
                    return reader.Consumed - 1;
                case '{':
                    _depth++;
                    break;
                case '}' when _depth == 1:
                    return reader.Consumed;
                case '}':
                    _depth--;
                    break;
            }

            _isAtLineStart &= next <= ' ';
        }

        _scanned = body.Length;
        return null;
    }
}
