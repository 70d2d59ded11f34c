// Needed for jobs and pulls that versions 0.1 to 0.5 have stored.
using JobNode.Protocol;

namespace JobNode.Jobs.Legacy;

/// <summary>
/// Earlier versions stored keys and the names of batches in other forms. A call has them all, and the leader chooses the one
/// that is known, so that the log needs only one.
/// </summary>
internal static class OldForms
{
    public static bool Has(Command command) =>
        (command.Enqueue ?? command.EnqueueWithProof)?.OldKeys.Count > 0
        || ((command.Pull ?? command.Lease?.Pull) is { } pull && pull.OldKeys.Count + pull.OldBatchKeys.Count > 0);

    /// <summary>Lets a repeated call find the job or the pull that it means.</summary>
    public static void ChooseKey(JobTables tables, Command command)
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
    public static void Choose(JobTables tables, Command command)
    {
        if (Has(command))
        {
            ChooseKey(tables, command);
            ChooseBatch(tables, command.Pull ?? command.Lease?.Pull);
        }
    }

    /// <summary>All keys that the batch of a pull may have.</summary>
    public static UInt128[] BatchesOf(Pull pull) => pull.OldBatchKeys.Count == 0
        ? [pull.BatchKey.ToUInt128()]
        : [.. pull.OldBatchKeys.Prepend(pull.BatchKey).Select(batch => batch.ToUInt128())];

    private static void ChooseBatch(JobTables tables, Pull? pull)
    {
        if (pull is not null)
        {
            // The results of a batch under its old name come first.
            pull.BatchKey = pull.OldBatchKeys.FirstOrDefault(batch => tables.HasResults(batch.ToUInt128()), pull.BatchKey);
            pull.OldBatchKeys.Clear();
        }
    }
}
