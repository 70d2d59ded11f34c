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

    /// <param name="isEmpty">Whether the pull returned nothing.</param>
    /// <param name="isAll">Whether it was meant to return everything.</param>
    /// <param name="cancellation">Ends the command.</param>
    public async Task AfterPullAsync(bool isEmpty, bool isAll, CancellationToken cancellation)
    {
        if (await CountAsync(selection, reportsUnknownBatch: isEmpty, cancellation) is not { } left)
        {
            return;
        }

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
        long paused = status.Queue.Paused == 0 && selection.Batch is null ? 0
            : (await CountAsync(selection, reportsUnknownBatch: isFirst, cancellation))?.Paused ?? 0;
        if (paused > 0 && !_hasReportedPause)
        {
            parsed.Remark(PausedJobs.Describe(paused, selection));
        }

        _hasReportedPause = paused > 0;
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
