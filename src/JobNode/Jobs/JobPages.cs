using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Lists jobs in pages, so that no call keeps the others waiting.</summary>
internal static class JobPages
{
    /// <summary>A page looks at no more jobs than this, which takes about a millisecond.</summary>
    public const int MaxScanned = 10_000;

    /// <summary>
    /// Reads a page of jobs: pending ones by client and priority, then completed, pulled and cancelled ones; or those of a batch
    /// in order of arrival; or one list of all. Each queue is read from its oldest job, or from its newest. A job that changes
    /// its state between two pages may appear twice or not at all. A page may have few jobs or none, and yet a next one.
    /// </summary>
    public static (List<JobRecord> Jobs, PageCursor? Next) ReadPage(
        this JobTables tables, JobFilter filter, int limit, PageCursor from)
    {
        if (filter.IsChronological && filter.Batches is null)
        {
            return tables.ReadByEnqueueTime(filter, limit, from);
        }

        int stateQueue = PendingQueue.QueueCount + (int)filter.State - (int)JobState.Completed;
        UInt128[]? batches = filter.Batches;
        (int first, int last) = filter.State switch
        {
            _ when batches is not null => (0, batches.Length - 1),
            JobState.None => (0, JobTables.JobQueueCount - 1),
            JobState.Pending => (0, PendingQueue.QueueCount - 1),
            _ => (stateQueue, stateQueue),
        };
        var jobs = new List<JobRecord>();
        int budget = MaxScanned;
        int labelSlot = -1;
        ulong position = from.Queue < first ? filter.Start.Position : from.Position;
        for (int ordinal = Math.Max(first, from.Queue); ordinal <= last; ordinal++, position = filter.Start.Position)
        {
            if (batches is null && ordinal < PendingQueue.QueueCount && !filter.MatchesClient(PendingQueue.KeyOf(ordinal).Client))
            {
                continue;
            }

            SequenceQueue? queue = batches is null ? tables.QueueAt(ordinal) : tables.Labels.FindBatch(batches[ordinal])?.Jobs;
            JobState state = batches is null ? JobState.None : filter.State;
            while (queue is not null && queue.TryStep(filter.IsNewestFirst, ref position, out int slot, state))
            {
                if (jobs.Count == limit || budget-- == 0)
                {
                    return (jobs, new PageCursor(ordinal, filter.IsNewestFirst ? position + 1 : position - 1));
                }

                ref readonly JobRecord job = ref tables.Jobs[slot];
                if (tables.Matches(job, filter, ref labelSlot))
                {
                    jobs.Add(job);
                }
            }
        }

        return (jobs, null);
    }

    /// <summary>Reads a page of these jobs, as far as they are still pending. The cursor is a place among the ids.</summary>
    public static (List<JobRecord> Jobs, PageCursor? Next) ReadPage(
        this JobTables tables, JobId[] ids, JobFilter filter, int limit, PageCursor from)
    {
        var jobs = new List<JobRecord>();
        int first = (int)Math.Min(from.Position, (ulong)ids.Length);
        int labelSlot = -1;
        for (int position = first; position < ids.Length; position++)
        {
            if (jobs.Count == limit || position == first + MaxScanned)
            {
                return (jobs, new PageCursor(0, (ulong)position));
            }

            if (tables.Find(ids[position]) is { State: JobState.Pending } job
                && filter.Batches?.Contains(tables.Labels.BatchOf(job.Id)) != false
                && tables.Matches(job, filter, ref labelSlot))
            {
                jobs.Add(job);
            }
        }

        return (jobs, null);
    }

    /// <summary>Reads a page of all jobs by the time when they were sent.</summary>
    private static (List<JobRecord> Jobs, PageCursor? Next) ReadByEnqueueTime(
        this JobTables tables, JobFilter filter, int limit, PageCursor from)
    {
        var jobs = new List<JobRecord>();
        int budget = MaxScanned;
        int labelSlot = -1;
        foreach (int slot in tables.ByEnqueueTime.Scan(new EnqueueTime(from.Position, from.Job), filter.IsNewestFirst))
        {
            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (jobs.Count == limit || budget-- == 0)
            {
                return (jobs, new PageCursor(0, (ulong)job.EnqueuedMs, filter.IsNewestFirst ? job.Id + 1 : job.Id));
            }

            if ((filter.State == JobState.None || filter.State == job.State) && tables.Matches(job, filter, ref labelSlot))
            {
                jobs.Add(job);
            }
        }

        return (jobs, null);
    }

    /// <summary>Checks the client and the text of a filter. Keeps the slot of the last label that it has read; -1 for
    /// none.</summary>
    private static bool Matches(this JobTables tables, in JobRecord job, in JobFilter filter, ref int labelSlot)
    {
        if (!filter.MatchesClient(job.Client) || (filter.IsPausedOnly && !job.IsPaused))
        {
            return false;
        }

        if (filter.Text.Length == 0 || filter.MatchesIdSuffix(job.Id))
        {
            return true;
        }

        labelSlot = tables.Labels.Records.FindAdjacent(labelSlot, filter.IsNewestFirst ? -1 : 1, job.Id);
        return labelSlot >= 0 && (tables.Labels.NameContains(labelSlot, filter.Text)
            || (filter.TextNfd.Length > 0 && tables.Labels.NameContains(labelSlot, filter.TextNfd)));
    }
}

/// <summary>Selects jobs. The default selects all.</summary>
/// <param name="State">None for all.</param>
/// <param name="Batches">The keys of a batch (<see cref="Legacy.LegacyKeys"/>); null for all jobs.</param>
/// <param name="Text">A part of the job's name, in any case, or the last digits of its id.</param>
/// <param name="TextNfd">The same part with separate accents, as in names of files from a Mac, if it has any.</param>
/// <param name="Clients">The numbers of the clients that sent them; null for all.</param>
/// <param name="IsNewestFirst">Whether to read each queue from its end.</param>
/// <param name="IsPausedOnly">Whether to leave out jobs that are not paused.</param>
/// <param name="IsChronological">Whether to read all jobs by the time when they were sent, not one queue after the other.</param>
internal sealed record JobFilter(
    JobState State = JobState.None,
    UInt128[]? Batches = null,
    string Text = "",
    string TextNfd = "",
    int[]? Clients = null,
    bool IsNewestFirst = false,
    bool IsPausedOnly = false,
    bool IsChronological = false)
{
    private readonly (UInt128 Digits, UInt128 Mask) _idSuffix = JobId.ParseSuffix(Text);

    /// <summary>The cursor of the first page.</summary>
    public PageCursor Start => new(0, IsNewestFirst ? ulong.MaxValue : 0);

    public bool MatchesClient(int client) => Clients is null || Clients.Contains(client);

    public bool MatchesIdSuffix(UInt128 id) => _idSuffix.Mask != 0 && (id & _idSuffix.Mask) == _idSuffix.Digits;
}

/// <summary>A position in the list of all jobs. For clients, it is opaque text.</summary>
/// <param name="Queue">The number of the queue, or of the batch.</param>
/// <param name="Position">The place there.</param>
/// <param name="Job">In one list of all jobs, the next one, which was sent at the time that is then the place.</param>
internal readonly record struct PageCursor(int Queue, ulong Position, UInt128 Job = default)
{
    public static bool TryParse(string text, out PageCursor cursor)
    {
        string[] parts = text.Split('-');
        UInt128 job = default;
        cursor = default;
        if (parts.Length is not (2 or 3)
            || !int.TryParse(parts[0], out int queue)
            || !ulong.TryParse(parts[1], out ulong position)
            || queue is < 0 or >= JobTables.JobQueueCount
            || (parts.Length == 3 && !UInt128.TryParse(parts[2], out job)))
        {
            return false;
        }

        cursor = new PageCursor(queue, position, job);
        return true;
    }

    public override string ToString() => Job == default ? $"{Queue}-{Position}" : $"{Queue}-{Position}-{Job}";
}
