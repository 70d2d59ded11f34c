using JobNode.Jobs;
using JobNode.Jobs.Sharing;
using JobNode.Settings;
using JobNode.Settings.Text;

namespace JobNode.Membership.Reports;

/// <summary>Says which limits of the replicated state are reached, and what helps, for the cluster report.</summary>
internal static class Refusals
{
    private const string EvictionAdvice = "Pull results or cancel jobs; pulled jobs make room after ten minutes.";

    /// <param name="tables">The state.</param>
    /// <param name="quota">See <see cref="NodeOptions.ClientQuota"/>.</param>
    /// <param name="maxJobs">The state machine's capacity.</param>
    public static IEnumerable<string> Of(JobTables tables, int quota, int maxJobs = Limits.MaxJobs)
    {
        if (tables.Capacity.IsFull(maxJobs))
        {
            yield return $"The queue is full, so new jobs are refused. {EvictionAdvice}";
        }
        else if (tables.Capacity.IsFullForLargeClient((uint)quota, maxJobs))
        {
            yield return $"One client holds most of the nearly full queue, so its new jobs are refused. {EvictionAdvice}";
        }

        int clients = tables.Jobs.Weight >= quota ? tables.Clients.All.Count(account => account.Outstanding >= quota) : 0;
        if (clients > 0)
        {
            yield return $"New jobs are refused for {HumanFormat.Count(clients, "client")} at the limit of "
                + $"{HumanFormat.Count(quota, "unfinished or unpulled job")}. Pull results, or raise --max-jobs-per-client.";
        }

        if (tables.Clients.Count >= Limits.MaxClients)
        {
            yield return $"New clients are refused, because {Limits.MaxClients} have jobs. A client counts until its last job "
                + "has expired: pull results, shorten --retention, or let programs share a token name.";
        }

        if (tables.Pauses.IsFull)
        {
            yield return "Some new pauses are refused, because there are too many. Resume the batches that need none.";
        }

        if (tables.Senders.IsFull)
        {
            yield return "Some new folders are refused, because too many are still being sent or are incomplete. Finish them, or "
                + "accept them as they are with 'jobnode batches --close NAME'.";
        }
    }
}
