using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Raft;
using JobNode.Runner;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>
/// Prepares a shutdown: transfers leadership, leaves the voters if the rest need that to keep a quorum, then hands off the work.
/// If the peers do not respond (they may be stopping too), the node stops anyway.
/// </summary>
internal static class NodeDrain
{
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan MinLeaveTimeout = TimeSpan.FromSeconds(1);

    public static async Task RunAsync(IServiceProvider node)
    {
        var time = node.GetRequiredService<TimeProvider>();
        long startedAt = time.GetTimestamp();
        using var timeout = new CancellationTokenSource(DrainTimeout, time);
        var lifetime = node.GetRequiredService<NodeLifetime>();
        var voters = node.GetRequiredService<VoterSet>();
        var discovery = node.GetRequiredService<LeaderDiscovery>();
        var runner = node.GetRequiredService<RunnerService>();
        var view = node.GetRequiredService<ClusterView>();
        node.GetRequiredService<NodeConditions>().Set(ConditionKind.Draining, "This node is shutting down: use another node.");
        if (voters is { IsVoter: true, Count: > 1 } && lifetime.HaltReason is null)
        {
            await node.GetRequiredService<LeadershipTransfer>().StandByAsync();
            await WaitAsync(() => discovery.Current is not null && !discovery.IsSelf, time, timeout.Token);

            // With two voters, the other keeps a quorum only if it becomes the sole voter.
            lifetime.ExpectsToReturn = voters.Count == 2 && !lifetime.IsLeaving;
            lifetime.IsLeaving |= lifetime.ExpectsToReturn;
            if (lifetime.IsLeaving || voters.Count > RaftSettings.BootstrapVoters)
            {
                // Once a report shows this voter as draining, every later leader knows that it may be removed in a scale-down.
                string self = node.GetRequiredService<OwnAddresses>().Cluster;
                await WaitAsync(
                    () => view.Report?.Members.Any(member =>
                        member.Address == self && member.IsVoter && (lifetime.IsLeaving || !member.Draining)) == false,
                    time,
                    timeout.Token);
            }
        }

        // Stop hashing, and tell the leader why this node leaves. This step gets a minimum time even if the drain has timed out,
        // because a new leader may need a moment before it can be reached.
        node.GetRequiredService<HashPool>().Stop();
        TimeSpan left = DrainTimeout - time.GetElapsedTime(startedAt);
        await runner.LeaveAsync(left > MinLeaveTimeout ? left : MinLeaveTimeout);
    }

    private static async Task WaitAsync(Func<bool> isDone, TimeProvider time, CancellationToken timeout)
    {
        while (!isDone() && !timeout.IsCancellationRequested)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(50), time, CancellationToken.None);
        }
    }
}
