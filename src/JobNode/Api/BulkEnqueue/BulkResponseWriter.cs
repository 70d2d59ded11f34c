using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Unicode;
using JobNode.Api.Enqueuing;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;

namespace JobNode.Api.BulkEnqueue;

/// <summary>Writes a line per job. It buffers them, because many clients send the whole body before they read anything.</summary>
/// <remarks>
/// All buffers share a budget. It is apart from the requests' allowance, because one client may fill its buffer for minutes.
/// </remarks>
internal sealed class BulkResponseWriter
{
    /// <summary>The preference (RFC 7240) that adds each job's result to its line, if that is already known.</summary>
    public const string WithResults = "return=representation";

    /// <summary>The service key of the budget, a <see cref="MemoryAllowance"/>.</summary>
    public const string Budget = "bulk_responses";

    /// <summary>How much is sent at once. A buffer may hold as much without taking it from the budget.</summary>
    private const int ChunkBytes = 32 << 10;

    private readonly HttpContext _http;
    private readonly TimeSpan _idleTimeout;
    private readonly TimeProvider _time;

    /// <summary>Clients that accept only JSON get an array.</summary>
    private readonly bool _isArray;
    private readonly bool _wantsResults;
    private readonly Pipe _buffer;
    private readonly Task _sending;
    private readonly MemoryAllowance.Share _share;

    /// <summary>Guards <see cref="_bufferedBytes"/>, and the calls that fit the share to it.</summary>
    private readonly Lock _lock = new();
    private long _bufferedBytes;

    /// <summary>Whether the client has read or sent anything since the last check for a stall.</summary>
    private volatile bool _hasProgressed;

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
        _share = http.RequestServices.GetRequiredKeyedService<MemoryAllowance>(Budget).CreateShare(isAnswer: true);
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

        if (job.ContinuedFrom > 0)
        {
            Utf8.TryWrite(line[length..], $",\"continuedFrom\":{job.ContinuedFrom}", out int more);
            length += more;
        }

        line[length] = (byte)'}';
        WriteLine(line[..(length + 1)]);
    }

    public void Write(Problem problem) => WriteLine(Encoding.UTF8.GetBytes(problem.ToJson(_http.Response)));

    /// <summary>Releases the lines so far, and waits while the buffer is full.</summary>
    public async ValueTask FlushAsync()
    {
        lock (_lock)
        {
            _bufferedBytes += _buffer.Writer.UnflushedBytes;
        }

        await _buffer.Writer.FlushAsync(_http.RequestAborted).WithIdleTimeout(_http, _idleTimeout);
    }

    /// <summary>
    /// Waits while the buffer exceeds its share of the budget. Call it before more jobs are enqueued: a request whose jobs were
    /// all accepted must not end with an error.
    /// </summary>
    /// <exception cref="ProblemException">The budget is used up, and the client does not read.</exception>
    public async ValueTask WaitForBudgetAsync()
    {
        try
        {
            while (BeginGrowing(out Task changed))
            {
                await changed.WaitAsync(RequestMemory.MaxWait, _time, _http.RequestAborted);
            }
        }
        catch (TimeoutException)
        {
            // This ends the share's wait, which would hold up others.
            Release(sentBytes: 0);
            throw new ProblemException(Problems.Overloaded());
        }
    }

    /// <summary>Ends the response, and waits until it is sent.</summary>
    /// <param name="body">What is left of it is discarded meanwhile, or a client that is still sending would never read.</param>
    public async Task FinishAsync(PipeReader body)
    {
        if (_isArray)
        {
            _buffer.Writer.Write(HasLines ? "]\n"u8 : "[]\n"u8);
        }

        Task closing = CloseAsync();
        Task discarding = DiscardAsync(body, until: closing);
        await closing.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!discarding.IsCompleted)
        {
            body.CancelPendingRead();
        }

        // A broken body must not cost the client its IDs.
        await discarding.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await closing;
    }

    /// <summary>Sends what has been written and nothing else, so that a request without lines can still fail.</summary>
    public async Task CloseAsync()
    {
        using MemoryAllowance.Share share = _share;
        await _buffer.Writer.CompleteAsync();
        _hasProgressed = true;
        while (_hasProgressed && !_sending.IsCompleted)
        {
            _hasProgressed = false;
            await Task.WhenAny(_sending, Task.Delay(_idleTimeout, _time, _http.RequestAborted));
        }

        if (!_sending.IsCompleted)
        {
            _http.Abort();
        }

        await _sending;
    }

    /// <summary>Grows the share if the buffer exceeds it. The task ends once that is granted, or the client has read.</summary>
    private bool BeginGrowing(out Task changed)
    {
        using Lock.Scope scope = _lock.EnterScope();
        bool isShort = _bufferedBytes > Math.Max(ChunkBytes, _share.Bytes);
        changed = isShort ? _share.GrowAsync(_bufferedBytes) : Task.CompletedTask;
        return isShort;
    }

    private void Release(long sentBytes)
    {
        using Lock.Scope scope = _lock.EnterScope();
        _bufferedBytes -= sentBytes;
        _share.Resize(_bufferedBytes > ChunkBytes ? Math.Min(_bufferedBytes, _share.Bytes) : 0);
        _hasProgressed = true;
    }

    private async Task DiscardAsync(PipeReader body, Task until)
    {
        ReadResult read = default;
        while (!read.IsCompleted && !until.IsCompleted)
        {
            read = await body.ReadAsync();
            body.AdvanceTo(read.Buffer.End);
            _hasProgressed = true;
        }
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

                Release(chunk.Length);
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
