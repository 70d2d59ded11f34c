using JobNode.Jobs.Collections;
using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Lists jobs in pages, so that no call keeps the others waiting.</summary>
internal static class JobPages
{
    /// <summary>A page looks at no more jobs than this, which takes about a millisecond.</summary>
    public const int LooksMax = 10_000;

    /// <summary>
    /// Reads a page of jobs: pending ones by client and priority, then completed, pulled and cancelled ones; or those of a batch
    /// in order of arrival; or one list of all. Each queue is read from its oldest job, or from its newest. A job that changes
    /// its state between two pages may appear twice or not at all. A page may have few jobs or none, and yet a next one.
    /// </summary>
    public static (List<JobRecord> Jobs, PageCursor? Next) ReadPage(
        this JobTables tables, JobFilter filter, int limit, PageCursor from)
    {
        if (filter.IsOneList && filter.Batches is null)
        {
            return tables.ReadSent(filter, limit, from);
        }

        int only = PendingQueue.QueueCount + (int)filter.State - (int)JobState.Completed;
        UInt128[]? batches = filter.Batches;
        (int first, int last) = filter.State switch
        {
            _ when batches is not null => (0, batches.Length - 1),
            JobState.None => (0, JobTables.QueueCount - 1),
            JobState.Pending => (0, PendingQueue.QueueCount - 1),
            _ => (only, only),
        };
        var jobs = new List<JobRecord>();
        int looksLeft = LooksMax;
        int label = -1;
        ulong at = from.Queue < first ? filter.Start.Place : from.Place;
        for (int ordinal = Math.Max(first, from.Queue); ordinal <= last; ordinal++, at = filter.Start.Place)
        {
            if (batches is null && ordinal < PendingQueue.QueueCount && !filter.IsOf(PendingQueue.OwnerOf(ordinal).Client))
            {
                continue;
            }

            SequenceQueue? queue = batches is null ? tables.QueueAt(ordinal) : tables.Labels.FindBatch(batches[ordinal])?.Jobs;
            JobState state = batches is null ? JobState.None : filter.State;
            while (queue is not null && queue.TryStep(filter.IsNewestFirst, ref at, out int slot, state))
            {
                if (jobs.Count == limit || looksLeft-- == 0)
                {
                    return (jobs, new PageCursor(ordinal, filter.IsNewestFirst ? at + 1 : at - 1));
                }

                ref readonly JobRecord job = ref tables.Jobs[slot];
                if (tables.IsWanted(job, filter, ref label))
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
        int first = (int)Math.Min(from.Place, (ulong)ids.Length);
        int label = -1;
        for (int at = first; at < ids.Length; at++)
        {
            if (jobs.Count == limit || at == first + LooksMax)
            {
                return (jobs, new PageCursor(0, (ulong)at));
            }

            if (tables.Find(ids[at]) is { State: JobState.Pending } job
                && filter.Batches?.Contains(tables.Labels.BatchOf(job.Id)) != false
                && tables.IsWanted(job, filter, ref label))
            {
                jobs.Add(job);
            }
        }

        return (jobs, null);
    }

    /// <summary>Reads a page of all jobs by the time when they were sent.</summary>
    private static (List<JobRecord> Jobs, PageCursor? Next) ReadSent(
        this JobTables tables, JobFilter filter, int limit, PageCursor from)
    {
        var jobs = new List<JobRecord>();
        int looksLeft = LooksMax;
        int label = -1;
        foreach (int slot in tables.Sent.Read(new SentTime(from.Place, from.Job), filter.IsNewestFirst))
        {
            ref readonly JobRecord job = ref tables.Jobs[slot];
            if (jobs.Count == limit || looksLeft-- == 0)
            {
                return (jobs, new PageCursor(0, (ulong)job.EnqueuedMs, filter.IsNewestFirst ? job.Id + 1 : job.Id));
            }

            if ((filter.State == JobState.None || filter.State == job.State) && tables.IsWanted(job, filter, ref label))
            {
                jobs.Add(job);
            }
        }

        return (jobs, null);
    }

    /// <summary>Checks the client and the text of a filter. Keeps the slot of the last label that it has read; -1 for
    /// none.</summary>
    private static bool IsWanted(this JobTables tables, in JobRecord job, in JobFilter filter, ref int label)
    {
        if (!filter.IsOf(job.Client) || (filter.IsPaused && !job.IsPaused))
        {
            return false;
        }

        if (filter.Text.Length == 0 || filter.IsEndOf(job.Id))
        {
            return true;
        }

        label = tables.Labels.Records.FindBeside(label, filter.IsNewestFirst ? -1 : 1, job.Id);
        return label >= 0 && (tables.Labels.HasNameWith(label, filter.Text)
            || (filter.TextApart.Length > 0 && tables.Labels.HasNameWith(label, filter.TextApart)));
    }
}

/// <summary>Selects jobs. The default selects all.</summary>
/// <param name="State">None for all.</param>
/// <param name="Batches">The keys of a batch (<see cref="Legacy.OldForms"/>); null for all jobs.</param>
/// <param name="Text">A part of the job's name, in any case, or the last digits of its id.</param>
/// <param name="TextApart">The same part with separate accents, as in names of files from a Mac, if it has any.</param>
/// <param name="Clients">The numbers of the clients that sent them; null for all.</param>
/// <param name="IsNewestFirst">Whether to read each queue from its end.</param>
/// <param name="IsPaused">Whether to leave out jobs that are not paused.</param>
/// <param name="IsOneList">Whether to read all jobs by the time when they were sent, not one queue after the other.</param>
internal sealed record JobFilter(
    JobState State = JobState.None,
    UInt128[]? Batches = null,
    string Text = "",
    string TextApart = "",
    int[]? Clients = null,
    bool IsNewestFirst = false,
    bool IsPaused = false,
    bool IsOneList = false)
{
    private readonly (UInt128 Digits, UInt128 Mask) _end = JobId.ParseEnd(Text);

    /// <summary>The cursor of the first page.</summary>
    public PageCursor Start => new(0, IsNewestFirst ? ulong.MaxValue : 0);

    public bool IsOf(int client) => Clients is null || Clients.Contains(client);

    public bool IsEndOf(UInt128 id) => _end.Mask != 0 && (id & _end.Mask) == _end.Digits;
}

/// <summary>A position in the list of all jobs. For clients, it is opaque text.</summary>
/// <param name="Queue">The number of the queue, or of the batch.</param>
/// <param name="Place">The place there.</param>
/// <param name="Job">In one list of all jobs, the next one, which was sent at the time that is then the place.</param>
internal readonly record struct PageCursor(int Queue, ulong Place, UInt128 Job = default)
{
    public static bool TryParse(string text, out PageCursor cursor)
    {
        string[] parts = text.Split('-');
        UInt128 job = default;
        cursor = default;
        if (parts.Length is not (2 or 3)
            || !int.TryParse(parts[0], out int queue)
            || !ulong.TryParse(parts[1], out ulong place)
            || queue is < 0 or >= JobTables.QueueCount
            || (parts.Length == 3 && !UInt128.TryParse(parts[2], out job)))
        {
            return false;
        }

        cursor = new PageCursor(queue, place, job);
        return true;
    }

    public override string ToString() => Job == default ? $"{Queue}-{Place}" : $"{Queue}-{Place}-{Job}";
}
