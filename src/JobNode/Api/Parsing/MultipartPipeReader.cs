using System.Buffers;
using System.IO.Pipelines;
using System.Text;

namespace JobNode.Api.Parsing;

/// <summary>
/// Reads a multipart body (RFC 2046, section 5.1). As a <see cref="PipeReader"/>, it exposes the current part's content directly
/// from Kestrel's buffers. ASP.NET Core's MultipartReader would copy it twice and hold a buffer per request.
/// </summary>
/// <remarks>
/// Throws <see cref="ProblemException"/> if the body is truncated or malformed. Unlike MultipartReader, recognizes a part without
/// content, and rejects a form in which a part would be overlooked: before the first boundary, after the last, or inside another
/// part's headers. Aborts the request if the client stalls.
/// </remarks>
internal sealed class MultipartPipeReader(HttpContext http, string boundary, TimeSpan idleTimeout) : PipeReader
{
    private const int MaxHeaderBytes = 16 << 10;
    private const int MaxBoundaryLineBytes = 100;
    private const string NoClosingBoundary = "The form has no closing boundary";

    private readonly PipeReader _body = http.Request.BodyReader;
    private readonly byte[] _delimiter = Encoding.UTF8.GetBytes($"\r\n--{boundary}");

    /// <summary>The last buffer read from the body. <see cref="_content"/> is the current part's slice of it.</summary>
    private ReadOnlySequence<byte> _buffer;
    private ReadResult _content;
    private bool _isInPreamble = true;

    /// <summary>Whether the current part and its trailing delimiter have been consumed.</summary>
    private bool _isPartConsumed;

    /// <summary>The first boundary needs no preceding CRLF.</summary>
    private ReadOnlySpan<byte> Delimiter => _isInPreamble ? DashBoundary : _delimiter;

    private ReadOnlySpan<byte> DashBoundary => _delimiter.AsSpan(2);

    public static ProblemException Malformed(string reason) => new(Problems.MultipartMalformed(
        $"The form cannot be parsed ({reason.TrimEnd('.')}). Let your HTTP client build it, {Problems.EnqueueExample}."));

    /// <summary>Advances to the next part, skipping the rest of the current one.</summary>
    /// <returns>The part's headers, or null at the end of the form.</returns>
    public async ValueTask<List<(string Name, string Value)>?> ReadHeadersAsync()
    {
        if (_isInPreamble
            && (await ReadMarginAsync(isPreamble: true)).Contains("Content-Disposition:", StringComparison.OrdinalIgnoreCase))
        {
            throw Malformed("A part precedes its first boundary");
        }

        while (!_isPartConsumed)
        {
            AdvanceTo((await ReadAsync(http.RequestAborted)).Buffer.End);
        }

        _isInPreamble = false;
        _isPartConsumed = false;
        string afterBoundary = (await ReadLineAsync(MaxBoundaryLineBytes)).Trim();
        if (afterBoundary == "--")
        {
            // This is the closing boundary. Read on to the end, because only then is a compressed or chunked body known to be
            // intact. Reject any further part, but tolerate a repeated closing boundary.
            string[] epilogue = (await ReadMarginAsync(isPreamble: false)).Split($"--{boundary}");
            if (epilogue.Length > 1 && epilogue.Any(text => text.AsSpan().ContainsAnyExcept("- \t\r\n")))
            {
                throw Malformed("A part follows its closing boundary, or a file contains that boundary");
            }

            return null;
        }

        if (afterBoundary.Length > 0)
        {
            throw RequestBody.Truncated("There is data on a boundary line");
        }

        var headers = new List<(string Name, string Value)>();
        int remaining = MaxHeaderBytes;
        while (await ReadLineAsync(remaining) is { Length: > 0 } line)
        {
            AddHeader(headers, line);
            remaining -= line.Length;
        }

        // If a part has no content, the line break after its headers may be the one that begins the delimiter.
        ReadResult next = await _body.ReceiveAsync(http, idleTimeout, DashBoundary.Length);
        bool isTruncated = next.Buffer.Length < DashBoundary.Length;
        _isPartConsumed = new SequenceReader<byte>(next.Buffer).IsNext(DashBoundary);
        _body.AdvanceTo(next.Buffer.GetPosition(_isPartConsumed ? DashBoundary.Length : 0));
        if (isTruncated)
        {
            throw RequestBody.Truncated(NoClosingBoundary);
        }

        return headers;
    }

    public override async ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
    {
        if (_isPartConsumed)
        {
            return new ReadResult(default, isCanceled: false, isCompleted: true);
        }

        while (true)
        {
            ReadResult read = await ReadBodyAsync();
            _buffer = read.Buffer;
            long length = FindDelimiter(_buffer, Delimiter, out bool isFullMatch);
            if (isFullMatch || (length > 0 && !read.IsCompleted))
            {
                _content = new ReadResult(_buffer.Slice(0, length), isCanceled: false, isCompleted: isFullMatch);
                return _content;
            }

            _body.AdvanceTo(_buffer.Start, _buffer.End);
            if (read.IsCompleted)
            {
                throw RequestBody.Truncated(NoClosingBoundary);
            }
        }
    }

    public override void AdvanceTo(SequencePosition consumed)
    {
        if (!_isPartConsumed)
        {
            _isPartConsumed = _content.IsCompleted && _content.Buffer.Slice(consumed).IsEmpty;
            _body.AdvanceTo(_isPartConsumed ? _buffer.GetPosition(Delimiter.Length, consumed) : consumed);
        }
    }

    /// <summary>
    /// Only for a part that goes on. A reader that has examined all its content waits for more, even if the body's buffer still
    /// has what may be the start of a delimiter.
    /// </summary>
    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
        _body.AdvanceTo(consumed, _content.Buffer.Slice(examined).IsEmpty ? _buffer.End : examined);

    public override bool TryRead(out ReadResult result) => throw new NotSupportedException();

    public override void CancelPendingRead() => throw new NotSupportedException();

    public override void Complete(Exception? exception = null)
    {
        // The request owns the underlying reader.
    }

    /// <summary>
    /// Returns the offset of the first delimiter, or of a partial match at the end, or else the buffer's length.
    /// </summary>
    private static long FindDelimiter(in ReadOnlySequence<byte> buffer, ReadOnlySpan<byte> delimiter, out bool isFullMatch)
    {
        Span<byte> candidate = stackalloc byte[delimiter.Length];
        long offset = 0;
        foreach (ReadOnlyMemory<byte> segment in buffer)
        {
            ReadOnlySpan<byte> bytes = segment.Span;
            int found = bytes.IndexOf(delimiter);
            if (found >= 0)
            {
                isFullMatch = true;
                return offset + found;
            }

            // The delimiter may straddle segments.
            for (int at = Math.Max(0, bytes.Length - delimiter.Length + 1); at < bytes.Length; at++)
            {
                if (bytes[at] == delimiter[0])
                {
                    int length = (int)Math.Min(delimiter.Length, buffer.Length - offset - at);
                    buffer.Slice(offset + at, length).CopyTo(candidate);
                    if (delimiter.StartsWith(candidate[..length]))
                    {
                        isFullMatch = length == delimiter.Length;
                        return offset + at;
                    }
                }
            }

            offset += bytes.Length;
        }

        isFullMatch = false;
        return offset;
    }

    private void AddHeader(List<(string Name, string Value)> headers, string line)
    {
        // Reject headers that run into the content or the next part. Lines are split at CRLF, so if the sender ended its headers
        // with a bare LF, the content would be misread as a header.
        bool hasBlankLine = line.Contains("\n\n", StringComparison.Ordinal) || line[0] == '\n' || line[^1] == '\n';
        bool isBoundary = line is ['-', '-', .. var rest] && rest.StartsWith(boundary, StringComparison.Ordinal);
        if (hasBlankLine || isBoundary)
        {
            throw Malformed("The headers of a part do not end with an empty line and CRLF");
        }

        if (line[0] is ' ' or '\t' && headers.Count > 0
            && !line.TrimStart().StartsWith("Content-", StringComparison.OrdinalIgnoreCase))
        {
            // This continues a folded header (RFC 5322, section 2.2.3), as mail libraries write it.
            if (string.IsNullOrWhiteSpace(line))
            {
                throw Malformed("The line after the headers of a part is not empty");
            }

            headers[^1] = (headers[^1].Name, headers[^1].Value + line.TrimEnd());
            return;
        }

        int colon = line.IndexOf(':', StringComparison.Ordinal);
        if (colon <= 0)
        {
            throw Malformed($"Invalid header line: {Query.Excerpt(line)}");
        }

        headers.Add((line[..colon].Trim(), line[(colon + 1)..].Trim()));
    }

    private ValueTask<ReadResult> ReadBodyAsync() => _body.ReceiveAsync(http, idleTimeout);

    /// <summary>Reads up to the next CRLF, or to the end of the body.</summary>
    private async ValueTask<string> ReadLineAsync(int maxBytes)
    {
        while (true)
        {
            ReadResult read = await ReadBodyAsync();
            long length = FindDelimiter(read.Buffer, "\r\n"u8, out bool isFullMatch);
            if (length <= maxBytes && (isFullMatch || read.IsCompleted))
            {
                string line = Encoding.UTF8.GetString(read.Buffer.Slice(0, length));
                _body.AdvanceTo(isFullMatch ? read.Buffer.GetPosition(length + 2) : read.Buffer.End);
                return line;
            }

            _body.AdvanceTo(read.Buffer.Start, read.Buffer.End);
            if (length > maxBytes)
            {
                throw Malformed("The headers of a part are too long");
            }
        }
    }

    /// <summary>Reads the text before the first boundary, or after the last.</summary>
    private async ValueTask<string> ReadMarginAsync(bool isPreamble)
    {
        StringBuilder? text = null;
        long length = 0;
        PipeReader source = isPreamble ? this : _body;
        while (true)
        {
            ReadResult read = isPreamble ? await ReadAsync(http.RequestAborted) : await ReadBodyAsync();
            length += read.Buffer.Length;
            if (length is > 0 and <= MaxHeaderBytes)
            {
                text ??= new StringBuilder();
                text.Append(Encoding.UTF8.GetString(read.Buffer));
            }

            source.AdvanceTo(read.Buffer.End);
            if (length > MaxHeaderBytes)
            {
                throw Malformed(isPreamble
                    ? $"Its boundary is not within the first {MaxHeaderBytes} bytes"
                    : $"More than {MaxHeaderBytes} bytes follow its closing boundary");
            }

            if (read.IsCompleted)
            {
                return text?.ToString() ?? "";
            }
        }
    }
}
