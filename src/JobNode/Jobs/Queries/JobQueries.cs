using JobNode.Jobs.Batches;
using JobNode.Jobs.Delivery;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;

namespace JobNode.Jobs.Queries;

/// <summary>Read-only queries. Job listings are in <see cref="JobPages"/>.</summary>
internal static class JobQueries
{
    /// <summary>Returns null if the job never existed or has been evicted.</summary>
    public static JobRecord? Find(this JobTables tables, JobId id)
    {
        int slot = tables.Jobs.Find(id.Value);
        return slot < 0 ? null : tables.Jobs[slot];
    }

    public static JobLabel FindLabel(this JobTables tables, UInt128 job)
    {
        Labels labels = tables.Labels;
        int slot = labels.Records.Find(job);
        return slot < 0 ? new JobLabel("", "")
            : new JobLabel(labels.NameOf(labels.Records[slot]), tables.BatchNameOf(labels.Records[slot].Batch));
    }

    /// <summary>Returns the slot of a job, or -1 if it does not exist or the request is confined to another client.</summary>
    public static int FindSlot(this JobTables tables, UInt128 id, Command request) => tables.Jobs.Find(id) is >= 0 and int slot
        && (!request.IsConfined || !tables.Clients.AreNamed || tables.ClientNameOf(tables.Jobs[slot]) == request.Caller)
            ? slot
            : -1;

    /// <summary>Whether a client has a job in any state, either in a batch or, if its key is zero, at all.</summary>
    public static bool HasJobsOf(this JobTables tables, string client, UInt128 batch)
    {
        foreach (int number in tables.Clients.NumbersOf(client))
        {
            if (batch == UInt128.Zero || tables.Labels.FindBatch(batch)?.Parts.ContainsKey(number) == true)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Returns the totals of a batch, or of a client's part if one is named. Empty if it has no such jobs.</summary>
    public static IEnumerable<BatchTotals> TotalsOf(this JobTables tables, UInt128 key, string? client) =>
        tables.Labels.FindBatch(key) is not { } batch ? []
        : client is null ? [batch.Totals]
        : tables.Clients.NumbersOf(client).Select(batch.Parts.GetValueOrDefault).OfType<BatchTotals>();

    /// <summary>Reads a page of the keys of the batches that have jobs or senders: a client's, or all if that is null.</summary>
    public static (UInt128[] Keys, UInt128? Next) ReadBatchKeys(this JobTables tables, string? client, UInt128 first, int limit)
    {
        IEnumerable<UInt128>[] indexes = client is null
            ? [tables.BatchIndex.From(first), tables.Senders.Batches.From(first)]
            : [.. tables.Clients.NumbersOf(client).Select(number => tables.BatchIndex.From(first, number)),
                tables.Senders.Batches.From(first, client)];
        UInt128[] keys = [.. indexes.SelectMany(index => index.Take(limit + 1)).Distinct().Order()];
        return keys.Length > limit ? (keys[..limit], keys[limit]) : (keys, null);
    }

    public static string BatchNameOf(this JobTables tables, UInt128 key) =>
        tables.Labels.Batches.Find(key) is >= 0 and int slot
            ? tables.Labels.Batches[slot].Name.ToString(tables.Labels.Batches[slot].NameOverflow)
            : "";

    /// <summary>Groups by batch the iterations that running jobs have computed since their last checkpoint.</summary>
    public static ILookup<UInt128, (int Client, double Iterations)> GroupByBatch(
        this JobTables tables, IEnumerable<(JobId Id, double Iterations)> sinceCheckpoints) => sinceCheckpoints
        .Where(job => tables.Find(job.Id) is { State: JobState.Pending })
        .ToLookup(job => tables.Labels.BatchOf(job.Id.Value), job => ((int)tables.Find(job.Id)!.Value.Client, job.Iterations));

    /// <summary>Returns the name of the client that enqueued a job, or null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, in JobRecord job) => tables.Clients.NameOf(job.Client);

    /// <summary>
    /// Finds the pull or acknowledgement that dequeued a result, or the lease that holds it. Returns null if there is none or it
    /// has been evicted.
    /// </summary>
    public static PullRecord? FindPull(this JobTables tables, in JobRecord job) =>
        job.State == JobState.Pulled ? tables.Pulls.FindByPulled(job.Sequence)
        : tables.Leases.Records.Find(job.Id) is >= 0 and int lease
            && tables.Leases.Records[lease].Sequence is > 0 and ulong sequence
            ? tables.Pulls.Records[tables.Pulls.FindByLease(sequence - 1)]
            : null;

    /// <summary>Returns the name of the client that received a pull's results, or null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, in PullRecord pull) => tables.Pulls.Consumers.NameOf(pull.Client);

    /// <summary>Returns the name of the client that enqueued a batch's last job, or null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, Batch batch) =>
        batch.Jobs.TryPrevious(ulong.MaxValue, out _, out int slot) ? tables.ClientNameOf(tables.Jobs[slot]) : null;

    /// <summary>When a client's oldest unfinished job was enqueued, or null if it has none.</summary>
    public static long? OldestPendingMs(this JobTables tables, Client client)
    {
        // The first job of each queue is its oldest.
        long? oldest = null;
        for (int priority = 0; priority <= Limits.MaxPriority; priority++)
        {
            if (tables.Pending[PendingQueue.IndexOf(client.Number, priority)]?.TryNext(0, out _, out int slot) == true)
            {
                oldest = Math.Min(oldest ?? long.MaxValue, tables.Jobs[slot].EnqueuedMs);
            }
        }

        return oldest;
    }

    public static JobRecord? FindByKey(this JobTables tables, UInt128 key)
    {
        int slot = tables.Keys.Find(key);
        return slot < 0 ? null : tables.Find(new JobId(tables.Keys[slot].Job));
    }

    /// <summary>
    /// Appends up to <paramref name="max"/> jobs from a pending queue and advances the cursor. Skips paused jobs.
    /// </summary>
    /// <returns>True if the end of the queue was reached.</returns>
    public static bool ReadPending(this JobTables tables, PendingCursor cursor, int queue, int max, List<JobRecord> results)
    {
        ulong next = cursor[queue];
        int remaining = max;
        while (remaining > 0 && tables.Pending[queue]!.TryNext(next, out ulong sequence, out int slot, skipHidden: true))
        {
            remaining--;
            results.Add(tables.Jobs[slot]);
            next = sequence + 1;
        }

        cursor[queue] = next;
        return remaining > 0;
    }
}

/// <summary>The name of a job and of its batch. Either may be empty.</summary>
internal readonly record struct JobLabel(string Name, string Batch);

/// <summary>A reader's position in every pending queue. It survives removals, and new jobs always appear after it.</summary>
internal sealed class PendingCursor
{
    private readonly Dictionary<int, ulong> _next = [];

    public ulong this[int queue]
    {
        get => _next.GetValueOrDefault(queue);
        set => _next[queue] = value;
    }
}
