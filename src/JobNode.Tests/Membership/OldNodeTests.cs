using Google.Protobuf;
using Grpc.Core;
using JobNode.Client.Protocol;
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

/// <summary>A node that meets one below the floor explains how to upgrade.</summary>
public sealed class OldNodeTests
{
    private const string Advice = $"older than {Upgrades.Oldest}. {Upgrades.Advice}";

    [Theory]
    [InlineData("0.34.0", 17, true)]
    [InlineData("0.2.0", 0, true)]
    [InlineData("0.35.0", 18, false)]
    [InlineData("", 0, false)] // A placeholder for a voter that has not connected yet.
    public void Versions_below_the_floor_are_refused(string version, uint protocol, bool isIncompatible) => Assert.Equal(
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

    /// <summary>Each peer is the protocol that it speaks, and the oldest that it accepts. The first one leads.</summary>
    [Theory]
    [InlineData("0/0", true)]
    [InlineData("17/0", true)]
    [InlineData("18/0", false)]
    [InlineData("18/0 17/0", true)]
    [InlineData("19/18 17/0", false)]
    public async Task A_node_looks_for_old_peers_before_it_opens_its_log(string protocols, bool isOld)
    {
        string[] peers = protocols.Split(' ');
        await using WebApplication leader = await StartPeerAsync(peers[0], "leader:5001");
        await using WebApplication other = await StartPeerAsync(peers.ElementAtOrDefault(1) ?? "18/0", "other:5001");
        using var data = TempPath.CreateDirectory();
        var options = new NodeOptions
        {
            DataDirectory = data.FullName,
            Peers = [new("127.0.0.1", new Uri(leader.Urls.Single()).Port), new("127.0.0.1", new Uri(other.Urls.Single()).Port)],
        };
        var kernel = KernelCatalog.Create("scalar");
        using (var directory = new DataDirectory(data.FullName))
        {
            NetworkHooks hooks = NetworkHooks.None with { Http = Calm.RemoveTimeouts };
            await using WebApplication node = NodeApp.Create(options, directory, kernel, new LenientClock(), hooks);

            Exception? error = await Record.ExceptionAsync(new OldPeers(node.Services).RequireNoneAsync);

            string advice = $"This node cannot run beside {options.Peers[peers.Length - 1]}: it runs a jobnode {Advice}";
            Assert.Equal(isOld ? advice : null, error?.Message);
            Assert.False(directory.HasLog);
        }
    }

    private static Task<WebApplication> StartPeerAsync(string protocols, string address) => LocalServer.StartAsync(
        app => app.MapPost("/jobnode.Nodes/Greet", async http =>
        {
            uint[] numbers = Array.ConvertAll(protocols.Split('/'), uint.Parse);
            byte[] reply = new GreetReply
            {
                Address = address,
                Leader = "leader:5001",
                Protocol = numbers[0],
                OldestProtocol = numbers[1],
            }.ToByteArray();
            http.Response.ContentType = "application/grpc";
            await http.Response.Body.WriteAsync((byte[])[0, 0, 0, 0, (byte)reply.Length, .. reply]);
            http.Response.AppendTrailer("grpc-status", "0");
        }),
        listen: port => port.Protocols = HttpProtocols.Http2);

    private static Member OldNode() => new() { Id = "old", Address = "10.0.0.9:5001", Version = "0.34.0", Protocol = 17 };
}
