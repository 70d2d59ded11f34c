using JobNode.Forwarding;
using JobNode.Membership.Reports;

namespace JobNode.Runner;

/// <summary>
/// Notices that a silent leader has been replaced. A frozen process closes no connection, and a keep-alive ping would take
/// seconds longer than the election.
/// </summary>
internal sealed class LeaderWatch(LeaderDiscovery discovery, ClusterView view, TimeProvider time)
{
    private static readonly TimeSpan MaxSilence = 1.25 * ClusterView.ReportInterval;
    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan ProbeInterval = TimeSpan.FromMilliseconds(500);

    /// <summary>Returns once a report is overdue and another node leads. Raft tells a voter, but a worker has to ask.</summary>
    public async Task WaitForSuccessorAsync(Leader leader, CancellationToken token)
    {
        await Task.Delay(MaxSilence, time, token);
        long probedAt = 0;
        while (true)
        {
            TimeSpan untilOverdue = MaxSilence - view.SinceReport;
            if (untilOverdue <= TimeSpan.Zero)
            {
                if (discovery.Current is { } current && current != leader.Address)
                {
                    return;
                }

                if (discovery.MayFollow && time.GetElapsedTime(probedAt) >= ProbeInterval)
                {
                    // The leader may be merely overloaded, so it is spared. Another voter may be down, so nothing waits.
                    probedAt = time.GetTimestamp();
                    _ = discovery.ProbeAsync(except: leader.Address, token);
                }
            }

            await Task.Delay(untilOverdue > PollInterval ? untilOverdue : PollInterval, time, token);
        }
    }
}
