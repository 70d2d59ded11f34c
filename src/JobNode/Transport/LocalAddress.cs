using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using JobNode.Platform;

namespace JobNode.Transport;

/// <summary>The addresses of this machine.</summary>
internal static class LocalAddress
{
    /// <summary>Interfaces with these prefixes usually lead only to this machine's containers and virtual machines.</summary>
    private static readonly string[] GuestBridges = ["docker", "br-", "virbr", "lxcbr", "lxdbr", "podman", "cni"];

    /// <summary>A machine gives itself one of these while DHCP does not answer.</summary>
    private static readonly IPNetwork SelfAssigned = IPNetwork.Parse("169.254.0.0/16");

    public static bool IsMachineName(string host) => host.Equals(Environment.MachineName, StringComparison.OrdinalIgnoreCase);

    public static IPAddress Unmap(IPAddress address) => address.IsIPv4MappedToIPv6 ? address.MapToIPv4() : address;

    /// <summary>All except loopback. Those that other machines are most likely to reach come first.</summary>
    public static string[] List()
    {
        IPAddress[] temporary = TemporaryAddresses.List();
        return [.. NetworkInterface.GetAllNetworkInterfaces()
            .Where(network => network is
            {
                OperationalStatus: OperationalStatus.Up or OperationalStatus.Unknown,
                NetworkInterfaceType: not NetworkInterfaceType.Loopback,
            })
            .SelectMany(network => network.GetIPProperties().UnicastAddresses.Select(own => (own.Address, Network: network)))
            .Where(own => !own.Address.IsIPv6LinkLocal)
            .OrderBy(own => IsGuestBridge(own.Network) || SelfAssigned.Contains(own.Address) || temporary.Contains(own.Address))
            .ThenBy(own => own.Address.AddressFamily == AddressFamily.InterNetworkV6)
            .ThenBy(own => !HasGateway(own.Network))
            .Select(own => own.Address.ToString())];
    }

    /// <summary>Returns the host for the local end of an outgoing connection. A temporary address would not outlast a reboot, so
    /// a stable one in its subnet stands for it.</summary>
    public static string OfSource(IPAddress source)
    {
        if (!TemporaryAddresses.List().Contains(source))
        {
            return $"{Unmap(source)}";
        }

        const int SubnetBytes = 8;
        byte[] subnet = source.GetAddressBytes()[..SubnetBytes];
        return Array.Find(List(), host => IPAddress.Parse(host).GetAddressBytes().AsSpan().StartsWith(subnet)) ?? $"{source}";
    }

    private static bool HasGateway(NetworkInterface network) => network.GetIPProperties().GatewayAddresses.Count > 0;

    private static bool IsGuestBridge(NetworkInterface network) =>
        !HasGateway(network) && Array.Exists(GuestBridges, prefix => network.Name.StartsWith(prefix, StringComparison.Ordinal));
}
