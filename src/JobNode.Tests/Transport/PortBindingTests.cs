using System.Net;
using System.Net.Sockets;
using JobNode.Client.Settings;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

public sealed class PortBindingTests
{
    [Theory]
    [InlineData("127.0.0.1")]
    [InlineData("localhost")]
    [InlineData("*")]
    public void The_error_for_a_port_in_use_names_the_flag_to_change(string host)
    {
        if (host == "*")
        {
            // Other systems let a wildcard share its port with a single address.
            Needs.Linux();
        }

        using var other = new TcpListener(IPAddress.Loopback, 0);
        other.Start();
        int port = ((IPEndPoint)other.LocalEndpoint).Port;

        Assert.Contains("already in use", MessageFor(new HostPort(host, port)), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("192.0.2.1")]
    [InlineData("2001:db8::1")]
    public void An_address_of_another_machine_is_explained(string address) =>
        Assert.Contains("this machine has no such address", MessageFor(new HostPort(address, 0)), StringComparison.Ordinal);

    [Theory]
    [InlineData("192.0.2.1", true)]
    [InlineData("192.0.2.2", false)]
    public async Task A_node_waits_for_a_missing_address_only_if_it_has_listened_there(string host, bool waits)
    {
        using var root = TempPath.CreateDirectory();
        using var stop = new CancellationTokenSource();
        using (var directory = new DataDirectory(root))
        {
            directory.KnownVoters = [$"{VoterName.Of(directory.NodeId).Authority} 192.0.2.1:5001"];
            var options = new NodeOptions { DataDirectory = root, ClusterListen = new(host, 5001) };
            string said = "";

            Task<bool> waiting =
                PortBinding.WaitForAddressesAsync(options, directory, text => said = text, new ManualClock(), stop.Token);
            await stop.CancelAsync();

            Assert.Equal(waits, !await waiting);
            Assert.Equal(waits, said.Contains($"lacks its address {host}", StringComparison.Ordinal));
        }
    }

    private static string MessageFor(HostPort endpoint)
    {
        var free = new HostPort("127.0.0.1", 0);
        var options = new NodeOptions { DataDirectory = "", Listen = endpoint, ClusterListen = free };
        string api = Assert.Throws<IOException>(() => PortBinding.RequireUsable(options)).Message;
        string cluster = Assert.Throws<IOException>(
            () => PortBinding.RequireUsable(options with { Listen = free, ClusterListen = endpoint })).Message;
        Assert.StartsWith($"--listen {endpoint} ", api, StringComparison.Ordinal);
        Assert.StartsWith($"--cluster-listen {endpoint} ", cluster, StringComparison.Ordinal);
        return api;
    }
}
