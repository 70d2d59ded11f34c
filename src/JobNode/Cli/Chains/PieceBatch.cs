using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Runtime;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs.Sharing;

namespace JobNode.Cli.Chains;

/// <summary>A piece of a chain as a job.</summary>
/// <param name="Piece">Its digest is the job's body.</param>
/// <param name="Name">The job's name.</param>
/// <param name="Key">Identifies the job within its batch.</param>
internal readonly record struct PieceJob(ChainPiece Piece, string Name, string Key);

/// <summary>The batch of jobs in which a command has the cluster compute pieces of chains.</summary>
/// <remarks>
/// The idempotency keys follow from the batch's name, so a repeated command finds the same jobs. Results are read by ID, which
/// works even if another client has pulled them. They are also pulled as they complete, to keep them from other consumers.
/// </remarks>
internal class PieceBatch(ParseResult parsed, ApiClient api, HashFunction function, string name)
{
    /// <summary>How many jobs are sent at a time. It is the most IDs that one <c>GET /jobs</c> can look up.</summary>
    public const int ChunkJobs = 100;

    /// <summary>Limits <see cref="CleanUpAsync"/>. It is short, since the command already has its result by then.</summary>
    private static readonly TimeSpan CleanUpTimeout = TimeSpan.FromSeconds(10);

    public string Name => name;

    /// <summary>Gets the ID and the result of each job that this command takes out of the queue, on any thread.</summary>
    public Action<string, string>? OnTaken { get; set; }

    protected ApiClient Api => api;

    protected RetryPolicy Retry { get; } = Retries.ForWait(parsed);

    protected virtual string KeyPrefix => name;

    protected virtual string EnqueueQuery => new JobOptions { Function = function, Batch = name }.Query;

    protected string CancelCommand => $"jobnode cancel --batch {name}{ConnectionFlags.Repeat(parsed)}";

    protected virtual string HowToGiveUp => $"run: {CancelCommand}";

    /// <summary>Fails unless the cluster is reachable and lets this client enqueue. Call it before long local work.</summary>
    public static async Task RequireAccessAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        CallerView caller = await ConnectAsync(parsed, api, cancellation);
        if (!caller.May.Contains("enqueue"))
        {
            throw new CliException(
                $"--cluster sends jobs, but {caller.Name} may not. Use a token with the scope enqueue, or omit --cluster.");
        }
    }

    public static async Task<CallerView> ConnectAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        await api.ConnectAsync(cancellation);
        return await Retries.ForWait(parsed).RunAsync(
            () => api.GetAsync("/caller", ApiJson.Default.CallerView, cancellation), cancellation);
    }

    /// <summary>Pulls the batch's results while the caller submits jobs and waits for them.</summary>
    /// <param name="work">Submits and waits.</param>
    /// <param name="describeUnsent">After an interruption, says in a sentence what the cluster lacks; null if nothing.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task RunAsync(Func<Task> work, Func<string?> describeUnsent, CancellationToken cancellation)
    {
        using var stopPulling = new CancellationTokenSource();
        Task pulling = PullContinuouslyAsync(stopPulling.Token);
        try
        {
            await work();
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            string outlook = describeUnsent() is { } unsent
                ? $"stopped waiting. The cluster computes only the jobs that it has, and then shows the batch as done. {unsent}"
                : "stopped waiting, but the cluster continues.";
            parsed.WriteNotice($"{outlook} Repeat the command to resume. To give up, {HowToGiveUp}");
            throw;
        }
        finally
        {
            await stopPulling.CancelAsync();
            await pulling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Sends up to <see cref="ChunkJobs"/> jobs, and returns their IDs.</summary>
    public async Task<string[]> SubmitAsync(PieceJob[] jobs, CancellationToken cancellation)
    {
        // If the queue is full, retry soon: the background pulls of finished pieces make room.
        RetryPolicy retries = Retry with { Delay = TimeSpan.FromSeconds(1) };
        string[] ids = new string[jobs.Length];

        // A piece that was cancelled before this run is sent again, under a new key that includes the cancelled job's ID.
        for (int[] unsent = [.. Enumerable.Range(0, jobs.Length)]; unsent.Length > 0;)
        {
            PieceJob[] next = Array.ConvertAll(unsent, i => jobs[i] with { Key = $"{KeyPrefix}-{jobs[i].Key}-{ids[i]}" });
            string[] sent = await retries.RunAsync(() => EnqueueAsync(next, cancellation), cancellation);
            foreach ((int index, string id) in unsent.Zip(sent))
            {
                ids[index] = id;
            }

            string path = $"/jobs?limit={ChunkJobs}&id={string.Join(',', sent)}";
            JobPage page = await Retry.RunAsync(() => api.GetAsync(path, ApiJson.Default.JobPage, cancellation), cancellation);
            HashSet<string> cancelled = FindCancelled(sent, page);
            unsent = Array.FindAll(unsent, index => cancelled.Contains(ids[index]));
        }

        return ids;
    }

    /// <summary>Pulls the batch's remaining results, after cancelling its unfinished jobs if asked to.</summary>
    public virtual async Task CleanUpAsync(bool cancelsRest, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(CleanUpTimeout, api.Time, cancellation);
        string remedy = CancelCommand;
        try
        {
            if (cancelsRest)
            {
                await Retry.RunAsync(
                    () => api.SendAsync(HttpMethod.Post, $"/jobs/cancel?batch={name}", timeout.Token), timeout.Token);
            }

            remedy = $"jobnode pull --batch {name} --all{ConnectionFlags.Repeat(parsed)}";
            for (bool hasMore = true; hasMore;)
            {
                hasMore = await Retry.RunAsync(() => PullAsync("", timeout.Token), timeout.Token) == Limits.MaxJobsPerCommand;
            }
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            string reason = error.IsCommandFailure ? $"{error.Explanation} " : "";
            string token = error is JobNodeException { Status: 403 } ? " this with another token" : "";
            parsed.WriteNotice($"{reason}Pieces may be left in the queue. To remove them, run{token}: {remedy}");
        }
    }

    /// <param name="sent">The IDs that an enqueue has returned.</param>
    /// <param name="page">Those jobs, as far as the cluster has them.</param>
    protected virtual HashSet<string> FindCancelled(string[] sent, JobPage page) =>
        [.. page.Jobs.Where(job => job.State == JobStates.Cancelled).Select(job => job.Id)];

    /// <summary>The loop ends when it is cancelled, or at once if the token may not pull.</summary>
    protected virtual async Task PullContinuouslyAsync(CancellationToken cancellation)
    {
        while (true)
        {
            // These retries are silent, since the wait for the pieces reports an outage.
            await Retries.ForRequest(parsed, int.MaxValue).RunAsync(() => PullAsync("&wait=10s", cancellation), cancellation);
        }
    }

    protected virtual async Task<string[]> EnqueueAsync(PieceJob[] jobs, CancellationToken cancellation)
    {
        IEnumerable<string> lines = jobs.Select(job => $$"""
            {"data":"{{Convert.ToBase64String(BodyOf(job.Piece))}}","iterations":{{job.Piece.Left}},
            "name":"{{job.Name}}","idempotencyKey":"{{job.Key}}"}
            """.ReplaceLineEndings(""));
        string[] ids = new string[jobs.Length];
        byte[] body = Encoding.UTF8.GetBytes(string.Join('\n', lines) + "\n");
        await new BulkEnqueue(api, function).SendAsync(EnqueueQuery, body, (i, job) => ids[i] = job.Id.ToString(), cancellation);
        return ids;
    }

    private byte[] BodyOf(ChainPiece piece) => Convert.FromHexString(function.Format(piece.Digest));

    /// <returns>The number of results.</returns>
    private async Task<int> PullAsync(string extraQuery, CancellationToken cancellation)
    {
        string path = $"/pullCompleted?top={Limits.MaxJobsPerCommand}&batch={name}{extraQuery}";
        string json = await api.SendAsync(HttpMethod.Post, path, cancellation);
        List<PulledJob> results = Responses.Parse(json, ApiJson.Default.ListPulledJob);
        results.ForEach(result => OnTaken?.Invoke(result.Id, result.Result));
        return results.Count;
    }
}
