using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>The results that a pull may take.</summary>
/// <param name="Batch">A batch key, or zero for any.</param>
/// <param name="Client">A client's name, or null for any.</param>
internal readonly record struct ResultFilter(UInt128 Batch, string? Client)
{
    /// <summary>Resolves the owner that a pull asks for against the current state.</summary>
    public static ResultFilter Of(JobTables tables, UInt128 batch, Owner? owner) => new(
        batch,
        owner is null || !tables.Clients.AreNamed || (owner.IsPreference && !tables.HasJobsOf(owner.Name, batch)) ? null
            : owner.Name);

    /// <summary>Lazily enumerates the slots of the results. The caller may claim each before it takes the next.</summary>
    public IEnumerable<int> Find(JobTables tables, bool isNewestFirst)
    {
        (SequenceQueue? queue, JobState state, bool hasOtherBatches) = QueueOf(tables);
        ulong cursor = queue is null ? 0 : isNewestFirst ? queue.End : queue.First;
        while (queue?.TryStep(isNewestFirst, ref cursor, out int slot, state, skipHidden: true) == true)
        {
            if (!hasOtherBatches || tables.Labels.BatchOf(tables.Jobs[slot].Id) == Batch)
            {
                yield return slot;
            }
        }
    }

    public bool HasResults(JobTables tables)
    {
        (SequenceQueue? queue, JobState state, bool hasOtherBatches) = QueueOf(tables);
        return hasOtherBatches ? Find(tables, isNewestFirst: false).Any()
            : queue?.TryNext(0, out _, out _, state, skipHidden: true) == true;
    }

    /// <summary>Picks a queue without results of other clients, and the state to scan it for.</summary>
    private (SequenceQueue? Queue, JobState State, bool HasOtherBatches) QueueOf(JobTables tables)
    {
        Client? client = Client is null ? null : tables.Clients.Find(Client);
        if (Batch == UInt128.Zero)
        {
            return (Client is null ? tables.Completed : client?.Results.Queue, JobState.None, false);
        }

        Batch? batch = tables.Labels.FindBatch(Batch);
        int own = client is null ? 0 : batch?.Parts.GetValueOrDefault(client.Number)?[JobState.Completed] ?? 0;
        return Client is null || own == batch?.Totals[JobState.Completed] ? (batch?.Jobs, JobState.Completed, false)
            : own == 0 ? default
            : (client!.Results.Queue, JobState.None, true);
    }
}
