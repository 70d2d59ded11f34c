using System.CommandLine;
using JobNode.Api;
using JobNode.Cli.Chains;
using JobNode.Cli.Http;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Hashing.Chains;

namespace JobNode.Cli.Locks;

/// <summary>The chains of a lock as secret jobs, which the command reads and erases with their key instead of pulling them.
/// </summary>
internal sealed class SecretBatch : PieceBatch
{
    private const string Route = "/secret-jobs";

    private readonly SecretKey _key;

    /// <summary>The jobs that this command has seen in the cluster, and those that it has erased to make room.</summary>
    private readonly HashSet<string> _seen = [];
    private readonly HashSet<string> _taken = [];

    /// <summary>From now on, every request of <paramref name="api"/> presents the key.</summary>
    public SecretBatch(ParseResult parsed, ApiClient api, SecretKey key)
        : base(parsed, api, TimeLock.ChainFunction, key.Batch)
    {
        _key = key;
        api.Preference = key.Preference;
    }

    protected override string KeyPrefix => _key.JobKeyPrefix;

    protected override string EnqueueQuery => $"{base.EnqueueQuery}&secret=true";

    protected override string HowToGiveUp => $"repeat it with --abandon, or {base.HowToGiveUp}";

    /// <summary>Erases all jobs. It outlasts any outage, because the key is deleted with the progress.</summary>
    public override Task CleanUpAsync(bool cancelsRest, CancellationToken cancellation) =>
        Retry.RunAsync(() => Api.SendAsync(HttpMethod.Delete, Route, cancellation), cancellation);

    /// <summary>A cancelled job is erased, but its idempotency key still leads to its ID. A lost one gets a new ID.</summary>
    /// <exception cref="CliException">A job was cancelled while this command was waiting for it.</exception>
    protected override HashSet<string> FindCancelled(string[] sent, JobPage page)
    {
        HashSet<string> cancelled = [.. sent.Except(page.Jobs.Select(job => job.Id)).Where(id => !_taken.Contains(id))];
        if (cancelled.FirstOrDefault(_seen.Contains) is { } awaited)
        {
            throw new CliException($"job {awaited} was cancelled. Repeat the command to resume. To give up, {HowToGiveUp}");
        }

        _seen.UnionWith(page.Jobs.Select(job => job.Id));
        return cancelled;
    }

    protected override Task PullContinuouslyAsync(CancellationToken cancellation) => Task.CompletedTask;

    protected override async Task<string[]> EnqueueAsync(PieceJob[] jobs, CancellationToken cancellation)
    {
        try
        {
            return await base.EnqueueAsync(jobs, cancellation);
        }
        catch (JobNodeException failure) when (failure.NeedsRoom || failure.Status == StatusCodes.Status507InsufficientStorage)
        {
            await TakeResultsAsync(cancellation);
            throw;
        }
    }

    /// <summary>Makes room for the next attempt. Otherwise the results stay in the cluster, where they outlive a kill.</summary>
    private async Task TakeResultsAsync(CancellationToken cancellation)
    {
        string path = $"/jobs?state={JobStates.Completed}&limit={ChunkJobs}";
        while (await Api.GetAsync(path, ApiJson.Default.JobPage, cancellation) is { Jobs: { Count: > 0 } completed })
        {
            foreach (JobView job in completed)
            {
                OnTaken?.Invoke(job.Id, job.Result!);
                _taken.Add(job.Id);
            }

            string ids = string.Join(',', completed.Select(job => job.Id));
            await Api.SendAsync(HttpMethod.Delete, $"{Route}?id={ids}", cancellation);
        }
    }
}
