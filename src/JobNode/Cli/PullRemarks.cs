using System.CommandLine;
using JobNode.Api;
using JobNode.Settings;

namespace JobNode.Cli;

/// <summary>Explains on standard error what a pull did not return. A failure to find out never fails the pull.</summary>
internal sealed class PullRemarks(ParseResult parsed, ApiClient client, JobSelection selection)
{
    /// <summary>The cluster's number of paused jobs at the last check; null before the first.</summary>
    private long? _pausedInCluster;

    private bool _hasReportedPause;

    /// <summary>The number of results that this command has pulled.</summary>
    public long Pulled { get; set; }

    /// <param name="isAll">Whether it was meant to return everything.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task AfterPullAsync(bool isAll, CancellationToken cancellation)
    {
        bool isEmpty = Pulled == 0;
        if (await CountAsync(selection, reportsUnknownBatch: isEmpty, cancellation) is not { } left)
        {
            return;
        }

        RemarkOnBatch(left.Batch);
        if (left.Completed > 0)
        {
            parsed.Remark($"{HumanFormat.Count(left.Completed, "more result is", "more results are")} left"
                + (isEmpty || isAll ? ": leased by a consumer, or completed just now."
                    : $". To get the rest, run: jobnode pull{selection.AsFlags} --all"));
        }

        // Whoever takes a few results off the whole queue expects other jobs to be running.
        if (left.Pending > 0 && (selection.Batch is not null || isAll))
        {
            parsed.Remark($"{HumanFormat.Count(left.Pending, "more job is", "more jobs are")} not finished yet."
                + (selection.Batch is null ? "" : $" To wait for the batch, run: jobnode wait{selection.AsFlags}"));
        }

        if (left.Paused > 0 && (selection.Batch is not null || isAll || isEmpty))
        {
            parsed.Remark(PausedJobs.Describe(left.Paused, selection));
        }

        if (selection.PrefersOwnJobs && left.Completed == 0 && (isEmpty || (isAll && selection.Batch is not null))
            && await CountAsync(selection with { IsAllClients = true }, reportsUnknownBatch: false, cancellation)
                is { Completed: > 0 and long others }

            // The caller's own jobs may have finished in the meantime.
            && await CountAsync(selection, reportsUnknownBatch: false, cancellation) is { Completed: 0 })
        {
            parsed.Remark(
                $"{HumanFormat.Count(others, "result")} of other clients {(others == 1 ? "is" : "are")} left; "
                + "--all-clients would include them.");
        }
    }

    /// <summary>For a continuous pull that finds nothing. Makes a request only if the paused jobs may have changed.</summary>
    public async Task WhileIdleAsync(ClusterStatus status, CancellationToken cancellation)
    {
        bool isFirst = _pausedInCluster is null;
        if (_pausedInCluster == status.Queue.Paused)
        {
            return;
        }

        _pausedInCluster = status.Queue.Paused;
        JobCounts? left = status.Queue.Paused == 0 && selection.Batch is null ? null
            : await CountAsync(selection, reportsUnknownBatch: isFirst, cancellation);
        RemarkOnBatch(isFirst ? left?.Batch : null);
        long paused = left?.Paused ?? 0;
        if (paused > 0 && !_hasReportedPause)
        {
            parsed.Remark(PausedJobs.Describe(paused, selection));
        }

        _hasReportedPause = paused > 0;
    }

    /// <summary>Names the results of a batch that no pull can return.</summary>
    private void RemarkOnBatch(BatchView? batch)
    {
        if (batch is null)
        {
            return;
        }

        if (batch.Cancelled + batch.Expired > 0)
        {
            parsed.Remark($"{HumanFormat.Count(batch.Cancelled + batch.Expired, "job")} of this batch will have no result to "
                + $"pull: {batch.Cancelled} cancelled, {batch.Expired} expired.");
        }

        if (batch.Pulled - Pulled is > 0 and long earlier)
        {
            parsed.Remark($"{HumanFormat.Count(earlier, "result of this batch was", "results of this batch were")} pulled "
                + $"earlier. To list all of them, run: jobnode results{selection.AsFlags}");
        }

        if (batch.Senders?.Count > 0)
        {
            parsed.Remark(string.Join(' ', Batches.DescribeSenders(batch.Senders, batch.Name)));
        }
    }

    private async Task<JobCounts?> CountAsync(JobSelection jobs, bool reportsUnknownBatch, CancellationToken cancellation)
    {
        try
        {
            return await JobCounts.ReadAsync(client, jobs, cancellation);
        }
        catch (CliException failure)
        {
            if (reportsUnknownBatch && Batches.IsUnknown(failure))
            {
                parsed.Remark(failure.Problem!.Detail);
            }

            return null;
        }
    }
}
