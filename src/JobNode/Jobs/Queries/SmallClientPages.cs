using JobNode.Jobs.Batches;
using JobNode.Jobs.Collections;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>
/// No index has one client's jobs in enqueue order. For a client with few jobs, sorting its own is cheaper than scanning
/// everybody's. The order and the cursors are those of <see cref="JobPages"/>, so a listing may switch between the two.
/// </summary>
internal static class SmallClientPages
{
    /// <summary>About as much work as a scan of <see cref="JobPages.MaxScanned"/> jobs.</summary>
    private const int MaxJobs = 2_000;

    /// <summary>
    /// Sorts a client's jobs from a cursor on, each with the cursor of a page that would begin with it. Returns null unless the
    /// listing is restricted to one client and this is the cheaper way.
    /// </summary>
    public static IEnumerable<(int Slot, PageCursor Cursor)>? TrySort(JobTables tables, JobFilter filter, PageCursor from)
    {
        if (filter.Clients is not [int number] || tables.Clients.Find(number) is not { Jobs: <= MaxJobs } account)
        {
            return null;
        }

        if (CountScanned(tables, filter) <= 2 * account.Jobs)
        {
            return null;
        }

        var order = Comparer<PageCursor>.Create((a, b) => Compare(a, b, filter.IsNewestFirst));
        return SlotsOf(tables, account)
            .Select(slot => (Slot: slot, Cursor: CursorOf(tables, tables.Jobs[slot], filter)))
            .Where(job => job.Cursor.Queue >= 0 && order.Compare(job.Cursor, from) >= 0)
            .OrderBy(job => job.Cursor, order);
    }

    /// <summary>Counts the jobs that a scan in enqueue order would visit. Returns 0 for a listing in another order.</summary>
    private static int CountScanned(JobTables tables, JobFilter filter)
    {
        if (filter.Batches is not null)
        {
            return filter.Batches.Sum(key => tables.Batches.Find(key)?.Jobs.Count ?? 0);
        }

        return filter.IsChronological ? tables.Jobs.Count : 0;
    }

    private static int Compare(PageCursor a, PageCursor b, bool isNewestFirst)
    {
        if (a.Queue != b.Queue)
        {
            return a.Queue.CompareTo(b.Queue);
        }

        int order = new EnqueueTime(a.Position, a.Job).CompareTo(new EnqueueTime(b.Position, b.Job));
        return isNewestFirst ? -order : order;
    }

    /// <summary>The queue is negative if the job is not in the selected batch. A backward cursor is exclusive.</summary>
    private static PageCursor CursorOf(JobTables tables, in JobRecord job, JobFilter filter)
    {
        if (filter.Batches is null)
        {
            return filter.CursorByTime(job);
        }

        Label label = tables.Labels.Records.TryFind(job.Id, out int slot) ? tables.Labels.Records[slot] : default;
        int queue = label.Batch == UInt128.Zero ? -1 : Array.IndexOf(filter.Batches, label.Batch);
        return new PageCursor(queue, filter.IsNewestFirst ? label.Sequence + 1 : label.Sequence);
    }

    private static IEnumerable<int> SlotsOf(JobTables tables, ClientAccount account)
    {
        SequenceQueue?[] queues =
        [
            .. Enumerable.Range(0, PendingQueue.QueuesPerClient)
                .Select(priority => tables.Queues.Pending[PendingQueue.IndexOf(account.Number, priority)]),
            account.Results[JobState.Completed].Queue,
            account.Results[JobState.Pulled].Queue,
            account.Results[JobState.Cancelled].Queue,
        ];
        foreach (SequenceQueue queue in queues.OfType<SequenceQueue>())
        {
            ulong cursor = 0;
            while (queue.TryStep(isBackward: false, ref cursor, out int slot, JobState.None))
            {
                yield return slot;
            }
        }
    }
}
