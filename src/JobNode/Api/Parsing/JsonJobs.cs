using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Protocol;

namespace JobNode.Api.Parsing;

/// <summary>
/// Finds the jobs in a body of JSON: one on each line, in an array, or each over several lines, as editors format it. After a
/// mistake, it continues with the next line.
/// </summary>
internal sealed class JsonJobs
{
    private const string Example = "for example {\"text\":\"hello\",\"iterations\":3}";

    /// <summary>How much of the next object has been searched for its end.</summary>
    private long _scanned;
    private int _depth;
    private bool _isInString;
    private bool _isAtLineStart;

    /// <summary>The line at which the rest of the body begins.</summary>
    public int Line { get; private set; } = 1;

    /// <summary>Takes the next object, or a line that is none, from the front of what has arrived.</summary>
    /// <returns>False if it is not complete yet.</returns>
    public bool TryTake(ref ReadOnlySequence<byte> body, bool isEnd, out byte[] json, out int line)
    {
        if (_scanned == 0)
        {
            SkipSeparators(ref body);
        }

        (json, line) = ([], Line);
        if (FindEnd(body) is not { } length)
        {
            if (!isEnd || body.IsEmpty)
            {
                return false;
            }

            length = body.Length;
        }

        json = body.Slice(0, length).ToArray();
        body = body.Slice(length);
        Line += json.AsSpan().Count((byte)'\n');
        (_scanned, _depth, _isInString, _isAtLineStart) = (0, 0, false, false);
        return true;
    }

    /// <summary>Reads a job from an object that <see cref="TryTake"/> has found. <paramref name="defaults"/> has the settings that
    /// are for all jobs of the call. Errors name the line.</summary>
    /// <returns>The job without its digest, and the data to hash.</returns>
    public static (Job Job, ReadOnlyMemory<byte> Data) Parse(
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
            throw new ProblemException(Problems.LineInvalid(
                $"This is not valid JSON ({Query.Excerpt(reason)}). Write each job as JSON, {Example}.").AtLine(line));
        }
    }

    private static (Job, ReadOnlyMemory<byte>) Parse(byte[] json, JobFields defaults, int part, ulong maxIterations)
    {
        if (!Utf8.IsValid(json))
        {
            throw new ProblemException(Problems.LineInvalid(
                "The text is not in UTF-8: save the file as UTF-8, and send it again."));
        }

        var fields = new JobFields();
        ReadOnlyMemory<byte>? data = null;
        var reader = new Utf8JsonReader(
            json.AsSpan().TrimEnd("\r\n"u8), new() { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip });
        if (!reader.Read() || reader.TokenType != JsonTokenType.StartObject)
        {
            throw new ProblemException(Problems.LineInvalid($"This is not a job. Write it as JSON, {Example}."));
        }

        while (reader.Read() && reader.TokenType == JsonTokenType.PropertyName)
        {
            string property = reader.GetString()!;
            string name = JobFields.JsonFields.Find(property, "field");
            reader.Read();
            if (reader.TokenType == JsonTokenType.Null)
            {
                continue;
            }

            bool isNumber = reader.TokenType == JsonTokenType.Number;
            bool isBool = reader.TokenType is JsonTokenType.True or JsonTokenType.False;
            if (reader.TokenType != JsonTokenType.String
                && !(isNumber && name is "iterations" or "priority")
                && !(isBool && name == "proof"))
            {
                string expected = name is "iterations" or "priority" ? "a number"
                    : name == "proof" ? "true or false"
                    : "a text in quotation marks";
                throw new ProblemException(Problems.LineInvalid($"\"{Query.Excerpt(property)}\" must be {expected}, {Example}."));
            }

            if (!JobFields.IsData(name))
            {
                fields.Set(name, isNumber || isBool ? Encoding.UTF8.GetString(reader.ValueSpan) : reader.GetString()!);
                continue;
            }

            ReadOnlySpan<byte> value = reader.ValueIsEscaped ? Encoding.UTF8.GetBytes(reader.GetString()!) : reader.ValueSpan;
            data = data is not null
                ? throw new ProblemException(Problems.LineInvalid(
                    $"A job has either \"data\" (base64) or \"text\", and only once, {Example}."))
                : name == "text" ? value.ToArray() : FromBase64(value);
        }

        // Nothing but the end may follow.
        reader.Read();

        fields.Iterations ??= defaults.Iterations;
        fields.Priority ??= defaults.Priority;
        fields.Name ??= defaults.Name;
        fields.Batch ??= defaults.Batch;
        fields.Proof ??= defaults.Proof;
        part = fields.Key is null ? part : 0;
        fields.Key ??= defaults.Key;
        return (fields.ToJob(maxIterations, part), data ?? throw new ProblemException(Problems.LineInvalid(
            $"The job has no data: put it into \"text\", or into \"data\" as base64, {Example}.")));
    }

    /// <summary>Also accepts base64 for URLs, and without padding.</summary>
    private static ReadOnlyMemory<byte> FromBase64(ReadOnlySpan<byte> text)
    {
        byte[] data = GC.AllocateUninitializedArray<byte>(Base64.GetMaxDecodedFromUtf8Length(text.Length + 3));
        if (Base64.DecodeFromUtf8(text, data, out _, out int length) == OperationStatus.Done)
        {
            return data.AsMemory(0, length);
        }

        string standard = Encoding.UTF8.GetString(text).Replace('-', '+').Replace('_', '/').TrimEnd('=');
        return Convert.TryFromBase64String(standard.PadRight((standard.Length + 3) / 4 * 4, '='), data, out length)
            ? data.AsMemory(0, length)
            : throw new ProblemException(Problems.LineInvalid(
                "\"data\" is not base64: correct it, or put plain text into \"text\"."));
    }

    /// <summary>Between jobs, there may be line ends, commas, the brackets of an array, and a byte order mark.</summary>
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

    /// <summary>Returns the length of what is at the front, or null if its end has not arrived.</summary>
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
            bool isLine = reader.TryAdvanceTo((byte)'\n', advancePastDelimiter: false);
            _scanned = isLine ? 0 : body.Length;
            return isLine ? reader.Consumed : null;
        }

        while (_isInString ? reader.TryAdvanceToAny("\"\\\n"u8, advancePastDelimiter: false) : !reader.End)
        {
            reader.TryRead(out byte next);
            switch ((char)next)
            {
                // A text never contains a line end, so its quotation mark is missing.
                case '\n' when _isInString:
                    return reader.Consumed;
                case '\n':
                    _isAtLineStart = true;
                    continue;
                case '\\' when _isInString && reader.End:
                    // What it escapes has not arrived.
                    _scanned = reader.Consumed - 1;
                    return null;
                case '\\' when _isInString:
                    reader.Advance(1);
                    break;
                case '"':
                    _isInString = !_isInString;
                    break;

                // A line that begins with a brace begins the next job, so the last one has no end.
                case '{' when _isAtLineStart:
                    return reader.Consumed - 1;
                case '{':
                    _depth++;
                    break;
                case '}' when --_depth == 0:
                    return reader.Consumed;
            }

            _isAtLineStart &= next <= ' ';
        }

        _scanned = body.Length;
        return null;
    }
}
