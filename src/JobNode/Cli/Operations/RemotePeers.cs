using JobNode.Client.Settings;
using JobNode.Settings;

namespace JobNode.Cli.Operations;

/// <summary>
/// Handles a node whose <c>--peers</c> are on other machines, while its cluster port would be on loopback. With
/// <c>--insecure</c>, its ports that no flag has set move to every interface. Otherwise it is refused. No other node's default
/// may change: an upgrade would then open a port that is closed now.
/// </summary>
/// <param name="options">The options with the usual defaults.</param>
/// <param name="isListenGiven">Whether a flag, a variable or an enrollment has set the API's address.</param>
/// <param name="isClusterListenGiven">The same for the cluster port.</param>
internal sealed class RemotePeers(NodeOptions options, bool isListenGiven, bool isClusterListenGiven)
{
    private const string EveryInterface = "0.0.0.0";

    private const string SecureWay =
        "For TLS and tokens instead, omit --peers: run 'jobnode init && jobnode serve' on one machine, and "
        + "'jobnode join INVITATION && jobnode serve' on the others.";

    private readonly int[] _ports = [.. options.Peers.Select(peer => peer.Port).Distinct()];

    private bool HasAny => options.Peers.Any(peer => !peer.IsLoopback);

    private bool AreCutOff => HasAny && options is { ClusterListen.IsLoopback: true, Advertise: null };

    /// <summary>The same line runs on every machine, so this node's port is known only if all peers have the same.</summary>
    private bool CanChoosePort => AreCutOff && !isClusterListenGiven && _ports is [var port] && port != options.Listen.Port;

    private bool HasCredentials => options.ClusterTls is not null || options.ApiTokenFile is not null;

    public NodeOptions ApplyDefaults()
    {
        if (!options.Insecure || !CanChoosePort)
        {
            return options;
        }

        return options with
        {
            Listen = isListenGiven ? options.Listen : options.Listen with { Host = EveryInterface },
            ClusterListen = new HostPort(EveryInterface, _ports[0]),
        };
    }

    /// <param name="command">The command as it was typed.</param>
    /// <returns>Why the node cannot run with these peers; null if it can.</returns>
    public string? FindRefusal(string command)
    {
        bool isUnprotected = !options.Insecure && !HasCredentials;
        bool opensClusterPort = CanChoosePort || (HasAny && !options.ClusterListen.IsLoopback);
        if (isUnprotected && opensClusterPort)
        {
            // With its own --cluster-listen, the line would leave the API on loopback.
            string api = isListenGiven || CanChoosePort ? "" : $" --listen {options.Listen with { Host = EveryInterface }}";
            return "--peers lists other machines, so this node's ports must be open to the network, where anybody could take "
                + $"its jobs or forge its log. If you trust that network, run '{command}{api} --insecure'. {SecureWay} With a CA "
                + $"of your own, see {Manual.Link("docs/security.md#your-own-ca-and-files")}.";
        }

        return AreCutOff && !(options.Insecure && CanChoosePort) ? DescribeCutOff() : null;
    }

    private string DescribeCutOff()
    {
        if (_ports is [var shared] && shared == options.Listen.Port && shared != HostPort.DefaultClusterPort)
        {
            return $"--peers has the API's port {shared}, but it takes the addresses for traffic between nodes. Their default "
                + $"port is {HostPort.DefaultClusterPort}, which you can omit.";
        }

        string listen = _ports is [var port] ? $"{EveryInterface}:{port}" : $"{EveryInterface}:PORT with this node's port";
        int apiPort = _ports.Contains(options.Listen.Port) ? HostPort.DefaultApiPort : options.Listen.Port;
        string api = options.Listen.IsLoopback ? $", and --listen {EveryInterface}:{apiPort} for clients on other machines" : "";
        string problem = $"--peers lists other machines, but they cannot reach --cluster-listen {options.ClusterListen}. Use "
            + $"--cluster-listen {listen}{api}.";
        if (options.Insecure || options.IsEnrolled)
        {
            return problem;
        }

        return HasCredentials
            ? $"{problem} An open cluster port needs --cluster-ca, --cluster-cert and --cluster-key, and an open API needs "
                + "--api-token-file."
            : $"{problem} If you trust the network, also add --insecure. {SecureWay}";
    }
}
