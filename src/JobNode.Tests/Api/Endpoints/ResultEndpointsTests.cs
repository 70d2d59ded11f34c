using System.Diagnostics.Metrics;
using System.Net.Sockets;
using System.Security.Cryptography;
using System.Text;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Jobs;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Endpoints;

/// <summary>Leases, long polling, acknowledgements and proofs.</summary>
public sealed class ResultEndpointsTests(OneNode node) : IClassFixture<OneNode>
{
    [Fact]
    public async Task A_leased_result_becomes_pulled_once_acknowledged()
    {
        string id = await node.EnqueueAsync("a", "iterations=1&batch=ack");
        PulledJob leased = Assert.Single(await PullAsync("batch=ack&lease=1m"));
        Assert.Equal((id, 1U), (leased.Id, leased.Deliveries));
        Assert.Empty(await PullAsync("batch=ack"));
        Assert.Equal("completed", (await node.ReadAsync(id)).State);
        Assert.Equal([id], await AcknowledgeAsync($"[\"{id}\",\"{Guid.NewGuid()}\"]"));
        Assert.Empty(await AcknowledgeAsync($"[\"{id}\"]"));
        Assert.Equal("pulled", (await node.ReadAsync(id)).State);
    }

    [Fact]
    public async Task Results_that_their_holder_hands_back_go_to_a_waiting_pull()
    {
        string id = await node.EnqueueAsync("a", "iterations=1&batch=nack");
        Assert.True(Assert.Single(await PullAsync("batch=nack&lease=1h", "once:first")).CanNack);
        Assert.Empty((await node.NackAsync("unstarted=true", "once:other", id)).Read(ApiJson.Default.ListString));
        Assert.Equal([id], (await node.NackAsync("unstarted=true", "once:first", id)).Read(ApiJson.Default.ListString));
        Assert.Equal(1U, Assert.Single(await PullAsync("batch=nack&lease=1h", "once:second")).Deliveries);

        Assert.Equal([id], (await node.NackAsync("delay=3m", "once:second", id)).Read(ApiJson.Default.ListString));
        Assert.Contains("since delivery 1 has failed", await node.Http.GetStringAsync($"/jobs/{id}/history"));
        Task<List<PulledJob>> waiting = PullAsync("batch=nack&lease=1m&wait=5m");
        await node.Cluster.UntilPullsWaitAsync(1);
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(3));
        PulledJob again = Assert.Single(await waiting);
        Assert.Equal((2U, false), (again.Deliveries, again.CanNack));
    }

    [Theory]
    [InlineData("", "once:k", "either a delay")]
    [InlineData("delay=1s&unstarted=true", "once:k", "either a delay")]
    [InlineData("delay=13h", "once:k", "up to 12 hours")]
    [InlineData("delay=1s", "k", "send the same key")]
    [InlineData("delay=0s", "once:k", "'x' is not a job ID")]
    public async Task An_invalid_nack_is_rejected(string query, string key, string hint) =>
        await OneNode.AssertProblemAsync(await node.NackAsync(query, key, "x"), 400, "nack-invalid", hint);

    [Fact]
    public async Task An_expired_lease_redelivers_the_result_to_a_waiting_pull()
    {
        string id = await node.EnqueueAsync("b", "iterations=1&batch=back");
        await PullAsync("batch=back&lease=3m");
        Task<List<PulledJob>> waiting = PullAsync("batch=back&lease=1m&wait=5m");
        await node.Cluster.UntilPullsWaitAsync(1);
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(3));
        PulledJob again = Assert.Single(await waiting);
        Assert.Equal((id, 2U), (again.Id, again.Deliveries));
    }

    [Fact]
    public async Task The_same_key_renews_a_lease()
    {
        await node.EnqueueAsync("c", "iterations=1&batch=renewed");
        await PullAsync("batch=renewed&lease=1h", key: "c");
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(50));
        PulledJob leased = Assert.Single(await PullAsync("batch=renewed&lease=30m", key: "c"));
        Assert.Equal(1U, leased.Deliveries);

        // The renewal's duration applies, from the time of the renewal.
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(20));
        Assert.Empty(await PullAsync("batch=renewed&lease=1h"));
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(11));
        Assert.Equal(2U, Assert.Single(await PullAsync("batch=renewed&lease=1h")).Deliveries);
    }

    [Fact]
    public async Task A_pull_whose_client_has_already_disconnected_takes_no_result()
    {
        Needs.Linux();
        const int Cork = 3;
        const int Calls = 20;
        string id = await node.EnqueueAsync("g", "iterations=1&batch=gone");

        // Kestrel records a connection's duration once the last of its requests has been handled.
        int ended = 0;
        using var listener = new MeterListener();
        listener.InstrumentPublished = (instrument, _) =>
        {
            if (instrument.Name == "kestrel.connection.duration" && instrument.Meter.Scope == node.Cluster.Get<IMeterFactory>(0))
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        listener.SetMeasurementEventCallback<double>((_, _, _, _) => Interlocked.Increment(ref ended));
        listener.Start();
        for (int call = 0; call < Calls; call++)
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            await socket.ConnectAsync(node.Http.BaseAddress!.Host, node.Http.BaseAddress.Port);

            // TCP_CORK puts the request and the FIN in one packet.
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, Cork, BitConverter.GetBytes(1));
            socket.Send(Encoding.ASCII.GetBytes(
                "POST /pullCompleted?top=1&batch=gone HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n\r\n"));
            socket.Shutdown(SocketShutdown.Both);
        }

        await Wait.UntilAsync(() => Volatile.Read(ref ended) >= Calls, "the node has handled every call");
        Assert.Equal(id, Assert.Single(await PullAsync("batch=gone")).Id);
    }

    [Fact]
    public async Task Without_a_lease_the_response_has_no_delivery_count()
    {
        await node.EnqueueAsync("d", "iterations=1&batch=plain");
        using HttpResponseMessage response = await node.Http.PostAsync("/pullCompleted?top=1&batch=plain", null);
        string json = await response.Content.ReadAsStringAsync();
        Assert.StartsWith("[{\"id\"", json, StringComparison.Ordinal);
        Assert.DoesNotContain("deliveries", json, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_long_poll_returns_as_soon_as_a_result_arrives()
    {
        Task<List<PulledJob>> waiting = PullAsync("batch=soon&wait=5m");
        Task<List<PulledJob>> other = PullAsync("batch=soon&wait=1m");
        await node.Cluster.UntilPullsWaitAsync(2);
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(1));
        Assert.Empty(await other);
        Assert.False(waiting.IsCompleted);
        string id = await node.EnqueueAsync("e", "iterations=1&batch=soon");
        Assert.Equal(id, Assert.Single(await waiting).Id);
    }

    [Fact]
    public async Task Empty_long_polls_write_nothing_to_the_log()
    {
        long before = node.Cluster.JobsOf(0).AppliedIndex;
        Task<List<PulledJob>[]> waiting = Task.WhenAll(Enumerable.Range(0, 40).Select(consumer => PullAsync(
            $"batch=none&wait=1m{(consumer % 2 == 0 ? "&lease=5s" : "")}", consumer % 2 == 0 ? $"vain {consumer}" : null)));
        await node.Cluster.UntilPullsWaitAsync(40);
        node.Cluster.Clock.Skip(TimeSpan.FromMinutes(1));
        Assert.All(await waiting, Assert.Empty);

        // Leave slack for the few entries that other tests write.
        Assert.InRange(node.Cluster.JobsOf(0).AppliedIndex - before, 0, 30);
    }

    [Fact]
    public async Task A_retried_pull_replays_the_results_that_arrived_during_its_wait()
    {
        Assert.Empty(await PullAsync("batch=repeated&wait=100ms", key: "f"));
        Task<List<PulledJob>> waiting = PullAsync("batch=repeated&wait=60s", key: "f");
        await node.Cluster.UntilPullsWaitAsync(1);
        node.Cluster.Clock.Skip(TimeSpan.FromSeconds(10));
        string id = await node.EnqueueAsync("f", "iterations=1&batch=repeated");
        Assert.Equal(id, Assert.Single(await waiting).Id);
        Assert.Equal(id, Assert.Single(await PullAsync("batch=repeated", key: "f")).Id);
    }

    [Theory]
    [InlineData("lease=0s", "lease-invalid", "from 1 second to 12 hours")]
    [InlineData("lease=13h", "lease-invalid", "from 1 second to 12 hours")]
    [InlineData("lease=soon", "lease-invalid", "from 1 second to 12 hours")]
    [InlineData("wait=1h", "wait-invalid", "up to 300 seconds")]
    public async Task Invalid_durations_are_rejected(string query, string type, string hint) => await OneNode.AssertProblemAsync(
        await node.Http.PostAsync($"/pullCompleted?top=1&{query}", null), 400, type, hint);

    [Theory]
    [InlineData("", "a JSON array of job IDs")]
    [InlineData("{\"id\":1}", "a JSON array of job IDs")]
    [InlineData("[1]", "a JSON array of job IDs")]
    [InlineData("[null]", "not a job ID")]
    [InlineData("[\"x\"]", "'x' is not a job ID")]
    public async Task A_body_without_ids_is_rejected(string body, string hint) => await OneNode.AssertProblemAsync(
        await node.Http.PostAsync("/ack", new StringContent(body)), 400, "ack-invalid", hint);

    [Fact]
    public async Task An_oversized_acknowledgement_is_rejected_before_its_body_is_sent()
    {
        var ids = new StreamContent(new MemoryStream(new byte[1]));
        ids.Headers.ContentLength = 400 << 20;
        using var request = new HttpRequestMessage(HttpMethod.Post, "/ack") { Content = ids };
        request.Headers.ExpectContinue = true;
        await OneNode.AssertProblemAsync(await node.Http.SendAsync(request), 400, "ack-invalid", "at most 4096 IDs");
    }

    [Fact]
    public async Task Curl_acknowledges_with_d_and_an_empty_list_is_no_error()
    {
        string id = await node.EnqueueAsync("g", "iterations=1&batch=curl");
        Assert.Equal($"[\"{id}\"]\n", await OneNode.CurlAsync("-d", $"[\"{id}\"]", $"{node.Url}/ack"));
        Assert.Equal("[]\n", await OneNode.CurlAsync("-d", "[]", $"{node.Url}/ack"));
    }

    [Fact]
    public async Task A_job_that_asks_for_a_proof_gets_one_when_it_is_completed()
    {
        string id = await node.EnqueueAsync("proof", "iterations=2&proof=true");
        await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/jobs/{id}/proof"), 409, "not-completed", "wait for it");
        await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/jobs/{id}/proof?partial=false"), 409, "not-completed");
        await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/jobs/{id}/proof?partial=half"), 400, "partial-invalid");
        string begun = $"jobnode-proof 1 sha512\n1 {BodyHash("proof")}\n";
        Assert.Equal(begun, await node.Http.GetStringAsync($"/jobs/{id}/proof?partial=true"));
        await node.CompleteAsync(id);
        foreach (string query in (string[])["", "?partial=true"])
        {
            Assert.Equal($"{begun}2 {new string('0', 128)}\n", await node.Http.GetStringAsync($"/jobs/{id}/proof{query}"));
        }

        string without = await node.EnqueueAsync("none", "iterations=1");
        await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/jobs/{without}/proof"), 404, "proof-unknown", "proof=true");
        await OneNode.AssertProblemAsync(await node.Http.GetAsync($"/jobs/{Guid.NewGuid()}/proof"), 404, "job-unknown");
        await OneNode.AssertProblemAsync(
            await node.PutAsync(new StringContent("x"), "iterations=1&proof=perhaps"), 400, "proof-invalid", "true or false");
    }

    [Fact]
    public async Task Lines_of_JSON_and_forms_can_ask_for_proofs()
    {
        string lines = "{\"text\":\"h\",\"iterations\":1,\"proof\":true}\n{\"text\":\"i\",\"iterations\":1,\"proof\":\"yes\"}\n"
            + "{\"text\":\"j\",\"iterations\":1,\"proof\":false}";
        using HttpResponseMessage response = await node.Http.PostAsync("/jobs?proof=true", new StringContent(lines));
        string[] ids = [.. (await response.Content.ReadAsStringAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries)
            .Select(line => line.Split('"')[3])];
        Assert.Equal([true, true, false], ids.Select(id => node.Cluster.JobsOf(0).Read(
            tables => tables.Jobs.Find(JobId.TryParse(id, out JobId job) ? job : default)!.Value.HasProof)));
    }

    private static string BodyHash(string text) =>
        Convert.ToHexStringLower(SHA512.HashData(Encoding.UTF8.GetBytes(text)));

    private Task<List<PulledJob>> PullAsync(string query, string? key = null) => node.PullAsync($"top=10&{query}", key);

    private async Task<List<string>> AcknowledgeAsync(string body) =>
        (await node.Http.PostAsync("/ack", new StringContent(body))).Read(ApiJson.Default.ListString);
}
