using JobNode.Client.Settings;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Settings.Text;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Membership.Addresses;

/// <summary>
/// Notices that this node's cluster port is on loopback while its peers are on other machines, as after a restart without its
/// flags. The other nodes see only symptoms, which look like a firewall or a slow disk. A tunnel may lead to such a port, so the
/// check ends for good once a call has come in.
/// </summary>
internal sealed class LoopbackCheck(
    RaftNode raft,
    VoterSet voters,
    ClusterView view,
    AbsentPeers absent,
    StoppedPartner partner,
    AddressBook addresses,
    Greeter greeter,
    NameLookups names,
    OwnAddresses self,
    NodeOptions options,
    ObserverLoop loop) : BackgroundService, IFaultSource
{
    /// <summary>
    /// How many checks must pass without an incoming call before this node warns. Only the lack of calls shows that no tunnel
    /// leads here. A few seconds suffice, because a leader calls each voter several times a second, and a node that waits for its
    /// peers calls them at least once a second.
    /// </summary>
    private const int RoundsBeforeWarning = 3;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private volatile bool _wasReached;
    private volatile string? _problem;
    private volatile string? _host;
    private int _rounds;

    /// <summary>See <see cref="Member.LoopbackProblem"/>.</summary>
    public string? Problem => _wasReached ? null : _problem;

    /// <summary>The cluster address that this node would have on its machine's network; null without a route to its peers. Other
    /// nodes match it against their <c>--peers</c>, since a loopback address does not identify a machine.</summary>
    public HostPort? MachineAddress => _host is { } host ? options.ClusterListen with { Host = host } : null;

    /// <summary>Declares the warning, which a worker omits once it has heard from a leader. A leader rarely calls a worker, so
    /// the lack of calls proves nothing there, and the leader's <see cref="ReachabilityCheck"/> decides instead.</summary>
    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarning(
        WarningKind.LoopbackPort,
        () => (voters.IsVoter || view.Report is null) && !conditions.Has(ConditionKind.Loading) ? Problem : null);

    /// <summary>Records that another node has reached this port. Only a greeting that names another node as its sender counts,
    /// because an anonymous one may be this node's own probe.</summary>
    public void OnGreeted(GreetRequest request)
    {
        if (request.Address.Length > 0 && request.Address != self.Cluster)
        {
            _wasReached = true;
        }
    }

    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        options is { ClusterListen.IsLoopback: true, ComputeOnly: false }
            ? loop.RunLaterAsync("check its --cluster-listen", Interval, CheckAsync, stoppingToken)
            : Task.CompletedTask;

    private async Task CheckAsync(CancellationToken token)
    {
        string[] remote = _wasReached ? [] : [.. (await ListOthersAsync(token)).Where(IsRemote).Order()];
        if (remote.Length > 0 && (HasCallers() || await IsForwardedAsync(token)))
        {
            _wasReached = true;
        }

        _host = remote.SelectMany(names.Expand).Select(LocalAddress.FindSourceFor)
            .FirstOrDefault(host => LocalAddress.List().Contains(host));
        _problem = remote.Length > 0 && ++_rounds >= RoundsBeforeWarning ? Describe(remote) : null;
    }

    private async Task<IEnumerable<string>> ListOthersAsync(CancellationToken token)
    {
        if (!voters.IsSoleVoter)
        {
            return addresses.HasVoters ? addresses.OtherVoterAddresses : self.Peers;
        }

        if (absent.Current is { Length: > 0 } peers)
        {
            return peers;
        }

        // This sole voter may have had a second voter, its partner, which left the cluster when it shut down. Count the partner
        // only while something listens at its address: as long as it stays down, this node may be meant to run alone.
        return partner.Address is { } other && IsRemote(other) && await greeter.IsListeningAsync(other, token) ? [other] : [];
    }

    private bool IsRemote(string address) => address != self.Cluster
        && !OwnAddresses.IsLoopback(address) && !LocalAddress.List().Contains(OwnAddresses.HostOf(address));

    /// <summary>Whether another node has evidently called this one. Raft learns of another leader only from incoming messages,
    /// and a session with this node as the leader is always opened by the other side.</summary>
    private bool HasCallers() => (raft.Leader is { } leader && leader != voters.Self)
        || view.Nodes.Any(node => node.IsConnected && VoterName.Of(node.Member) != voters.Self);

    private async Task<bool> IsForwardedAsync(CancellationToken token) =>
        !OwnAddresses.IsLoopback(self.Cluster) && (await greeter.ProbeAsync(self.Cluster, token))?.Address == self.Cluster;

    private string Describe(string[] remote)
    {
        string api = options.Listen.IsLoopback ? $", and --listen 0.0.0.0:{options.Listen.Port} for remote clients" : "";
        string flags = $"--cluster-listen 0.0.0.0:{options.ClusterListen.Port}{api}";
        string remedy = options is { Insecure: false, ClusterTls: null }
            ? $"Restart it with its usual flags, including any --peers. On a trusted network, it needs --insecure {flags}."
            : $"Restart it with {flags}.";
        string node = _host is null ? "this node" : $"this node on {_host}";
        string ending = voters.IsSoleVoter && absent.Current is []
            ? $"To run alone, use 'jobnode members remove {remote[0]}'."
            : "If a tunnel leads there, this warning ends with the first call through it.";
        return $"{HumanFormat.List(remote, AbsentPeers.MaxNames)} cannot reach {node}, because it listens for them only on "
            + $"{options.ClusterListen}. {remedy} {ending}";
    }
}
