using Grpc.Core;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Membership;

/// <summary>
/// Lets another voter lead. A leader that merely resigned would often win the next election, too. So it goes on standby: it still
/// follows and votes, but does not stand for election.
/// </summary>
internal sealed class LeadershipTransfer(
    RaftNode raft,
    VoterSet voters,
    ClusterNetwork network,
    AddressBook addresses,
    ClusterMonitor monitor,
    NodeAddress self,
    NodeLifetime lifetime,
    TimeProvider time,
    IHostApplicationLifetime node)
{
    /// <summary>Longer than elections usually take, but shorter than callers wait for a leader.</summary>
    private static readonly TimeSpan LeaderStandby = TimeSpan.FromSeconds(6);

    /// <summary>Shorter, because the chosen voter cannot win if it lacks the latest entries.</summary>
    private static readonly TimeSpan PeerStandby = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private Task _standby = Task.CompletedTask;

    /// <summary>Hands over leadership, if this node is the leader.</summary>
    /// <param name="excluded">Cluster addresses of the voters that should not lead next; null for <see cref="FindUnfit"/>.</param>
    /// <returns>The next leader's cluster address, or null if no other voter took over in time.</returns>
    public async Task<string?> TransferAsync(IEnumerable<string>? excluded)
    {
        await StepDownAsync(excluded);
        await _standby;
        return raft.Leader is { } next && next != voters.Self ? addresses.AddressOf(next) : null;
    }

    /// <summary>As <see cref="TransferAsync"/>, but does not wait for the next leader.</summary>
    public async Task StepDownAsync(IEnumerable<string>? excluded = null)
    {
        await Task.WhenAll((excluded ?? FindUnfit(monitor.Nodes, self.Cluster)).Select(RequestStandbyAsync));
        await StandByAsync(LeaderStandby);
    }

    /// <summary>Goes on standby as a rival of the next leader, or because this node shuts down.</summary>
    public async Task StandByAsync()
    {
        // Only the leader knows any.
        await Task.WhenAll(FindUnfit(monitor.Nodes, self.Cluster).Select(RequestStandbyAsync));
        await StandByAsync(PeerStandby);
    }

    /// <summary>Finds the voters that should not lead next, because their disks are full or slow. If all are so, any may
    /// lead.</summary>
    internal static string[] FindUnfit(IEnumerable<NodeInfo> nodes, string leader)
    {
        NodeInfo[] others = [.. nodes.Where(node =>
            node is { IsUnreachable: false, Member: { IsVoter: true, Draining: false } } && node.Member.Address != leader)];
        return others.All(node => node.HasUnhealthyDisk) ? []
            : [.. others.Where(node => node.HasUnhealthyDisk).Select(node => node.Member.Address)];
    }

    /// <summary>Goes on standby until another node leads, or this time is over. A node that is shutting down stays on
    /// standby.</summary>
    private async Task StandByAsync(TimeSpan duration)
    {
        string? last = raft.Leader;
        using var timeout = new TimeoutTokenSource(duration, time, node.ApplicationStopping);
        try
        {
            await raft.EnterStandbyAsync(timeout.Token);
            _standby = EndStandbyAsync(last, duration);
        }
        catch (OperationCanceledException)
        {
            // Raft does one thing at a time, and may be waiting for the disk. A node that shuts down must not wait for it.
        }
    }

    private async Task EndStandbyAsync(string? last, TimeSpan duration)
    {
        long started = time.GetTimestamp();
        while ((raft.Leader is not { } leader || leader == last) && time.GetElapsedTime(started) < duration)
        {
            await Task.Delay(PollInterval, time, node.ApplicationStopping);
        }

        if (!lifetime.IsDraining)
        {
            await raft.LeaveStandbyAsync(node.ApplicationStopping);
        }
    }

    private async Task RequestStandbyAsync(string voter)
    {
        using TimeoutTokenSource timeout = network.CreateCallTimeout(node.ApplicationStopping);
        try
        {
            await network.ClientOf(voter).StandByAsync(new StandByRequest(), cancellationToken: timeout.Token);
        }
        catch (RpcException)
        {
            // It is down, or too old for this call. In the second case, it may win the election.
        }
    }
}
