using JobNode.Client.Settings;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Settings;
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
    ClusterMonitor monitor,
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
    /// Only the lack of calls shows that no tunnel leads here. A leader calls a voter several times a second, and a node that
    /// waits for its peers at least once, so a few silent rounds suffice.
    /// </summary>
    private const int RoundsBeforeWarning = 3;

    private static readonly TimeSpan Interval = TimeSpan.FromSeconds(1);

    private volatile bool _wasReached;
    private volatile string? _problem;
    private volatile string? _host;
    private int _rounds;

    /// <summary>See <see cref="Member.LoopbackProblem"/>.</summary>
    public string? Problem => _wasReached ? null : _problem;

    /// <summary>All nodes on loopback have the same address, so this tells them apart. Null without a route.</summary>
    public HostPort? MachineAddress => _host is { } host ? options.ClusterListen with { Host = host } : null;

    /// <summary>A leader rarely calls a worker, so its <see cref="ReachabilityCheck"/> decides about that.</summary>
    public void DeclareFaults(NodeConditions conditions) => conditions.AddWarning(
        WarningKind.LoopbackPort,
        () => (voters.IsVoter || monitor.Report is null) && !conditions.Has(ConditionKind.Loading) ? Problem : null);

    /// <summary>
    /// This node's own probe would pass for a call from outside. So a greeting counts only if it names another node.
    /// </summary>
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

        // While its partner stays down, a node without --peers may be meant to run alone.
        return partner.Address is { } other && IsRemote(other) && await greeter.IsListeningAsync(other, token) ? [other] : [];
    }

    private bool IsRemote(string address) => address != self.Cluster
        && !OwnAddresses.IsLoopback(address) && !LocalAddress.List().Contains(OwnAddresses.HostOf(address));

    /// <summary>Raft learns of another leader only from its messages, and each other node opens its own session.</summary>
    private bool HasCallers() => (raft.Leader is { } leader && leader != voters.Self)
        || monitor.Nodes.Any(node => node.IsConnected && VoterName.Of(node.Member) != voters.Self);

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
