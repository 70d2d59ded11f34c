using JobNode.Client.Api;
using JobNode.Settings.Text;

namespace JobNode.Api.Status;

/// <summary>The parts of a headline, for programs that lay them out themselves. None ends with a period.</summary>
/// <param name="Summary">The cluster's state, such as "All is well".</param>
/// <param name="Work">The work that is left, such as "About 3 h left"; null if it is not known.</param>
/// <param name="Remark">What the work leaves out, such as "3 jobs paused" or "1 result awaits a retry"; or null.</param>
internal sealed record HeadlineParts(string Summary, string? Work = null, string? Remark = null)
{
    /// <summary>Adds the work that is left to a summary.</summary>
    public static HeadlineParts WithWork(string summary, ClusterStatus status, bool isUrgent = false)
    {
        QueueStatus queue = status.Queue;
        string? paused = queue.Paused > 0 ? $"{HumanFormat.Count(queue.Paused, "job")} paused" : null;
        string? retries = queue.AwaitingRetry > 0 ? HumanFormat.AwaitingRetry(queue.AwaitingRetry) : null;
        string? remark = paused is not null && retries is not null ? $"{paused}, {retries}" : paused ?? retries;
        long unpaused = queue.Pending + queue.Running - queue.Paused;
        if (unpaused <= 0)
        {
            return new(summary, paused ?? "No jobs to do", retries);
        }

        if (status.EtaSeconds is not { } seconds)
        {
            return new(summary, $"{HumanFormat.Count(unpaused, "job")} to do", remark);
        }

        // An urgent summary ends with "one more failure stops the cluster". After that, a bare "3 h left" would read as a
        // countdown to the outage.
        string left = isUrgent ? "of work left" : "left";
        string estimate = HumanFormat.Estimate(seconds);
        return new(summary, $"{char.ToUpperInvariant(estimate[0])}{estimate[1..]} {left}", remark);
    }

    public override string ToString()
    {
        if (Work is null)
        {
            return Summary;
        }

        return Remark is null ? $"{Summary}. {Work}" : $"{Summary}. {Work}, {Remark}";
    }
}
