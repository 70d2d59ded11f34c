using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Http;
using Spectre.Console;

namespace JobNode.Cli.Queues;

/// <summary>Waits for any number of jobs by ID, and shows their combined progress.</summary>
/// <remarks>
/// Jobs finish roughly in order. A round therefore reads pages of unfinished jobs from the front for as long as it finds finished
/// ones, plus one page in rotation for the exceptions. A long poll for the last job paces the rounds, and its estimate is that of
/// the whole. Waiting costs three requests per second, and one per page of results, however many jobs there are.
/// </remarks>
internal sealed class JobPoller(
    ParseResult parsed, ApiClient api, IReadOnlyList<string> ids, ProgressTask bar, TimeSpan? timeout)
{
    /// <summary>The most IDs that <c>GET /jobs</c> accepts.</summary>
    public const int PageSize = 100;

    private const int MaxConcurrentPages = 8;

    /// <summary>Bounds the results that are held until the caller takes them.</summary>
    private const int MaxPagesPerRound = 500;

    private readonly RetryPolicy _retries = Retries.ForWait(parsed, timeout);
    private readonly Entry[] _jobs = [.. ids.Select(id => new Entry(id))];

    private int _rounds;
    private bool _hasReportedPause;
    private bool _hasGivenUp;

    /// <summary>The number of other jobs that the progress includes, all of them completed.</summary>
    public int OthersCompleted { get; init; }

    /// <summary>Receives the new results after each round, including those of jobs that nobody waits for yet.</summary>
    public Func<IEnumerable<ListedResult>, Task>? OnResults { get; init; }

    /// <summary>The result of the job at this index, if it has been read, and not yet returned by a wait.</summary>
    public string? ResultOf(int index) => _jobs[index].Done?.Result;

    /// <summary>Waits until the job at this index has its result. Call it once per job.</summary>
    /// <exception cref="CliException">The job is unknown or cancelled, or the wait has timed out.</exception>
    public async Task<ListedResult> WaitAsync(int index, CancellationToken cancellation)
    {
        if (_rounds == 0)
        {
            Report();
        }

        Entry job = _jobs[index];
        while (!job.IsSettled && !_hasGivenUp)
        {
            Entry[] unsettled = Array.FindAll(_jobs, each => !each.IsSettled);
            _hasGivenUp = await _retries.RunAsync(() => ReadRoundAsync(cancellation), cancellation);
            Report();
            if (OnResults is not null)
            {
                await OnResults(unsettled.Select(each => each.Done).OfType<ListedResult>());
            }
        }

        if (job.TakeResult() is { } done)
        {
            return done;
        }

        throw job.Failure ?? new CliException(DescribeUnfinished(job.Id, job.View!));
    }

    public static string DescribeSecret(string id) =>
        $"job {id} belongs to a time lock: only the command that sent it can read its result.";

    private static string DescribeUnfinished(string id, JobView view)
    {
        if (view.State == JobStates.Cancelled)
        {
            return $"job {id} was cancelled.";
        }

        string state = view.Paused ? JobStates.Paused : view.State;
        return $"job {id} is not finished yet: it is {state}, at {ChainProgress.Abbreviate(view)}.";
    }

    /// <returns>Whether the wait has timed out. That round reads every job, so that no finished one is missed.</returns>
    private async Task<bool> ReadRoundAsync(CancellationToken cancellation)
    {
        Entry[] unsettled = Array.FindAll(_jobs, job => !job.IsSettled);
        await ReadOneAsync(unsettled[^1], "?wait=1s", cancellation);
        bool hasTimedOut = _retries.IsPastDeadline;
        Entry[][] pages = [.. unsettled[..^1].Chunk(PageSize)];
        int read = 0;
        while (read < pages.Length)
        {
            // If the last job has finished, so have most others.
            bool expectsResults = unsettled[^1].IsSettled;
            int concurrentPages = expectsResults ? MaxConcurrentPages : 1;
            Entry[][] next = pages[read..Math.Min(pages.Length, read + concurrentPages)];
            await Task.WhenAll(next.Select(page => ReadPageAsync(page, expectsResults, cancellation)));
            read += next.Length;

            bool foundFinishedJobs = Array.Exists(next[^1], job => job.IsSettled);
            bool readsOn = hasTimedOut || (foundFinishedJobs && read < MaxPagesPerRound);
            if (!readsOn)
            {
                break;
            }
        }

        // The remaining pages take turns, one per round.
        int unread = pages.Length - read;
        if (unread > 0)
        {
            await ReadPageAsync(pages[read + (_rounds % unread)], expectsResults: false, cancellation);
        }

        _rounds++;
        return hasTimedOut;
    }

    private async Task ReadPageAsync(Entry[] jobs, bool expectsResults, CancellationToken cancellation)
    {
        if (expectsResults && jobs.Length > 1)
        {
            await ReadResultsAsync(jobs, cancellation);
            jobs = Array.FindAll(jobs, job => !job.IsSettled);
        }

        Dictionary<string, JobView> found = new(StringComparer.OrdinalIgnoreCase);
        try
        {
            if (jobs.Length > 1)
            {
                string path = $"/jobs?{QueryOf(jobs)}";
                JobPage page = await api.GetAsync(path, ApiJson.Default.JobPage, cancellation);
                foreach (JobView view in page.Jobs)
                {
                    found[view.Id] = view;
                }
            }
        }
        catch (JobNodeException failure) when (!failure.IsTransient)
        {
            // An ID is malformed. Its own read, below, says which.
        }

        List<Entry> missing = [];
        foreach (Entry job in jobs)
        {
            if (found.TryGetValue(job.Id, out JobView? view))
            {
                job.Update(view, _rounds);
            }
            else
            {
                missing.Add(job);
            }
        }

        // A single read says why a job is missing from the page.
        foreach (Entry[] some in missing.Chunk(ApiClient.MaxConcurrentRequests))
        {
            await Task.WhenAll(some.Select(job => ReadOneAsync(job, "", cancellation)));
        }
    }

    /// <summary>Reads only results, which costs both sides less than half as much as reading whole jobs.</summary>
    private async Task ReadResultsAsync(Entry[] jobs, CancellationToken cancellation)
    {
        try
        {
            ResultPage page = await api.GetAsync($"/results?{QueryOf(jobs)}", ApiJson.Default.ResultPage, cancellation);
            Dictionary<string, ListedResult> found = page.Jobs.ToDictionary(job => job.Id, StringComparer.OrdinalIgnoreCase);
            foreach (Entry job in jobs)
            {
                ListedResult? listed = found.GetValueOrDefault(job.Id);
                job.Done = listed?.Result is null ? null : listed;
            }
        }
        catch (JobNodeException failure) when (!failure.IsTransient)
        {
            // An ID is malformed. The caller reads these jobs again, and finds out which.
        }
    }

    private static string QueryOf(Entry[] jobs) =>
        $"limit={PageSize}&id={string.Join(',', jobs.Select(job => Uri.EscapeDataString(job.Id)))}";

    private async Task ReadOneAsync(Entry job, string query, CancellationToken cancellation)
    {
        try
        {
            string path = $"/jobs/{Routes.Segment(job.Id)}{query}";
            job.Update(await api.GetAsync(path, ApiJson.Default.JobView, cancellation), _rounds);
        }
        catch (Exception failure) when (failure is CliException or JobNodeException { IsTransient: false })
        {
            job.Failure = failure;
        }
    }

    /// <summary>Updates the progress bar, and says once per pause how to resume.</summary>
    private void Report()
    {
        Entry[] unsettled = Array.FindAll(_jobs, job => !job.IsSettled);
        JobView[] paused = [.. unsettled.Select(job => job.View).OfType<JobView>().Where(view => view.Paused)];

        // What was read in earlier rounds is stale: those estimates are too long, and those jobs may have been resumed.
        JobView[] fresh = [.. unsettled.Where(job => job.Round == _rounds - 1).Select(job => job.View).OfType<JobView>()];
        bool isPaused = Array.Exists(fresh, view => view.Paused);
        int total = OthersCompleted + _jobs.Length;
        int settled = total - unsettled.Length;
        string description = DescribeProgress(settled, total, isPaused);
        if (total == 1 && fresh is [var only] && ChainProgress.IsEndless(only))
        {
            bar.Show($"{description}, {ChainProgress.Describe(only)}", fraction: null, etaSeconds: null);
        }
        else
        {
            double progress = (settled + unsettled.Sum(job => job.View?.Progress ?? 0)) / total;
            bar.Show(description, progress, fresh.Max(view => view.EtaSeconds));
        }

        if (isPaused && !_hasReportedPause)
        {
            parsed.WriteNotice(DescribePause(paused));
            _hasReportedPause = true;
        }
        else if (paused.Length == 0)
        {
            _hasReportedPause = false;
        }
    }

    private string DescribeProgress(int settled, int total, bool isPaused)
    {
        if (total > 1)
        {
            return $"{settled} of {total} jobs completed{(isPaused ? ", paused" : "")}";
        }

        if (isPaused)
        {
            return "Paused";
        }

        return _jobs[0].View?.State == JobStates.Running ? "Running" : "Pending";
    }

    private string DescribePause(JobView[] paused)
    {
        if (paused.Length == 1)
        {
            return PausedJobs.Describe(paused[0], parsed);
        }

        bool isOneBatch = Array.TrueForAll(paused, view => view.Batch == paused[0].Batch);
        string? batch = isOneBatch ? paused[0].Batch : null;
        return $"waiting for jobs that are paused. To resume them, run: {PausedJobs.ResumeCommand(batch, parsed)}";
    }

    private sealed class Entry(string id)
    {
        public string Id => id;

        /// <summary>The latest view of a job that has no result. It is null before the first read.</summary>
        public JobView? View { get; private set; }

        /// <summary>The round in which <see cref="View"/> was read.</summary>
        public int Round { get; private set; }

        /// <summary>Why the job cannot be read.</summary>
        public Exception? Failure { get; set; }

        /// <summary>The job's result, from when it is read until it is taken.</summary>
        public ListedResult? Done { get; set; }

        /// <summary>Whether the caller has taken the result, which is then released.</summary>
        public bool IsTaken { get; private set; }

        public bool IsSettled => IsTaken || Done is not null || Failure is not null || View is { State: JobStates.Cancelled };

        public void Update(JobView view, int round)
        {
            Round = round;
            if (view.Secret)
            {
                Failure = new CliException(DescribeSecret(id));
            }

            if (view.Result is null)
            {
                Done = null;
                View = view;
            }
            else
            {
                Done = new ListedResult(view.Id, view.Name, view.State, view.Result, view.Iterations, view.Hash);
                View = null;
            }
        }

        /// <summary>Returns the result, if the job has one, and releases it.</summary>
        public ListedResult? TakeResult()
        {
            ListedResult? done = Done;
            Done = null;
            IsTaken = done is not null;
            return done;
        }
    }
}
