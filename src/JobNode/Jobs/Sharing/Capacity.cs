using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>
/// How the job capacity is shared. A client's quota counts only unfinished and unpulled jobs, so its batches and pulled jobs
/// could still fill the cluster. A part is therefore reserved for clients that use at most half.
/// </summary>
/// <remarks>
/// Batches count against the capacity instead of having their own limit, which one client with a batch per order would exhaust
/// for everybody. A point of a proof and a run are each about as large as a job, so they count as one.
/// </remarks>
internal sealed class Capacity(JobTables tables)
{
    public CapacityPolicy Policy { get; set; } = CapacityPolicy.Fair;

    /// <summary>The capacity in use, in jobs.</summary>
    public long Load =>
        tables.Jobs.Weight + ((long)tables.Batches.PartCount * Policy.BatchWeight) + tables.Runs.Count;

    public bool RefusesNewBatches => tables.Batches.Count >= Policy.MaxBatches;

    private bool CanEvictEarly => tables.Queues.Cancelled.Count > 0 || tables.HasExpired(EarlyExpiry);

    private Expire EarlyExpiry => new() { FinishedBeforeMs = tables.LastTimeMs - Limits.MinPulledRetentionMs, Max = 100 };

    /// <summary>Evicts finished jobs early until a new one fits. The work is proportional to its weight.</summary>
    public bool TryMakeRoom(Job command, int weight, int maxJobs)
    {
        // A job that evicts as much as it adds always fits, however far the load is above its client's limit.
        long before = Load;
        while (tables.Jobs.Weight + weight > maxJobs || IsOverLimit())
        {
            if (!TryEvictEarly())
            {
                return false;
            }
        }

        return true;

        bool IsOverLimit()
        {
            long after = Load + weight;
            if (after + Policy.BatchWeight <= Unreserved(maxJobs))
            {
                return false;
            }

            UInt128 batch = command.BatchKey.ToUInt128();
            bool addsPart = batch != UInt128.Zero && !tables.Batches.HasJobsOf(Clients.NameOf(command), batch);
            int partWeight = addsPart ? Policy.BatchWeight : 0;
            return after + partWeight > Math.Max(LimitFor(command, maxJobs), before);
        }
    }

    /// <summary>The <see cref="Load"/> up to which the client of an enqueue may add jobs.</summary>
    public long LimitFor(Job command, int maxJobs) =>
        tables.Clients.Find(command) is { } account && IsLarge(account, command.ClientJobsMax, maxJobs)
            ? Unreserved(maxJobs)
            : maxJobs;

    /// <summary>The <see cref="Load"/> up to which every client may add jobs.</summary>
    public long Unreserved(int maxJobs) => maxJobs - ((long)maxJobs * Policy.ReservePercent / 100);

    /// <summary>Whether the queue refuses some job of any client.</summary>
    public bool IsFull(int maxJobs) => Load + HeaviestJob(maxJobs) > maxJobs && !CanEvictEarly;

    /// <summary>Whether the queue refuses some job of a client that may not use the reserve.</summary>
    public bool IsFullForLargeClient(uint quota, int maxJobs) => Load + HeaviestJob(maxJobs) > Unreserved(maxJobs)
        && !CanEvictEarly && tables.Clients.All.Any(account => IsLarge(account, quota, maxJobs));

    private static int HeaviestJob(int maxJobs) => Math.Min(1 + Limits.MaxProofPoints + Limits.BatchWeight, maxJobs / 20);

    /// <summary>
    /// Whether a client may not use the reserve. A quota above half of the capacity lets it use that much, reserve included.
    /// </summary>
    private bool IsLarge(ClientAccount account, uint quota, int maxJobs)
    {
        if (quota == 0)
        {
            return false;
        }

        long load = account.Weight + ((long)tables.Batches.CountParts(account.Number) * Policy.BatchWeight);
        return load > Math.Max(maxJobs / 2, quota);
    }

    /// <summary>Frees capacity before retention ends by evicting a cancelled job or, failing that, some pulled jobs.</summary>
    /// <returns>False if nothing could be evicted.</returns>
    private bool TryEvictEarly()
    {
        if (tables.Queues.Cancelled.TryNext(0, out _, out int cancelled))
        {
            tables.Jobs.Evict(cancelled);
            return true;
        }

        int before = tables.Jobs.Count;
        tables.Expire(EarlyExpiry);
        return tables.Jobs.Count < before;
    }
}

/// <param name="BatchWeight">What a client's part of a batch costs, in jobs.</param>
/// <param name="ReservePercent">The part of the capacity that large clients cannot use.</param>
/// <param name="MaxBatches">The number of batches, whatever they cost.</param>
internal readonly record struct CapacityPolicy(int BatchWeight, int ReservePercent, int MaxBatches)
{
    public static CapacityPolicy Fair => new(Limits.BatchWeight, ReservePercent: 10, MaxBatches: int.MaxValue);
}
