using System.Net;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Api.Changes;
using JobNode.Api.Endpoints;
using JobNode.Api.Parsing;
using JobNode.Api.Proxying;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft.Proposing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using JobNode.Transport;

namespace JobNode.Tests.Api.Changes;

/// <summary>A delayed duplicate of a change arrives after its client has retried it and moved on.</summary>
[SystemTest]
public sealed class LateChangeTests
{
    [Fact]
    public async Task A_duplicate_with_a_key_is_a_no_op_on_every_node_even_after_failover()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int other = (leader + 1) % 3;
        await CallAsync(cluster, other, "PUT /enqueue?iterations=9&batch=b");
        string[] calls = ["POST /jobs/pause?batch=b", "POST /jobs/priority?batch=b&priority=9", "DELETE /batches/b"];
        foreach (string call in calls)
        {
            Assert.False((await CallAsync(cluster, other, call, "key")).Headers.Contains(JobEndpoints.ReplayedHeader));
        }

        await CallAsync(cluster, leader, "POST /jobs/resume?batch=b");
        string id = (await CallAsync(cluster, other, "PUT /enqueue?iterations=9&batch=b")).Read(ApiJson.Default.EnqueuedJob).Id;
        await cluster.CrashAsync(leader);
        foreach ((int node, string call) in cluster.Running.SelectMany(node => calls.Select(call => (node, call))))
        {
            Assert.True((await CallAsync(cluster, node, call, "key")).Headers.Contains(JobEndpoints.ReplayedHeader));
        }

        JobView job = (await CallAsync(cluster, other, $"GET /jobs/{id}")).Read(ApiJson.Default.JobView);
        Assert.Equal(("pending", false, 0), (job.State, job.Paused, job.Priority));
    }

    [Fact]
    public async Task A_forwarded_duplicate_is_ticketd_even_without_a_key()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await CallAsync(cluster, 0, "PUT /enqueue?iterations=9&batch=b");
        string ticket = TicketOf(await ForwardPauseAsync("none"));

        await CallAsync(cluster, 0, "POST /jobs/pause?batch=b");
        await CallAsync(cluster, 0, "POST /jobs/resume?batch=b");
        string current = TicketOf(await ForwardPauseAsync(ticket));

        Assert.Equal((0, 0), cluster.JobsOf(0).Read(tables => (tables.Pauses.All.Count, tables.Queues.Pending.PausedCount)));
        Assert.Equal(1, (await ForwardPauseAsync(current)).Read(ApiJson.Default.ChangedJobs).Jobs);

        static string TicketOf(HttpResponseMessage response)
        {
            Assert.Equal(HttpStatusCode.PreconditionFailed, response.StatusCode);
            return response.Headers.GetValues(ChangeSequencer.TicketHeader).Single();
        }

        async Task<HttpResponseMessage> ForwardPauseAsync(string ticket)
        {
            ClusterNetwork network = cluster.Get<ClusterNetwork>(0);
            var uri = new Uri(network.UriOf(cluster.Get<OwnAddresses>(0).Cluster), $"{LeaderProxy.Prefix}/jobs/pause?batch=b");
            using var request = new HttpRequestMessage(HttpMethod.Post, uri)
            {
                Version = HttpVersion.Version20,
                VersionPolicy = HttpVersionPolicy.RequestVersionExact,
                Headers = { { ChangeSequencer.TicketHeader, ticket } },
            };
            return await network.Http.SendAsync(request);
        }
    }

    [Fact]
    public async Task Concurrent_changes_through_a_follower_all_succeed()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync(nodes: 3);
        string[] ids = await Task.WhenAll(Enumerable.Range(0, 100).Select(_ => shared.EnqueueAsync("dev")));
        ChangedJobs[] changes = await Task.WhenAll(ids.Select(id => shared.ChangeAsync("dev", $"pause?id={id}")));
        Assert.All(changes, change => Assert.Equal(1, change.Jobs));
    }

    [Fact]
    public async Task A_key_that_an_older_leader_recorded_still_stops_its_duplicate()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        ByteString key = Query.ParseKey("old", "change /jobs/pause?batch=b").ToBytes();
        var record = new Command { Pull = new Pull { Key = key, BatchKey = key, Top = 1 } };
        await shared.Cluster.Get<Proposer>(0).ProposeAsync([record], default);
        Assert.Equal(0, (await shared.ChangeAsync("dev", "pause?batch=b", "Idempotency-Key: old")).Jobs);
    }

    private static async Task<HttpResponseMessage> CallAsync(ClusterUnderTest cluster, int node, string call, string? key = null)
    {
        HttpResponseMessage response = null!;
        await Wait.UntilAsync(
            async () =>
            {
                using var request = new HttpRequestMessage(new(call.Split(' ')[0]), cluster.Api(node, call.Split(' ')[1]));
                request.Headers.Add(ApiHeaders.IdempotencyKey, key is null ? [] : [key]);
                response = await cluster.Http.SendAsync(request);
                return response.StatusCode != HttpStatusCode.ServiceUnavailable;
            },
            () => $"{call} gets a response");
        return response.EnsureSuccessStatusCode();
    }
}
