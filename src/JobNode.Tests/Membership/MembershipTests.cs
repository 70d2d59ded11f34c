using DotNext.Net.Cluster.Consensus.Raft;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Membership;

/// <summary>How nodes join and leave a cluster, and how they are replaced.</summary>
[SystemTest]
public sealed class MembershipTests
{
    [Fact]
    public async Task After_failed_elections_two_voters_elect_a_leader_although_the_third_is_unresponsive()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        int unreachable = await cluster.WaitForLeaderAsync();
        (int one, int other) = ((unreachable + 1) % 3, (unreachable + 2) % 3);
        int port = cluster.PortOf(unreachable);

        cluster.UseRealTimeouts();
        cluster.Network.UnresponsivePort = port;
        cluster.Network.Cut(port);
        cluster.Network.Loss = 1;
        await Task.WhenAll(cluster.UntilCampaignedAsync(one, other, 5), cluster.UntilCampaignedAsync(other, one, 5));
        cluster.Network.Heal();

        await Wait.UntilAsync(
            () => cluster.Running.Any(
                node => node != unreachable && !cluster.Get<IRaftCluster>(node).LeadershipToken.IsCancellationRequested),
            "another voter leads");
    }

    [Fact]
    public async Task One_node_grows_to_three_voters_and_all_know_the_jobs()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(3);
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        string id = await cluster.EnqueueAsync(0);

        await cluster.StartAsync(1);
        await cluster.StartAsync(2);

        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.AssertConvergedAsync();
        Assert.Equal([id], (await cluster.PullAsync(2, 10)).Select(job => job.Id));
    }

    [Fact]
    public async Task A_fourth_node_is_a_worker_without_a_log_but_serves_requests()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(4);
        await cluster.StartAsync();
        int worker = await WaitForWorkerAsync(cluster);

        string id = await cluster.EnqueueAsync(worker);

        Assert.Equal([id], (await cluster.PullAsync(worker, 10)).Select(job => job.Id));
        Assert.Equal("worker", (await cluster.StatusAsync(worker)).Node.Role);
    }

    [Fact]
    public async Task A_node_that_is_about_to_become_a_voter_already_votes_for_the_others()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(4);
        await cluster.StartAsync();
        int worker = await WaitForWorkerAsync(cluster);
        int leader = await cluster.WaitForLeaderAsync();
        RaftLog log = cluster.Get<RaftLog>(leader);
        VoterSet voters = cluster.Get<VoterSet>(leader);
        await Wait.UntilAsync(
            () => voters.Count == 3 && cluster.Get<ClusterView>(worker).Report?.Members.Count(member => member.IsVoter) == 3,
            "the node has heard of all voters");
        Assert.Empty(cluster.Get<IRaftCluster>(worker).Members);

        var request = new AdmitRequest
        {
            ClusterId = log.ClusterId,
            Voters = { voters.Configuration.Uris.Select(voter => voter.ToString()) },
            Version = voters.Configuration.Version,
        };
        Assert.Null(await cluster.Get<VoterSeeder>(worker).PrepareForPromotionAsync(request));

        // DotNext only votes for candidates that it knows.
        await Wait.UntilAsync(
            () => cluster.Get<IRaftCluster>(worker).Members.Select(MemberNames.NameOf).Order()
                .SequenceEqual(voters.Names.Order()),
            "the node knows the voters");
    }

    [Fact]
    public async Task A_voter_that_lost_its_disk_comes_back_as_a_new_one()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.EnqueueAsync(0);
        string oldId = cluster.Get<DataDirectory>(2).NodeId;

        await cluster.StopAsync(2);
        cluster.Wipe(2);
        await cluster.StartAsync(2);

        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.AssertConvergedAsync();
        string newId = cluster.Get<DataDirectory>(2).NodeId;
        Assert.NotEqual(oldId, newId);
        Assert.Equal(1, cluster.JobsOf(2).Read(tables => tables.Jobs.Count));

        IReadOnlyList<MemberStatus> nodes = [];
        await Wait.UntilAsync(
            async () => (nodes = (await cluster.StatusAsync(0)).Nodes).Any(node => node.Id == newId && node.IsVoter),
            () => "the status shows the new voter");
        Assert.Equal(3, nodes.Count);
    }

    [Fact]
    public async Task A_wiped_voter_takes_no_part_in_raft_until_the_leader_prepares_it()
    {
        const string Reason = "a node without its data now runs there";
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();
        await cluster.StopAsync(1);
        await cluster.StopAsync(2);
        cluster.Wipe(2);

        // Only one of the three voters is up with its log. The wiped one must not count toward a quorum.
        await cluster.StartAsync(2);
        await Wait.UntilAsync(
            async () => $"{(await cluster.StatusAsync(0)).Verdict}".Contains(Reason, StringComparison.Ordinal),
            () => "the survivor has found the wiped node");

        // It would stop campaigning if it won.
        await cluster.UntilCampaignedAsync(candidate: 0, voter: 1, elections: 5);
        Assert.True(cluster.Get<VoterSet>(2).IsEmpty);
        ClusterStatus status = await cluster.StatusAsync(0);
        Assert.Equal(("noQuorum", "Stopped"), (status.Node.State, status.Verdict.Headline));
        Assert.Contains(Reason, status.Verdict.ToString(), StringComparison.Ordinal);
    }

    [Fact]
    public void A_member_that_is_still_bootstrapping_is_not_removed()
    {
        Member member = NodeAt("b");
        member.AwaitsPreparation = true;
        VoterChange? PlanWith(params string[] bootstrapIds) =>
            new VoterPlanner(["node-a", "node-b"], [new(member, TimeSpan.Zero)], "node-a", TimeSpan.FromMinutes(5))
            {
                BootstrapIds = bootstrapIds,
            }.Plan();
        Assert.Null(PlanWith("a", "b"));
        Assert.NotNull(PlanWith("a", "c")!.RemovalReason);
    }

    [Fact]
    public async Task A_voter_that_falls_behind_the_log_gets_a_snapshot()
    {
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, _) => options with { EntriesPerSnapshot = 20, JournalSegmentBytes = 1_000 });
        await cluster.StartAsync();
        for (int round = 0; round < 5; round++)
        {
            int lagging = (await cluster.WaitForLeaderAsync() + 1) % 3;
            await cluster.StopAsync(lagging);
            for (int job = 0; job < 50; job++)
            {
                await cluster.EnqueueAsync((lagging + 1) % 3);
            }

            await cluster.StartAsync(lagging);
            await cluster.AssertConvergedAsync();
        }
    }

    [Theory]
    [InlineData(3, 4, 0, null)] // Four voters are no safer than three.
    [InlineData(3, 5, 0, "d")]
    [InlineData(4, 5, 0, "e")]
    [InlineData(5, 6, 0, null)]
    [InlineData(5, 5, 1, null)] // The remaining four still tolerate a failure.
    [InlineData(5, 5, 2, "d")] // The remaining three tolerate a failure only once the dead voters are removed.
    [InlineData(4, 4, 1, "d")]
    [InlineData(3, 3, 1, null)]
    public void The_number_of_voters_follows_the_number_of_nodes(int voters, int nodes, int unreachable, string? changed)
    {
        string[] names = ["a", "b", "c", "d", "e", "f"];
        NodeInfo[] known = [.. names[..nodes].Select((name, i) => new NodeInfo(
            NodeAt(name), i >= voters - unreachable && i < voters ? TimeSpan.FromHours(1) : TimeSpan.Zero))];
        string[] voterNames = [.. names[..voters].Select(name => $"node-{name}")];
        Assert.Equal(changed, new VoterPlanner(voterNames, known, "node-a", TimeSpan.FromMinutes(5)).Plan()?.Node.Address);
    }

    [Theory]
    [InlineData(true, "c")] // It lost power, and has returned at its address.
    [InlineData(false, "e")] // It has closed its session, or has never opened one with this leader.
    public void A_voter_that_has_just_returned_without_its_disk_does_not_count_as_a_fifth_node(bool isConnected, string address)
    {
        Member wiped = NodeAt("e");
        (wiped.Address, wiped.AwaitsPreparation) = (address, true);
        NodeInfo[] nodes =
        [
            new(NodeAt("a"), TimeSpan.Zero), new(NodeAt("b"), TimeSpan.Zero), new(NodeAt("d"), TimeSpan.Zero),
            new(NodeAt("c"), TimeSpan.FromSeconds(2), isConnected), new(wiped, TimeSpan.Zero),
        ];

        Assert.Null(new VoterPlanner(["node-a", "node-b", "node-c"], nodes, "node-a", TimeSpan.FromMinutes(5)).Plan());
    }

    [Fact]
    public async Task A_worker_replaces_a_voter_that_stays_down()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(
            4, (options, _) => options with { ReplaceAfter = TimeSpan.FromSeconds(1) });
        await cluster.StartAsync();
        int worker = await WaitForWorkerAsync(cluster);
        int leader = await cluster.WaitForLeaderAsync();
        int lost = cluster.Running.First(node => node != leader && node != worker);

        await cluster.StopAsync(lost);

        await cluster.UntilVotersAsync([.. cluster.Running]);
    }

    [Fact]
    public async Task A_node_that_never_had_a_job_joins_the_cluster_in_peers()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(2);
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        cluster.Change(1, options => options with { Peers = [] });
        await cluster.StartAsync(1);
        await Wait.UntilAsync(() => cluster.Get<LeaderDiscovery>(1).IsSelf, "the second node runs alone");
        await cluster.StopAsync(1);

        cluster.Change(1, options => options with { Peers = [cluster.OptionsOf(0).ClusterListen, options.ClusterListen] });
        await cluster.StartAsync(1);

        await cluster.UntilRejoinedAsync(1, voters: [0, 1]);
    }

    [Fact]
    public async Task A_node_with_jobs_of_its_own_stays_out_and_says_what_to_do()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(2);
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        cluster.Change(1, options => options with { Peers = [] });
        await cluster.StartAsync(1);
        await cluster.EnqueueAsync(1);
        await cluster.StopAsync(1);

        cluster.Change(1, options => options with { Peers = [cluster.OptionsOf(0).ClusterListen, options.ClusterListen] });
        await cluster.StartAsync(1);

        await Wait.UntilAsync(
            () => cluster.Get<NodeConditions>(1).NotReadyReason?.Contains("holds jobs", StringComparison.Ordinal) == true,
            "it stays out");
        NodeStatus node = (await cluster.StatusAsync(1)).Node;
        Assert.Equal("starting", node.State);
        Assert.Contains("holds jobs", string.Join('\n', node.Warnings), StringComparison.Ordinal);

        // Accepting more jobs would keep it from ever joining.
        HttpResponseMessage rejection = await cluster.Http.PutAsync(
            cluster.Api(1, "/enqueue?iterations=3"), new StringContent("x"));
        await OneNode.AssertProblemAsync(rejection, 503, "not-ready", "holds jobs");
    }

    [Fact]
    public async Task Nodes_that_all_hold_jobs_become_one_cluster_if_their_advice_is_followed()
    {
        await using var cluster = new ClusterUnderTest(3);
        for (int node = 0; node < 3; node++)
        {
            IReadOnlyList<HostPort> peers = cluster.OptionsOf(node).Peers;
            cluster.Change(node, options => options with { Peers = [] });
            await cluster.StartAsync(node);
            await cluster.EnqueueAsync(node);
            await cluster.StopAsync(node);
            cluster.Change(node, options => options with { Peers = [.. peers] });
        }

        await cluster.StartAsync();
        int[] NodesAdvising(string advice) => [.. cluster.Running.Where(
            node => cluster.Get<NodeConditions>(node).NotReadyReason?.Contains(advice, StringComparison.Ordinal) == true)];
        int[] joining = [];
        await Wait.UntilAsync(
            () => (joining = NodesAdvising("To join it")).Length == 2 && NodesAdvising("To let them join this node").Length == 1,
            "they agree");
        foreach (int node in joining)
        {
            await cluster.StopAsync(node);
            cluster.Wipe(node);
            await cluster.StartAsync(node);
        }

        await cluster.UntilVotersAsync(0, 1, 2);
        await Wait.UntilAsync(
            () => cluster.Running.All(node => cluster.Get<NodeConditions>(node).NotReadyReason is null), "all are ready");
    }

    [Fact]
    public async Task Nodes_that_were_started_with_different_peer_lists_report_it()
    {
        await using var cluster = new ClusterUnderTest(2);
        cluster.Change(1, options => options with { Peers = [.. options.Peers, new HostPort("127.0.0.1", 1)] });

        await cluster.StartAsync();

        await Wait.UntilAsync(
            () => cluster.Get<NodeConditions>(0).NotReadyReason
                ?.Contains("was started with --peers", StringComparison.Ordinal) == true,
            "the difference is named");
    }

    [Fact]
    public async Task The_only_voter_leads_in_a_new_term_after_each_start()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        long term = (await cluster.StatusAsync(0)).Term;
        await cluster.StopAsync(0);

        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();

        Assert.Equal(term + 1, (await cluster.StatusAsync(0)).Term);
    }

    [Fact]
    public async Task A_survivor_is_checked_and_recovered_and_a_wiped_node_is_promoted_even_without_new_jobs()
    {
        await using ClusterUnderTest cluster = FirstAndJoiners(2);
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();
        string id = await cluster.EnqueueAsync(0);
        await cluster.StartAsync(1);
        await cluster.UntilVotersAsync(0, 1);
        await cluster.StopAsync(0);
        await cluster.StopAsync(1);

        string directory = cluster.OptionsOf(0).DataDirectory;
        Assert.Contains("is intact: 1 job (", await OfflineData.CheckAsync(directory, default), StringComparison.Ordinal);
        await OfflineData.RecoverAsync(directory, apply: true, default);
        cluster.Wipe(1);
        await cluster.StartAsync();

        await cluster.UntilVotersAsync(0, 1);
        Assert.Equal([id], (await cluster.PullAsync(1, 10)).Select(job => job.Id));
    }

    private static Member NodeAt(string address) =>
        new() { Address = address, Id = address, VoterName = VoterName.Of(address).ToString() };

    /// <summary>Waits until all nodes but one are voters.</summary>
    /// <returns>The remaining worker.</returns>
    private static async Task<int> WaitForWorkerAsync(ClusterUnderTest cluster)
    {
        int[] workers = [];
        await Wait.UntilAsync(
            () => (workers = [.. cluster.Running.Where(node => !cluster.Get<VoterSet>(node).IsVoter)]).Length == 1,
            "all but one are voters");
        return workers[0];
    }

    private static ClusterUnderTest FirstAndJoiners(int nodes, Func<NodeOptions, int, NodeOptions>? adapt = null)
    {
        HostPort? first = null;
        return new ClusterUnderTest(nodes, adapt: (options, i) =>
        {
            first ??= options.ClusterListen;
            options = adapt?.Invoke(options, i) ?? options;
            return options with { Peers = i == 0 ? [] : [first.Value] };
        });
    }
}
