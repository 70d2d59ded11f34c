using JobNode.Jobs.Delivery;
using JobNode.Jobs.Queries;
using JobNode.Protocol;

namespace JobNode.Jobs.Sharing;

/// <summary>
/// How the job capacity is shared. A client's quota counts only unfinished and unpulled jobs, so its batches and pulled jobs
/// could still fill the cluster. Under <see cref="JobTables.HasFairLimits"/>, the last tenth is therefore reserved for clients
/// that hold at most half.
/// </summary>
internal static class Capacity
{
    /// <summary>The capacity in use, in jobs.</summary>
    public static long Load(this JobTables tables) => tables.Weight + tables.WeightOfBatches(tables.Labels.PartCount);

    /// <summary>Evicts finished jobs early until a new one fits. The work is proportional to its weight.</summary>
    public static bool TryMakeRoom(this JobTables tables, Job command, int weight, int maxJobs)
    {
        // A job that evicts as much as it adds always fits, however far the load is above its client's limit.
        long before = tables.HasFairLimits ? tables.Load() : 0;
        while (tables.Weight + weight > maxJobs || (tables.HasFairLimits && IsOverLimit()))
        {
            if (!tables.TryEvictEarly())
            {
                return false;
            }
        }

        return true;

        bool IsOverLimit()
        {
            long after = tables.Load() + weight;
            if (after + Limits.BatchWeight <= Unreserved(maxJobs))
            {
                return false;
            }

            Client? client = tables.Clients.Find(command);
            UInt128 batch = command.BatchKey.ToUInt128();
            bool addsPart = batch != UInt128.Zero && !tables.HasJobsOf(Clients.NameOf(command), batch);
            bool isLarge = client is not null && tables.IsLarge(client, command.ClientJobsMax, maxJobs);
            return after + (addsPart ? Limits.BatchWeight : 0) > Math.Max(isLarge ? Unreserved(maxJobs) : maxJobs, before);
        }
    }

    /// <summary>Whether the queue refuses some job of any client.</summary>
    public static bool IsFull(this JobTables tables, int maxJobs) =>
        tables.Load() + HeaviestJob(maxJobs) > maxJobs && !tables.CanEvictEarly();

    /// <summary>Whether the queue refuses some job of a client that may not use the reserve.</summary>
    public static bool IsFullForLargeClient(this JobTables tables, uint quota, int maxJobs) =>
        tables.HasFairLimits && tables.Load() + HeaviestJob(maxJobs) > Unreserved(maxJobs) && !tables.CanEvictEarly()
        && tables.Clients.All.Any(client => tables.IsLarge(client, quota, maxJobs));

    private static int Unreserved(int maxJobs) => maxJobs - (maxJobs / 10);

    private static int HeaviestJob(int maxJobs) => Math.Min(1 + Limits.MaxProofPoints + Limits.BatchWeight, maxJobs / 20);

    /// <summary>A quota above half of the capacity lets a client use that much, reserve included.</summary>
    private static bool IsLarge(this JobTables tables, Client client, uint quota, int maxJobs) => quota > 0
        && client.Weight + tables.WeightOfBatches(tables.Labels.CountParts(client.Number)) > Math.Max(maxJobs / 2, quota);

    private static long WeightOfBatches(this JobTables tables, int parts) =>
        tables.HasFairLimits ? (long)parts * Limits.BatchWeight : 0;
}
