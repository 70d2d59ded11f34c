using System.Buffers;
using System.Buffers.Text;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using JobNode.Membership;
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
    private long _searched;
    private int _depth;
    private bool _isInText;
    private bool _isNewLine;

    /// <summary>The line at which the rest of the body begins.</summary>
    public int Line { get; private set; } = 1;

    /// <summary>Takes the next object, or a line that is none, from the front of what has arrived.</summary>
    /// <returns>False if it is not complete yet.</returns>
    public bool TryTake(ref ReadOnlySequence<byte> body, bool isEnd, out byte[] json, out int line)
    {
        if (_searched == 0)
        {
            PassOverSeparators(ref body);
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
        (_searched, _depth, _isInText, _isNewLine) = (0, 0, false, false);
        return true;
    }

    /// <summary>Reads a job from an object that <see cref="TryTake"/> has found. <paramref name="others"/> has the settings that
    /// are for all jobs of the call. Errors name the line.</summary>
    /// <returns>The job without its digest, and the data to hash.</returns>
    public static (Job Job, ReadOnlyMemory<byte> Data) Read(
        byte[] json, int line, JobFields others, int part, ulong iterationsMax)
    {
        try
        {
            return Read(json, others, part, iterationsMax);
        }
        catch (ProblemException refusal)
        {
            throw new ProblemException(refusal.Problem.InLine(line));
        }
        catch (Exception error) when (error is JsonException or InvalidOperationException)
        {
            line += (int)((error as JsonException)?.LineNumber ?? 0);
            string reason = error.Message.Split(" LineNumber")[0].TrimEnd('.');
            throw new ProblemException(Problems.LineInvalid(
                $"This is not valid JSON ({Query.Quote(reason)}). Write each job as JSON, {Example}.").InLine(line));
        }
    }

    private static (Job, ReadOnlyMemory<byte>) Read(byte[] json, JobFields others, int part, ulong iterationsMax)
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
            string written = reader.GetString()!;
            string name = JobFields.InLines.Find(written, "field");
            reader.Read();
            if (reader.TokenType == JsonTokenType.Null)
            {
                continue;
            }

            bool isNumber = reader.TokenType == JsonTokenType.Number;
            bool isSwitch = reader.TokenType is JsonTokenType.True or JsonTokenType.False;
            if (reader.TokenType != JsonTokenType.String
                && !(isNumber && name is "iterations" or "priority")
                && !(isSwitch && name == "proof"))
            {
                string forms = name is "iterations" or "priority" ? "a number"
                    : name == "proof" ? "true or false"
                    : "a text in quotation marks";
                throw new ProblemException(Problems.LineInvalid($"\"{Query.Quote(written)}\" must be {forms}, {Example}."));
            }

            if (!JobFields.IsData(name))
            {
                fields.Set(name, isNumber || isSwitch ? Encoding.UTF8.GetString(reader.ValueSpan) : reader.GetString()!);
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

        fields.Iterations ??= others.Iterations;
        fields.Priority ??= others.Priority;
        fields.Name ??= others.Name;
        fields.Batch ??= others.Batch;
        fields.Proof ??= others.Proof;
        part = fields.Key is null ? part : 0;
        fields.Key ??= others.Key;
        return (fields.ToJob(iterationsMax, part), data ?? throw new ProblemException(Problems.LineInvalid(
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

        string plain = Encoding.UTF8.GetString(text).Replace('-', '+').Replace('_', '/').TrimEnd('=');
        return Convert.TryFromBase64String(plain.PadRight((plain.Length + 3) / 4 * 4, '='), data, out length)
            ? data.AsMemory(0, length)
            : throw new ProblemException(Problems.LineInvalid(
                "\"data\" is not base64: correct it, or put plain text into \"text\"."));
    }

    /// <summary>Between jobs, there may be line ends, commas, the brackets of an array, and a byte order mark.</summary>
    private void PassOverSeparators(ref ReadOnlySequence<byte> body)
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
        reader.Advance(_searched);
        if (body.FirstSpan[0] != '{')
        {
            bool isLine = reader.TryAdvanceTo((byte)'\n', advancePastDelimiter: false);
            _searched = isLine ? 0 : body.Length;
            return isLine ? reader.Consumed : null;
        }

        while (_isInText ? reader.TryAdvanceToAny("\"\\\n"u8, advancePastDelimiter: false) : !reader.End)
        {
            reader.TryRead(out byte next);
            switch ((char)next)
            {
                // A text never contains a line end, so its quotation mark is missing.
                case '\n' when _isInText:
                    return reader.Consumed;
                case '\n':
                    _isNewLine = true;
                    continue;
                case '\\' when _isInText && reader.End:
                    // What it escapes has not arrived.
                    _searched = reader.Consumed - 1;
                    return null;
                case '\\' when _isInText:
                    reader.Advance(1);
                    break;
                case '"':
                    _isInText = !_isInText;
                    break;

                // A line that begins with a brace begins the next job, so the last one has no end.
                case '{' when _isNewLine:
                    return reader.Consumed - 1;
                case '{':
                    _depth++;
                    break;
                case '}' when --_depth == 0:
                    return reader.Consumed;
            }

            _isNewLine &= next <= ' ';
        }

        _searched = body.Length;
        return null;
    }
}
