using JobNode.Jobs;
using JobNode.Protocol;

namespace JobNode.Raft.Proposing;

/// <summary>
/// Returns a superseded job to its list when its client sends it there again under its idempotency key. The rules of the log do
/// that only for a file, so the leader logs the enqueue as that of one.
/// </summary>
internal static class SupersededKeys
{
    /// <summary>Any source will do, since only a new job records it.</summary>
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

    /// <summary>A cancelled job does not count: a file would replace it, and a key must never yield a second job.</summary>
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
