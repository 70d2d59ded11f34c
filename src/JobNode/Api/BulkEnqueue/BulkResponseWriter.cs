using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Unicode;
using JobNode.Api.Enqueuing;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace JobNode.Api.BulkEnqueue;

/// <summary>Writes a line per job. It buffers them, because many clients send the whole body before they read anything.</summary>
internal sealed class BulkResponseWriter
{
    /// <summary>The preference (RFC 7240) that adds each job's result to its line, if that is already known.</summary>
    public const string WithResults = "return=representation";

    private const int ChunkBytes = 1 << 16;

    private readonly HttpContext _http;
    private readonly TimeSpan _idleTimeout;
    private readonly TimeProvider _time;

    /// <summary>Clients that accept only JSON get an array.</summary>
    private readonly bool _isArray;
    private readonly bool _wantsResults;
    private readonly Pipe _buffer;
    private readonly Task _sending;
    private long _bytesSent;

    public BulkResponseWriter(HttpContext http, NodeOptions options, TimeProvider time)
    {
        _http = http;
        _idleTimeout = options.IdleTimeout;
        _time = time;
        _isArray = http.Request.Headers.Accept == "application/json";
        _wantsResults = Ownership.Prefers(http.Request, WithResults);
        http.Response.ContentType = _isArray ? "application/json" : "application/x-ndjson";
        _buffer = new Pipe(new PipeOptions(
            pauseWriterThreshold: options.MaxResponseBufferBytes, resumeWriterThreshold: options.MaxResponseBufferBytes / 2));
        _sending = SendAsync();
    }

    public bool HasLines { get; private set; }

    /// <summary>Writes an <see cref="EnqueuedJob"/>. No field needs escaping, so this skips the serializer.</summary>
    public void Write(Enqueued job)
    {
        const int MaxBytes = 512;
        Span<byte> line = stackalloc byte[MaxBytes];
        Utf8.TryWrite(line, $"{{\"id\":\"{job.Id.ToGuid()}\"{(job.IsReplay ? ",\"replayed\":true" : "")}", out int length);
        if (_wantsResults && job.Result is { } result)
        {
            Span<byte> hex = stackalloc byte[2 * Digest512.LengthOf(job.Hash)];
            Convert.TryToHexStringLower(result.Bytes[..Digest512.LengthOf(job.Hash)], hex, out _);
            Utf8.TryWrite(line[length..], $",\"result\":\"{hex}\"", out int more);
            length += more;
        }

        if (job.Warning is not null)
        {
            Utf8.TryWrite(line[length..], $",\"warning\":\"{job.Warning}\"", out int more);
            length += more;
        }

        line[length] = (byte)'}';
        WriteLine(line[..(length + 1)]);
    }

    public void Write(Problem problem) => WriteLine(Encoding.UTF8.GetBytes(problem.ToJson(_http.Response)));

    /// <summary>Releases the lines so far, and waits while the buffer is full.</summary>
    public async ValueTask FlushAsync() =>
        await _buffer.Writer.FlushAsync(_http.RequestAborted).WithIdleTimeout(_http, _idleTimeout);

    /// <summary>Ends the response, and waits until it is sent.</summary>
    public Task FinishAsync()
    {
        if (_isArray)
        {
            _buffer.Writer.Write(HasLines ? "]\n"u8 : "[]\n"u8);
        }

        return CloseAsync();
    }

    /// <summary>Sends what has been written and nothing else, so that a request without lines can still fail.</summary>
    public async Task CloseAsync()
    {
        await _buffer.Writer.CompleteAsync();

        // The client has finished sending, so it must now keep reading or time out.
        bool isReading = true;
        while (isReading && !_sending.IsCompleted)
        {
            long sentBefore = _bytesSent;
            await Task.WhenAny(_sending, Task.Delay(_idleTimeout, _time, _http.RequestAborted));
            isReading = _bytesSent != sentBefore;
        }

        if (!_sending.IsCompleted)
        {
            _http.Abort();
        }

        await _sending;
    }

    private void WriteLine(ReadOnlySpan<byte> line)
    {
        if (_isArray)
        {
            _buffer.Writer.Write(HasLines ? ",\n"u8 : "["u8);
            _buffer.Writer.Write(line);
        }
        else
        {
            _buffer.Writer.Write(line);
            _buffer.Writer.Write("\n"u8);
        }

        HasLines = true;
    }

    private async Task SendAsync()
    {
        // Kestrel's minimum response rate would abort a client that is still sending and not yet reading.
        if (_http.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
        {
            rate.MinDataRate = null;
        }

        try
        {
            while (await _buffer.Reader.ReadAsync() is { Buffer.IsEmpty: false } read)
            {
                ReadOnlySequence<byte> chunk = read.Buffer.Slice(0, Math.Min(ChunkBytes, read.Buffer.Length));
                foreach (ReadOnlyMemory<byte> part in chunk)
                {
                    _http.Response.BodyWriter.Write(part.Span);
                }

                _bytesSent += chunk.Length;
                _buffer.Reader.AdvanceTo(chunk.End);
                await _http.Response.BodyWriter.FlushAsync(_http.RequestAborted);
            }
        }
        finally
        {
            await _buffer.Reader.CompleteAsync();
        }
    }
}
