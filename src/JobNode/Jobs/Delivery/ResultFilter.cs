using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Delivery;

/// <summary>The results that a pull may take.</summary>
/// <param name="Batch">A batch key, or zero for any.</param>
/// <param name="Client">A client's name, or null for any.</param>
internal readonly record struct ResultFilter(UInt128 Batch, string? Client)
{
    /// <summary>Resolves the owner that a pull asks for against the current state.</summary>
    public static ResultFilter Of(JobTables tables, UInt128 batch, Owner? owner) =>
        new(batch, tables.ResolveOwner(owner, [batch], isPull: true));

    /// <summary>Lazily enumerates the slots of the results. The caller may claim each before it takes the next.</summary>
    public IEnumerable<int> Find(JobTables tables, bool isNewestFirst)
    {
        (SequenceQueue? queue, JobState state) = QueueOf(tables);
        ulong cursor = queue is null ? 0 : isNewestFirst ? queue.End : queue.First;
        while (queue?.TryStep(isNewestFirst, ref cursor, out int slot, state, skipHidden: true) == true)
        {
            yield return slot;
        }
    }

    public bool HasResults(JobTables tables)
    {
        (SequenceQueue? queue, JobState state) = QueueOf(tables);
        return queue?.TryNext(queue.First, out _, out _, state, skipHidden: true) == true;
    }

    /// <summary>
    /// Picks a queue without other results, and the state to scan it for. The choice is a rule of the state machine, because a
    /// batch's queue is in enqueue order and the others are in completion order.
    /// </summary>
    private (SequenceQueue? Queue, JobState State) QueueOf(JobTables tables)
    {
        Client? client = Client is null ? null : tables.Clients.Find(Client);
        if (Batch == UInt128.Zero)
        {
            return (Client is null ? tables.Completed : client?.Results.Queue, JobState.None);
        }

        Batch? batch = tables.Labels.FindBatch(Batch);
        SequenceQueue? own = client?.Results.InBatch(Batch);
        return Client is null || (own is not null && own.Count == batch!.Totals[JobState.Completed])
            ? (batch?.Jobs, JobState.Completed)
            : (own, JobState.None);
    }
}
