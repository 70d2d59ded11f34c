using System.Net;
using System.Net.Sockets;
using JobNode.Hosting;
using JobNode.Settings;

namespace JobNode.Tests.Hosting;

public sealed class PortTests
{
    [Fact]
    public void The_error_for_a_port_in_use_names_the_flag_to_change()
    {
        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        int port = ((IPEndPoint)other.LocalEndpoint).Port;

        Assert.Contains("already in use", MessageFor(new HostPort("127.0.0.1", port)), StringComparison.Ordinal);
        Assert.Contains("already in use", MessageFor(new HostPort("*", port)), StringComparison.Ordinal);
        Assert.Contains("already in use", MessageFor(new HostPort("localhost", port)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("192.0.2.1")]
    [InlineData("2001:db8::1")]
    public void An_address_of_another_machine_is_explained(string address) =>
        Assert.Contains("this machine has no such address", MessageFor(new HostPort(address, 0)), StringComparison.Ordinal);

    private static string MessageFor(HostPort endpoint)
    {
        var free = new HostPort("127.0.0.1", 0);
        var options = new NodeOptions { DataDirectory = "", Listen = endpoint, ClusterListen = free };
        string api = Assert.Throws<IOException>(() => Ports.RequireUsable(options)).Message;
        string cluster = Assert.Throws<IOException>(
            () => Ports.RequireUsable(options with { Listen = free, ClusterListen = endpoint })).Message;
        Assert.StartsWith($"--listen {endpoint} ", api, StringComparison.Ordinal);
        Assert.StartsWith($"--cluster-listen {endpoint} ", cluster, StringComparison.Ordinal);
        return api;
    }
}
