using Google.Protobuf;
using Grpc.Core;
using JobNode.Api;
using JobNode.Api.Proxying;
using JobNode.Forwarding;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using static JobNode.Tests.Enrollment.SecureCluster;

namespace JobNode.Tests.Enrollment;

/// <summary>A compute-only node lies about itself, with its real certificate.</summary>
public sealed class ComputeOnlyClaimTests(ComputeOnlyClaimTests.Fixture fixture) : IClassFixture<ComputeOnlyClaimTests.Fixture>
{
    private const int Worker = 3;

    private ClusterUnderTest Nodes => fixture.Cluster.Nodes;

    private int Leader => fixture.Leader;

    private int Follower => (Leader + 1) % 3;

    [Fact]
    public async Task Its_greeting_under_a_voters_name_is_answered_and_has_no_effect()
    {
        foreach (int named in (int[])[Leader, Follower])
        {
            GreetReply reply = await CallFromWorker(Follower).GreetAsync(
                new GreetRequest { VoterName = NameOf(named), Address = AddressOf(Worker), UptimeMs = long.MaxValue });

            Assert.Equal((NameOf(Follower), ""), (reply.VoterName, reply.Duplicate));
            Assert.False(Nodes.Get<MoveVerifier>(Follower).IsUnderTest(new Uri(NameOf(named)).Authority, AddressOf(Worker)));
        }

        Assert.False(Nodes.Get<NodeLifetime>(Follower).Stopping.IsCancellationRequested);
    }

    [Fact]
    public async Task Its_heartbeats_change_no_voters_and_get_it_no_promotion()
    {
        VoterConfiguration real = Nodes.Get<VoterSet>(Leader).Configuration;
        Member liar = Describe("0123456789abcdef");
        liar.AwaitsPreparation = true;
        liar.Configuration = ByteString.CopyFrom(
            new VoterConfiguration(real.Version + 1, [new Uri(NameOf(Leader)), new Uri(liar.VoterName)]).Bytes.Span);
        using AsyncDuplexStreamingCall<FromRunner, FromLeader> work = CallFromWorker(Leader).Work();

        await work.RequestStream.WriteAsync(new FromRunner { Node = liar });
        await work.RequestStream.WriteAsync(new FromRunner { Node = new Member(liar) { IsVoter = true, Zone = "second" } });

        NodeInfo? known = null;
        await Wait.UntilAsync(
            () => (known = Nodes.Get<ClusterView>(Leader).Nodes.FirstOrDefault(node => node.Member.Zone == "second")) != null,
            "the leader has both heartbeats");
        Assert.Equal(real.Names, Nodes.Get<VoterSet>(Leader).Names);
        Assert.True(
            known!.Member is { ComputeOnly: true, IsVoter: false, Configuration.IsEmpty: true, AwaitsPreparation: false });
    }

    [Theory]
    [InlineData(true, true)]
    [InlineData(true, false)]
    [InlineData(false, true)]
    [InlineData(false, false)]
    public async Task It_cannot_work_under_a_voters_name_or_ID(bool isName, bool isAtOnce)
    {
        Member own = Describe("fedcba9876543210");
        Member liar = isName ? new(own) { VoterName = NameOf(Follower) } : new(own) { Id = IdOf(Follower) };
        using AsyncDuplexStreamingCall<FromRunner, FromLeader> work = CallFromWorker(Leader).Work();

        await work.RequestStream.WriteAsync(new FromRunner { Node = isAtOnce ? liar : own });
        if (!isAtOnce)
        {
            await work.RequestStream.WriteAsync(new FromRunner { Node = liar });
        }

        RpcException refusal =
            await Assert.ThrowsAsync<RpcException>(() => work.ResponseStream.ReadAllAsync().CountAsync().AsTask());
        Assert.Equal(StatusCode.PermissionDenied, refusal.StatusCode);
    }

    [Fact]
    public async Task It_cannot_enroll_as_a_voter_or_log_what_would_halt_one()
    {
        var own = new EnrollRequest { Node = IdOf(Worker), Address = AddressOf(Worker) };
        EnrollRequest[] renewals = [new(own) { Node = IdOf(Follower) }, new(own) { ApiAddress = new string('a', 100_000) }];
        await Assert.AllAsync(
            renewals, lie => Assert.ThrowsAsync<RpcException>(() => CallFromWorker(Leader).RenewAsync(lie).ResponseAsync));
        Command[] commands =
        [
            new(),
            new() { Release = IdOf(Worker) },
            new() { Release = "probe", Protocol = LogProtocol.Current + 1 },
            new() { JumpMs = 1L << 40 },
            new() { Cancel = ByteString.CopyFrom(1, 2, 3) },
        ];
        foreach (Command command in commands)
        {
            using AsyncDuplexStreamingCall<Proposals, Outcomes> proposals = CallFromWorker(Leader).Propose();
            await proposals.RequestStream.WriteAsync(new() { Commands = { command } });
            await Assert.ThrowsAsync<RpcException>(() => proposals.ResponseStream.MoveNext(default));
        }

    }

    [Fact]
    public async Task A_voter_greets_it_but_sends_it_nothing_that_is_meant_for_a_voter()
    {
        GreetReply? reply = await Nodes.Get<LeaderDiscovery>(Follower).GreetAsync(AddressOf(Worker), default);
        Assert.Equal((IdOf(Worker), AddressOf(Leader)), (reply?.Node, reply?.LeaderHint));
        Assert.NotEmpty(reply!.Voters);

        RpcException refusal = await Assert.ThrowsAsync<RpcException>(
            () => Nodes.Get<ClusterNetwork>(Follower).ClientOf(AddressOf(Worker)).ReadReportAsync(new()).ResponseAsync);
        Assert.IsType<ComputeOnlyPeerException>(refusal.Status.DebugException!.GetBaseException());
    }

    [Fact]
    public void Its_reply_to_a_greeting_counts_only_as_a_workers()
    {
        var claims = Nodes.Get<ComputeOnlyClaims>(Follower);
        var honest = new GreetReply { Node = IdOf(Worker), VoterName = NameOf(Worker), Address = "a:1", ClusterId = "other" };
        var liar = new GreetReply(honest)
        {
            Leader = honest.Address,
            Duplicate = honest.Address,
            IsMember = true,
            IsAlone = true,
            ConfigurationVersion = 99,
            CommitIndex = 99,
            BootstrapIds = { IdOf(Follower) },
            Voters = { new KnownVoter { Name = "b", Address = AddressOf(Follower) } },
        };

        Assert.Equal(honest, claims.Limit(liar));
        Assert.Equal("", claims.Limit(new GreetReply(honest) { Leader = "b:1" }).Leader);
        Assert.Null(claims.Limit(new GreetReply(honest) { Leader = "no address" }).LeaderHint);
        Assert.Throws<RpcException>(() => claims.Limit(new GreetReply(honest) { VoterName = NameOf(Leader) }));
        Assert.Throws<RpcException>(() => claims.Limit(new GreetReply(honest) { VoterName = "no URI" }));
        Assert.Equal(honest.Address, Nodes.Get<ComputeOnlyClaims>(Worker).Limit(liar).Duplicate);
    }

    [Fact]
    public async Task Its_hint_leads_to_the_leader()
    {
        // A second discovery for the worker knows no leader yet, and has nobody to ask but that compute-only node.
        using var empty = new DataDirectory(Path.Combine(fixture.Cluster.Home, "empty"));
        empty.ResolveVoterName(new Uri("https://127.0.0.1:1/"));
        var self = new OwnAddresses("", "", "", [AddressOf(Worker)]);
        var discovery = ActivatorUtilities.CreateInstance<LeaderDiscovery>(
            Nodes.Get<IServiceProvider>(Worker), self, new AddressBook(empty, self), empty);

        await Wait.UntilAsync(
            async () =>
            {
                await discovery.ProbeAsync(except: null, default);
                return discovery.Current is not null;
            },
            () => "the hint is followed");

        Assert.Equal(AddressOf(Leader), discovery.Current);
    }

    [Fact]
    public void Its_claims_to_a_voters_address_leave_room_for_a_voter_that_moves()
    {
        using var moves = ActivatorUtilities.CreateInstance<MoveVerifier>(Nodes.Get<IServiceProvider>(Follower));
        string voter = new Uri(NameOf(Leader)).Authority;
        for (int i = 0; i < 100; i++)
        {
            moves.Add($"made-up-{i}", AddressOf(Leader));
        }

        moves.Add(voter, AddressOf(Worker));

        Assert.True(moves.IsUnderTest(voter, AddressOf(Worker)));
    }

    [Fact]
    public void The_name_of_a_client_that_it_forwards_is_cut()
    {
        var http = new DefaultHttpContext();
        http.Request.Headers["Jobnode-Caller"] = new string('a', 100_000);

        LeaderProxy.AcceptForwarded(http, "/senders");

        Assert.Equal(ComputeOnlyCommands.MaxClientLength, Caller.Of(http).Name.Length);
    }

    private static Member Describe(string id) => new()
    {
        Id = id,
        VoterName = $"{VoterName.Of(id)}",
        Address = "127.0.0.1:1",
        Protocol = LogProtocol.Current,
    };

    private string IdOf(int node) => Nodes.Get<DataDirectory>(node).NodeId;

    private string NameOf(int node) => $"{Nodes.Get<DataDirectory>(node).VoterName}";

    private string AddressOf(int node) => $"{Nodes.OptionsOf(node).ClusterListen}";

    private JobNode.Protocol.Nodes.NodesClient CallFromWorker(int node) =>
        Nodes.Get<ClusterNetwork>(Worker).ClientOf(AddressOf(node));

    public sealed class Fixture : IAsyncLifetime
    {
        internal SecureCluster Cluster { get; private set; } = null!;

        internal int Leader { get; private set; }

        public async ValueTask InitializeAsync()
        {
            Cluster = await StartAsync(voters: 3, spares: 1);
            Succeed(await Cluster.JoinAsync(Worker, await Cluster.SucceedAsync("invite compute-only")));
            await Cluster.ServeAsync(Worker);
            await Cluster.UntilPrintedAsync("members", "compute-only");
            Leader = await Cluster.Nodes.WaitForLeaderAsync();
        }

        public ValueTask DisposeAsync() => Cluster.DisposeAsync();
    }
}
