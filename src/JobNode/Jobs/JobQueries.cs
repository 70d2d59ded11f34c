using JobNode.Protocol;

namespace JobNode.Jobs;

/// <summary>Read-only queries. For those that list jobs, see <see cref="JobPages"/>.</summary>
internal static class JobQueries
{
    /// <summary>The most batches to read at a time, which takes about a millisecond.</summary>
    public const int BatchesPerRead = 2_500;

    /// <summary>Returns null if the job never existed or has been forgotten.</summary>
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

    /// <summary>The numbers of the clients with this name. A client has several if its token has no name of its own.</summary>
    public static int[] FindClients(this JobTables tables, string name) =>
        [.. Enumerable.Range(0, Limits.MaxClients).Where(client => tables.Producers.Of(client).Contains(name))];

    /// <summary>The clients with unfinished jobs, or results that nobody has pulled.</summary>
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

    /// <summary>Adds up, by batch, the iterations of running jobs that the state does not have yet.</summary>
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

    /// <summary>Reads the batches in a part of their table, with the iterations that are done, including those from
    /// <see cref="SumByBatch"/>.</summary>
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

    /// <summary>Names the client that has sent a job; null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, in JobRecord job) => tables.Producers.Describe(job.Client);

    /// <summary>Finds the pull or acknowledgement that took a result, or the pull that holds it; null if there is none, or it is
    /// forgotten.</summary>
    public static PullRecord? FindPull(this JobTables tables, in JobRecord job) =>
        job.State == JobState.Pulled ? tables.Pulls.FindByPulled(job.Sequence)
        : tables.Leases.Records.Find(job.Id) is >= 0 and int lease && tables.Leases.Records[lease].Sequence is > 0 and ulong sequence
            ? tables.Pulls.Records[tables.Pulls.FindByLease(sequence - 1)]
            : null;

    /// <summary>Names the client that got the results of a pull; null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, in PullRecord pull) =>
        pull.Client == 0 ? null : tables.Consumers.Describe(pull.Client - 1);

    /// <summary>Names the client that has sent the last job of a batch; null if unknown.</summary>
    public static string? ClientNameOf(this JobTables tables, Batch batch) =>
        batch.Jobs.TryPrevious(ulong.MaxValue, out _, out int slot) ? tables.ClientNameOf(tables.Jobs[slot]) : null;

    public static JobRecord? FindByKey(this JobTables tables, UInt128 key)
    {
        int slot = tables.Keys.Find(key);
        return slot < 0 ? null : tables.Find(new JobId(tables.Keys[slot].Job));
    }

    /// <summary>Appends pending jobs of one queue to a list, starting at the cursor, and advances the cursor. Skips paused
    /// jobs.</summary>
    /// <returns>True at the end of the queue.</returns>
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

/// <summary>The names of a job and its batch; empty for none.</summary>
internal readonly record struct JobLabel(string Name, string Batch);

/// <summary>
/// A reader's position in each queue of pending jobs. It stays valid when jobs are removed, and new jobs come after it.
/// </summary>
internal sealed class PendingCursor
{
    private readonly ulong[] _next = new ulong[PendingQueue.QueueCount];

    public ref ulong this[int queue] => ref _next[queue];
}
