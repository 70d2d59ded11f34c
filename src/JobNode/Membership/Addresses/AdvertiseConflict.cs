using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Addresses;

/// <summary>
/// Decides whether this node's <c>--advertise</c> belongs to another node. If so, this node exits, because the cluster would take
/// it for that node's replacement. Once there is a leader, its <see cref="ReachabilityCheck"/> takes over.
/// </summary>
/// <remarks>
/// The node probes its own advertised address, and exits only if another node answers that advertises the same one. A missing
/// answer is ignored, because a NAT may not forward connections from the inside. An answer from a node that advertises a
/// different address causes only a warning, because a DNS name may still resolve to where this node used to run.
/// </remarks>
internal sealed class AdvertiseConflict(
    Greeter greeter,
    ClusterView view,
    DataDirectory directory,
    OwnAddresses self,
    NodeOptions options,
    NodeLifetime lifetime,
    ObserverLoop loop) : BackgroundService, IFaultSource
{
    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(5);

    /// <summary>Says that the address leads to another node, with the remedy; null if it does not.</summary>
    private volatile string? _problem;

    private bool HasLeader => view.SinceReport < Interval;

    /// <summary>No other node can have an address that this one has bound, so only a different one needs the check.</summary>
    private bool IsNeeded => options.Advertise is not null && self.Cluster != self.Listening;

    /// <summary>Describes an address at which another node answers, with the remedy.</summary>
    public static string Describe(string address, GreetReply other)
    {
        string node = other.Address == address ? "which advertises the same address" : $"which advertises {other.Address}";
        return $"The advertised address {address} leads to another node, {other.Node}, {node}. Set --advertise to this node's "
            + "own address.";
    }

    public void DeclareFaults(NodeConditions conditions) =>
        conditions.AddWarning(WarningKind.AdvertiseConflict, () => HasLeader ? null : _problem);

    /// <summary>Call this before the node listens. Whatever answers then is another node, even if it has this one's data.
    /// </summary>
    /// <exception cref="IOException">The address belongs to another node.</exception>
    public async Task RequireUnusedAsync()
    {
        GreetReply? other = IsNeeded ? await greeter.ProbeAsync(self.Cluster, CancellationToken.None) : null;
        if (other?.Address == self.Cluster)
        {
            throw new IOException(Describe(self.Cluster, other));
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        IsNeeded ? loop.RunLaterAsync("check its --advertise", Interval, CheckAsync, stoppingToken) : Task.CompletedTask;

    private async Task CheckAsync(CancellationToken token)
    {
        GreetReply? reply = HasLeader ? null : await greeter.ProbeAsync(self.Cluster, token);
        if (reply is null || reply.Node == directory.NodeId)
        {
            _problem = null;
            return;
        }

        string problem = Describe(self.Cluster, reply);
        _problem = problem;
        if (reply.Address == self.Cluster)
        {
            lifetime.Fail(problem);
        }
    }
}
