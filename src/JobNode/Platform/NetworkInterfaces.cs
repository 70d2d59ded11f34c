using System.Net;
using System.Net.NetworkInformation;
using System.Runtime.InteropServices;
using JobNode.Client.Platform;
using JobNode.Platform.Posix;

namespace JobNode.Platform;

/// <param name="Address">An address of this machine.</param>
/// <param name="Interface">The name of its interface; empty if the system does not tell.</param>
/// <param name="HasGateway">Whether a route through that interface leads to a router.</param>
internal sealed record InterfaceAddress(IPAddress Address, string Interface, bool HasGateway);

/// <summary>Asks the system for the addresses of the interfaces that are up, except loopback and IPv6 link-local ones.</summary>
/// <remarks>
/// On Linux, .NET's listing reads the routing tables once per interface. It also throws if an interface vanishes during the call
/// (dotnet/runtime#49515), and always if an address has a label that names no interface. So this calls getifaddrs(3) there.
/// </remarks>
internal static unsafe partial class NetworkInterfaces
{
    public static InterfaceAddress[] ListAddresses() =>
        [.. (OperatingSystem.IsLinux() ? ListOnLinux() : ListPortably()).Where(own => !own.Address.IsIPv6LinkLocal)];

    /// <summary>Finds the addresses in /proc/net/fib_trie, where a line with an address precedes those with its routes.</summary>
    internal static IEnumerable<IPAddress> ParseLocalRoutes(IEnumerable<string> lines)
    {
        IPAddress? last = null;
        foreach (string[] fields in lines.Select(Split))
        {
            if (fields is ["|--", var address])
            {
                last = IPAddress.Parse(address);
            }
            else if (fields is ["/32", "host", "LOCAL"] && last is not null && !IPAddress.IsLoopback(last))
            {
                yield return last;
            }
        }
    }

    /// <summary>Returns the interfaces that have a gateway, given /proc/net/route and /proc/net/ipv6_route.</summary>
    internal static HashSet<string> ParseGateways(IEnumerable<string> routes, IEnumerable<string> routes6) =>
    [
        .. routes.Skip(1).Select(Split).Where(route => !IsZero(route[2])).Select(route => route[0]),
        .. routes6.Select(Split).Where(route => IsZero(route[0]) && !IsZero(route[4])).Select(route => route[^1]),
    ];

#pragma warning disable RS0030 // This is the one place.
    private static IEnumerable<InterfaceAddress> ListPortably() =>
        from network in NetworkInterface.GetAllNetworkInterfaces()
        where network.OperationalStatus is OperationalStatus.Up or OperationalStatus.Unknown
            && network.NetworkInterfaceType != NetworkInterfaceType.Loopback
        let properties = network.GetIPProperties()
        from own in properties.UnicastAddresses
        select new InterfaceAddress(own.Address, network.Name, properties.GatewayAddresses.Count > 0);
#pragma warning restore RS0030

    private static List<InterfaceAddress> ListOnLinux()
    {
        const uint Up = 0x1;
        const uint Loopback = 0x8;
        const uint Running = 0x40;
        HashSet<string> routed = ParseGateways(ReadTable("route"), ReadTable("ipv6_route"));
        if (GetAddresses(out Entry* first) != 0)
        {
            // A sandbox may forbid netlink sockets. The routes still show the IPv4 addresses.
            return [.. ParseLocalRoutes(File.ReadLines("/proc/net/fib_trie")).Distinct()
                .Select(address => new InterfaceAddress(address, Interface: "", HasGateway: false))];
        }

        var found = new List<InterfaceAddress>();
        for (Entry* entry = first; entry is not null; entry = entry->Next)
        {
            if ((entry->Flags & (Up | Running | Loopback)) == (Up | Running) && ReadAddress(entry->Address) is { } address)
            {
                // An alias is named like "eth0:1".
                string name = Marshal.PtrToStringUTF8(entry->Name)!.Split(':')[0];
                found.Add(new InterfaceAddress(address, name, routed.Contains(name)));
            }
        }

        FreeAddresses(first);
        return found;
    }

    /// <summary>Reads a <c>sockaddr_in</c> or a <c>sockaddr_in6</c>, which begin with their family.</summary>
    private static IPAddress? ReadAddress(byte* socketAddress)
    {
        const int Inet = 2;
        const int Inet6 = 10;
        int family = socketAddress is null ? 0 : *(ushort*)socketAddress;
        return family switch
        {
            Inet => new IPAddress(new ReadOnlySpan<byte>(socketAddress + 4, 4)),
            Inet6 => new IPAddress(new ReadOnlySpan<byte>(socketAddress + 8, 16)),
            _ => null,
        };
    }

    /// <summary>A kernel without IPv6 lacks a table, and a sandbox may hide any. They only rank the addresses.</summary>
    private static string[] ReadTable(string name) => UserFiles.ReadPublic($"/proc/net/{name}").Split('\n')[..^1];

    private static string[] Split(string line) => line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries);

    private static bool IsZero(string hex) => !hex.AsSpan().ContainsAnyExcept('0');

    [LibraryImport(Libc.Name, EntryPoint = "getifaddrs")]
    private static partial int GetAddresses(out Entry* first);

    [LibraryImport(Libc.Name, EntryPoint = "freeifaddrs")]
    private static partial void FreeAddresses(Entry* first);

    /// <summary>The beginning of <c>struct ifaddrs</c>.</summary>
    [StructLayout(LayoutKind.Sequential)]
    private struct Entry
    {
        public Entry* Next;
        public nint Name;
        public uint Flags;
        public byte* Address;
    }
}
