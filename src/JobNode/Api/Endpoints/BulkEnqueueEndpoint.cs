using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Hashing.Messages;
using JobNode.Protocol;
using JobNode.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Endpoints;

/// <summary>
/// <c>POST /jobs</c>: enqueues many jobs from NDJSON or a multipart form, and responds with one line per job, in order. The
/// response is buffered, because many clients send the whole body before they read anything.
/// </summary>
internal static class BulkEnqueueEndpoint
{
    private const int MaxLineBytes = 16 << 20;

    /// <summary>Enough to fill a log entry. Larger chunks would delay other clients.</summary>
    private const int MaxChunkJobs = 128;

    /// <summary>How many files of a form to hold back before enqueuing, because settings may follow the files.</summary>
    private const int MaxBufferedFiles = 4096;
    private const int MaxInvalidLines = 10;
    private const int MaxReadAheadLineBytes = 512 << 10;

    /// <summary>
    /// Delay after a chunk, as a multiple of that chunk's latency. At 1, a bulk enqueue takes at most half of the cluster's time
    /// from single ones, and is at most twice as slow when competing with them.
    /// </summary>
    private const int BackoffFactor = 1;
    private static readonly TimeSpan LatencyAllowance = TimeSpan.FromMilliseconds(8);
    private static readonly TimeSpan ReadAheadTimeout = TimeSpan.FromMilliseconds(5);

    public static void MapBulkEnqueue(this IEndpointRouteBuilder routes) =>
        routes.MapPost("/jobs", EnqueueManyAsync).RequireScope("enqueue")
            .WithMetadata(JobField.ParametersOf(Places.BulkQuery))
            .WithTags("BatchEndpoint") // Generated clients name a class after it.
            .WithName("EnqueueMany")
            .WithSummary("Enqueue many jobs")
            .WithDescription("Takes NDJSON with one job per line, or a form with one file per part. Responds in the same order.")
            .Produces<EnqueuedJob>(contentType: "application/x-ndjson");

    private static async Task EnqueueManyAsync(
        HttpContext http,
        Enqueuer enqueuer,
        Backpressure backpressure,
        MessageLanes lanes,
        NodeOptions options,
        TimeProvider time)
    {
        backpressure.Check();
        JobFields fields = await enqueuer.ReadFieldsAsync(http, Places.BulkQuery);
        PipeReader rawBody = http.Request.BodyReader;
        http.Request.Decompress();

        // Clients that accept only JSON get an array.
        bool isArray = http.Request.Headers.Accept == "application/json";
        http.Response.ContentType = isArray ? "application/json" : "application/x-ndjson";
        int jobCount = 0;
        var output = new Pipe(new PipeOptions(
            pauseWriterThreshold: options.MaxResponseBufferBytes, resumeWriterThreshold: options.MaxResponseBufferBytes / 2));
        long bytesSent = 0;
        Task sending = WriteResponseAsync();
        bool hasOutput = false;
        try
        {
            if (http.Request.IsMultipart())
            {
                await EnqueueFilesAsync();
            }
            else
            {
                await EnqueueLinesAsync();
            }
        }
        catch (Exception error) when (hasOutput && ProblemException.ToProblem(error, http) is { } problem)
        {
            // The status code has already been sent, so report the error in the last line.
            Write(problem.ToJson(http.Response));
        }
        catch
        {
            await FinishAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        if (isArray)
        {
            output.Writer.Write(hasOutput ? "]\n"u8 : "[]\n"u8);
        }

        await FinishAsync();
        await http.DrainBodyAsync(rawBody);

        async Task FinishAsync()
        {
            await output.Writer.CompleteAsync();
            for (long last = -1; !sending.IsCompleted && last != bytesSent;)
            {
                // The client has finished sending, so it must now keep reading or time out.
                last = bytesSent;
                await Task.WhenAny(sending, Task.Delay(options.IdleTimeout, time, http.RequestAborted));
            }

            if (!sending.IsCompleted)
            {
                http.Abort();
            }

            await sending;
        }

        async Task WriteResponseAsync()
        {
            const int ChunkBytes = 1 << 16;

            // Kestrel's minimum response rate would abort a client that is still sending and not yet reading.
            if (http.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            {
                rate.MinDataRate = null;
            }

            try
            {
                while (await output.Reader.ReadAsync() is { Buffer.IsEmpty: false } read)
                {
                    ReadOnlySequence<byte> chunk = read.Buffer.Slice(0, Math.Min(ChunkBytes, read.Buffer.Length));
                    foreach (ReadOnlyMemory<byte> part in chunk)
                    {
                        http.Response.BodyWriter.Write(part.Span);
                    }

                    bytesSent += chunk.Length;
                    output.Reader.AdvanceTo(chunk.End);
                    await http.Response.BodyWriter.FlushAsync(http.RequestAborted);
                }
            }
            finally
            {
                await output.Reader.CompleteAsync();
            }
        }

        async Task EnqueueFilesAsync()
        {
            if (fields.Iterations is not null)
            {
                fields.ToJob(options.MaxIterations);
            }

            var files = new List<(Task<UploadDigest> Digest, string Name)>();
            var hashes = new FormFileHasher(lanes, options.MaxBodyBytes);
            MultipartPipeReader form = http.Request.OpenForm(options);
            while (await FormPart.ReadNextAsync(form) is { } part)
            {
                if (await part.TryReadSettingAsync(jobCount == 0 ? fields : null))
                {
                    continue;
                }

                // Once a job is enqueued, no setting can follow.
                (long length, Task<UploadDigest> digest) = await hashes.ReadAsync(
                    part.Body, jobCount == 0 ? UploadHasher.ForForm(fields, http.Request) : new(Query.ParseHash(fields.Hash)));
                if (length > 0 || !part.MayBePlaceholder)
                {
                    files.Add((digest, Query.SanitizeFileName(part.FileName ?? "")));
                }

                if (files.Count == MaxBufferedFiles)
                {
                    await EnqueueAsync();
                }
            }

            if (jobCount + files.Count == 0)
            {
                throw new ProblemException(Problems.BodyFieldMissing(
                    "The form has no files. Example: curl \"http://HOST:5000/jobs?iterations=3\" -F a=@file1 -F b=@file2."));
            }

            await EnqueueAsync();

            async Task<Job> RequireSupportAsync(Job job)
            {
                await enqueuer.RequireSupportAsync(job, http);
                return job;
            }

            async Task EnqueueAsync()
            {
                foreach ((Task<UploadDigest> Digest, string Name)[] chunk in files.Chunk(MaxChunkJobs))
                {
                    UploadDigest[] digests = await Task.WhenAll(chunk.Select(file => file.Digest));
                    Job[] chunkJobs = [.. chunk.Zip(digests, (file, digest) =>
                    {
                        Job job = fields.ToJob(options.MaxIterations, ++jobCount);
                        job.Digest = digest.For(HashFunction.Of(job.Hash)).ToBytes();
                        job.Name = fields.Name is null ? file.Name : job.Name;
                        return job;
                    })];
                    await SendAsync([.. chunkJobs.Select(RequireSupportAsync)]);
                }

                files.Clear();
            }
        }

        async Task EnqueueLinesAsync()
        {
            PipeReader body = await ReadAsUtf8Async(http.Request, options);
            var parser = new JsonJobParser();
            int invalidLines = 0;
            bool isRejected = false;
            while (!isRejected && await ReadChunkAsync() is { Length: > 0 } chunk)
            {
                long startedAt = time.GetTimestamp();
                foreach (Problem problem in await SendAsync(chunk))
                {
                    invalidLines += problem.Status == StatusCodes.Status400BadRequest ? 1 : 0;

                    // The cluster is rejecting jobs, so stop reading.
                    isRejected |= problem.Status is StatusCodes.Status429TooManyRequests
                        or >= StatusCodes.Status500InternalServerError;
                }

                if (invalidLines >= MaxInvalidLines)
                {
                    throw new ProblemException(Problems.LineInvalid(
                        $"{invalidLines} lines were invalid, so the rest was not read. Fix them, and resend every line that did "
                        + "not get an ID."));
                }

                // Back off so that single enqueues do not starve. Those arriving at other nodes are invisible here, so high
                // latency also counts as contention.
                TimeSpan allowance = backpressure.HasSingleJobs ? TimeSpan.Zero : LatencyAllowance;
                TimeSpan elapsed = time.GetElapsedTime(startedAt);
                if (elapsed > allowance)
                {
                    await Task.Delay(BackoffFactor * (elapsed - allowance), time, http.RequestAborted);
                }
            }

            // Waits for at least one complete job, then hashes all that have arrived. Returns none at the end of the body.
            async Task<Task<Job>[]> ReadChunkAsync()
            {
                var lines = new List<(byte[] Text, int Number)>();
                long firstAt = 0;
                bool isEnd = false;
                while (!isEnd && (lines.Count == 0 || ShouldReadAhead(lines, firstAt)))
                {
                    ReadResult read = lines.Count == 0
                        ? await body.ReadAsync().WithIdleTimeout(http, options.IdleTimeout)
                        : await ReadWithTimeoutAsync(body, ReadAheadTimeout - time.GetElapsedTime(firstAt), time);
                    ReadOnlySequence<byte> rest = read.Buffer;
                    isEnd = read.IsCompleted;
                    firstAt = lines.Count == 0 ? time.GetTimestamp() : firstAt;
                    while (lines.Count < MaxChunkJobs && parser.TryTake(ref rest, isEnd, out byte[] job, out int line))
                    {
                        lines.Add((job, line));
                    }

                    if (lines.Count == 0 && rest.Length > MaxLineBytes)
                    {
                        body.AdvanceTo(rest.End);
                        throw new ProblemException(Problems.LineInvalid(
                            $"This job is longer than {MaxLineBytes} bytes. Send large bodies one at a time with PUT /enqueue.")
                            .AtLine(parser.Line));
                    }

                    body.AdvanceTo(rest.Start, lines.Count == MaxChunkJobs ? rest.Start : rest.End);
                }

                Task<Job>[] hashed = [.. lines.Select(line => HashAsync(line.Text, line.Number, ++jobCount))];
                await Task.WhenAll((IEnumerable<Task>)hashed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                return hashed;
            }

            // A single read rarely yields enough long lines to fill the lanes. Reading ahead is safe if the client sent
            // Content-Length, since it then does not wait for responses. Interrupting a read through a decoder would break it.
            bool ShouldReadAhead(List<(byte[] Text, int Number)> lines, long firstAt) =>
                http.Request.ContentLength is not null
                && body == rawBody
                && lines[0].Text.Length is >= MessageLanes.MinBytes and <= MaxReadAheadLineBytes
                && lines.Count < 4 * lanes.Lanes
                && time.GetElapsedTime(firstAt) < ReadAheadTimeout;

            async Task<Job> HashAsync(byte[] text, int line, int part)
            {
                (Job job, ReadOnlyMemory<byte> data) = JsonJobParser.Parse(text, line, fields, part, options.MaxIterations);
                await enqueuer.RequireSupportAsync(job, http);
                if (job.Digest.IsEmpty)
                {
                    var hasher = new BodyHasher(HashFunction.Of(job.Hash));
                    job.Digest = (await lanes.AppendAsync(hasher, new(data), mayBlock: false)).Finish().ToBytes();
                }

                return job;
            }
        }

        void Write(string line)
        {
            string separator = hasOutput ? ",\n" : "[";
            output.Writer.Write(Encoding.UTF8.GetBytes(isArray ? separator + line : line + "\n"));
            hasOutput = true;
        }

        // Enqueues the jobs that are valid, responds with a line for each task, and returns the problems among those lines.
        async Task<List<Problem>> SendAsync(Task<Job>[] chunk)
        {
            await Task.WhenAll((IEnumerable<Task>)chunk).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Job[] valid = await Task.WhenAll(chunk.Where(job => job.IsCompletedSuccessfully));
            Task<(EnqueuedJob? Job, Problem? Problem)[]> results = enqueuer.EnqueueAsync(valid, http);
            var problems = new List<Problem>();
            int next = 0;
            foreach (Task<Job> job in chunk)
            {
                (EnqueuedJob? Job, Problem? Problem) result;
                try
                {
                    await job;
                    result = (await results)[next++];
                }
                catch (Exception error) when (ProblemException.ToProblem(error, http) is { } problem)
                {
                    result = (null, problem);
                }

                if (result.Job is { } enqueued)
                {
                    // Without a source, the response to a retry is the same as the first.
                    enqueued = fields.SourceKey == 0 && enqueued.Replayed ? new EnqueuedJob(enqueued.Id) : enqueued;
                    Write(JsonSerializer.Serialize(enqueued, ApiJson.Default.EnqueuedJob));
                }
                else
                {
                    Write(result.Problem!.ToJson(http.Response));
                    problems.Add(result.Problem);
                }
            }

            await output.Writer.FlushAsync(http.RequestAborted).WithIdleTimeout(http, options.IdleTimeout);
            return problems;
        }
    }

    /// <summary>Reads with a timeout. On expiry, returns whatever is buffered, which may be nothing new.</summary>
    private static async ValueTask<ReadResult> ReadWithTimeoutAsync(PipeReader body, TimeSpan timeout, TimeProvider time)
    {
        // Round up, because timers truncate to whole milliseconds.
        timeout = TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(timeout.TotalMilliseconds)));
        Task<ReadResult> reading = body.ReadAsync().AsTask();
        await ((Task)reading.WaitAsync(timeout, time)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!reading.IsCompleted)
        {
            // Cancelling through a token would make Kestrel fail all further reads.
            body.CancelPendingRead();
        }

        return await reading;
    }

    /// <summary>Transcodes UTF-16 (common on Windows) and UTF-32 bodies to UTF-8, with or without a byte order mark.</summary>
    private static async Task<PipeReader> ReadAsUtf8Async(HttpRequest request, NodeOptions options)
    {
        const int PrefixBytes = 4;
        PipeReader body = request.BodyReader;
        ReadResult read = await body.ReadAtLeastAsync(PrefixBytes).WithIdleTimeout(request.HttpContext, options.IdleTimeout);
        byte[] prefix = read.Buffer.Slice(0, Math.Min(PrefixBytes, read.Buffer.Length)).ToArray();
        body.AdvanceTo(read.Buffer.Start);
        _ = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type);
        Encoding encoding = prefix switch
        {
            [0xff, 0xfe, 0, 0] or [not 0, 0, 0, 0] => Encoding.UTF32,
            [0xff, 0xfe, ..] or [not 0, 0, ..] => Encoding.Unicode,
            [0xfe, 0xff, ..] or [0, not 0, ..] => Encoding.BigEndianUnicode,
            [0xef, 0xbb, 0xbf, ..] => Encoding.UTF8,
            _ => type?.Encoding ?? Encoding.UTF8,
        };
        return encoding.CodePage == Encoding.UTF8.CodePage ? body
            : PipeReader.Create(Encoding.CreateTranscodingStream(body.AsStream(), encoding, Encoding.UTF8));
    }
}
