using System.Buffers;
using System.IO.Pipelines;
using System.Text;
using System.Text.Json;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Settings;
using Microsoft.AspNetCore.Mvc;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.Net.Http.Headers;

namespace JobNode.Api.Endpoints;

/// <summary>
/// <c>POST /jobs</c>: many jobs in one call, as lines of JSON, answered by a line each in the same order, or as a form with
/// many files. Many programs send all lines before they read the first answer.
/// </summary>
internal static class BatchEndpoint
{
    private const int LineBytesMax = 16 << 20;

    /// <summary>Enough to fill a log entry. More would make others wait for this batch.</summary>
    private const int JobsTogetherMax = 128;

    /// <summary>The jobs of a form begin after this many files, because fields with settings may follow the files.</summary>
    private const int FilesTogetherMax = 4096;
    private const int WrongLinesMax = 10;
    private const int ReadAheadLineBytesMax = 512 << 10;

    /// <summary>The longest pause, in multiples of the time that the last jobs took. So a long call takes at most half of the
    /// cluster's time from clients that send single jobs, and is at most twice as slow beside them.</summary>
    private const int BackOff = 1;
    private static readonly TimeSpan QuickAnswer = TimeSpan.FromMilliseconds(8);
    private static readonly TimeSpan ReadAheadTimeMax = TimeSpan.FromMilliseconds(5);

    public static void MapBatch(this IEndpointRouteBuilder routes) =>
        routes.MapPost("/jobs", EnqueueManyAsync).RequireScope("enqueue")
            .WithName("EnqueueMany")
            .WithSummary("Send many jobs")
            .WithDescription("NDJSON with one job per line, answered in the same order, or a form with one file per part.")
            .Accepts<BatchLine>("application/x-ndjson", ApiDescription.AnyType)
            .Produces<EnqueuedJob>(contentType: "application/x-ndjson");

    private static async Task EnqueueManyAsync(
        HttpContext http,
        string? iterations,
        string? priority,
        string? name,
        string? batch,
        [FromHeader(Name = JobEndpoints.KeyHeader)] string? key,
        string? proof,
        Enqueuer cluster,
        Admission admission,
        MessageLanes lanes,
        NodeOptions options,
        TimeProvider time)
    {
        admission.Check();
        PipeReader unread = http.Request.BodyReader;
        http.Request.Decode();

        // Programs that only know JSON get an array.
        bool isArray = http.Request.Headers.Accept == "application/json";
        http.Response.ContentType = isArray ? "application/json" : "application/x-ndjson";
        var fields = new JobFields
        {
            Iterations = iterations,
            Priority = priority,
            Name = name,
            Batch = batch,
            Key = key,
            Proof = proof,
        };
        int jobs = 0;
        var answers = new Pipe(new PipeOptions(
            pauseWriterThreshold: options.AnswerBytesMax, resumeWriterThreshold: options.AnswerBytesMax / 2));
        long sent = 0;
        Task sending = SendAnswersAsync();
        bool hasAnswers = false;
        try
        {
            if (http.Request.IsForm())
            {
                await EnqueueFilesAsync();
            }
            else
            {
                await EnqueueLinesAsync();
            }
        }
        catch (Exception error) when (hasAnswers && ProblemException.Explain(error, http) is { } problem)
        {
            // It is too late for a status code, so the last line says what went wrong.
            Write(problem.ToJson(http.Response));
        }
        catch
        {
            await FinishAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        if (isArray)
        {
            answers.Writer.Write(hasAnswers ? "]\n"u8 : "[]\n"u8);
        }

        await FinishAsync();
        await http.PassOverRestAsync(unread);

        async Task FinishAsync()
        {
            await answers.Writer.CompleteAsync();
            for (long last = -1; !sending.IsCompleted && last != sent;)
            {
                // Now the client has no more to send, and must read.
                last = sent;
                await Task.WhenAny(sending, Task.Delay(options.SilenceMax, time, http.RequestAborted));
            }

            if (!sending.IsCompleted)
            {
                http.Abort();
            }

            await sending;
        }

        async Task SendAnswersAsync()
        {
            const int PieceBytes = 1 << 16;

            // Kestrel would end the call of a client that still sends.
            if (http.Features.Get<IHttpMinResponseDataRateFeature>() is { } rate)
            {
                rate.MinDataRate = null;
            }

            try
            {
                while (await answers.Reader.ReadAsync() is { Buffer.IsEmpty: false } read)
                {
                    ReadOnlySequence<byte> piece = read.Buffer.Slice(0, Math.Min(PieceBytes, read.Buffer.Length));
                    foreach (ReadOnlyMemory<byte> part in piece)
                    {
                        http.Response.BodyWriter.Write(part.Span);
                    }

                    sent += piece.Length;
                    answers.Reader.AdvanceTo(piece.End);
                    await http.Response.BodyWriter.FlushAsync(http.RequestAborted);
                }
            }
            finally
            {
                await answers.Reader.CompleteAsync();
            }
        }

        async Task EnqueueFilesAsync()
        {
            if (iterations is not null)
            {
                fields.ToJob(options.IterationsMax);
            }

            var files = new List<(Task<Digest512> Digest, string Name)>();
            var hashes = new FileHashes(lanes, options.BodyBytesMax);
            MultipartPipeReader form = http.Request.OpenForm(options);
            while (await FormPart.ReadNextAsync(form) is { } part)
            {
                if (await part.IsSettingAsync(jobs == 0 ? fields : null))
                {
                    continue;
                }

                (long length, Task<Digest512> digest) = await hashes.ReadAsync(part.Body);
                if (length > 0 || !part.MayBePlaceholder)
                {
                    files.Add((digest, Query.FileName(part.File ?? "")));
                }

                if (files.Count == FilesTogetherMax)
                {
                    await EnqueueAsync();
                }
            }

            if (jobs + files.Count == 0)
            {
                throw new ProblemException(Problems.BodyFieldMissing(
                    "The form has no files, for example: curl \"http://HOST:5000/jobs?iterations=3\" -F a=@file1 -F b=@file2."));
            }

            await EnqueueAsync();

            async Task EnqueueAsync()
            {
                foreach ((Task<Digest512> Digest, string Name)[] some in files.Chunk(JobsTogetherMax))
                {
                    Digest512[] digests = await Task.WhenAll(some.Select(file => file.Digest));
                    Job[] together = [.. some.Zip(digests, (file, digest) =>
                    {
                        Job job = fields.ToJob(options.IterationsMax, ++jobs);
                        job.Digest = digest.ToBytes();
                        job.Name = fields.Name is null ? file.Name : job.Name;
                        return job;
                    })];
                    foreach ((string line, _) in await Task.WhenAll(together.Select(job => SendAsync(Task.FromResult(job)))))
                    {
                        Write(line);
                    }

                    await FlushAsync();
                }

                files.Clear();
            }
        }

        async Task EnqueueLinesAsync()
        {
            PipeReader body = await ReadAsUtf8Async(http.Request, options);
            var json = new JsonJobs();
            int wrongLines = 0;
            bool isRefused = false;
            var together = new List<Task<(string Line, int Status)>>();
            while (!isRefused && await BeginJobsAsync())
            {
                long began = time.GetTimestamp();
                foreach (Task<(string Line, int Status)> answer in together)
                {
                    (string line, int status) = await answer;
                    Write(line);
                    wrongLines += status == StatusCodes.Status400BadRequest ? 1 : 0;

                    // The cluster accepts no more jobs now, so the remaining lines are not even read.
                    isRefused |= status is StatusCodes.Status429TooManyRequests
                        or >= StatusCodes.Status500InternalServerError;
                }

                together.Clear();
                await FlushAsync();
                if (wrongLines >= WrongLinesMax)
                {
                    throw new ProblemException(Problems.LineInvalid(
                        $"{wrongLines} lines were invalid, so the rest was not read. Correct them, and send all lines again "
                        + "that got no id."));
                }

                // Clients that send one job at a time must not wait for those that send thousands. They may be at other nodes;
                // then slow answers show that the cluster is busy.
                TimeSpan free = admission.HasSingleJobs ? TimeSpan.Zero : QuickAnswer;
                TimeSpan took = time.GetElapsedTime(began);
                if (took > free)
                {
                    await Task.Delay(BackOff * (took - free), time, http.RequestAborted);
                }
            }

            // Waits for at least one complete job, and sends all that have arrived. Returns false at the end of the body.
            async Task<bool> BeginJobsAsync()
            {
                var lines = new List<(byte[] Text, int Number)>();
                long firstAt = 0;
                bool isEnd = false;
                while (!isEnd && (lines.Count == 0 || ReadsAhead(lines, firstAt)))
                {
                    ReadResult read = lines.Count == 0
                        ? await body.ReadAsync().OrCutAsync(http, options.SilenceMax)
                        : await ReadWithinAsync(body, ReadAheadTimeMax - time.GetElapsedTime(firstAt), time);
                    ReadOnlySequence<byte> rest = read.Buffer;
                    isEnd = read.IsCompleted;
                    firstAt = lines.Count == 0 ? time.GetTimestamp() : firstAt;
                    while (lines.Count < JobsTogetherMax && json.TryTake(ref rest, isEnd, out byte[] job, out int line))
                    {
                        lines.Add((job, line));
                    }

                    if (lines.Count == 0 && rest.Length > LineBytesMax)
                    {
                        body.AdvanceTo(rest.End);
                        throw new ProblemException(Problems.LineInvalid(
                            $"This job is longer than {LineBytesMax} bytes. Send large bodies one at a time with PUT /enqueue.")
                            .InLine(json.Line));
                    }

                    body.AdvanceTo(rest.Start, lines.Count == JobsTogetherMax ? rest.Start : rest.End);
                }

                Task<Job>[] hashed = [.. lines.Select(line => HashAsync(line.Text, line.Number, ++jobs))];

                // The lanes finish in any order, but the jobs must enter the log in that of their lines.
                await Task.WhenAll((IEnumerable<Task>)hashed).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                together.AddRange(hashed.Select(SendAsync));
                return together.Count > 0;
            }

            // One read rarely has enough long lines to fill the lanes. A client that has announced its length does not wait for
            // an answer before it sends more. A read through a decoder cannot be interrupted without breaking it.
            bool ReadsAhead(List<(byte[] Text, int Number)> lines, long firstAt) =>
                http.Request.ContentLength is not null
                && body == unread
                && lines[0].Text.Length is >= MessageLanes.BytesMin and <= ReadAheadLineBytesMax
                && lines.Count < 4 * lanes.Lanes
                && time.GetElapsedTime(firstAt) < ReadAheadTimeMax;

            async Task<Job> HashAsync(byte[] text, int line, int part)
            {
                (Job job, ReadOnlyMemory<byte> data) = JsonJobs.Read(text, line, fields, part, options.IterationsMax);
                job.Digest = (await lanes.AppendAsync(new BodyHasher(), new(data), mayBlock: false)).Finish().ToBytes();
                return job;
            }
        }

        void Write(string line)
        {
            string before = hasAnswers ? ",\n" : "[";
            answers.Writer.Write(Encoding.UTF8.GetBytes(isArray ? before + line : line + "\n"));
            hasAnswers = true;
        }

        async Task FlushAsync() => await answers.Writer.FlushAsync(http.RequestAborted).OrCutAsync(http, options.SilenceMax);

        async Task<(string Line, int Status)> SendAsync(Task<Job> job)
        {
            try
            {
                (string id, _) = await cluster.SendAsync(await job, http);
                return (JsonSerializer.Serialize(new EnqueuedJob(id), ApiJson.Default.EnqueuedJob), StatusCodes.Status200OK);
            }
            catch (Exception error) when (ProblemException.Explain(error, http) is { } problem)
            {
                return (problem.ToJson(http.Response), problem.Status);
            }
        }
    }

    /// <summary>Returns what has arrived when the time is up, which may be nothing new.</summary>
    private static async ValueTask<ReadResult> ReadWithinAsync(PipeReader body, TimeSpan timeout, TimeProvider time)
    {
        // Timers drop fractions of a millisecond.
        timeout = TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(timeout.TotalMilliseconds)));
        Task<ReadResult> reading = body.ReadAsync().AsTask();
        await ((Task)reading.WaitAsync(timeout, time)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (!reading.IsCompleted)
        {
            // After a cancelled token, Kestrel would refuse further reads.
            body.CancelPendingRead();
        }

        return await reading;
    }

    /// <summary>Windows programs save text in UTF-16, with a byte order mark or without.</summary>
    private static async Task<PipeReader> ReadAsUtf8Async(HttpRequest request, NodeOptions options)
    {
        const int StartBytes = 4;
        PipeReader body = request.BodyReader;
        ReadResult read = await body.ReadAtLeastAsync(StartBytes).OrCutAsync(request.HttpContext, options.SilenceMax);
        byte[] start = read.Buffer.Slice(0, Math.Min(StartBytes, read.Buffer.Length)).ToArray();
        body.AdvanceTo(read.Buffer.Start);
        _ = MediaTypeHeaderValue.TryParse(request.ContentType, out MediaTypeHeaderValue? type);
        Encoding encoding = start switch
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
