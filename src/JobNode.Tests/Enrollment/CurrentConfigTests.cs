using System.Net;
using JobNode.Api.LongPolling;
using JobNode.Membership.Config;
using JobNode.Raft;
using JobNode.Security;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Enrollment;

/// <summary>Node 0 leads, and node 1 is a worker whose copy of the config falls behind.</summary>
public sealed class CurrentConfigTests : IAsyncDisposable
{
    private const string FetchPath = "/jobnode.Nodes/ReadRules";

    private readonly ClusterUnderTest _cluster = new(2, adapt: (options, node) =>
        options with { Peers = node == 0 ? [] : [options.Peers[0]], ComputeOnly = node == 1 });

    private volatile bool _isFetchHeld;

    private TokenRemovals Removals => field ??= new(_cluster);

    [Fact]
    public async Task A_new_restarted_or_cut_off_node_holds_requests_until_it_can_judge_them_by_the_leaders_config()
    {
        await _cluster.StartAsync(0);
        await Removals.CloseClusterAsync();
        TaskCompletionSource fetches = HoldFetches();
        await StartWorkerAsync();
        await AssertRefusedOnceFetchedAsync(fetches);

        string token = await Removals.AddAsync();
        await _cluster.StopAsync(1);
        await Removals.RemoveAsync(token, absent: 1);
        fetches = HoldFetches();
        await StartWorkerAsync();
        await AssertRefusedOnceFetchedAsync(fetches);

        token = await Removals.AddAsync();
        fetches = HoldFetches();
        await Wait.UntilAsync(() => _isFetchHeld, "no earlier fetch is under way");
        await Removals.RemoveAsync(token, absent: 1);
        _cluster.Clock.Skip(ConfigSync.Lease);
        await AssertRefusedOnceFetchedAsync(fetches);

        Assert.Equal(3, _cluster.JobsOf(0).Read(tables => tables.Jobs.Count));
    }

    [Fact]
    public async Task The_first_token_ends_the_long_polls_and_streams_that_have_none()
    {
        await _cluster.StartAsync(0);
        await StartWorkerAsync();
        string job = await _cluster.EnqueueAsync(0, iterations: 1_000_000);
        using var anonymous = new HttpClient();
        Task<HttpResponseMessage> pull = anonymous.PostAsync(_cluster.Api(1, "/pullCompleted?top=1&wait=60"), null);
        Task<HttpResponseMessage> read = anonymous.GetAsync(_cluster.Api(1, $"/jobs/{job}?wait=60"));
        using var eventSource = new HttpClient { DefaultRequestHeaders = { { "Accept", "text/event-stream" } } };
        await using Stream stream = await eventSource.GetStreamAsync(_cluster.Api(1, "/events"));
        await _cluster.UntilPullsWaitAsync(1);
        await Wait.UntilAsync(() => _cluster.Get<JobWaiters>(0).Count == 1, "the read waits");

        await Removals.CloseClusterAsync();
        string finished = await _cluster.EnqueueAsync(0);
        await _cluster.Http.DeleteAsync(_cluster.Api(0, $"/jobs/{job}"));

        Assert.All(await Task.WhenAll(pull, read), response => Assert.Equal(HttpStatusCode.Unauthorized, response.StatusCode));
        await Assert.ThrowsAnyAsync<IOException>(() => stream.CopyToAsync(Stream.Null));
        Assert.Equal(finished, Assert.Single(await _cluster.PullAsync(1, 9)).Id);
    }

    [Fact]
    [SystemTest]
    public async Task Without_a_leader_a_known_token_reads_the_status_and_drains_and_a_new_one_is_not_called_invalid()
    {
        await _cluster.StartAsync(0);
        await StartWorkerAsync();
        string known = await Removals.AddAsync();
        await _cluster.StopAsync(0);
        _cluster.Clock.Skip(ConfigSync.Lease);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, await SendAsync(HttpMethod.Get, "/status", Secrets.Create()));
        Assert.Equal(HttpStatusCode.Unauthorized, await SendAsync(HttpMethod.Get, "/status", ""));
        foreach (string path in (string[])["/status", "/events?last=1h", "/metrics"])
        {
            Assert.Equal(HttpStatusCode.OK, await SendAsync(HttpMethod.Get, path, known));
        }

        _cluster.Incidents.Allow(Incidents.ShutDown, node: 1);
        Assert.Equal(HttpStatusCode.OK, await SendAsync(HttpMethod.Post, "/drain", known));
    }

    [Fact]
    public async Task Requests_share_the_leaders_confirmation_of_the_config()
    {
        const int Requests = 200;
        int fetches = 0;
        _cluster.Network.OnRequest = request =>
        {
            if (request.RequestUri!.AbsolutePath == FetchPath)
            {
                Interlocked.Increment(ref fetches);
            }
        };
        await _cluster.StartAsync(0);
        await StartWorkerAsync();

        for (int i = 0; i < Requests; i++)
        {
            await _cluster.EnqueueAsync(1);
        }

        Assert.InRange(fetches, 1, Requests / 2);
    }

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    private async Task StartWorkerAsync()
    {
        await _cluster.StartAsync(1);
        await Wait.UntilAsync(() => _cluster.Get<VoterSet>(1).Supports(LogProtocol.Oldest), "it has a report");
    }

    /// <summary>Commands still reach the leader.</summary>
    private TaskCompletionSource HoldFetches()
    {
        var fetches = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _isFetchHeld = false;
        _cluster.Network.Hold = request =>
        {
            if (request.RequestUri!.AbsolutePath != FetchPath)
            {
                return Task.CompletedTask;
            }

            _isFetchHeld = true;
            return fetches.Task;
        };
        return fetches;
    }

    private async Task AssertRefusedOnceFetchedAsync(TaskCompletionSource fetches)
    {
        Task<string> valid = _cluster.EnqueueAsync(1);
        Task refused = Removals.AssertRefusedAsync(1, CancellationToken.None);
        await Wait.UntilAsync(
            () => refused.IsCompleted || _cluster.Get<StallTracker>(1).PendingCommands >= 5, "the commands are held");
        fetches.SetResult();
        await Task.WhenAll(valid, refused);
    }

    private async Task<HttpStatusCode> SendAsync(HttpMethod method, string path, string token)
    {
        using var request = new HttpRequestMessage(method, _cluster.Api(1, path));
        request.Headers.Authorization = new("Bearer", token);
        using HttpResponseMessage response = await _cluster.Http.SendAsync(request);
        return response.StatusCode;
    }
}
