using System.Net;
using JobNode.Api;
using JobNode.Client.Settings;
using JobNode.Membership.Joining;
using JobNode.Membership.Reports;
using JobNode.Membership.Voters;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Membership;

/// <summary>The last voter of a pair tells a partner that was shut down from one that is gone for good.</summary>
[SystemTest]
public sealed class StoppedPartnerTests
{
    [Theory]
    [InlineData("id")]
    [InlineData("cluster address")]
    [InlineData("API address")]
    public async Task A_partner_is_named_even_after_a_restart_until_it_is_removed(string by)
    {
        await using var cluster = new ClusterUnderTest(2);
        string id = await StopPartnerAsync(cluster, "/drain");
        using HttpResponseMessage unknown = await cluster.Http.DeleteAsync(cluster.Api(0, "/members/192.0.2.1:5001"));
        Assert.Equal(HttpStatusCode.NotFound, unknown.StatusCode);
        await cluster.UntilSaysAsync(0, $"All is well. No jobs to do. 1 node. {cluster.OptionsOf(1).ClusterListen} was shut");
        string name = by switch
        {
            "id" => id,
            "cluster address" => $"{cluster.OptionsOf(1).ClusterListen}",
            _ => $"{cluster.OptionsOf(1).Listen}",
        };

        SecureCluster.Succeed(await CliRun.OfAsync($"members remove {name} --node {cluster.OptionsOf(0).Listen}"));

        await cluster.StopAsync(0);
        await cluster.StartAsync(0);
        await AssertAloneAsync(cluster);
    }

    [Fact]
    public async Task A_partner_that_has_left_is_not_missed()
    {
        await using var cluster = new ClusterUnderTest(2);

        await StopPartnerAsync(cluster, "/drain?leave=true");

        await AssertAloneAsync(cluster);
    }

    [Fact]
    public async Task A_partner_that_returns_only_to_compute_is_no_longer_missed()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        var candidate = new NodeInfo(new() { Address = $"{cluster.OptionsOf(1).ClusterListen}" }, TimeSpan.Zero, true);
        cluster.Get<StoppedPartner>(0).ForgetIfBack([candidate]);
        Assert.NotNull(cluster.Get<StoppedPartner>(0).Address);
        cluster.Wipe(1);
        cluster.Change(1, options => options with { ComputeOnly = true });

        await cluster.StartAsync(1);

        await Wait.UntilAsync(() => cluster.Get<StoppedPartner>(0).Address is null, "it is forgotten");
    }

    [Fact]
    public async Task A_recovered_node_has_no_partner()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.StopAsync(0);

        await OfflineData.RecoverAsync(cluster.OptionsOf(0).DataDirectory, apply: true, CancellationToken.None);

        await cluster.StartAsync(0);
        await AssertAloneAsync(cluster);
    }

    [Theory]
    [InlineData("/drain", 0)]
    [InlineData("/drain", 1)]
    [InlineData("/drain?leave=true", 0)]
    public async Task A_pair_that_has_stored_nothing_forms_again_whichever_starts_first(string route, int first)
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, route);
        await cluster.StopAsync(0);
        cluster.Change(0, options => options with { Peers = cluster.OptionsOf(1).Peers });
        cluster.Incidents.Allow(Incidents.Removed, node: 1);

        await cluster.StartAsync(first);
        await cluster.StartAsync(1 - first);

        await cluster.UntilOneConfigurationAsync(0, 1);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task A_last_voter_that_has_stored_nothing_joins_a_peer_with_jobs_whichever_starts_first(int first)
    {
        await using var cluster = new ClusterUnderTest(2);
        var peers = cluster.OptionsOf(0).Peers;
        await StopPartnerAsync(cluster, "/drain");
        await cluster.StopAsync(0);
        cluster.Wipe(1);
        cluster.Change(1, options => options with { Peers = [] });
        await cluster.StartAsync(1);
        await cluster.EnqueueAsync(1);
        await cluster.StopAsync(1);
        cluster.Change(0, options => options with { Peers = peers });
        cluster.Change(1, options => options with { Peers = peers });

        await cluster.StartAsync(first);
        await cluster.WaitForLeaderAsync();
        await cluster.StartAsync(1 - first);

        await cluster.UntilRejoinedAsync(0, voters: [0, 1]);
        Assert.Equal(1, cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
    }

    [Fact]
    public async Task A_last_voter_that_has_stored_nothing_carries_on_and_an_empty_peer_joins_it()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.StopAsync(0);
        cluster.Change(0, options => options with { Peers = cluster.OptionsOf(1).Peers });
        cluster.Wipe(1);
        await cluster.StartAsync(1);
        var refused = new TaskCompletionSource();
        cluster.Network.OnRequest = _ =>
        {
            if (cluster.Inspect(node => cluster.Get<NodeConditions>(node).Has(ConditionKind.AwaitsPeers)).Contains(true))
            {
                refused.TrySetResult();
            }
        };

        await cluster.StartAsync(0);

        await Wait.UntilAsync(() => refused.Task.IsCompleted, "it refuses jobs during its first greeting");
        cluster.Network.OnRequest = null;
        await cluster.UntilVotersAsync(0, 1);
        Assert.False(cluster.HasGivenUpData(0));
    }

    [Fact]
    public async Task An_unused_pair_does_not_form_again_beside_a_working_cluster()
    {
        await using var cluster = new ClusterUnderTest(
            3, adapt: (options, node) => options with { Peers = node == 2 ? [] : [.. options.Peers.Take(2)] });
        await StopPartnerAsync(cluster, "/drain");
        await cluster.StopAsync(0);
        await cluster.StartAsync(2);
        await cluster.EnqueueAsync(2);
        await cluster.StartAsync(1);
        cluster.Change(0, options => options with { Peers = [.. cluster.Running.Select(ClusterAddressOf)] });

        await cluster.StartAsync(0);

        await cluster.UntilRestartedAsync(0);
        await cluster.UntilVotersAsync(0, 2);

        HostPort ClusterAddressOf(int node) => cluster.OptionsOf(node).ClusterListen;
    }

    [Fact]
    public async Task Restarts_of_a_partner_leave_only_one_copy_of_its_log_and_the_renamed_ones()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        string older = Path.Combine(cluster.OptionsOf(1).DataDirectory, "set-aside-29990101T000000");
        Directory.CreateDirectory(older);
        await File.WriteAllTextAsync(Path.Combine(older, SetAsideData.ReasonFile), SetAsideData.VoterRemoved);
        await File.WriteAllTextAsync(Path.Combine(older, "cluster-id"), cluster.Get<ClusterIdentity>(0).Id);
        string[] renamed = [$"{older}-2027", $"{older}.keep"];
        Array.ForEach(renamed, copy => ClusterUnderTest.CopyDirectory(older, copy));
        cluster.Incidents.Allow(Incidents.Removed, node: 1);

        await cluster.StartAsync(1);

        await cluster.UntilOneConfigurationAsync(0, 1);
        Assert.Equal(renamed, SetAsideData.List(cluster.OptionsOf(1).DataDirectory)[1..]);
    }

    [Fact]
    public async Task A_last_voter_that_never_stopped_and_its_worker_yield_to_a_recovered_partner_until_that_is_removed()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, node) =>
            options with { Peers = [.. options.Peers.Take(node == 2 ? 1 : 2)], ComputeOnly = node == 2 });
        await cluster.StartAsync();
        await DrainPartnerAsync(cluster, "/drain");
        await cluster.EnqueueAsync(0);
        await OfflineData.RecoverAsync(cluster.OptionsOf(1).DataDirectory, apply: true, CancellationToken.None);
        cluster.Change(1, options => options with { Peers = [] });
        string removal = $"members remove {cluster.OptionsOf(1).ClusterListen}";

        await cluster.StartAsync(1);

        await cluster.UntilSaysAsync(0, $"To keep this node separate, run 'jobnode {removal}'");
        Assert.NotNull(cluster.Get<NodeConditions>(0).Refusal);
        await cluster.UntilSaysAsync(2, "the only voter, has met another cluster");
        Assert.NotNull(cluster.Get<NodeConditions>(2).Refusal);
        await cluster.EnqueueAsync(1);
        SecureCluster.Succeed(await CliRun.OfAsync($"{removal} --node {cluster.OptionsOf(0).Listen}"));
        await cluster.EnqueueAsync(0);
        await cluster.EnqueueAsync(2);
    }

    [Theory]
    [InlineData("recovered with peers")]
    [InlineData("wiped without peers")]
    public async Task A_last_voter_that_never_stopped_stays_ready_beside_a_partner_that_was(string change)
    {
        await using var cluster = new ClusterUnderTest(2);
        await cluster.StartAsync();
        await cluster.EnqueueAsync(0);
        await DrainPartnerAsync(cluster, "/drain");
        bool isRecovered = change == "recovered with peers";
        if (isRecovered)
        {
            await OfflineData.RecoverAsync(cluster.OptionsOf(1).DataDirectory, apply: true, CancellationToken.None);
        }
        else
        {
            cluster.Wipe(1);
            cluster.Change(1, options => options with { Peers = [] });
        }

        await cluster.StartAsync(1);
        await cluster.UntilSaysAsync(1, isRecovered ? "another cluster" : "All is well");
        await cluster.Get<SingleNodeJoiner>(0).CheckPartnerAsync(CancellationToken.None);

        Assert.Null(cluster.Get<SingleNodeJoiner>(0).Blocker);
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_last_voter_yields_to_its_recovered_partner_until_that_is_removed()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        await OfflineData.RecoverAsync(cluster.OptionsOf(1).DataDirectory, apply: true, CancellationToken.None);
        cluster.Change(1, options => options with { Peers = [] });
        await cluster.StartAsync(1);
        await cluster.EnqueueAsync(1);
        string removal = $"members remove {cluster.OptionsOf(1).ClusterListen}";

        await cluster.StartAsync(0);

        await cluster.UntilSaysAsync(0, $"To keep this node separate, run 'jobnode {removal}'.");
        await cluster.UntilSaysAsync(0, "if that was only a trial, stop that cluster.");
        SecureCluster.Succeed(await CliRun.OfAsync($"{removal} --node {cluster.OptionsOf(0).Listen}"));
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_used_last_voter_refuses_jobs_during_its_first_greeting_but_warns_of_nothing()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        cluster.Wipe(1);
        await cluster.StartAsync(1);
        var greeting = new TaskCompletionSource<IReadOnlyList<string>>();
        cluster.Network.OnRequest = _ =>
        {
            NodeConditions? waiting = cluster.Inspect(cluster.Get<NodeConditions>)
                .Find(node => node is { Current.Kind: ConditionKind.AwaitsPeers, Refusal: not null });
            if (waiting is not null)
            {
                greeting.TrySetResult(waiting.Warnings);
            }
        };

        await cluster.StartAsync(0);

        await Wait.UntilAsync(() => greeting.Task.IsCompleted, "it refuses jobs during its first greeting");
        cluster.Network.OnRequest = null;
        Assert.Empty(await greeting.Task);
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_job_waits_for_the_first_greeting_instead_of_being_refused()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.StopAsync(0);
        cluster.Wipe(1);
        await cluster.StartAsync(1);
        var silence = new TaskCompletionSource();
        cluster.Network.Hold = _ => silence.Task;
        await cluster.StartAsync(0);

        Task<HttpResponseMessage> job = cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=1"), new StringContent("a"));
        await Wait.UntilAsync(() => cluster.Get<Backpressure>(0).HasSingleJobs || job.IsCompleted, "the job has arrived");
        Assert.True(cluster.Get<NodeConditions>(0).Has(ConditionKind.AwaitsPeers));
        silence.SetResult();

        Assert.Equal(HttpStatusCode.OK, (await job).StatusCode);
    }

    [Fact]
    public async Task A_restarted_last_voter_ignores_another_cluster_at_its_partners_address()
    {
        await using var cluster = new ClusterUnderTest(2);
        await StopPartnerAsync(cluster, "/drain");
        await cluster.EnqueueAsync(0);
        await cluster.StopAsync(0);
        cluster.Wipe(1);
        cluster.Change(1, options => options with { Peers = [] });
        await cluster.StartAsync(1);
        await cluster.EnqueueAsync(1);

        await cluster.StartAsync(0);

        await cluster.Get<SingleNodeJoiner>(0).FirstRound;
        Assert.Null(cluster.Get<SingleNodeJoiner>(0).Blocker);
        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public async Task A_partners_address_that_shows_another_CA_is_no_longer_greeted()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 2);
        await cluster.UntilPrintedAsync("status", "All is well");
        SecureCluster.Succeed(await cluster.RunOnAsync(1, "drain"));
        await cluster.Nodes.UntilVotersAsync(0);
        await cluster.Nodes.WaitForExitAsync(1);
        Assert.Single(cluster.Nodes.Get<SingleNodeJoiner>(0).Peers);
        cluster.Nodes.Wipe(1);
        await cluster.InitAsync(1);

        await cluster.ServeAsync(1);

        await Wait.UntilAsync(() => cluster.Nodes.Get<SingleNodeJoiner>(0).Peers.Length == 0, "the address is given up");
        await Wait.UntilAsync(
            () => cluster.Nodes.Log.Lines.Any(line => line.Text.Contains("another CA answers")), "it is logged");
    }

    [Fact]
    public async Task A_new_CA_ends_the_wait_for_a_partner()
    {
        await using var cluster = new SecureCluster(2);
        await StopPartnerAsync(cluster.Nodes, "/drain");
        await cluster.Nodes.StopAsync(0);

        await cluster.InitAsync();

        await cluster.ServeAsync(0);
        await cluster.Nodes.WaitForLeaderAsync();
        Assert.Null(cluster.Nodes.Get<StoppedPartner>(0).Address);
    }

    private static async Task AssertAloneAsync(ClusterUnderTest cluster)
    {
        await cluster.UntilHealthyAsync();
        Assert.Equal("1 node.", (await cluster.StatusAsync(0)).Verdict.Detail);
    }

    /// <summary>Starts a pair, drains node 1, and restarts node 0 without its peers.</summary>
    /// <returns>The ID of node 1.</returns>
    private static async Task<string> StopPartnerAsync(ClusterUnderTest cluster, string route)
    {
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        string id = await DrainPartnerAsync(cluster, route);
        await cluster.StopAsync(0);
        cluster.Change(0, options => options with { Peers = [] });
        await cluster.StartAsync(0);
        await cluster.UntilHealthyAsync();
        return id;
    }

    /// <returns>The ID of node 1, which has exited.</returns>
    private static async Task<string> DrainPartnerAsync(ClusterUnderTest cluster, string route)
    {
        await cluster.UntilHealthyAsync();

        // A drain has four seconds, which an election on a busy machine could use up.
        await Wait.UntilAsync(TryLeadAsync, () => $"node 0 leads\n{cluster.Describe()}");
        await cluster.UntilHealthyAsync();
        string id = cluster.Get<DataDirectory>(1).NodeId;
        (await cluster.Http.PostAsync(cluster.Api(1, route), null)).EnsureSuccessStatusCode();
        await cluster.UntilVotersAsync(0);
        Assert.Null(await cluster.WaitForExitAsync(1));
        return id;

        async Task<bool> TryLeadAsync()
        {
            using HttpResponseMessage response =
                await cluster.Http.PostAsync(cluster.Api(0, $"/transfer?to={cluster.OptionsOf(0).Listen}"), null);
            return response.IsSuccessStatusCode;
        }
    }
}
