using Grpc.Core;
using JobNode.Client.Runtime;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Transport;

namespace JobNode.Membership.Voters;

/// <summary>
/// Transfers leadership to another voter. A leader that simply resigned would often win the next election, so it enters standby:
/// it still follows and votes, but does not campaign.
/// </summary>
internal sealed class LeadershipTransfer(
    RaftNode raft,
    VoterSet voters,
    ClusterNetwork network,
    AddressBook addresses,
    ClusterView view,
    OwnAddresses self,
    NodeLifetime lifetime,
    TimeProvider time,
    IHostApplicationLifetime host)
{
    /// <summary>The longest that the resigning leader refrains from campaigning. This is longer than a typical election, but
    /// shorter than a request waits for a leader.</summary>
    private static readonly TimeSpan LeaderStandby = TimeSpan.FromSeconds(6);

    /// <summary>
    /// The longest that another voter refrains from campaigning, to let the target of a transfer win. This is shorter than
    /// <see cref="LeaderStandby"/>, because the target cannot win if its log is behind, and another voter must then take over.
    /// </summary>
    private static readonly TimeSpan PeerStandby = TimeSpan.FromSeconds(3);

    private static readonly TimeSpan PollInterval = TimeSpan.FromMilliseconds(20);

    private Task _standby = Task.CompletedTask;

    /// <summary>Transfers leadership, if this node is the leader, and waits for the election.</summary>
    /// <param name="excluded">Cluster addresses of the voters that must not campaign; null for those of
    /// <see cref="FindUnfit"/>.</param>
    /// <returns>The next leader's cluster address, or null if no other voter took over in time.</returns>
    public async Task<string?> TransferAsync(IEnumerable<string>? excluded)
    {
        await StepDownAsync(excluded);
        await _standby;
        return raft.Leader is { } next && next != voters.Self ? addresses.AddressOf(next) : null;
    }

    /// <summary>Like <see cref="TransferAsync"/>, but does not wait for the next leader.</summary>
    public async Task StepDownAsync(IEnumerable<string>? excluded = null)
    {
        await Task.WhenAll((excluded ?? FindUnfit(view.Nodes, self.Cluster)).Select(RequestStandbyAsync));
        await StandByAsync(LeaderStandby);
    }

    /// <summary>Enters standby, either to let the target of a transfer win or because this node is shutting down.</summary>
    public async Task StandByAsync()
    {
        // A leader first asks the voters with unhealthy disks not to campaign. A follower tracks no nodes, so it asks nobody.
        await Task.WhenAll(FindUnfit(view.Nodes, self.Cluster).Select(RequestStandbyAsync));
        await StandByAsync(PeerStandby);
    }

    /// <summary>Returns the voters that should not lead because of a full or slow disk, or none if that would exclude every
    /// candidate.</summary>
    internal static string[] FindUnfit(IEnumerable<NodeInfo> nodes, string leader)
    {
        NodeInfo[] others = [.. nodes.Where(node =>
            node is { IsUnreachable: false, Member: { IsVoter: true, Draining: false } } && node.Member.Address != leader)];
        if (others.All(node => node.HasUnhealthyDisk))
        {
            return [];
        }

        return [.. others.Where(node => node.HasUnhealthyDisk).Select(node => node.Member.Address)];
    }

    /// <summary>Enters standby until another node leads or the duration elapses. A draining or halted node never leaves
    /// standby.</summary>
    private async Task StandByAsync(TimeSpan duration)
    {
        string? previousLeader = raft.Leader;
        using var timeout = new TimeoutTokenSource(duration, time, host.ApplicationStopping);
        try
        {
            await raft.EnterStandbyAsync(timeout.Token);
            _standby = EndStandbyAsync(previousLeader, duration);
        }
        catch (OperationCanceledException)
        {
            // DotNext serializes state transitions and may be blocked on the disk, which must not delay a shutdown.
        }
    }

    private async Task EndStandbyAsync(string? previousLeader, TimeSpan duration)
    {
        long started = time.GetTimestamp();
        while ((raft.Leader is not { } leader || leader == previousLeader) && time.GetElapsedTime(started) < duration)
        {
            await Task.Delay(PollInterval, time, host.ApplicationStopping);
        }

        if (lifetime is { IsDraining: false, HaltReason: null })
        {
            await raft.LeaveStandbyAsync(host.ApplicationStopping);
        }
    }

    private async Task RequestStandbyAsync(string voter)
    {
        using TimeoutTokenSource timeout = network.CreateCallTimeout(host.ApplicationStopping);
        try
        {
            await network.ClientOf(voter).StandByAsync(new StandByRequest(), cancellationToken: timeout.Token);
        }
        catch (RpcException)
        {
            // The request is best effort: a voter that misses it may win the election.
        }
    }
}
