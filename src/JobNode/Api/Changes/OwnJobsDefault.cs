using JobNode.Api.Queries;
using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;

namespace JobNode.Api.Changes;

/// <summary>
/// Explains a bulk change that <c>Prefer: own-jobs</c> restricts to the caller's jobs, if the caller may have meant others.
/// </summary>
/// <param name="selection">The selection, restricted to the caller.</param>
/// <param name="kind">The change.</param>
/// <param name="mayWiden">Whether the caller could repeat the request for all clients.</param>
/// <param name="jobs">The state.</param>
/// <param name="scans">Runs the searches for a matching job.</param>
internal sealed class OwnJobsDefault(
    Selection selection, ChangeKind kind, bool mayWiden, ReplicatedJobs jobs, BulkScheduler scans)
{
    private const string Flag = "--all-clients (in a program, all_clients or allClients)";

    /// <summary>The dashboard, which has a checkbox instead, removes this sentence.</summary>
    private string Advice => mayWiden
        ? $"To include other clients' jobs, add {Flag}."
        : $"To include other clients' jobs, use a token with the admin scope and add {Flag}.";

    /// <summary>Call it before anything is changed.</summary>
    /// <param name="own">Reads the selected jobs.</param>
    /// <param name="hasRule">Whether the change also applies to jobs that are enqueued later.</param>
    /// <param name="token">Ends the searches.</param>
    /// <exception cref="ProblemException">The request names a batch in which only other clients have work.</exception>
    public async Task<DefaultNotice> ExplainAsync(JobReader own, bool hasRule, CancellationToken token)
    {
        bool hasMatch = await MatchesAsync(own, token);
        if (hasMatch && kind == ChangeKind.Resume)
        {
            own = own with { Filter = own.Filter with { IsPausedOnly = true } };
            hasMatch = await MatchesAsync(own, token);
        }

        if (!hasMatch && await MatchesAsync(own with { Client = null, Filter = own.Filter with { Clients = null } }, token))
        {
            if (own.Filter.Batches is { } batches && !jobs.Read(tables => batches.Any(batch => HasPartIn(tables, batch))))
            {
                throw new ProblemException(
                    Problems.JobsOfOthers($"Batch {selection.Batch} has only jobs of other clients. {Advice}"));
            }

            return new DefaultNotice(Advice, OnlyOthersMatch: true);
        }

        if (hasRule && kind == ChangeKind.Pause && !hasMatch)
        {
            return new DefaultNotice($"This covers only your own jobs. {Advice}");
        }

        bool resumesAllBatches = hasRule && kind == ChangeKind.Resume && selection.Batch is null;
        if (resumesAllBatches && mayWiden && jobs.Read(tables => tables.Pauses.HasRuleForAllClients(batch: 0)))
        {
            return new DefaultNotice($"A batch is still paused for all clients. {Advice}");
        }

        return default;
    }

    /// <summary>Whether the caller has jobs in the batch, even finished ones, or is about to, or has a pause to lift.</summary>
    private bool HasPartIn(JobTables tables, UInt128 batch)
    {
        string caller = selection.Client!;
        if (tables.Batches.HasJobsOf(caller, batch) || tables.Senders.Has(caller, batch))
        {
            return true;
        }

        return kind is ChangeKind.Pause or ChangeKind.Resume
            && tables.Pauses.All.Any(rule => rule.ClientName == caller && rule.BatchKey.ToUInt128() == batch);
    }

    private async Task<bool> MatchesAsync(JobReader reader, CancellationToken token)
    {
        var scan = new BulkScan(reader, new Change { Kind = kind }, PauseLevel.Owner) { EndsAtFirstMatch = true };
        await scans.CountAsync(scan, (_, _) => { }, token);
        return scan.Matched > 0;
    }
}

/// <param name="Advice">How to include other clients' jobs, or null if there is no reason to say so.</param>
/// <param name="OnlyOthersMatch">Whether their jobs match, and none of the caller's.</param>
internal readonly record struct DefaultNotice(string? Advice, bool OnlyOthersMatch = false);
