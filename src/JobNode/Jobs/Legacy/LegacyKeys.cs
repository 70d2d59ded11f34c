// Needed for jobs and pulls stored by versions 0.1 to 0.5.
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Older versions derived idempotency keys and batch keys differently. A request carries every form, and the leader picks the one
/// that exists in the state, so only one is logged.
/// </summary>
internal static class LegacyKeys
{
    public static bool HasAny(Command command)
    {
        if (command.NewJob?.OldKeys.Count > 0)
        {
            return true;
        }

        return PullOf(command) is { } pull && pull.OldKeys.Count + pull.OldBatchKeys.Count > 0;
    }

    /// <summary>Picks the key form under which a retried request's job or pull was stored.</summary>
    public static void ResolveKey(JobTables tables, Command command)
    {
        if (command.NewJob is { } job)
        {
            job.Key = job.OldKeys.FirstOrDefault(key => tables.Jobs.Keys.TryFind(key.ToUInt128(), out _), job.Key);
            job.OldKeys.Clear();
        }
        else if (PullOf(command) is { } pull)
        {
            pull.Key = pull.OldKeys.FirstOrDefault(
                key => tables.Deliveries.Pulls.Records.TryFind(key.ToUInt128(), out _), pull.Key);
            pull.OldKeys.Clear();
        }
    }

    /// <summary>Resolves the idempotency key and the batch key of a command before it is appended to the log.</summary>
    public static void Resolve(JobTables tables, Command command)
    {
        if (HasAny(command))
        {
            ResolveKey(tables, command);
            ResolveBatch(tables, PullOf(command));
        }
    }

    /// <summary>Returns every form of a pull's batch key.</summary>
    public static UInt128[] BatchKeysOf(Pull pull) => pull.OldBatchKeys.Count == 0
        ? [pull.BatchKey.ToUInt128()]
        : [.. pull.OldBatchKeys.Prepend(pull.BatchKey).Select(batch => batch.ToUInt128())];

    private static Pull? PullOf(Command command) => command.Pull ?? command.Lease?.Pull;

    private static void ResolveBatch(JobTables tables, Pull? pull)
    {
        if (pull is not null)
        {
            // Drain the results stored under a legacy key first.
            pull.BatchKey = pull.OldBatchKeys.FirstOrDefault(
                batch => tables.Deliveries.HasResults(tables.FilterOf(batch.ToUInt128(), pull.Owner), tables.LastTimeMs),
                pull.BatchKey);
            pull.OldBatchKeys.Clear();
        }
    }
}
