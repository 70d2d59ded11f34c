using Google.Protobuf;
using Grpc.Core;
using JobNode.Hashing.Kernels;
using JobNode.Hosting;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;

namespace JobNode.Tests.Membership;

/// <summary>A node that meets one before 0.30 explains how to upgrade.</summary>
public sealed class OldNodeTests
{
    private const string Advice = "older than 0.30. Stop all nodes and start them with this version, or upgrade the cluster "
        + "to 0.34 first.";

    [Theory]
    [InlineData("0.29.0", 16, true)]
    [InlineData("0.2.0", 0, true)]
    [InlineData("0.30.0", 17, false)]
    [InlineData("", 0, false)] // A placeholder for a voter that has not connected yet.
    public void Versions_before_0_30_are_incompatible(string version, uint protocol, bool isIncompatible) => Assert.Equal(
        isIncompatible, LogProtocol.FindIncompatibility(new Member { Version = version, Protocol = protocol }) is not null);

    [Fact]
    public async Task A_leader_rejects_an_old_node_and_says_so_in_its_status()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);

        RpcException error = await Assert.ThrowsAsync<RpcException>(
            () => cluster.Get<ClusterMonitor>(0).ConnectAsync(OldNode(), default));

        Assert.Contains(Advice, error.Status.Detail);
        Assert.Contains((await cluster.StatusAsync(0)).Node.Warnings, warning => warning.Contains(Advice));
        Assert.DoesNotContain(cluster.Get<ClusterView>(0).Nodes, node => node.Member.Id == "old");
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_node_stops_if_its_leader_is_old()
    {
        await using var cluster = new ClusterUnderTest(2);
        await cluster.StartAsync(0);

        cluster.Get<ReportReceiver>(0).OnReport(
            "10.0.0.9:5001", new Report { Members = { new Member(OldNode()) { IsLeader = true } } });

        Assert.Contains(Advice, await cluster.WaitForExitAsync(0));
    }

    [Theory]
    [InlineData(0U, true)]
    [InlineData(16U, true)]
    [InlineData(17U, false)]
    public async Task A_node_looks_for_old_peers_before_it_opens_its_log(uint protocol, bool isOld)
    {
        await using WebApplication peer = await LocalServer.StartAsync(
            app =>
            {
                app.MapPost("/jobnode.Nodes/Greet", async http =>
                {
                    var greeting = new GreetReply { Address = "old:5001", Leader = "old:5001", Protocol = protocol };
                    byte[] reply = greeting.ToByteArray();
                    http.Response.ContentType = "application/grpc";
                    await http.Response.Body.WriteAsync((byte[])[0, 0, 0, 0, (byte)reply.Length, .. reply]);
                    http.Response.AppendTrailer("grpc-status", "0");
                });
            },
            listen: port => port.Protocols = HttpProtocols.Http2);
        using var data = TempPath.CreateDirectory();
        var options = new NodeOptions
        {
            DataDirectory = data.FullName,
            Peers = [new("127.0.0.1", new Uri(peer.Urls.Single()).Port)],
        };
        var kernel = KernelCatalog.Create("scalar");
        using (var directory = new DataDirectory(data.FullName))
        {
            NetworkHooks hooks = NetworkHooks.None with { Http = Calm.RemoveTimeouts };
            await using WebApplication node = NodeApp.Create(options, directory, kernel, new LenientClock(), hooks);

            Exception? error = await Record.ExceptionAsync(new OldPeers(node.Services).RequireNoneAsync);

            Assert.Equal(
                isOld ? $"This node cannot run beside {options.Peers[0]}: it runs a jobnode {Advice}" : null, error?.Message);
            Assert.False(directory.HasLog);
        }
    }

    private static Member OldNode() => new() { Id = "old", Address = "10.0.0.9:5001", Version = "0.29.0", Protocol = 16 };
}
