using System.Buffers;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using System.Text;

namespace JobNode.Api.Parsing;

/// <summary>
/// Reads a multipart body (RFC 2046, section 5.1). As a <see cref="PipeReader"/>, it exposes the current part's content directly
/// from Kestrel's buffers. ASP.NET Core's MultipartReader would copy it twice and hold a buffer per request.
/// </summary>
/// <remarks>
/// Like MultipartReader, throws <see cref="IOException"/> if the body is truncated and <see cref="InvalidDataException"/> if it
/// is malformed. Aborts the request if the client stalls.
/// </remarks>
internal sealed class MultipartPipeReader(HttpContext http, string boundary, TimeSpan idleTimeout) : PipeReader
{
    private const int MaxHeaderBytes = 16 << 10;
    private const int MaxBoundaryLineBytes = 100;

    private readonly PipeReader _body = http.Request.BodyReader;
    private readonly byte[] _delimiter = Encoding.UTF8.GetBytes($"\r\n--{boundary}");

    /// <summary>The last buffer read from the body. <see cref="_content"/> is the current part's slice of it.</summary>
    private ReadOnlySequence<byte> _buffer;
    private ReadResult _content;
    private bool _isInPreamble = true;

    /// <summary>Whether the current part and its trailing delimiter have been consumed.</summary>
    private bool _isPartConsumed;

    /// <summary>The first boundary needs no preceding CRLF.</summary>
    private ReadOnlySpan<byte> Delimiter => _delimiter.AsSpan(_isInPreamble ? 2 : 0);

    /// <summary>Advances to the next part, skipping the rest of the current one.</summary>
    /// <returns>The part's headers, or null at the end of the form.</returns>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<List<(string Name, string Value)>?> ReadHeadersAsync()
    {
        for (long skipped = 0; !_isPartConsumed;)
        {
            ReadResult read = await ReadAsync(http.RequestAborted);
            skipped += read.Buffer.Length;
            AdvanceTo(read.Buffer.End);
            if (_isInPreamble && skipped > MaxHeaderBytes)
            {
                throw new InvalidDataException($"Its boundary is not within the first {MaxHeaderBytes} bytes");
            }
        }

        (_isInPreamble, _isPartConsumed) = (false, false);
        switch ((await ReadLineAsync(MaxBoundaryLineBytes)).Trim())
        {
            case "--":
                await SkipEpilogueAsync();
                return null;
            case not "":
                throw new IOException("There is data on a boundary line");
        }

        var headers = new List<(string Name, string Value)>();
        for (int remaining = MaxHeaderBytes; await ReadLineAsync(remaining) is { Length: > 0 } line; remaining -= line.Length)
        {
            int colon = line.IndexOf(':', StringComparison.Ordinal);
            headers.Add(colon > 0
                ? (line[..colon], line[(colon + 1)..].Trim())
                : throw new InvalidDataException($"Invalid header line: {Query.Excerpt(line)}"));
        }

        return headers;
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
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
                return _content = new ReadResult(_buffer.Slice(0, length), isCanceled: false, isCompleted: isFullMatch);
            }

            _body.AdvanceTo(_buffer.Start, _buffer.End);
            if (read.IsCompleted)
            {
                throw new IOException("The form has no closing boundary");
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

    /// <summary>Not supported: the next read returns unconsumed bytes immediately.</summary>
    public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) => throw new NotSupportedException();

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
            if (bytes.IndexOf(delimiter) is >= 0 and int found)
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

    private ValueTask<ReadResult> ReadBodyAsync() => _body.ReadAsync(http.RequestAborted).WithIdleTimeout(http, idleTimeout);

    /// <summary>Reads up to the next CRLF, or to the end of the body.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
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
                throw new InvalidDataException("The headers of a part are too long");
            }
        }
    }

    /// <summary>Reads the body to its end, because only then is a compressed or chunked body known to be intact.</summary>
    private async ValueTask SkipEpilogueAsync()
    {
        for (long skipped = 0; skipped <= MaxHeaderBytes;)
        {
            ReadResult read = await ReadBodyAsync();
            skipped += read.Buffer.Length;
            _body.AdvanceTo(read.Buffer.End);
            if (read.IsCompleted && skipped <= MaxHeaderBytes)
            {
                return;
            }
        }

        throw new InvalidDataException($"More than {MaxHeaderBytes} bytes follow its closing boundary");
    }
}
