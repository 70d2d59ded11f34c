using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using JobNode.Settings;

namespace JobNode.Transport;

/// <summary>Picks the address to advertise when this node listens on all interfaces.</summary>
internal static class LocalAddress
{
    /// <summary>
    /// Prefers the name or address under which <c>--peers</c> lists this machine, then an interface with a gateway.
    /// </summary>
    public static string Find(IReadOnlyList<HostPort> peers)
    {
        IPInterfaceProperties[] networks = [.. NetworkInterface.GetAllNetworkInterfaces()
            .Where(network => network is
            {
                OperationalStatus: OperationalStatus.Up or OperationalStatus.Unknown,
                NetworkInterfaceType: not NetworkInterfaceType.Loopback,
            })
            .Select(network => network.GetIPProperties())
            .OrderBy(network => network.GatewayAddresses.Count == 0)];
        string[] hosts = [.. networks.SelectMany(network => network.UnicastAddresses)
            .Select(own => own.Address)
            .Where(address => !address.IsIPv6LinkLocal)
            .OrderBy(address => address.AddressFamily == AddressFamily.InterNetworkV6)
            .Select(address => address.ToString())];
        return peers.Select(peer => peer.Host)
            .FirstOrDefault(host => hosts.Contains(host)
                || host.Equals(Environment.MachineName, StringComparison.OrdinalIgnoreCase))
            ?? hosts.FirstOrDefault(IPAddress.Loopback.ToString());
    }
}
