using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Client;
using JobNode.Client.Api;

namespace JobNode.Cli.Queues;

/// <summary>How many of the selected jobs are unfinished, paused (and so unfinished too), or ready to pull.</summary>
internal readonly record struct JobCounts(long Pending, long Paused, long Completed)
{
    /// <summary>The selected batch, or null if none is selected.</summary>
    public BatchView? Batch { get; init; }

    /// <summary>How many of the results have failed at a consumer.</summary>
    public long AwaitingRetry { get; init; }

    /// <summary>Further completed jobs, which belong to time locks.</summary>
    public long Secret { get; init; }

    /// <summary>Counts by batch and client; the other filters do not apply.</summary>
    /// <exception cref="JobNodeException">The batch does not exist, or the request failed.</exception>
    public static async Task<JobCounts> ReadAsync(ApiClient api, JobSelection selection, CancellationToken cancellation)
    {
        if (selection.Batch is not null)
        {
            BatchView batch = await Batches.ReadAsync(api, selection, cancellation);
            return new JobCounts(batch.Pending, batch.Paused, batch.Secret ? 0 : batch.Completed)
            {
                Secret = batch.Secret ? batch.Completed : 0,
                Batch = batch,
                AwaitingRetry = batch.AwaitingRetry,
            };
        }

        // The route has no "client" parameter, but "Prefer: own-jobs" leaves out the rows of all other clients.
        bool ownJobs = selection.PrefersOwnJobs || selection.MayHideOthers;
        List<ClientView> rows = await api.GetAsync("/clients", ApiJson.Default.ListClientView, cancellation, ownJobs);
        rows.RemoveAll(row => selection.Client is not null && row.Name != selection.Client);
        return new JobCounts(rows.Sum(row => row.Pending), rows.Sum(row => row.Paused), rows.Sum(row => row.Completed))
        {
            AwaitingRetry = rows.Sum(row => row.AwaitingRetry),
            Secret = rows.Sum(row => row.Secret),
        };
    }
}
