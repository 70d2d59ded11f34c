using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Http;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Client.Consuming;
using JobNode.Client.Http;
using JobNode.Client.Runtime;
using JobNode.Jobs.Sharing;
using JobNode.Settings.Text;

namespace JobNode.Cli.Queues;

/// <summary>
/// <c>jobnode pull --proofs</c>: leases results, and acknowledges them once their proofs are on disk and their lines are printed.
/// Whatever fails before that, they return to the queue.
/// </summary>
internal sealed class PullWithProofs(
    PullVerb pull, PullNotices notices, ProofSaver proofs, PullOptions options, ParseResult parsed, ApiClient api)
{
    /// <summary>Saving a proof takes far less. If a lease does run out, another pull may get its results too.</summary>
    private static readonly TimeSpan LeasePerResult = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MinLease = TimeSpan.FromMinutes(1);
    private static readonly TimeSpan LongPoll = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan ReturnTimeout = TimeSpan.FromSeconds(3);

    private readonly RetryPolicy _retries = options.IsFollowing ? Retries.ForConsumer(parsed, api) : Retries.ForRequest(parsed);

    public async Task RunAsync(CancellationToken cancellation)
    {
        if (options.IsFollowing)
        {
            await FollowAsync(cancellation);
            return;
        }

        if (!pull.HasReader())
        {
            throw new CliException("the output cannot be written, so no results were pulled.");
        }

        int count;
        do
        {
            count = await TakeAsync(options.PageSize, wait: TimeSpan.Zero, cancellation);
        }
        while (options.IsAll && count == options.PageSize);

        await notices.AfterPullAsync(options.IsAll, cancellation);
    }

    private async Task FollowAsync(CancellationToken cancellation)
    {
        long wanted = options.Count ?? long.MaxValue;
        try
        {
            while (notices.Pulled < wanted && pull.HasReader())
            {
                // Reading the status also refreshes the list of failover nodes.
                (ClusterStatus status, _) = await _retries.RunAsync(() => api.GetStatusAsync(cancellation), cancellation);
                if (await TakeAsync((int)Math.Min(options.PageSize, wanted - notices.Pulled), LongPoll, cancellation) == 0)
                {
                    await notices.WhileIdleAsync(status, cancellation);
                }
            }
        }
        catch (OperationCanceledException) when (cancellation.IsCancellationRequested)
        {
            // Ctrl-C is how this command ends.
        }
    }

    /// <returns>The number of results that were pulled.</returns>
    private async Task<int> TakeAsync(int top, TimeSpan wait, CancellationToken cancellation)
    {
        TimeSpan lease = MinLease + (LeasePerResult * Math.Min(top, Limits.MaxJobsPerCommand));
        var request = new LeaseRequest(PullVerb.NewKey(), top, lease, wait);
        string json = await _retries.RunAsync(() => pull.PullAsync(top, request.Key, cancellation, request.Query), cancellation);
        List<PulledJob> jobs = Responses.Parse(json, ApiJson.Default.ListPulledJob);
        try
        {
            await proofs.SaveAsync(jobs.Select(ProvedResult.Of), cancellation);
            Print(json, jobs);
        }
        catch (Exception error) when (error.IsCommandFailure || error is OperationCanceledException)
        {
            await ReturnAsync(request, jobs);
            throw;
        }

        if (jobs.Count > 0)
        {
            // The lines are printed, so Ctrl-C must not leave them to a second pull.
            Request ack = ResultQueue.AcknowledgementOf(jobs.ConvertAll(job => job.Id), ApiClient.NewKey());
            await _retries.RunAsync(
                () => api.Connection.SendAsync(ack, Responses.ReadTextAsync, CancellationToken.None), CancellationToken.None);
        }

        notices.Pulled += jobs.Count;
        return jobs.Count;
    }

    private void Print(string json, List<PulledJob> jobs)
    {
        try
        {
            pull.Print(json, jobs);
        }
        catch (IOException error)
        {
            throw new CliException($"the results could not be written: {error.Message.TrimEnd('.')}.");
        }

        if (jobs.Count > 1 && pull.HasLostReader())
        {
            throw new CliException("the output was closed, possibly before all results were read.");
        }
    }

    /// <summary>Lets a repeated command find the results.</summary>
    private async Task ReturnAsync(LeaseRequest request, List<PulledJob> jobs)
    {
        using var timeout = new TimeoutTokenSource(ReturnTimeout, api.Time, CancellationToken.None);
        var nack = new NackRequest(request.Key, jobs.ConvertAll(job => job.Id), Delay: null);
        Task returning = api.Connection.SendAsync(nack.ToHttp(), Responses.ReadTextAsync, timeout.Token);
        await returning.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        string delay = returning.IsCompletedSuccessfully ? "" : $" within {HumanFormat.Duration(request.Lease.TotalSeconds)}";
        parsed.WriteNotice($"the last results were not pulled, and return to the queue{delay}.");
    }
}
