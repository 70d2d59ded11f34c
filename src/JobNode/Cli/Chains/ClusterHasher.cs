using System.CommandLine;
using System.Text;
using JobNode.Api;
using JobNode.Cli.Files;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Cli.Queues;
using JobNode.Client.Api;
using JobNode.Client.Http;
using JobNode.Client.Runtime;
using JobNode.Hashing;
using JobNode.Hashing.Chains;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Settings;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary>Computes pieces of chains on the cluster, as one batch of ordinary jobs whose bodies are the points.</summary>
/// <remarks>
/// The batch name and the idempotency keys follow from the client and the pieces, so a repeated command finds the same jobs.
/// Results are read by ID, which works whoever has pulled them. They are also pulled as they complete, only to keep them away
/// from other consumers.
/// </remarks>
internal sealed class ClusterHasher
{
    /// <summary>The most IDs that <c>GET /jobs</c> accepts.</summary>
    private const int ChunkJobs = 100;

    /// <summary>While a piece is awaited, how often the results of later ones are searched for a wrong one.</summary>
    private static readonly TimeSpan LookAheadInterval = TimeSpan.FromSeconds(3);

    /// <summary>The verdict is known by then, so tidying up is not worth a long wait.</summary>
    private static readonly TimeSpan CleanUpTimeout = TimeSpan.FromSeconds(10);

    private readonly ParseResult _parsed;
    private readonly ApiClient _api;
    private readonly RetryPolicy _retries;
    private readonly ChainCheck? _check;

    /// <summary>The whole pieces, as they are sent.</summary>
    private readonly ChainPiece[] _pieces;
    private readonly HashFunction _function;
    private readonly string _batch;
    private bool _hasAnnounced;

    private ClusterHasher(ParseResult parsed, ApiClient api, ChainPiece[] pieces, ChainCheck? check, string caller)
    {
        _parsed = parsed;
        _api = api;
        _check = check;
        _pieces = [.. pieces];
        _function = HashFunction.Of(pieces[0].Hash);
        _retries = Retries.ForWait(parsed);
        string chain = string.Join(' ', _pieces.Select(piece => $"{_function.Format(piece.Digest)} {piece.Left}"));
        _batch = $"verify-{(ulong)TextKey.Of($"{caller}\0{chain}"):x16}";
    }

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

    /// <summary>
    /// Updates the pieces in order, and calls <paramref name="report"/> after each. If they belong to a
    /// <paramref name="check"/>, the first wrong one ends the work.
    /// </summary>
    /// <returns>The index of the first wrong piece, if any.</returns>
    public static async Task<int?> ComputeAsync(
        ParseResult parsed,
        ApiClient api,
        ChainPiece[] pieces,
        ChainCheck? check,
        Action? report,
        ProgressTask bar,
        CancellationToken cancellation)
    {
        CallerView caller = await ConnectAsync(parsed, api, cancellation);
        return await new ClusterHasher(parsed, api, pieces, check, caller.Name).RunAsync(pieces, report, bar, cancellation);
    }

    private static async Task<CallerView> ConnectAsync(ParseResult parsed, ApiClient api, CancellationToken cancellation)
    {
        await api.ConnectAsync(cancellation);
        return await Retries.ForWait(parsed).RunAsync(
            () => api.GetAsync("/caller", ApiJson.Default.CallerView, cancellation), cancellation);
    }

    private async Task<int?> RunAsync(ChainPiece[] pieces, Action? report, ProgressTask bar, CancellationToken cancellation)
    {
        _parsed.WriteNotice($"checking {HumanFormat.Count(_pieces.Length, "piece")} on the cluster, as the batch {_batch}.");
        using var stopPulling = new CancellationTokenSource();
        Task pulling = PullContinuouslyAsync(stopPulling.Token);
        int finished = 0;
        try
        {
            var waiter = new JobPoller(_parsed, _api, await SubmitAsync(bar, cancellation), bar, timeout: null);
            for (bool isRight = true; isRight && finished < _pieces.Length; finished++)
            {
                Digest512 end = await WaitAsync(waiter, finished, cancellation);
                pieces[finished] = _pieces[finished] with { Digest = end, Done = _pieces[finished].Iterations };
                isRight = _check is null || _check.IsRightEnd(finished, end);
                report?.Invoke();
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            _parsed.WriteNotice("stopped waiting, but the cluster continues. Repeat the command to resume. To give up, run: "
                + $"jobnode cancel --batch {_batch}{ConnectionFlags.Repeat(_parsed)}");
            throw;
        }
        finally
        {
            await stopPulling.CancelAsync();
            await pulling.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        await CleanUpAsync(cancelsRest: finished < _pieces.Length, cancellation);
        return _check?.WrongPiece;
    }

    /// <returns>The job ID of each piece.</returns>
    private async Task<string[]> SubmitAsync(ProgressTask bar, CancellationToken cancellation)
    {
        // Pulling finished pieces makes room for the next.
        RetryPolicy retries = _retries with { Delay = TimeSpan.FromSeconds(1) };
        string[] ids = new string[_pieces.Length];
        foreach (int[] chunk in Enumerable.Range(0, ids.Length).Chunk(ChunkJobs))
        {
            bar.Show($"Sending piece {chunk[0] + 1} of {ids.Length}", 0, etaSeconds: null);

            // A piece that was cancelled before this run is sent again, under a key that follows from the cancelled job.
            for (int[] unsent = chunk; unsent.Length > 0;)
            {
                string[] sent = await retries.RunAsync(() => EnqueueAsync(unsent, ids, cancellation), cancellation);
                foreach ((int index, string id) in unsent.Zip(sent))
                {
                    ids[index] = id;
                }

                string path = $"/jobs?limit={ChunkJobs}&id={string.Join(',', sent)}";
                JobPage page = await _retries.RunAsync(
                    () => _api.GetAsync(path, ApiJson.Default.JobPage, cancellation), cancellation);
                HashSet<string> cancelled = [.. page.Jobs.Where(job => job.State == JobStates.Cancelled).Select(job => job.Id)];
                unsent = Array.FindAll(unsent, index => cancelled.Contains(ids[index]));
            }
        }

        return ids;
    }

    private async Task<string[]> EnqueueAsync(int[] indexes, string?[] cancelledIds, CancellationToken cancellation)
    {
        IEnumerable<string> lines = indexes.Select(i => (Number: i + 1, Piece: _pieces[i], After: cancelledIds[i]))
            .Select(job => $$"""
                {"data":"{{Convert.ToBase64String(BodyOf(job.Piece))}}","iterations":{{job.Piece.Left}},
                "name":"piece {{job.Number}} of {{_pieces.Length}}","idempotencyKey":"{{_batch}}-{{job.Number}}-{{job.After}}"}
                """.ReplaceLineEndings(""));
        string[] ids = new string[indexes.Length];
        var options = new JobOptions { Function = _function, Batch = _batch };
        byte[] body = Encoding.UTF8.GetBytes(string.Join('\n', lines) + "\n");
        await new BulkEnqueue(_api, _function).SendAsync(
            options.Query, body, (i, job) => ids[i] = job.Id.ToString(), cancellation);
        return ids;
    }

    private byte[] BodyOf(ChainPiece piece) => Convert.FromHexString(_function.Format(piece.Digest));

    private async Task<Digest512> WaitAsync(JobPoller waiter, int index, CancellationToken cancellation)
    {
        ListedResult job;
        try
        {
            Task<ListedResult> waiting = waiter.WaitAsync(index, cancellation);
            while (!waiting.IsCompleted && !_hasAnnounced && _check is not null)
            {
                if (await Task.WhenAny(waiting, Task.Delay(LookAheadInterval, _api.Time, CancellationToken.None)) != waiting)
                {
                    AnnounceWrongPiece(_check, waiter, after: index);
                }
            }

            job = await waiting;
        }
        catch (Exception failure) when (failure.IsCommandFailure)
        {
            throw new CliException(
                failure.Code, $"piece {index + 1} was not checked: {failure.Explanation} Repeat the command to resume.");
        }

        ChainPiece piece = _pieces[index];
        if (job.Iterations != piece.Left || !_function.TryParse(job.Result, out Digest512 end))
        {
            throw new CliException($"piece {index + 1} was not checked: job {job.Id} has another function or length.");
        }

        return end;
    }

    private void AnnounceWrongPiece(ChainCheck check, JobPoller waiter, int after)
    {
        for (int i = after + 1; i < _pieces.Length && !_hasAnnounced; i++)
        {
            if (_function.TryParse(waiter.ResultOf(i), out Digest512 end) && !check.IsRightEnd(i, end))
            {
                _parsed.WriteNotice(VerifyReport.OfEarlyPiece(check.Proof, i));
                _hasAnnounced = true;
            }
        }
    }

    /// <summary>The loop ends when it is cancelled, or at once if the token may not pull.</summary>
    private async Task PullContinuouslyAsync(CancellationToken cancellation)
    {
        while (true)
        {
            // These retries are silent, since the wait for the pieces reports an outage.
            await Retries.ForRequest(_parsed, int.MaxValue).RunAsync(() => PullAsync("&wait=10s", cancellation), cancellation);
        }
    }

    /// <returns>The number of results.</returns>
    private async Task<int> PullAsync(string extraQuery, CancellationToken cancellation)
    {
        string path = $"/pullCompleted?top={Limits.MaxJobsPerCommand}&batch={_batch}{extraQuery}";
        string json = await _api.SendAsync(HttpMethod.Post, path, cancellation);
        return Responses.Parse(json, ApiJson.Default.ListPulledJob).Count;
    }

    /// <summary>Leaves no job of the batch to compute or to pull.</summary>
    private async Task CleanUpAsync(bool cancelsRest, CancellationToken cancellation)
    {
        using var timeout = new TimeoutTokenSource(CleanUpTimeout, _api.Time, cancellation);
        string remedy = $"jobnode cancel --batch {_batch}{ConnectionFlags.Repeat(_parsed)}";
        try
        {
            if (cancelsRest)
            {
                await _retries.RunAsync(
                    () => _api.SendAsync(HttpMethod.Post, $"/jobs/cancel?batch={_batch}", timeout.Token), timeout.Token);
            }

            remedy = $"jobnode pull --batch {_batch} --all{ConnectionFlags.Repeat(_parsed)}";
            for (bool hasMore = true; hasMore;)
            {
                hasMore = await _retries.RunAsync(() => PullAsync("", timeout.Token), timeout.Token) == Limits.MaxJobsPerCommand;
            }
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            string reason = error.IsCommandFailure ? $"{error.Explanation} " : "";
            _parsed.WriteNotice($"{reason}Pieces may be left in the queue. To remove them, run: {remedy}");
        }
    }
}
