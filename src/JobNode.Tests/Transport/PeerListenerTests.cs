using System.Net.Sockets;
using JobNode.Api;
using JobNode.Client.Settings;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.Replication;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Security;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Transport;

/// <summary>Log entries travel over framed connections, which are authenticated like all other peer traffic.</summary>
[SystemTest]
public sealed class PeerListenerTests : IDisposable
{
    private readonly TempPath _tokens = TempPath.CreateFile();
    private readonly CertificateFolder _certificates = new();

    public PeerListenerTests() => File.WriteAllText(_tokens, "first-secret-of-the-cluster\nsecond-secret-of-the-cluster\n");

    [Fact]
    public async Task Entries_travel_encrypted_if_the_nodes_have_certificates()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, node) => options with
        {
            JoinTokenFile = _tokens,
            ClusterTls = _certificates.Make($"node{node}"),
        });
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        await UntilConnectedAsync(cluster);
        await Task.WhenAll(cluster.Running.Select(node => cluster.EnqueueAsync(node)));

        // A node with certificates rejects a connection without TLS.
        Assert.Null(await ProbeAsync(cluster, leader, "first-secret-of-the-cluster"));
    }

    [Fact]
    public async Task A_voter_accepts_framed_connections_only_from_its_own_cluster()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { JoinTokenFile = _tokens });
        await cluster.StartAsync();
        await UntilConnectedAsync(cluster);

        Assert.Null(await ProbeAsync(cluster, 1, "another secret"));
        Assert.Null(await ProbeAsync(cluster, 1, "first-secret-of-the-cluster", clusterId: "another cluster"));
        Assert.Null(await ProbeAsync(cluster, 1, "first-secret-of-the-cluster", voter: "another-voter"));

        // Versions 0.8.1 to 0.10 try this for commands, and fall back to gRPC.
        Assert.Null(await ProbeAsync(cluster, 1, "first-secret-of-the-cluster", voter: "leader"));
        Assert.Equal(0, await ProbeAsync(cluster, 1, "first-secret-of-the-cluster"));
    }

    [Fact]
    public async Task Entries_are_replicated_over_HTTP_to_voters_that_accept_no_framed_connections()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.Network.RejectsFramedConnections = true;
        await cluster.StartAsync();

        string[] sent = await Task.WhenAll(cluster.Running.Select(node => cluster.EnqueueAsync(node)));
        Assert.Equal(sent.Order(), (await cluster.PullAsync(0, 10)).Select(job => job.Id).Order());
    }

    [Fact]
    public async Task A_command_for_an_unreachable_leader_goes_to_the_next_one()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await UntilConnectedAsync(cluster);
        int leader = await cluster.WaitForLeaderAsync();
        int follower = (leader + 1) % 3;
        string first = await cluster.EnqueueAsync(follower);

        cluster.UseRealTimeouts();
        cluster.Network.UnresponsivePort = cluster.PortOf(leader);
        using HttpResponseMessage response = await cluster.Http.PutAsync(
            cluster.Api(follower, "/enqueue?iterations=1"), new StringContent("x"));
        string second = response.Read(ApiJson.Default.EnqueuedJob).Id;
        Assert.Equal([first, second], (await cluster.PullAsync(follower, 10)).Select(job => job.Id));
    }

    [Fact]
    public async Task A_connection_ends_soon_after_its_join_token_was_removed()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { JoinTokenFile = _tokens });
        await cluster.StartAsync();
        await UntilConnectedAsync(cluster);
        using FramedConnection framed = Connect(cluster, 1, "second-secret-of-the-cluster");

        await File.WriteAllTextAsync(_tokens, "first-secret-of-the-cluster\n");
        await Task.Run(() => Assert.ThrowsAny<IOException>(() => framed.Receive(AppendReply.Parser)));
    }

    public void Dispose()
    {
        _tokens.Dispose();
        _certificates.Dispose();
    }

    private static Task UntilConnectedAsync(ClusterUnderTest cluster) => Wait.UntilAsync(
        () => cluster.Leader() is >= 0 and int leader && cluster.Get<Replicator>(leader).StreamsToQuorum,
        "the leader streams entries to a quorum");

    /// <summary>Sends an empty append request for a term that never existed, and returns the voter's match index.</summary>
    /// <returns>Null if the voter closes the connection instead.</returns>
    private static async Task<long?> ProbeAsync(
        ClusterUnderTest cluster, int node, string token, string? clusterId = null, string? voter = null)
    {
        using FramedConnection framed = Connect(cluster, node, token, clusterId, voter);
        try
        {
            return await Task.Run(() =>
            {
                framed.Send(new AppendRequest { Term = 1_000_000 });
                return framed.Receive(AppendReply.Parser).MatchIndex;
            });
        }
        catch (IOException)
        {
            return null;
        }
    }

    private static FramedConnection Connect(
        ClusterUnderTest cluster, int node, string token, string? clusterId = null, string? voter = null)
    {
        HostPort endpoint = cluster.OptionsOf(node).ClusterListen;
        var client = new TcpClient(endpoint.Host, endpoint.Port);
        client.GetStream().WriteByte(PeerListener.Preface);
        var framed = new FramedConnection(client.GetStream());
        framed.Send(new PeerHello
        {
            Receiver = voter ?? cluster.Get<DataDirectory>(node).VoterName!.Authority,
            ClusterId = clusterId ?? cluster.Get<RaftLog>(node).ClusterId,
            JoinToken = token,
        });
        return framed;
    }
}
