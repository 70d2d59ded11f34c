using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft.Proposing;

/// <summary>
/// Makes a batch list a superseded job (one that a later run has replaced) again when its client resends it under the same
/// idempotency key. The state machine does that only for files, which are jobs with a source key. So the leader adds a source key
/// to such an enqueue before logging it.
/// </summary>
internal static class SupersededKeys
{
    /// <summary>
    /// A placeholder source key, which marks the job as a file. Its value is irrelevant, because only a new job records its
    /// source, and this job exists already.
    /// </summary>
    private const ulong AnySource = 1;

    /// <summary>Returns the command to log. The original is not modified.</summary>
    public static Command Resolve(JobTables tables, Command command)
    {
        if (command.NewJob is not { SourceKey: 0, Run.IsEmpty: true, Key.IsEmpty: false } sent || !IsSuperseded(tables, sent))
        {
            return command;
        }

        return LogProtocol.ToEnqueue(new Job(sent)
        {
            SourceKey = AnySource,
            HasProof = sent.HasProof || command.EnqueueWithProof is not null,
        });
    }

    /// <summary>
    /// Whether the idempotency key belongs to a superseded job of the same batch and client. A cancelled job does not count:
    /// enqueuing it as a file would replace it with a new job, and a key must never yield a second job.
    /// </summary>
    private static bool IsSuperseded(JobTables tables, Job sent)
    {
        UInt128 batch = sent.BatchKey.ToUInt128();
        return tables.Runs.TotalsOf(batch, client: null) is { Superseded.Retained: > 0 }
            && tables.Jobs.FindByKey(sent.Key.ToUInt128()) is { State: not JobState.Cancelled } job
            && tables.Labels.IsSuperseded(job.Id)
            && tables.Labels.BatchOf(job.Id) == batch
            && !tables.Clients.IsForeign(job, sent.ClientName);
    }
}
