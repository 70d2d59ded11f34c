// Needed for jobs and pulls that versions 0.1 to 0.5 have stored.
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Earlier versions stored keys and the names of batches in other forms. A call has them all, and the leader chooses the one
/// that is known, so that the log needs only one.
/// </summary>
internal static class LegacyKeys
{
    public static bool HasAny(Command command) =>
        (command.Enqueue ?? command.EnqueueWithProof)?.OldKeys.Count > 0
        || ((command.Pull ?? command.Lease?.Pull) is { } pull && pull.OldKeys.Count + pull.OldBatchKeys.Count > 0);

    /// <summary>Lets a repeated call find the job or the pull that it means.</summary>
    public static void ResolveKey(JobTables tables, Command command)
    {
        if ((command.Enqueue ?? command.EnqueueWithProof) is { } job)
        {
            job.Key = job.OldKeys.FirstOrDefault(key => tables.Keys.Find(key.ToUInt128()) >= 0, job.Key);
            job.OldKeys.Clear();
        }
        else if ((command.Pull ?? command.Lease?.Pull) is { } pull)
        {
            pull.Key = pull.OldKeys.FirstOrDefault(key => tables.Pulls.Records.Find(key.ToUInt128()) >= 0, pull.Key);
            pull.OldKeys.Clear();
        }
    }

    /// <summary>Lets a command find what it means, before it is in the log.</summary>
    public static void Resolve(JobTables tables, Command command)
    {
        if (HasAny(command))
        {
            ResolveKey(tables, command);
            ResolveBatch(tables, command.Pull ?? command.Lease?.Pull);
        }
    }

    /// <summary>All keys that the batch of a pull may have.</summary>
    public static UInt128[] BatchKeysOf(Pull pull) => pull.OldBatchKeys.Count == 0
        ? [pull.BatchKey.ToUInt128()]
        : [.. pull.OldBatchKeys.Prepend(pull.BatchKey).Select(batch => batch.ToUInt128())];

    private static void ResolveBatch(JobTables tables, Pull? pull)
    {
        if (pull is not null)
        {
            // The results of a batch under its old name come first.
            pull.BatchKey = pull.OldBatchKeys.FirstOrDefault(batch => tables.HasResults(batch.ToUInt128()), pull.BatchKey);
            pull.OldBatchKeys.Clear();
        }
    }
}
