using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Read-only queries. Job listings are in <see cref="JobPages"/>.</summary>
internal static class JobQueries
{
    /// <summary>The maximum number of batches per read, about a millisecond of work.</summary>
    public const int BatchesPerRead = 2_500;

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
        int batch = slot < 0 ? -1 : labels.Batches.Find(labels.Records[slot].Batch);
        return new JobLabel(
            slot < 0 ? "" : labels.NameOf(labels.Records[slot]),
            batch < 0 ? "" : labels.Batches[batch].Name.ToString(labels.Batches[batch].NameOverflow));
    }

    /// <summary>Returns the client numbers with this name. There can be several if the client's token is unnamed.</summary>
    public static int[] FindClients(this JobTables tables, string name) =>
        [.. Enumerable.Range(0, Limits.MaxClients).Where(client => tables.Producers.Of(client).Contains(name))];

    /// <summary>Lists the clients that have pending jobs or unpulled results.</summary>
    public static List<(int Number, string? Name, int Pending, int Completed)> ReadClients(this JobTables tables)
    {
        ILookup<int, int> pending = tables.Pending.Used.ToLookup(
            queue => PendingQueue.KeyOf(queue).Client, queue => tables.Pending[queue]!.Count);
        return
        [
            .. Enumerable.Range(0, Limits.MaxClients)
                .Where(client => tables.OutstandingOf(client) > 0)
                .Select(client => (client, tables.Producers.Describe(client), pending[client].Sum(), tables.CompletedOf(client))),
        ];
    }

    /// <summary>Sums, per batch, the iterations that running jobs have computed since their last checkpoint.</summary>
    public static Dictionary<UInt128, double> SumByBatch(
        this JobTables tables, IEnumerable<(JobId Id, double Iterations)> sinceCheckpoints)
    {
        var done = new Dictionary<UInt128, double>();
        foreach ((JobId id, double iterations) in sinceCheckpoints)
        {
            if (tables.Find(id) is { State: JobState.Pending })
            {
                UInt128 key = tables.Labels.BatchOf(id.Value);
                done[key] = done.GetValueOrDefault(key) + iterations;
            }
        }

        return done;
    }

    /// <summary>
    /// Reads up to <see cref="BatchesPerRead"/> slots of the batch table. Each batch's progress includes the uncheckpointed
    /// iterations from <see cref="SumByBatch"/>.
    /// </summary>
    public static List<(BatchRecord Record, Batch Batch, double Done)> ReadBatches(
        this JobTables tables, int firstSlot, Dictionary<UInt128, double> sinceCheckpoints)
    {
        var batches = new List<(BatchRecord, Batch, double)>();
        for (int slot = firstSlot; slot < Math.Min(firstSlot + BatchesPerRead, tables.Labels.Batches.SlotCount); slot++)
        {
            ref readonly BatchRecord record = ref tables.Labels.Batches[slot];
            if (tables.Labels.FindBatch(record.Key) is { } batch)
            {
                double done = (double)batch.IterationsDone + sinceCheckpoints.GetValueOrDefault(record.Key);
                batches.Add((record, batch, done));
            }
        }

        return batches;
    }

    /// <summary>Returns the name of the client that enqueued a job, or null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, in JobRecord job) => tables.Producers.Describe(job.Client);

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
    public static string? ClientNameOf(this JobTables tables, in PullRecord pull) =>
        pull.Client == 0 ? null : tables.Consumers.Describe(pull.Client - 1);

    /// <summary>Returns the name of the client that enqueued a batch's last job, or null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, Batch batch) =>
        batch.Jobs.TryPrevious(ulong.MaxValue, out _, out int slot) ? tables.ClientNameOf(tables.Jobs[slot]) : null;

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
        for (int remaining = max; remaining > 0; remaining--)
        {
            if (!tables.Pending[queue]!.TryNext(cursor[queue], out ulong sequence, out int slot, skipHidden: true))
            {
                return true;
            }

            results.Add(tables.Jobs[slot]);
            cursor[queue] = sequence + 1;
        }

        return false;
    }
}

/// <summary>The name of a job and of its batch. Either may be empty.</summary>
internal readonly record struct JobLabel(string Name, string Batch);

/// <summary>A reader's position in every pending queue. It survives removals, and new jobs always appear after it.</summary>
internal sealed class PendingCursor
{
    private readonly ulong[] _next = new ulong[PendingQueue.QueueCount];

    public ref ulong this[int queue] => ref _next[queue];
}
