using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Settings;

namespace JobNode.Api.BulkEnqueue;

/// <summary>Reads NDJSON with a job per line, and hashes the data in those lines.</summary>
internal sealed class JobLineReader(
    HttpContext http,
    PipeReader body,
    bool isDecoded,
    JobFields fields,
    MessageLanes lanes,
    RequestMemory memory,
    NodeOptions options,
    TimeProvider time)
{
    private const int MaxLineBytes = 16 << 20;
    private const int MaxReadAheadLineBytes = 512 << 10;

    /// <summary>A chunk of this many jobs needs none of the allowance, so short lines never wait for memory.</summary>
    private const int FreeJobs = 32;

    /// <summary>An estimate for a job's line, command and outcome.</summary>
    private const int BytesPerJob = 2 << 10;

    private static readonly TimeSpan ReadAheadTimeout = TimeSpan.FromMilliseconds(5);

    private readonly JsonJobParser _parser = new();
    private int _jobCount;
    private long _consumedBytes;

    /// <summary>
    /// Transcodes a body with a UTF-16 byte order mark, as PowerShell writes it. Any other is UTF-8, whatever its charset
    /// parameter says: HTTP libraries add one by default, without encoding the body in it.
    /// </summary>
    public static async Task<PipeReader> ReadAsUtf8Async(HttpRequest request, NodeOptions options)
    {
        const int MarkBytes = 2;
        PipeReader body = request.BodyReader;
        ReadResult read = await body.ReceiveAsync(request.HttpContext, options.IdleTimeout, MarkBytes);
        byte[] mark = read.Buffer.Slice(0, Math.Min(MarkBytes, read.Buffer.Length)).ToArray();
        body.AdvanceTo(read.Buffer.Start);
        if (mark is not ([0xff, 0xfe] or [0xfe, 0xff]))
        {
            return body;
        }

        // The default replacement, U+FFFD, would be hashed as part of a job's text.
        var invalid = new DecoderReplacementFallback($"{JsonJobParser.Undecodable}");
        var utf16 = Encoding.GetEncoding(mark[0] == 0xff ? "utf-16LE" : "utf-16BE", EncoderFallback.ExceptionFallback, invalid);
        return PipeReader.Create(Encoding.CreateTranscodingStream(body.AsStream(), utf16, Encoding.UTF8));
    }

    /// <summary>Waits for at least one complete job, then hashes all that have arrived.</summary>
    /// <param name="maxJobs">The most jobs to return. They are fewer if the node has no memory to spare.</param>
    /// <param name="share">Takes the memory of the jobs. The caller releases it once they are enqueued.</param>
    /// <returns>The lines. There are none at the end of the body.</returns>
    public async Task<JobLine[]> ReadChunkAsync(int maxJobs, MemoryAllowance.Share share)
    {
        var lines = new List<(byte[] Text, int Number)>();
        long heldBytes = 0;
        long unconsumedBytes = 0;
        long firstAt = 0;
        bool isEnd = false;
        bool hasRoom = true;
        while (!isEnd && hasRoom && (lines.Count == 0 || ShouldReadAhead(lines, firstAt, heldBytes + unconsumedBytes)))
        {
            ReadResult read;
            if (lines.Count == 0)
            {
                read = await body.ReceiveAsync(http, options.IdleTimeout);
                firstAt = time.GetTimestamp();
            }
            else
            {
                read = await ReadWithTimeoutAsync(ReadAheadTimeout - time.GetElapsedTime(firstAt));
            }

            ReadOnlySequence<byte> rest = read.Buffer;
            isEnd = read.IsCompleted;
            while (hasRoom && _parser.TryTake(ref rest, isEnd, out byte[] job, out int line))
            {
                lines.Add((job, line));
                heldBytes += job.Length;
                hasRoom = lines.Count < maxJobs && (lines.Count % FreeJobs != 0 || share.TryGrow(lines.Count * BytesPerJob));
            }

            unconsumedBytes = rest.Length;
            _consumedBytes += read.Buffer.Length - rest.Length;
            if (lines.Count == 0)
            {
                await KeepIncompleteLineAsync(rest);
            }
            else
            {
                body.AdvanceTo(rest.Start, hasRoom ? rest.End : rest.Start);
            }
        }

        // All lines are started before any is awaited, so that their data shares the lanes.
        var chunk = new JobLine[lines.Count];
        List<Task> hashing = [];
        for (int i = 0; i < chunk.Length; i++)
        {
            Task task = ParseAsync(lines, chunk, i);
            if (!task.IsCompletedSuccessfully)
            {
                hashing.Add(task);
            }
        }

        await Task.WhenAll(hashing);
        memory.Settle(hasRoom ? unconsumedBytes : 0);
        return chunk;
    }

    /// <summary>
    /// Waits for the memory of a long line: the rest of the body, up to the limit of a line. Lines that grew in steps would block
    /// each other, and be refused late. A long body starts with one small step, since most lines are far below the limit.
    /// </summary>
    private ValueTask KeepIncompleteLineAsync(ReadOnlySequence<byte> start)
    {
        const int SmallStep = 1 << 20;
        const int LongBodyBytes = 8 << 20;
        if (start.Length > MaxLineBytes)
        {
            body.AdvanceTo(start.End);
            throw new ProblemException(Problems.LineInvalid(
                $"This job is longer than {MaxLineBytes} bytes. Send large bodies one at a time with PUT /enqueue.")
                .AtLine(_parser.Line));
        }

        long restOfBody = !isDecoded && http.Request.ContentLength is { } length ? length - _consumedBytes : long.MaxValue;
        long step = start.Length < SmallStep && restOfBody > LongBodyBytes ? SmallStep : MaxLineBytes;
        return memory.KeepAsync(body, start, Math.Min(step, restOfBody));
    }

    /// <summary>
    /// Whether to wait briefly for more lines before hashing, because a single read rarely yields enough long lines to fill the
    /// SIMD lanes. That is safe if the client sent Content-Length, since it then does not wait for responses. Decompressed or
    /// transcoded bodies are excluded, because interrupting a read would break their decoder.
    /// </summary>
    private bool ShouldReadAhead(List<(byte[] Text, int Number)> lines, long firstAt, long heldBytes) =>
        http.Request.ContentLength is not null
        && !isDecoded
        && lines[0].Text.Length is >= MessageLanes.MinBytes and <= MaxReadAheadLineBytes
        && lines.Count < 4 * lanes.Lanes
        && time.GetElapsedTime(firstAt) < ReadAheadTimeout
        && memory.TryReserve(heldBytes + RequestMemory.FreeBytes);

    private async Task ParseAsync(List<(byte[] Text, int Number)> lines, JobLine[] chunk, int index)
    {
        try
        {
            _jobCount++;
            (NewJob job, ReadOnlyMemory<byte>? data) =
                JsonJobParser.Parse(lines[index].Text, lines[index].Number, fields, part: _jobCount, options.MaxIterations);
            if (data is not null)
            {
                var hasher = new BodyHasher(HashFunction.Of(job.Settings.Hash));
                job = job with { Digest = (await lanes.AppendAsync(hasher, new(data.Value), mayBlock: false)).Finish() };
            }

            chunk[index] = new JobLine(job);
        }
        catch (ProblemException invalid)
        {
            chunk[index] = new JobLine(Job: default, invalid.Problem);
        }
    }

    /// <summary>Reads with a timeout. On expiry, returns whatever is buffered, which may be nothing new.</summary>
    private async ValueTask<ReadResult> ReadWithTimeoutAsync(TimeSpan timeout)
    {
        // Round up, because timers truncate to whole milliseconds.
        timeout = TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(timeout.TotalMilliseconds)));
        Task<ReadResult> reading = body.ReceiveAsync(http, options.IdleTimeout).AsTask();
        await ((Task)reading.WaitAsync(timeout, time)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!reading.IsCompleted)
        {
            // Cancelling through a token would make Kestrel fail all further reads.
            body.CancelPendingRead();
        }

        return await reading;
    }
}

/// <summary>A job of a bulk enqueue, or why its line is invalid.</summary>
internal readonly record struct JobLine(NewJob Job, Problem? Problem = null);
