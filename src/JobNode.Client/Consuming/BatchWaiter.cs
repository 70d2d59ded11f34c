using System.Globalization;
using JobNode.Client.Api;
using JobNode.Client.Http;

namespace JobNode.Client.Consuming;

/// <summary>Waits until a batch has all of its results, and lists them.</summary>
internal sealed class BatchWaiter(RetryingConnection cluster, string name)
{
    private static readonly TimeSpan FirstPollDelay = TimeSpan.FromMilliseconds(50);
    private static readonly TimeSpan MaxPollDelay = TimeSpan.FromSeconds(2);

    private readonly string _path = $"/batches/{PathSegment.Of(name, "batch")}?";

    public async Task<IReadOnlyList<JobResult>> WaitAsync(CancellationToken cancellation)
    {
        string scope = await FixScopeAsync(cancellation).ConfigureAwait(false);
        bool wasPaused = false;
        for (TimeSpan delay = FirstPollDelay; ; delay = delay < MaxPollDelay / 2 ? delay * 2 : MaxPollDelay)
        {
            BatchView batch =
                await cluster.GetAsync(_path + scope, ClientJson.Default.BatchView, cancellation).ConfigureAwait(false);
            ThrowIfSenderStopped(batch);
            bool isFinished = batch is { Pending: 0, Senders: null or [] };
            if (isFinished && await TryListAsync(scope, cancellation).ConfigureAwait(false) is { } results)
            {
                return results;
            }

            bool isPaused = batch.State == BatchStates.Paused;
            if (isPaused && !wasPaused)
            {
                cluster.Connection.Warn($"batch {name} is paused. Waiting until it is resumed.");
            }

            wasPaused = isPaused;
            await Task.Delay(delay, cluster.Connection.Time, cancellation).ConfigureAwait(false);
        }
    }

    /// <summary>A node decides "your own jobs, if you have any" anew for each request, so its first answer is kept.</summary>
    /// <returns>The parameter that names the caller, or nothing for the jobs of all clients.</returns>
    private async Task<string> FixScopeAsync(CancellationToken cancellation)
    {
        Request request = Request.Get(_path) with { Preference = ApiHeaders.OwnJobs };
        (BatchView batch, bool isOwn) = await cluster
            .RunAsync(cluster.Others, () => cluster.Connection.SendAsync(request, ReadAsync, cancellation), cancellation)
            .ConfigureAwait(false);
        if (!isOwn)
        {
            return "";
        }

        if (batch.Owners is { Count: > 1 } owners)
        {
            cluster.Connection.Warn($"batch {name} has jobs of {string.Join(", ", owners)}. Only your own are listed.");
        }

        CallerView caller = await cluster.GetAsync("/caller", ClientJson.Default.CallerView, cancellation).ConfigureAwait(false);
        return Request.Parameter("client", caller.Name);

        static async Task<(BatchView, bool)> ReadAsync(HttpResponseMessage response, CancellationToken token) => (
            Responses.Parse(await response.ReadTextAsync(token).ConfigureAwait(false), ClientJson.Default.BatchView),
            response.Headers.Contains(ApiHeaders.PreferenceApplied));
    }

    /// <returns>Null if the batch has changed while it was read.</returns>
    private async Task<List<JobResult>?> TryListAsync(string scope, CancellationToken cancellation)
    {
        List<ListedResult> jobs = [];
        ResultPage? page = null;
        while (page is null or { NextCursor: not null })
        {
            string path = $"/results?batch={Uri.EscapeDataString(name)}{scope}{Request.Parameter("cursor", page?.NextCursor)}";
            page = await cluster.GetAsync(path, ClientJson.Default.ResultPage, cancellation).ConfigureAwait(false);
            jobs.AddRange(page.Jobs);
        }

        ThrowIfJobsAreLost(jobs, page.Expired);
        if (page.Suspect is not null)
        {
            throw Incomplete(page.Suspect);
        }

        if (page.Complete != true)
        {
            return null;
        }

        DescribeContent(page);
        return jobs.ConvertAll(ToResult);
    }

    /// <summary>Says what the list has besides its last run, and what it has dropped.</summary>
    private void DescribeContent(ResultPage last)
    {
        const string Remedy = "For a list of one run, send the files with 'jobnode enqueue' and --replace.";
        if (last.LastRun is not null)
        {
            cluster.Connection.Warn($"batch {name} has {last.LastRun}. {Remedy}");
        }
        else if (last.Mixed == true)
        {
            cluster.Connection.Warn($"batch {name} mixes several runs, so it may list files that have been deleted. {Remedy}");
        }

        if (last.Collected > 0)
        {
            cluster.Connection.Warn(string.Create(
                CultureInfo.InvariantCulture,
                $"batch {name} no longer lists the expired results that you pulled with earlier lists: {last.Collected}."));
        }
    }

    private JobResult ToResult(ListedResult job) => new()
    {
        Id = job.Id,
        Result = job.Result!,
        Iterations = job.Iterations,
        Hash = Fields.ToEnum<HashAlgorithmKind>(job.Hash),
        Name = job.Name,
        Batch = name,
    };

    private void ThrowIfSenderStopped(BatchView batch)
    {
        if (batch.Senders?.FirstOrDefault(sender => sender.Stopped) is { } stopped)
        {
            throw Incomplete(
                $"{stopped.Client} stopped sending the jobs of {stopped.Source}. Repeat that command, or that call with its "
                + "idempotency key. To accept the batch as it is, call DismissSendersAsync.");
        }
    }

    private void ThrowIfJobsAreLost(List<ListedResult> jobs, long expired)
    {
        int cancelled = jobs.Count(job => Fields.ToEnum<JobStatus>(job.State) == JobStatus.Cancelled);
        if (cancelled + expired > 0)
        {
            throw Incomplete(string.Create(
                CultureInfo.InvariantCulture,
                $"Jobs cancelled: {cancelled}; expired: {expired}. Read the others by ID, or send them all to a new batch."));
        }
    }

    private JobNodeException Incomplete(string reason) =>
        new(JobNodeException.BatchIncomplete, $"Batch {name} is incomplete. {reason}");
}
