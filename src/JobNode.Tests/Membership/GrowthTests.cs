using System.Net;
using JobNode.Api.Status;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Jobs;
using JobNode.Membership.Joining;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Security;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>A node that has run alone keeps what was stored in it, and says which of its peers are missing.</summary>
public sealed class GrowthTests
{
    private const string AddToken = "POST /tokens/operator?scopes=admin";
    private const string AddSetting = "PUT /config/retention?value=30d";
    private const string AddJob = "PUT /enqueue?iterations=1";

    [Theory]
    [InlineData(AddToken, "tokens")]
    [InlineData(AddSetting, "settings")]
    [InlineData("POST /jobs/pause?client=ana", "pauses")]
    public async Task Empty_peers_join_a_node_that_has_stored_anything(string request, string held)
    {
        await using var cluster = new ClusterUnderTest(2);
        await RunAloneAsync(cluster, 0, request);

        await cluster.StartAsync();

        await cluster.UntilVotersAsync(0, 1);
        await cluster.AssertConvergedAsync();
        Assert.Equal(held, OwnHoldings.Describe(cluster.Get<OwnHoldings>(1).Current));
        using HttpResponseMessage anonymous = await cluster.Http.GetAsync(cluster.Api(0, "/jobs"));
        Assert.Equal(request == AddToken ? HttpStatusCode.Unauthorized : HttpStatusCode.OK, anonymous.StatusCode);
    }

    [Fact]
    public void A_closed_API_counts_even_without_a_token()
    {
        var tables = new JobTables();
        Assert.Equal(Holdings.None, tables.Holdings);

        tables.Config.Restore(new() { RequiresTokens = true });

        Assert.Equal(Holdings.TokenRequirement, tables.Holdings);
    }

    [Fact]
    public async Task A_node_that_has_stored_nothing_starts_over_and_never_announces_its_old_cluster()
    {
        await using var cluster = new ClusterUnderTest(2);
        await RunAloneAsync(cluster, 0, "POST /pullCompleted?top=1");
        var greetings = new TaskCompletionSource();
        await cluster.StartAsync(1);
        cluster.Network.Hold = request => request.RequestUri!.Port == cluster.PortOf(1) ? greetings.Task : Task.CompletedTask;
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();

        // This keeps the node in the state between its decision and its restart.
        var lifetime = cluster.Get<NodeLifetime>(0);
        lifetime.MayRestart = () => false;
        greetings.SetResult();
        await Wait.UntilAsync(() => cluster.Get<ClusterJoiner>(0).ExecuteTask!.IsCompleted, "it has decided");

        Assert.Equal("", (await cluster.Get<GreetingHandler>(0).HandleAsync(new() { SkipCallback = true })).Leader);
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        await cluster.UntilRejoinedAsync(0, voters: [0, 1]);
    }

    [Fact]
    public async Task A_node_whose_only_setting_is_removed_needs_only_a_restart_to_join()
    {
        await using var cluster = new ClusterUnderTest(2);
        await RunAloneAsync(cluster, 0, AddSetting);
        cluster.Change(1, options => options with { Peers = [] });
        await RunAloneAsync(cluster, 1, AddJob);
        await cluster.StartAsync();
        await UntilRefusesAsync(cluster, 0, "holds settings");
        Assert.Single(cluster.Get<NodeConditions>(0).Warnings);

        SecureCluster.Succeed(await CliRun.OfAsync($"config unset retention --node {cluster.OptionsOf(0).Listen}"));

        await UntilRefusesAsync(cluster, 0, "holds nothing any more. Restart it");
        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        await cluster.UntilRejoinedAsync(0, voters: [0, 1]);
    }

    [Fact]
    [SystemTest]
    public async Task A_node_with_a_token_keeps_it_if_another_cluster_lists_it()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await Task.WhenAll(Enumerable.Range(0, 3).Select(cluster.StopAsync));
        cluster.Wipe(0);
        cluster.Change(0, options => options with { Peers = [] });
        await RunAloneAsync(cluster, 0, AddToken);

        await cluster.StartAsync();

        await UntilRefusesAsync(cluster, 0, "It holds tokens, which that one lacks");
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_node_from_init_keeps_its_invitations_with_peers_and_join_sets_a_log_aside(bool hasRunAlone)
    {
        await using var cluster = new SecureCluster(2);
        await RunAloneAsync(cluster.Nodes, 1, AddToken);
        if (hasRunAlone)
        {
            await RunAloneAsync(cluster.Nodes, 0, "GET /jobs");
        }

        await cluster.InitAsync();
        await cluster.ServeAsync(0, $"--peers {cluster.Nodes.OptionsOf(1).ClusterListen}");

        string said = SecureCluster.Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation));
        Assert.Contains("which holds tokens, is set aside in", said.ReplaceLineEndings(" "));
        using var old = new DataDirectory(Assert.Single(SetAsideData.List(cluster.DataOf(1))));
        Assert.Equal(Holdings.Tokens, (await OfflineData.ReadStateAsync(old, CancellationToken.None)).Holdings);
    }

    [Fact]
    public async Task Join_keeps_no_log_of_an_unused_trial()
    {
        await using var cluster = new SecureCluster(2);
        await RunAloneAsync(cluster.Nodes, 1, "GET /jobs");
        await cluster.InitAsync();
        await cluster.ServeAsync(0, "--bootstrap-expect 3");

        Assert.DoesNotContain("aside", SecureCluster.Succeed(await cluster.JoinAsync(1, cluster.NodeInvitation)));

        Assert.Empty(SetAsideData.List(cluster.DataOf(1)));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [SystemTest]
    public async Task A_node_that_was_left_out_of_a_pair_still_refuses_jobs_once_that_has_no_leader(bool hasPeers)
    {
        await using var cluster = new ClusterUnderTest(3);
        await RunAloneAsync(cluster, 0, AddJob);
        await RunAloneAsync(cluster, 1, AddJob);
        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));
        await cluster.UntilVotersAsync(1, 2);
        cluster.Change(0, options => options with { Peers = hasPeers ? options.Peers : [] });
        await cluster.StartAsync(0);
        var conditions = cluster.Get<NodeConditions>(0);
        await Wait.UntilAsync(
            () => conditions.Has(ConditionKind.Conflict) && conditions.Has(ConditionKind.HoldsOwnJobs) == hasPeers, "it yields");
        int leader = cluster.Get<LeaderDiscovery>(1).IsSelf ? 1 : 2;

        await cluster.StopAsync(3 - leader);

        await Wait.UntilAsync(() => cluster.Get<LeaderDiscovery>(leader).Current is null, "the leader steps down");
        int greetings = 0;
        cluster.Network.Hold = request =>
        {
            Interlocked.Add(ref greetings, request.RequestUri!.Port == cluster.PortOf(leader) ? 1 : 0);
            return Task.CompletedTask;
        };
        await Wait.UntilAsync(() => Volatile.Read(ref greetings) > 12, "it has asked several more times");
        Assert.True(conditions.Has(ConditionKind.Conflict));
        Assert.Equal(hasPeers, conditions.Has(ConditionKind.HoldsOwnJobs));
        Assert.Single(await cluster.PullAsync(0, 10));
    }

    [Fact]
    public async Task A_grown_node_is_ready_but_names_its_peers_until_they_arrive()
    {
        await using var cluster = new ClusterUnderTest(3);
        await RunAloneAsync(cluster, 0, AddJob);
        string[] peers = [.. ((int[])[1, 2]).Select(node => $"{cluster.OptionsOf(node).ClusterListen}")];

        await cluster.StartAsync(0);

        await cluster.UntilSaysAsync(0, $"{string.Join(" and ", peers.Order())} are not in the cluster");
        Assert.Equal(ClusterHealth.Concern, (await cluster.StatusAsync(0)).Verdict.Health);
        Assert.Null(cluster.Get<NodeConditions>(0).NotReadyReason);
        await cluster.StartAsync(1);
        await cluster.UntilSaysAsync(1, $"2 nodes. The loss of either voter stops the cluster. {peers[1]} in --peers is absent");
    }

    [Fact]
    public async Task Two_voters_tell_an_absent_peer_that_runs_from_one_that_is_down()
    {
        await using var cluster = new ClusterUnderTest(3);
        await RunAloneAsync(cluster, 0, AddJob);
        await RunAloneAsync(cluster, 2, AddJob);
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.UntilVotersAsync(0, 1);

        await cluster.StartAsync(2);
        await cluster.UntilSaysAsync(1, $"is absent: {cluster.OptionsOf(2).ClusterListen} is running");

        await cluster.StopAsync(2);
        await cluster.UntilSaysAsync(1, "in --peers is absent.");
    }

    [Fact]
    public async Task Neither_its_own_alias_nor_that_of_a_connected_worker_is_missing()
    {
        await using var cluster = new ClusterUnderTest(2, adapt: (options, node) => options with
        {
            Peers = [.. options.Peers.Select(peer => peer with { Host = "localhost" })],
            ComputeOnly = node == 1,
        });
        await RunAloneAsync(cluster, 0, AddJob);
        await cluster.StartAsync(0);
        await cluster.UntilSaysAsync(0, $": localhost:{cluster.PortOf(1)} is not in the cluster");

        await cluster.StartAsync(1);

        await cluster.UntilHealthyAsync();
    }

    [Fact]
    public async Task Two_voters_that_list_each_other_by_aliases_miss_nobody()
    {
        await using var cluster = new ClusterUnderTest(
            2, adapt: (options, _) => options with { Peers = [.. options.Peers.Select(at => at with { Host = "localhost" })] });
        await RunAloneAsync(cluster, 0, AddJob);

        await cluster.StartAsync();

        await cluster.UntilVotersAsync(0, 1);
        await cluster.UntilHealthyAsync();
        Assert.Equal("2 nodes. The loss of either voter stops the cluster.", (await cluster.StatusAsync(0)).Verdict.Detail);
    }

    [Fact]
    public void A_member_stands_for_one_absent_peer_only_while_it_warns_of_its_loopback_address()
    {
        var member = new Member { Address = "127.0.0.1:5001", LoopbackProblem = "Cause.", Warnings = { "Cause." } };

        Assert.Empty(Absent(member, "b:5001"));
        Assert.Equal(["b:5001", "c:5001"], Absent(member, "b:5001", "c:5001"));
        Assert.Equal(["c:5001"], Absent(new(member) { MachineAddress = "b:5001" }, "b:5001", "c:5001"));
        Assert.Single(Absent(new(member) { IsUnreachable = true, MachineAddress = "b:5001" }, "b:5001"));
        Assert.Single(Absent(new(member) { Address = "c:5001" }, "b:5001"));
        Assert.Single(Absent(new() { Address = member.Address }, "b:5001"));

        static string[] Absent(Member other, params string[] peers) =>
            AbsentPeers.ExceptOnLoopback(peers, [other], peer => [peer]);
    }

    [Fact]
    public async Task Stored_tokens_warn_only_beside_a_cluster_port_that_anybody_can_use()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        Assert.Empty(WarningsAt("0.0.0.0"));

        SecureCluster.Succeed(await CliRun.OfAsync($"tokens add operator --scopes admin --node {cluster.OptionsOf(0).Listen}"));

        Assert.Contains("--join-token-file", Assert.Single(WarningsAt("0.0.0.0")));
        Assert.Empty(WarningsAt("0.0.0.0", "join-token"));
        Assert.Empty(WarningsAt("127.0.0.1"));

        IReadOnlyList<string> WarningsAt(string host, string? joinToken = null)
        {
            var conditions = new NodeConditions();
            var tokens = new AcceptedTokens(
                cluster.OptionsOf(0) with { ClusterListen = new HostPort(host, 5001), JoinTokenFile = joinToken },
                cluster.Get<ApiTokenFile>(0),
                cluster.Get<KnownConfig>(0));
            tokens.DeclareFaults(conditions);
            return conditions.Warnings;
        }
    }

    private static Task UntilRefusesAsync(ClusterUnderTest cluster, int node, string cause) => Wait.UntilAsync(
        () => cluster.Get<NodeConditions>(node).Refusal?.Reason.Contains(cause, StringComparison.Ordinal) == true,
        $"node {node} refuses jobs, with '{cause}'");

    /// <summary>Starts a node without its peers, sends it one request, and kills it.</summary>
    private static async Task RunAloneAsync(ClusterUnderTest cluster, int node, string request)
    {
        IReadOnlyList<HostPort> peers = cluster.OptionsOf(node).Peers;
        cluster.Change(node, options => options with { Peers = [] });
        await cluster.StartAsync(node);
        string[] words = request.Split(' ');
        using var message = new HttpRequestMessage(new HttpMethod(words[0]), cluster.Api(node, words[1]));
        message.Content = request == AddJob ? new StringContent("x") : null;
        using HttpResponseMessage response = await cluster.Http.SendAsync(message);
        Assert.True(response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync());
        await cluster.StopAsync(node);
        cluster.Change(node, options => options with { Peers = [.. peers] });
    }
}
