using System.IO.Pipelines;
using JobNode.Api.Enqueuing;
using JobNode.Api.Limiting;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Hashing.Messages;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;

namespace JobNode.Api.BulkEnqueue;

/// <summary>
/// <c>POST /jobs</c>: enqueues many jobs from NDJSON (<see cref="JobLineReader"/>) or a multipart form
/// (<see cref="JobFormReader"/>), and responds with one line per job, in order (<see cref="BulkResponseWriter"/>).
/// </summary>
internal sealed class BulkEnqueueEndpoint(HttpContext http, Enqueuer enqueuer, JobFields fields, BulkResponseWriter response)
{
    /// <summary>This many jobs fill a log entry. Larger chunks would delay other clients.</summary>
    public const int MaxChunkJobs = 128;

    /// <summary>
    /// The chunk size while this node receives no single enqueues, which large chunks would delay. Larger chunks need fewer disk
    /// syncs, and so are faster.
    /// </summary>
    private const int MaxUncontendedChunkJobs = 512;

    private const int MaxInvalidLines = 10;

    /// <summary>
    /// Delay after a chunk, as a multiple of that chunk's latency. At 1, a bulk enqueue takes at most half of the cluster's time
    /// from single ones, and is at most twice as slow when competing with them.
    /// </summary>
    private const int BackoffFactor = 1;
    private static readonly TimeSpan LatencyAllowance = TimeSpan.FromMilliseconds(8);

    private int _invalidLines;

    public static void Map(IEndpointRouteBuilder routes) =>
        routes.MapPost("/jobs", EnqueueManyAsync).RequireScope("enqueue").WithMetadata(RouteCost.Upload)
            .WithMetadata(JobField.ParametersOf(Places.BulkQuery))
            .WithTags("BatchEndpoint") // Generated clients name a class after it.
            .WithName("EnqueueMany")
            .WithSummary("Enqueue many jobs")
            .WithDescription("Takes NDJSON with one job per line, or a form with one file per part. Responds in the same order, "
                + "with a line for each job: its ID, or a problem.")
            .Produces<EnqueuedJob>(contentType: "application/x-ndjson");

    private static async Task EnqueueManyAsync(
        HttpContext http,
        Enqueuer enqueuer,
        Backpressure backpressure,
        MessageLanes lanes,
        EffectiveSettings settings,
        TimeProvider time)
    {
        NodeOptions options = settings.Current;
        await backpressure.CheckAsync(http.RequestAborted);
        JobFields fields = await enqueuer.ReadFieldsAsync(http, Places.BulkQuery);
        PipeReader rawBody = http.Request.BodyReader;
        var memory = RequestMemory.Of(http);
        await http.Request.DecodeBodyAsync(options);
        var response = new BulkResponseWriter(http, options, time);
        var request = new BulkEnqueueEndpoint(http, enqueuer, fields, response);
        try
        {
            if (http.Request.IsMultipart())
            {
                await request.EnqueueFilesAsync(new JobFormReader(http, fields, lanes, memory, options));
            }
            else
            {
                await MistakenBodies.CheckJobLinesAsync(http, options);
                PipeReader body = await JobLineReader.ReadAsUtf8Async(http.Request, options);
                var lines = new JobLineReader(http, body, isDecoded: body != rawBody, fields, lanes, memory, options, time);
                await request.EnqueueLinesAsync(lines, memory.Allowance, backpressure, time);
            }
        }
        catch (Exception error) when (response.HasLines && ProblemException.ToProblem(error, http) is { } problem)
        {
            // The status code has already been sent, so report the error in the last line.
            response.Write(problem);
        }
        catch
        {
            await response.CloseAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        http.ReleaseMemory();
        await response.FinishAsync(rawBody);
        await http.DrainBodyAsync(rawBody);
    }

    private async Task EnqueueFilesAsync(JobFormReader form)
    {
        await foreach (NewJob[] chunk in form.ReadChunksAsync())
        {
            JobLine[] lines = Array.ConvertAll(chunk, job => new JobLine(job));
            await SendAsync(lines, await ToCommandsAsync(lines));
        }
    }

    /// <summary>Reads each chunk while the one before it is committed. To keep their order, only one is in flight.</summary>
    private async Task EnqueueLinesAsync(
        JobLineReader lines, MemoryAllowance allowance, Backpressure backpressure, TimeProvider time)
    {
        Task<bool> sending = Task.FromResult(true);
        MemoryAllowance.Share reading = allowance.CreateShare();
        try
        {
            // The first chunk is small, in case the body is not a list of jobs at all.
            int max = MaxChunkJobs;
            while (await lines.ReadChunkAsync(max, reading) is { Length: > 0 } chunk)
            {
                Command[] commands = await ToCommandsAsync(chunk);
                if (!await sending)
                {
                    break;
                }

                MemoryAllowance.Share sent = reading;
                reading = allowance.CreateShare();
                sending = Task.Run(async () =>
                {
                    using (sent)
                    {
                        return await SendAndBackOffAsync(chunk, commands, backpressure, time);
                    }
                });
                max = backpressure.HasSingleJobs ? MaxChunkJobs : MaxUncontendedChunkJobs;
            }
        }
        finally
        {
            reading.Dispose();
            await sending;
        }
    }

    /// <returns>Whether to go on with the next chunk.</returns>
    private async Task<bool> SendAndBackOffAsync(
        JobLine[] chunk, Command[] commands, Backpressure backpressure, TimeProvider time)
    {
        long startedAt = time.GetTimestamp();
        List<Problem> problems = await SendAsync(chunk, commands);
        _invalidLines += problems.Count(problem => problem.Status == StatusCodes.Status400BadRequest);
        if (_invalidLines >= MaxInvalidLines)
        {
            response.Write(Problems.LineInvalid(
                $"{_invalidLines} lines were invalid, so the rest was not read. Fix them, and resend every line that did not get "
                + "an ID."));
            await response.FlushAsync();
            return false;
        }

        TimeSpan contention = MeasureContention(backpressure, latency: time.GetElapsedTime(startedAt));
        if (contention > TimeSpan.Zero)
        {
            await Task.Delay(BackoffFactor * contention, time, http.RequestAborted);
        }

        return !problems.Exists(
            problem => problem.Status is StatusCodes.Status429TooManyRequests or >= StatusCodes.Status500InternalServerError);
    }

    /// <summary>Returns the part of a chunk's latency for which single enqueues may have had to wait.</summary>
    private static TimeSpan MeasureContention(Backpressure backpressure, TimeSpan latency)
    {
        if (backpressure.HasSingleJobs)
        {
            return latency;
        }

        // Single enqueues at other nodes are invisible here, so in a cluster, high latency also counts as contention.
        return backpressure.IsOnlyNode ? TimeSpan.Zero : latency - LatencyAllowance;
    }

    private ValueTask<Command[]> ToCommandsAsync(JobLine[] chunk) =>
        enqueuer.ToCommandsAsync([.. chunk.Where(line => line.Problem is null).Select(line => line.Job)], http);

    /// <summary>Enqueues the valid jobs, responds to each line, and returns the problems among them.</summary>
    private async Task<List<Problem>> SendAsync(JobLine[] chunk, Command[] commands)
    {
        await response.WaitForBudgetAsync();
        Enqueued[] results;
        try
        {
            results = await enqueuer.EnqueueAsync(commands, http);
        }
        catch (Exception error) when (
            ProblemException.ToProblem(error, http) is { Status: not StatusCodes.Status401Unauthorized } problem)
        {
            results = Array.ConvertAll(chunk, _ => new Enqueued(problem));
        }

        var problems = new List<Problem>();
        int next = 0;
        foreach (JobLine line in chunk)
        {
            var result = new Enqueued(line.Problem);
            if (line.Problem is null)
            {
                result = results[next];
                next++;
            }

            if (result.Problem is null)
            {
                // Mark a job as "replayed" only if the request has the parameter "source", that is, sends files. For other
                // requests, a retry gets the same response as the first attempt.
                response.Write(result with { IsReplay = result.IsReplay && fields.SourceKey != 0 });
            }
            else
            {
                response.Write(result.Problem);
                problems.Add(result.Problem);
            }
        }

        await response.FlushAsync();
        return problems;
    }
}
