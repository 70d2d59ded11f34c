using JobNode.Api.Status;
using JobNode.Client.Settings;
using JobNode.Forwarding;
using JobNode.Harness;
using JobNode.Membership.Voters;
using JobNode.Raft;
using JobNode.Runtime;
using JobNode.Tests.Security;
using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

/// <summary>
/// End-to-end scenarios of operators changing a cluster: adding nodes, changing addresses, moving to other machines, and back.
/// Each starts with accepted jobs and ends with all of them on every voter.
/// </summary>
[SystemTest]
public sealed class JourneyTests(ITestOutputHelper output)
{
    [Fact]
    public async Task A_single_node_keeps_its_jobs_at_another_address()
    {
        await using var cluster = new ClusterUnderTest(1);
        Journey journey = await Journey.StartAsync(cluster, output, 0);

        await cluster.StopAsync(0);
        Move(cluster, 0);

        await journey.EndAsync(0);
    }

    [Fact]
    public async Task A_node_from_a_laptop_becomes_the_first_of_three_at_a_real_address()
    {
        await using var cluster = new ClusterUnderTest(3);
        IReadOnlyList<HostPort> peers = cluster.OptionsOf(0).Peers;
        cluster.Change(0, options => options with { Peers = [] });
        Journey journey = await Journey.StartAsync(cluster, output, 0);

        await cluster.StopAsync(0);
        cluster.Change(0, options => options with { Peers = peers });
        Move(cluster, 0);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task One_voter_after_the_other_moves_while_jobs_arrive()
    {
        await using var cluster = new ClusterUnderTest(3);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        for (int node = 0; node < 3; node++)
        {
            await cluster.StopAsync(node);
            await journey.EnqueueAsync((node + 1) % 3);
            Move(cluster, node);
            await cluster.StartAsync(node);
            await cluster.UntilVotersAsync(0, 1, 2);
        }

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task A_voter_that_was_partitioned_finds_the_leader_that_has_moved_meanwhile()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await cluster.StopAsync(1);
        Move(cluster, 1);
        int Port(int node) => cluster.PortOf(node);
        cluster.Network.Cut(Port(2), Port(0));
        cluster.Network.Cut(Port(2), Port(1));
        await cluster.StartAsync(1);
        await cluster.EnqueueAsync(1);
        if (await cluster.WaitForLeaderAsync() == 0)
        {
            await cluster.Get<LeadershipTransfer>(0).TransferAsync([]);
        }

        await cluster.EnqueueAsync(1);
        await UntilSearchesEndAsync(cluster, 0, 1);
        cluster.Network.Heal();

        await cluster.EnqueueAsync(2);
    }

    [Fact]
    public async Task A_voter_that_was_partitioned_is_found_by_the_others_if_all_of_them_have_moved_meanwhile()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await Task.WhenAll(cluster.StopAsync(1), cluster.StopAsync(2));
        Move(cluster, 1, 2);
        foreach (int node in (int[])[1, 2])
        {
            cluster.Network.Cut(
                cluster.PortOf(0), cluster.PortOf(node));
        }

        await Task.WhenAll(cluster.StartAsync(1), cluster.StartAsync(2));
        await cluster.EnqueueAsync(1);
        await UntilSearchesEndAsync(cluster, 1, 2);
        cluster.Network.Heal();

        await cluster.EnqueueAsync(0);
    }

    [Fact]
    public Task All_voters_move_at_once() => RestartAllAsync(cluster => Move(cluster, 0, 1, 2));

    [Fact]
    public Task The_voters_swap_their_addresses() => RestartAllAsync(cluster =>
    {
        HostPort[] addresses = [.. Enumerable.Range(0, 3).Select(node => cluster.OptionsOf(node).ClusterListen)];
        for (int node = 0; node < 3; node++)
        {
            cluster.Change(node, options => options with { ClusterListen = addresses[(node + 1) % 3] });
        }
    });

    [Fact]
    public async Task A_new_node_at_the_address_of_a_voter_that_moved_does_not_answer_for_it()
    {
        await using var cluster = new ClusterUnderTest(4);
        cluster.Incidents.Allow(Incidents.Removed, node: 1);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        await cluster.StopAsync(1);
        HostPort old = cluster.OptionsOf(1).ClusterListen;
        Move(cluster, 1);
        cluster.Change(3, options => options with { ClusterListen = old });
        await cluster.StartAsync(3);
        await cluster.StartAsync(1);

        // If the restart took several seconds, the leader mistook the new node for the wiped voter and promoted it instead.
        await cluster.UntilHealthyAsync();
        await journey.EndAsync(0, cluster.Get<VoterSet>(0).Contains(cluster.Get<VoterSet>(3).Self) ? 3 : 1, 2);
    }

    [Fact]
    public async Task A_copy_of_a_node_does_not_run_beside_it()
    {
        await using var cluster = new ClusterUnderTest(4);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);
        await cluster.StopAsync(1);
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(1).DataDirectory, cluster.OptionsOf(3).DataDirectory);
        await cluster.StartAsync(1);

        Assert.Contains("the same data", await cluster.RunUntilExitAsync(3), StringComparison.Ordinal);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task The_old_machine_of_a_node_that_was_copied_to_another_does_not_come_back_as_a_second_one()
    {
        await using var cluster = new ClusterUnderTest(4);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);
        await cluster.StopAsync(1);
        ClusterUnderTest.CopyDirectory(cluster.OptionsOf(1).DataDirectory, cluster.OptionsOf(3).DataDirectory);
        await cluster.StartAsync(3);
        await cluster.UntilVotersAsync(0, 2, 3);
        await journey.EnqueueAsync(0);

        Assert.Contains("the same data", await cluster.RunUntilExitAsync(1), StringComparison.Ordinal);

        await journey.EndAsync(0, 2, 3);
    }

    [Fact]
    public async Task A_node_that_cannot_save_the_addresses_of_the_others_works()
    {
        await using var cluster = new ClusterUnderTest(3);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);
        string file = Path.Combine(cluster.OptionsOf(0).DataDirectory, "known-voters");
        File.Delete(file);
        Directory.CreateDirectory(file);

        await cluster.StopAsync(1);
        Move(cluster, 1);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task A_node_that_listens_on_every_interface_computes_jobs()
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with
        {
            Threads = 1,
            ClusterListen = options.ClusterListen with { Host = "0.0.0.0" },
        });
        await cluster.StartAsync(0);
        await cluster.WaitForLeaderAsync();

        await cluster.EnqueueAsync(0, iterations: 3);

        await Wait.UntilAsync(
            () => cluster.JobsOf(0).Read(tables => tables.Queues.Completed.Count) == 1, "the job is done");
    }

    [Fact]
    public async Task Three_nodes_become_five_and_three_again()
    {
        await using var cluster = new ClusterUnderTest(
            5, adapt: (options, _) => options with { ReplaceAfter = TimeSpan.FromSeconds(2) });
        cluster.Incidents.Allow(Incidents.Removed);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        await cluster.StartAsync(3);
        await cluster.StartAsync(4);
        await cluster.UntilVotersAsync(0, 1, 2, 3, 4);
        await journey.EnqueueAsync(4);
        await cluster.StopAsync(0);
        await cluster.StopAsync(1);

        await journey.EndAsync(2, 3, 4);
    }

    [Fact]
    public async Task An_open_cluster_gets_certificates_and_is_opened_again()
    {
        using var certificates = new CertificateFolder();
        await using var cluster = new ClusterUnderTest(3);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        await StopAsync(cluster);
        for (int node = 0; node < 3; node++)
        {
            cluster.Change(node, options => options with { ClusterTls = certificates.Make($"node{node}") });
        }

        await cluster.StartAsync();
        await cluster.UntilVotersAsync(0, 1, 2);
        await journey.EnqueueAsync(1);
        await StopAsync(cluster);
        for (int node = 0; node < 3; node++)
        {
            cluster.Change(node, options => options with { ClusterTls = null });
        }

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task Each_list_names_only_the_other_nodes()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with
        {
            Peers = [.. options.Peers.Where(peer => peer != options.ClusterListen)],
        });
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task The_lists_use_different_names_for_the_same_nodes()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, i) => options with
        {
            Peers = [.. options.Peers.Select((peer, j) => i == j || i == 0 ? peer with { Host = "localhost" } : peer)],
        });
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task After_two_of_three_disks_are_lost_the_advice_of_the_survivor_brings_all_jobs_back()
    {
        await using var cluster = new ClusterUnderTest(3);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);

        // The other two are a majority, and may have committed the last job without the survivor.
        await journey.UntilHasAllJobsAsync(1);
        await StopAsync(cluster);
        cluster.Wipe(0);
        cluster.Wipe(2);
        await cluster.StartAsync();
        string command = $"jobnode recover --data-dir {cluster.OptionsOf(1).DataDirectory}";
        await Wait.UntilAsync(
            () => cluster.Running.All(
                node => cluster.Get<NodeConditions>(node).NotReadyReason?.Contains(command, StringComparison.Ordinal) == true),
            "all nodes give the same advice");
        await Wait.UntilAsync(
            async () => (await Task.WhenAll(cluster.Running.Select(cluster.StatusAsync)))
                .All(status => status is { Node.Condition: "quorum_lost", Verdict.Health: ClusterHealth.Down }),
            () => "all nodes say that the cluster is down");
        await cluster.StopAsync(1);
        await OfflineData.RecoverAsync(cluster.OptionsOf(1).DataDirectory, apply: true, default);

        await journey.EndAsync(0, 1, 2);
    }

    [Fact]
    public async Task An_empty_majority_does_not_replace_a_cluster_whose_others_have_jobs()
    {
        await using var cluster = new ClusterUnderTest(5);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2, 3, 4);
        await cluster.UntilVotersAsync(0, 1, 2, 3, 4);

        await StopAsync(cluster);
        foreach (int node in (int[])[0, 1, 2])
        {
            cluster.Wipe(node);
        }

        await cluster.StartAsync(3);
        await cluster.StartAsync(4);
        await cluster.StartAsync(0);
        await cluster.StartAsync(1);
        await cluster.StartAsync(2);
        await Wait.UntilAsync(
            () => cluster.Running.All(
                node => cluster.Get<NodeConditions>(node).NotReadyReason
                    ?.Contains("jobnode recover", StringComparison.Ordinal) == true),
            "all nodes say that the others have the jobs");
    }

    /// <summary>Stops all voters, changes their options, and starts them again.</summary>
    private async Task RestartAllAsync(Action<ClusterUnderTest> change)
    {
        await using var cluster = new ClusterUnderTest(3);
        Journey journey = await Journey.StartAsync(cluster, output, 0, 1, 2);
        await StopAsync(cluster);
        change(cluster);
        await journey.EndAsync(0, 1, 2);
    }

    private static Task StopAsync(ClusterUnderTest cluster) => Task.WhenAll(cluster.Running.ToArray().Select(cluster.StopAsync));

    /// <summary>A node that searches for the leader would reveal its new address to a partitioned voter.</summary>
    private static Task UntilSearchesEndAsync(ClusterUnderTest cluster, params int[] nodes) => Wait.UntilAsync(
        () => nodes.Select(node => cluster.Get<LeaderDiscovery>(node).Current).Distinct().ToArray() is [not null],
        "they agree on the leader");

    /// <summary>Gives stopped nodes new addresses and updates <c>--peers</c> on all nodes, as an operator would.</summary>
    private static void Move(ClusterUnderTest cluster, params int[] nodes)
    {
        int[] ports = FreePorts.Take(nodes.Length);
        for (int i = 0; i < nodes.Length; i++)
        {
            HostPort old = cluster.OptionsOf(nodes[i]).ClusterListen;
            HostPort address = old with { Port = ports[i] };
            cluster.Change(nodes[i], options => options with { ClusterListen = address });
            for (int node = 0; node < cluster.Count; node++)
            {
                cluster.Change(node, options => options with
                {
                    Peers = [.. options.Peers.Select(peer => peer == old ? address : peer)],
                });
            }
        }
    }

    /// <summary>Records the jobs accepted during a scenario, and verifies them at the end.</summary>
    private sealed class Journey(ClusterUnderTest cluster, ITestOutputHelper output)
    {
        private readonly List<string> _accepted = [];

        public static async Task<Journey> StartAsync(
            ClusterUnderTest cluster, ITestOutputHelper output, params int[] nodes)
        {
            var journey = new Journey(cluster, output);
            await Task.WhenAll(nodes.Select(cluster.StartAsync));
            await cluster.WaitForLeaderAsync();
            for (int job = 0; job < 5; job++)
            {
                await journey.EnqueueAsync(nodes[job % nodes.Length]);
            }

            return journey;
        }

        public async Task EnqueueAsync(int node) => _accepted.Add(await cluster.EnqueueAsync(node));

        public Task UntilHasAllJobsAsync(int node) => Wait.UntilAsync(
            () => cluster.JobsOf(node).Read(tables => tables.Jobs.Count) == _accepted.Count,
            $"node {node} has all {_accepted.Count} jobs");

        /// <summary>Starts any of these nodes that are stopped, and asserts that they become the voters and hold all
        /// jobs.</summary>
        public async Task EndAsync(params int[] voters)
        {
            await Task.WhenAll(voters.Except(cluster.Running).ToArray().Select(cluster.StartAsync));
            await cluster.UntilVotersAsync(voters);
            await EnqueueAsync(voters[^1]);
            foreach (int voter in voters)
            {
                await UntilHasAllJobsAsync(voter);
            }

            string[] pulled = [.. (await cluster.PullAsync(voters[0], 100)).Select(job => job.Id).Order()];
            output.WriteLine($"{_accepted.Count} jobs accepted, {pulled.Length} there at the end");
            Assert.Equal(_accepted.Order(), pulled);
        }
    }
}
