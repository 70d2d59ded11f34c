using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Client.Consuming;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>Explains on standard error what a pull did not return. A failure to find out never fails the pull.</summary>
internal sealed class PullNotices(ParseResult parsed, ApiClient api, JobScope scope)
{
    /// <summary>The cluster's number of paused jobs at the last check; null before the first.</summary>
    private long? _pausedInCluster;

    /// <summary>The cluster's number of results at the last check for those of other clients.</summary>
    private long _completedInCluster;

    /// <summary>The cluster's number of results that awaited a retry at the last check.</summary>
    private long _retriesInCluster;

    private bool _hasReportedRetries;
    private bool _hasReportedPause;
    private bool _hasReportedOthers;

    /// <summary>The number of results that this command has pulled.</summary>
    public long Pulled { get; set; }

    private JobSelection Selection => scope.Selection;

    /// <param name="isAll">Whether the pull was meant to return everything.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task AfterPullAsync(bool isAll, CancellationToken cancellation)
    {
        bool isEmpty = Pulled == 0;
        bool isBatch = Selection.Batch is not null;
        if (await CountAsync(Selection, reportsUnknownBatch: isEmpty, cancellation) is not { } left)
        {
            return;
        }

        WriteBatchNotices(left.Batch);
        if (left.Completed > 0)
        {
            string ending = isEmpty || isAll
                ? ": leased by a consumer, awaiting a retry, or completed just now."
                : $". To get the rest, run: jobnode pull{Selection.AsFlags} --all";
            parsed.WriteNotice($"{HumanFormat.Count(left.Completed, "more result is", "more results are")} left{ending}");
        }

        if (left.Secret > 0 && (isEmpty || isAll))
        {
            parsed.WriteNotice($"{HumanFormat.Count(left.Secret, "result belongs", "results belong")} to a time lock, and no "
                + "pull takes those. If it was abandoned, find its batch with 'jobnode batches', and cancel that.");
        }

        // Whoever takes a few results off the whole queue expects other jobs to be running.
        bool expectsEveryResult = isBatch || isAll;
        if (left.Pending > 0 && expectsEveryResult)
        {
            string advice = isBatch ? $" To wait for the batch, run: jobnode wait{Selection.AsFlags}" : "";
            parsed.WriteNotice($"{HumanFormat.Count(left.Pending, "more job is", "more jobs are")} not finished yet.{advice}");
        }

        if (left.Paused > 0 && (expectsEveryResult || isEmpty))
        {
            parsed.WriteNotice(PausedJobs.Describe(left.Paused, Selection));
        }

        bool isWholeBatch = isBatch && isAll;
        if (left.Completed == 0 && (isEmpty || isWholeBatch))
        {
            await WarnOfOtherClientsAsync(cancellation);
        }
    }

    /// <summary>Explains why a continuous pull finds nothing. It makes a request only if the cluster's counts change.</summary>
    public async Task WhileIdleAsync(ClusterStatus status, CancellationToken cancellation)
    {
        bool hasNewResults = status.Queue.Completed > 0 && status.Queue.Completed != _completedInCluster;
        if (hasNewResults && !_hasReportedOthers)
        {
            _completedInCluster = status.Queue.Completed;
            await WarnOfOtherClientsAsync(cancellation);
        }

        await ReportRetriesAsync(status.Queue.AwaitingRetry, cancellation);
        bool isFirst = _pausedInCluster is null;
        if (_pausedInCluster == status.Queue.Paused)
        {
            return;
        }

        _pausedInCluster = status.Queue.Paused;
        JobCounts? left = null;
        if (status.Queue.Paused != 0 || Selection.Batch is not null)
        {
            left = await CountAsync(Selection, reportsUnknownBatch: isFirst, cancellation);
        }

        if (isFirst)
        {
            WriteBatchNotices(left?.Batch);
        }

        long paused = left?.Paused ?? 0;
        if (paused > 0 && !_hasReportedPause)
        {
            parsed.WriteNotice(PausedJobs.Describe(paused, Selection));
        }

        _hasReportedPause = paused > 0;
    }

    private async Task ReportRetriesAsync(long inCluster, CancellationToken cancellation)
    {
        bool hasNewRetries = inCluster > 0 && inCluster != _retriesInCluster;
        _retriesInCluster = inCluster;
        if (hasNewRetries && !_hasReportedRetries
            && await CountAsync(Selection, reportsUnknownBatch: false, cancellation) is { AwaitingRetry: > 0 } left)
        {
            _hasReportedRetries = true;
            parsed.WriteNotice(Backoff.DescribeAwaited(left.AwaitingRetry));
        }
    }

    private async Task WarnOfOtherClientsAsync(CancellationToken cancellation)
    {
        if (!Selection.MayHideOthers)
        {
            return;
        }

        JobCounts? all = await CountAsync(Selection.OfAllClients, reportsUnknownBatch: false, cancellation);
        long others = all?.Completed ?? 0;
        if (others <= 0)
        {
            return;
        }

        // The caller's own jobs may have finished in the meantime.
        JobCounts? own = await CountAsync(Selection, reportsUnknownBatch: false, cancellation);
        if (own is { Completed: 0 })
        {
            _hasReportedOthers = true;
            parsed.WriteNotice(
                $"{HumanFormat.Count(others, "result")} of other clients {(others == 1 ? "is" : "are")} left; "
                + "--all-clients would include them.");
        }
    }

    /// <summary>Says how a batch's list differs from what a pull returns.</summary>
    private void WriteBatchNotices(BatchView? batch)
    {
        if (batch is null)
        {
            return;
        }

        if (batch.Cancelled + batch.Expired > 0)
        {
            parsed.WriteNotice($"{HumanFormat.Count(batch.Cancelled + batch.Expired, "job")} of this batch will have no result "
                + $"to pull: {batch.Cancelled} cancelled, {batch.Expired} expired.");
        }

        if (batch.Superseded > 0)
        {
            parsed.WriteNotice($"pulls include this batch's {HumanFormat.Count(batch.Superseded, "superseded job")}. "
                + $"For only the files as they were last sent, run: jobnode results{Selection.AsFlags}");
        }

        long earlier = batch.Pulled - Pulled;
        if (earlier > 0)
        {
            parsed.WriteNotice($"{HumanFormat.Count(earlier, "result of this batch was", "results of this batch were")} pulled "
                + $"earlier. To list all of them, run: jobnode results{Selection.AsFlags}");
        }

        if (batch.Senders?.Count > 0)
        {
            parsed.WriteNotice(string.Join(' ', Batches.DescribeSenders(batch.Senders, batch.Name, Selection)));
        }
    }

    private async Task<JobCounts?> CountAsync(JobSelection jobs, bool reportsUnknownBatch, CancellationToken cancellation)
    {
        try
        {
            return await JobCounts.ReadAsync(api, jobs, cancellation);
        }
        catch (JobNodeException failure)
        {
            if (reportsUnknownBatch && failure.Kind == Batches.UnknownKind)
            {
                parsed.WriteNotice(failure.Problem?.Detail ?? failure.Message);
            }

            return null;
        }
    }
}
