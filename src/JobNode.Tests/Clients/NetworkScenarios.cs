using System.Collections.Concurrent;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>
/// The third part of the list of network scenarios: waiting, consuming, redirects, choosing an address and reading a token. It
/// runs against every client but the dashboard, which talks only to the address that served it.
/// </summary>
public abstract class NetworkScenarios(OneNode node) : HandlerScenarios(node)
{
    [Fact]
    public async Task A_single_job_is_enqueued_once_although_its_response_is_lost()
    {
        Given.Script = request => request.IsFirstOfItsKind ? Faults.LostResponse : null;

        ClientOutcome outcome = await RunAsync(new ClientOperation.EnqueueOne(Path.Combine(Folder, "0"), Batch));

        Assert.True(outcome.Succeeded, outcome.Messages);
        Assert.Equal(1, (int?)(await ReadBatchAsync())["total"]);
    }

    [Theory]
    [InlineData("lost response")]
    [InlineData("504")]
    public async Task A_consumer_repeats_a_pull_with_the_same_key_and_acknowledges_every_result(string fault)
    {
        await Node.EnqueueAsync("a", $"iterations=1&batch={Batch}");
        await Node.EnqueueAsync("b", $"iterations=1&batch={Batch}");
        Given.Script = request => request.IsFirstOfItsKind ? Faults.Named(fault) : null;

        ClientOutcome outcome = await RunAsync(new ClientOperation.Consume(2, Batch));

        Assert.True(outcome.Succeeded, outcome.Messages);
        Assert.Equal(2, (int?)(await ReadBatchAsync())["pulled"]);
        string[] keys = [.. Given.Requests.Where(request => request.IsPull).Select(request => request.Key)];
        Assert.NotEmpty(keys[0]);
        Assert.Equal(keys[0], keys[1]);
    }

    [Fact]
    public async Task A_single_job_is_enqueued_although_its_first_attempt_is_swallowed_for_longer_than_the_retry_timeout()
    {
        Given.Script = request => request.IsEnqueue && request.IsFirstOfItsKind ? Faults.Silence : null;

        Task<ClientOutcome> run = RunAsync(new ClientOperation.EnqueueOne(Path.Combine(Folder, "0"), Batch));
        await UntilAsync(run, () => Given.Requests.Any(request => request.IsEnqueue), "the request is swallowed");
        Clock.Skip(OutlastingSeconds);

        await AssertSucceedsAsync(run);
        Assert.Equal(1, (int?)(await ReadBatchAsync())["total"]);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_poll_that_is_swallowed_for_longer_than_the_retry_timeout_is_repeated(bool consumes)
    {
        Follower follower = await FollowAsync(consumes);
        int polls = 0;

        Given.Script = request => request.IsLongPoll && Interlocked.Increment(ref polls) == 1 ? Faults.Silence : null;
        await follower.UntilAsync(() => polls > 0, "a poll is swallowed");
        Clock.Skip(OutlastingSeconds);

        await follower.FinishAsync();
    }

    [Theory]
    [InlineData(307)]
    [InlineData(308)]
    public async Task A_redirect_that_keeps_the_method_is_followed_and_the_token_stays_within_its_origin(int status)
    {
        ScriptedProxy other = await StartProxyAsync();
        Given.Script = request => Faults.Redirect(status, request.IsFirstOfItsKind ? Given.Address : other.Address);

        await AssertFolderIsSentAsync();

        Assert.All(Given.Requests, request => Assert.StartsWith("Bearer ", request.Authorization));
        Assert.All(other.Requests, request => Assert.Empty(request.Authorization));
    }

    [Theory]
    [InlineData(301)]
    [InlineData(302)]
    [InlineData(303)]
    public async Task A_redirect_that_would_turn_a_POST_into_a_GET_is_followed_by_reads_and_named_otherwise(int status)
    {
        ScriptedProxy other = await StartProxyAsync();
        Given.Script = _ => Faults.Redirect(status, other.Address);

        await AssertSucceedsAsync(RunAsync(new ClientOperation.Status()));
        ClientOutcome outcome = await SendFolderAsync();

        Assert.False(outcome.Succeeded);
        Assert.Contains($"http://{other.Address}", outcome.Messages);
        ProxiedRequest post = Assert.Single(Given.Requests, request => request.Method == "POST");
        Assert.DoesNotContain(other.Requests, request => request.Path == post.Path);
    }

    [Fact]
    public async Task A_redirect_to_another_origin_that_needs_the_token_is_named()
    {
        ScriptedProxy other = await StartProxyAsync();
        other.Script = _ => Faults.Problem(401, "token-needed", "A token is needed.");
        Given.Script = _ => Faults.Redirect(307, other.Address);

        ClientOutcome outcome = await RunAsync(new ClientOperation.Status());

        Assert.False(outcome.Succeeded);
        Assert.Contains($"http://{other.Address}", outcome.Messages);
    }

    [Fact]
    public async Task Endless_redirects_are_named_and_not_retried()
    {
        Given.Script = _ => Faults.Redirect(302, Given.Address);

        ClientOutcome outcome = await RunAsync(new ClientOperation.Status());

        Assert.False(outcome.Succeeded);
        Assert.Contains("redirect", outcome.Messages);
        Assert.InRange(Given.Requests.Count, 2, 51);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_wait_or_a_consumer_outlasts_a_restart_behind_a_proxy(bool consumes)
    {
        Follower follower = await FollowAsync(consumes);

        Given.Script = _ => Faults.ErrorPage(502);
        int requests = Given.Requests.Count;
        await follower.UntilAsync(() => Given.Requests.Count >= requests + 8, "eight requests have failed");
        Given.Script = _ => null;

        await follower.FinishAsync();
    }

    [Fact]
    public async Task A_consumer_reports_each_outage_once_and_then_its_end()
    {
        Follower follower = await FollowAsync(consumes: true);
        for (int outage = 0; outage < 2; outage++)
        {
            Given.Script = request => request.IsPull ? Faults.Problem(503, "no-quorum", "There is no leader.") : null;
            await UntilMorePullsAsync();
            Clock.Skip(4);
            await UntilMorePullsAsync();
            Given.Script = _ => null;
            await UntilMorePullsAsync();
        }

        string[] lines = (await follower.FinishAsync()).Messages.Split('\n');
        Assert.Equal(2, lines.Count(line => line.Contains("Retrying") || line.Contains("no answer from")));
        Assert.Equal(2, lines.Count(line => line.Contains("the cluster answers again")));

        // A retry that waited for results would delay the second report.
        Assert.Distinct(Given.Requests.Where(request => request.IsPull && request.IsLongPoll).Select(poll => poll.Key));

        Task UntilMorePullsAsync()
        {
            int pulls = Given.Requests.Count(request => request.IsPull);
            return follower.UntilAsync(() => Given.Requests.Count(request => request.IsPull) > pulls + 2, "it pulls again");
        }
    }

    [Fact]
    public async Task Given_addresses_are_separated_by_commas_or_white_space_and_one_that_is_down_is_skipped()
    {
        ScriptedProxy second = await StartProxyAsync();
        ScriptedProxy third = await StartProxyAsync();
        Given.Script = _ => Faults.Reset;
        second.Script = _ => Faults.ErrorPage(502);

        ClientOutcome outcome = await RunAsync(
            new ClientOperation.Status(), nodes: $"{Given.Address},{second.Address} {third.Address}");

        Assert.True(outcome.Succeeded, outcome.Messages);
        Assert.NotEmpty(third.Requests);
    }

    [Fact]
    public async Task Given_addresses_are_tried_before_discovered_ones()
    {
        ScriptedProxy discovered = await StartPeerAsync();
        ScriptedProxy second = await StartProxyAsync();
        second.Members = Given.Members;
        Given.Script = request => request.IsStatus ? null : Faults.ErrorPage(503);

        await AssertFolderIsSentAsync(nodes: $"{Given.Address},{second.Address}");

        Assert.Equal(0, discovered.WorkRequests);
    }

    [Fact]
    public async Task After_a_503_from_a_balancer_nothing_is_sent_to_the_unreachable_addresses_of_its_nodes()
    {
        ScriptedProxy unreachable = await StartPeerAsync();
        unreachable.Script = _ => Faults.Silence;
        Given.Members = [.. Given.Members.Select(member => member with { ApiAddress = unreachable.Address })];
        Given.Script = request => request.IsChange && request.IsFirstOfItsKind ? Faults.ErrorPage(503) : null;

        await AssertFolderIsSentAsync();

        Assert.Equal(0, unreachable.WorkRequests);
    }

    [Theory]
    [InlineData("reset")]
    [InlineData("502")]
    public async Task If_the_given_address_stays_down_a_discovered_one_is_probed_and_then_used(string fault)
    {
        ScriptedProxy discovered = await StartPeerAsync();
        Follower follower = await FollowAsync(consumes: true);

        Given.Script = _ => Faults.Named(fault);
        await follower.UntilMoreRequestsAsync(discovered);

        await follower.FinishAsync();
        Assert.Equal(["/livez", "/status"], discovered.Requests.Take(2).Select(request => request.Path));
        Assert.All(discovered.Requests, request => Assert.Equal(request.IsLivez, request.Authorization.Length == 0));
    }

    [Fact]
    public async Task A_discovered_node_that_is_listed_as_too_old_to_name_its_cluster_is_used()
    {
        ScriptedProxy discovered = await StartPeerAsync();
        Given.Members = [.. Given.Members.Select(member => member with { Version = "0.35.0" })];
        discovered.Script = _ => Faults.UnnamedCluster;
        Follower follower = await FollowAsync(consumes: false);

        Given.Script = _ => Faults.Reset;
        await follower.UntilMoreRequestsAsync(discovered);

        await follower.FinishAsync();
    }

    [Theory]
    [InlineData("another program", "0.36.0")]
    [InlineData("another program", "0.35.0")]
    [InlineData("another cluster", "0.36.0")]
    [InlineData("another cluster", "0.35.0")]
    [InlineData("an old node", "0.36.0")]
    [InlineData("a redirect to the cluster", "0.36.0")]
    public async Task A_discovered_address_that_does_not_name_the_cluster_gets_no_token(string listener, string listedVersion)
    {
        ScriptedProxy stranger = await StartProxyAsync();
        ScriptedProxy unlisted = await StartProxyAsync();
        unlisted.Members = Given.Members = [new Member("00000000000000b1", stranger.Address, listedVersion)];
        stranger.Script = _ => listener switch
        {
            "another program" => Faults.ErrorPage(200),
            "an old node" => Faults.UnnamedCluster,
            "a redirect to the cluster" => Faults.Redirect(307, unlisted.Address),
            _ => null,
        };
        Follower follower = await FollowAsync(consumes: true);

        Given.Script = _ => Faults.Reset;
        await follower.UntilAsync(() => stranger.Requests.Count > 1, "the discovered address is probed twice");
        Given.Script = _ => null;

        await follower.FinishAsync();
        Assert.All(stranger.Requests, request => Assert.Empty(request.Authorization));
    }

    [Fact]
    public async Task A_discovered_node_that_refuses_work_does_not_keep_the_client_from_the_others()
    {
        ScriptedProxy refusing = await StartPeerAsync();
        ScriptedProxy healthy = await StartPeerAsync();
        refusing.Script = request => request.IsProbe ? null : Faults.Problem(503, "no-quorum", "There is no leader.");
        healthy.Script = _ => refusing.WorkRequests == 0 ? Faults.Reset : null;
        Follower follower = await FollowAsync(consumes: false);

        Given.Script = refusing.Script;
        await follower.UntilMoreRequestsAsync(healthy);

        await follower.FinishAsync();
    }

    [Fact]
    public async Task While_a_tunnel_is_down_another_cluster_at_the_discovered_address_is_named_once_and_not_used()
    {
        ScriptedProxy foreign = await StartProxyAsync();
        Given.Members = [new Member("00000000000000b1", foreign.Address)];
        Follower follower = await FollowAsync(consumes: true);

        Given.Script = _ => Faults.Reset;
        await follower.UntilAsync(() => foreign.Requests.Count > 1, "the discovered address is probed twice");
        Given.Script = _ => null;

        ClientOutcome outcome = await follower.FinishAsync();
        Assert.Equal(0, foreign.WorkRequests);
        Assert.Single(outcome.Messages.Split('\n'), line => line.Contains(foreign.Address) && line.Contains("another cluster"));
    }

    [Fact]
    public async Task A_discovered_address_is_probed_again_each_time_because_another_cluster_may_have_taken_it()
    {
        ScriptedProxy discovered = await StartPeerAsync();
        Follower follower = await FollowAsync(consumes: false);
        await MoveAsync(follower, from: Given, to: discovered);
        await MoveAsync(follower, from: discovered, to: Given);

        discovered.Members = [new Member("00000000000000b1", discovered.Address)];
        discovered.Script = _ => null;
        int work = discovered.WorkRequests;
        int requests = discovered.Requests.Count;
        Given.Script = _ => Faults.Reset;
        await follower.UntilAsync(() => discovered.Requests.Count > requests + 1, "the discovered address is probed twice");
        Given.Script = _ => null;

        await follower.FinishAsync();
        Assert.Equal(work, discovered.WorkRequests);
    }

    [Fact]
    public async Task Without_any_failure_the_client_returns_to_a_given_address_that_answers_again()
    {
        ScriptedProxy discovered = await StartPeerAsync();
        Follower follower = await FollowAsync(consumes: false);
        await MoveAsync(follower, from: Given, to: discovered);

        Given.Script = _ => null;
        for (int work = Given.WorkRequests, seconds = 0; Given.WorkRequests == work; seconds += 5)
        {
            Assert.True(seconds < 600, "The client stays on the discovered address.");

            // Steps this small let no request time out.
            Clock.Skip(5);
            int polls = discovered.WorkRequests;
            await follower.UntilAsync(() => discovered.WorkRequests > polls + 1 || Given.WorkRequests > work, "it polls again");
        }

        await follower.FinishAsync();
    }

    [Fact]
    public async Task After_a_restore_the_cluster_at_the_given_address_replaces_the_old_one()
    {
        ScriptedProxy old = await StartPeerAsync();
        Follower follower = await FollowAsync(consumes: false);
        await MoveAsync(follower, from: Given, to: old);

        Given.Members = [new Member("00000000000000c1", Given.Address)];
        ScriptedProxy restored = await StartPeerAsync();
        await MoveAsync(follower, from: old, to: Given);
        old.Script = _ => null;
        int work = old.WorkRequests;
        await MoveAsync(follower, from: Given, to: restored);

        await follower.FinishAsync();
        Assert.Equal(work, old.WorkRequests);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_rotated_token_is_read_again_from_its_file(bool isGivenDown)
    {
        const string Rotated = "the-second-token-0123456789";
        ScriptedProxy discovered = await StartPeerAsync();
        Follower follower = await FollowAsync(consumes: true);

        await File.WriteAllTextAsync(TokenFile, $"{Rotated}\n");
        discovered.Script = request => request.IsLivez || request.Authorization == $"Bearer {Rotated}"
            ? null
            : Faults.Problem(401, "token-needed", "The token is unknown.");
        Given.Script = isGivenDown ? _ => Faults.Reset : discovered.Script;
        await follower.UntilMoreRequestsAsync(isGivenDown ? discovered : Given, 2);

        await follower.FinishAsync();
    }

    [Fact]
    public async Task A_refused_token_whose_file_has_not_changed_is_not_sent_again()
    {
        Given.Script = _ => Faults.Problem(401, "token-needed", "The token is unknown.");

        ClientOutcome outcome = await RunAsync(new ClientOperation.Status());

        Assert.False(outcome.Succeeded);
        Assert.Contains("The token is unknown.", outcome.Messages);
        Assert.Single(Given.Requests);
    }

    /// <summary>The first attempt of each change meets the old node, and so does every later change on that connection.</summary>
    [Theory]
    [InlineData("unknown parameter")]
    [InlineData("unknown route")]
    public async Task A_connection_that_a_balancer_has_tied_to_an_older_node_is_replaced(string fault)
    {
        var oldConnections = new ConcurrentDictionary<string, bool>();
        Given.Members = MostlyUpgraded();
        Given.Script = request =>
        {
            if (request.IsChange && request.IsFirstOfItsKind)
            {
                oldConnections[request.Connection] = true;
            }

            return request.IsChange && oldConnections.ContainsKey(request.Connection) ? Faults.Named(fault) : null;
        };

        await AssertFolderIsSentAsync();
    }

    [Fact]
    public async Task If_every_repeat_meets_an_older_node_its_refusal_is_reported()
    {
        Given.Members = MostlyUpgraded();
        Given.Script = request => request.IsEnqueue ? Faults.UnknownParameter : null;

        ClientOutcome outcome = await RunAsync(new ClientOperation.EnqueueOne(Path.Combine(Folder, "0"), Batch));

        Assert.False(outcome.Succeeded);
        Assert.Contains("Unknown parameter", outcome.Messages);
    }

    /// <summary>Takes one address down and another up, and waits until the client works with the latter.</summary>
    private static async Task MoveAsync(Follower follower, ScriptedProxy from, ScriptedProxy to)
    {
        to.Script = _ => null;
        from.Script = _ => Faults.Reset;

        // By the third request, the client has also had the chance to refresh its list of nodes.
        await follower.UntilMoreRequestsAsync(to, 3);
    }

    /// <summary>Starts an address that the given one advertises as another node of its cluster.</summary>
    private async Task<ScriptedProxy> StartPeerAsync()
    {
        ScriptedProxy peer = await StartProxyAsync();
        var member = new Member($"{Random.Shared.NextInt64():x16}", peer.Address);
        foreach (ScriptedProxy proxy in Proxies.Where(proxy => proxy != Given && proxy.Members.Contains(Given.Members[0])))
        {
            proxy.Members = [.. proxy.Members, member];
        }

        peer.Members = [member, .. Given.Members];
        Given.Members = [.. Given.Members, member];
        return peer;
    }

    /// <summary>Starts a client that waits for a pending job or for its result, and returns once it polls.</summary>
    private async Task<Follower> FollowAsync(bool consumes)
    {
        string id = await Node.EnqueueAsync(Batch, $"iterations=1000000&batch={Batch}");
        ClientOperation operation = consumes ? new ClientOperation.Consume(1, Batch) : new ClientOperation.Wait(id);
        var follower = new Follower(Node, id, RunAsync(operation));
        await follower.UntilMoreRequestsAsync(Given, 3);
        return follower;
    }

    /// <summary>A running client, which ends when its job is completed.</summary>
    private sealed class Follower(OneNode node, string job, Task<ClientOutcome> run)
    {
        public Task UntilAsync(Func<bool> condition, string expectation) =>
            SendingScenarios.UntilAsync(run, condition, expectation);

        public Task UntilMoreRequestsAsync(ScriptedProxy proxy, int count = 1)
        {
            int before = proxy.WorkRequests;
            return UntilAsync(() => proxy.WorkRequests >= before + count, $"{proxy.Address} gets {count} more requests");
        }

        public async Task<ClientOutcome> FinishAsync()
        {
            await node.CompleteAsync(job);
            return await AssertSucceedsAsync(run);
        }
    }
}
