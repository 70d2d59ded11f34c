using System.Net;
using System.Net.Sockets;
using JobNode.Platform;
using JobNode.Settings;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace JobNode.Hosting;

internal static class Ports
{
    /// <summary>Test-binds both ports, because Kestrel's bind errors do not say which flag to change.</summary>
    /// <exception cref="IOException">A port cannot be bound. The message gives the cause and the remedy.</exception>
    public static void RequireUsable(NodeOptions options)
    {
        RequireUsable("--listen", options.Listen);
        RequireUsable("--cluster-listen", options.ClusterListen);
    }

    public static void Listen(KestrelServerOptions kestrel, HostPort endpoint, Action<ListenOptions> configure)
    {
        if (endpoint.IsWildcard)
        {
            kestrel.ListenAnyIP(endpoint.Port, configure);
        }
        else if (endpoint.Host == "localhost")
        {
            kestrel.ListenLocalhost(endpoint.Port, configure);
        }
        else
        {
            kestrel.Listen(FindAddress(endpoint.Host), endpoint.Port, configure);
        }
    }

    private static void RequireUsable(string flag, HostPort endpoint)
    {
        try
        {
            // Probe IPv4 only: Kestrel falls back by itself on a machine without IPv6.
            IPAddress address = endpoint switch
            {
                { IsWildcard: true } => IPAddress.Any,
                { Host: "localhost" } => IPAddress.Loopback,
                _ => FindAddress(endpoint.Host),
            };
            SocketTransportOptions.CreateDefaultBoundListenSocket(new IPEndPoint(address, endpoint.Port)).Dispose();
        }
        catch (SocketException error)
        {
            throw new IOException($"{flag} {endpoint} cannot be used: {Explain(flag, endpoint, error)}", error);
        }
    }

    private static IPAddress FindAddress(string host) =>
        IPAddress.TryParse(host, out IPAddress? address) ? address : Dns.GetHostAddresses(host)[0];

    private static string SuggestPort(string flag, HostPort endpoint)
    {
        int port = endpoint.Port < 60_000 ? endpoint.Port + 10 : endpoint.Port - 10;
        return $"choose another port, such as {flag} {endpoint with { Port = port }}";
    }

    private static string Explain(string flag, HostPort endpoint, SocketException error) => error.SocketErrorCode switch
    {
        var code when Tcp.FindPortOwner(endpoint.Port, endpoint.IsWildcard, code) is { } owner =>
            $"{owner}, or {SuggestPort(flag, endpoint)}",
        SocketError.AddressAlreadyInUse => "the port is already in use. Stop that process "
            + $"('{Shell.ListPortsCommand}' shows it), or {SuggestPort(flag, endpoint)}",
        SocketError.AddressNotAvailable =>
            $"this machine has no such address. Use one that '{Shell.ListAddressesCommand}' shows, or 0.0.0.0 for all of them. "
            + "In a cloud, the public address is usually not assigned to the machine",
        SocketError.AccessDenied =>
            "only root may use this port. Choose one above 1023, or give the service AmbientCapabilities=CAP_NET_BIND_SERVICE",
        SocketError.HostNotFound or SocketError.NoData or SocketError.TryAgain =>
            "this host name does not resolve. Correct it, or use an address of this machine, such as 127.0.0.1",
        SocketError.AddressFamilyNotSupported => "IPv6 is disabled on this machine. Use an address such as 127.0.0.1",
        _ => error.Message,
    };
}
