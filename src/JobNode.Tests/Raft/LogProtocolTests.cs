using System.Globalization;
using System.Net;
using JobNode.Api.Endpoints;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Api;
using JobNode.Tests.Cluster;
using JobNode.Transport;

namespace JobNode.Tests.Raft;

/// <summary>Nodes of different versions work together.</summary>
public sealed class LogProtocolTests
{
    [Theory]
    [InlineData("3 3 3", 3)]
    [InlineData("3 3 2", 2)]
    [InlineData("3 3 0", 0)] // It has never been heard.
    [InlineData("3 3 3 worker:2", 3)]
    [InlineData("3 3 3 joining:2", 2)]
    [InlineData("joining:3", 3)]
    [InlineData("worker:3", 0)]
    public void The_log_has_only_what_all_voters_understand_even_the_one_that_is_about_to_be_added(string nodes, uint common)
    {
        Report report = ReportOf(nodes);
        LogProtocol.Negotiate(report, "joining", required: 0);
        Assert.Equal(common, report.Totals.Protocol);

        // All voters understood them, or they would not be there.
        LogProtocol.Negotiate(report, "joining", required: LogProtocol.LeasesAndProofs);
        Assert.Equal(LogProtocol.LeasesAndProofs, report.Totals.Protocol);
    }

    [Theory]
    [InlineData("3 3 3", 2, false)]
    [InlineData("3 3 0", 2, false)] // The log may have anything, although nothing new may be written now.
    [InlineData("3 3 2", 2, true)]
    [InlineData("3 3 2", 1, false)]
    public void Only_a_node_that_understands_the_whole_log_gets_a_vote(string voters, uint protocol, bool may) =>
        Assert.Equal(may, LogProtocol.MayJoin(new Member { Protocol = protocol }, ReportOf(voters).Members));

    [Fact]
    public void The_protocols_of_the_voters_are_still_known_after_a_restart()
    {
        string root = Directory.CreateTempSubdirectory("jobnode").FullName;
        try
        {
            using var folder = new DataDirectory(root);
            folder.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
            folder.KnownVoters = ["node-a 10.0.0.2:5001", "10.0.0.3:5001"];
            var self = new NodeAddress("10.0.0.1:5001", "10.0.0.1:5001", "10.0.0.1:5000", []);
            var addresses = new AddressBook(folder, self);
            Assert.Equal(0U, addresses.ProtocolOf("node-a"));

            addresses.LearnProtocols([new() { VoterName = "http://node-a/", Protocol = 2 }, new() { Address = "10.0.0.3:5001" }]);
            addresses.LearnProtocols([new() { VoterName = "http://node-a/" }]);

            addresses = new AddressBook(folder, self);
            Assert.Equal((2U, 0U), (addresses.ProtocolOf("node-a"), addresses.ProtocolOf("10.0.0.3:5001")));
            Assert.Equal(["10.0.0.2:5001", "10.0.0.3:5001"], addresses.VoterAddresses.Order());

            // Earlier versions read the first and the last word.
            Assert.Contains("node-a 2 10.0.0.2:5001", folder.KnownVoters);
        }
        finally
        {
            Directory.Delete(root, recursive: true);
        }
    }

    [Fact]
    public async Task After_a_power_failure_two_voters_deliver_leases_and_the_results_that_a_key_waits_for()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartAsync();
        await cluster.UntilWellAsync();
        await Task.WhenAll(cluster.Running.Select(UntilProtocolsAreSavedAsync));
        await cluster.CrashAsync(0, 1, 2);
        cluster.Network.Heal();
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.WaitForLeaderAsync();

        Assert.Equal("[]", await PullAsync("top=1"));
        string id = await cluster.EnqueueAsync(0);
        string found = "[]";
        await ClusterUnderTest.UntilAsync(
            async () => (found = await PullAsync("top=1")) != "[]", () => "the key that found nothing finds the result");
        Assert.Contains(id, found, StringComparison.Ordinal);
        Assert.Equal("[]", await PullAsync("top=1&lease=9s", key: "leases"));

        async Task UntilProtocolsAreSavedAsync(int node)
        {
            await ClusterUnderTest.UntilAsync(
                () => cluster.Get<VoterSet>(node).Names.All(voter => cluster.Get<AddressBook>(node).ProtocolOf(voter) > 0),
                "the protocols are known");

            // It runs after all earlier writes.
            var written = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            cluster.Get<BackgroundWriter>(node).Post(written, written.SetResult);
            await written.Task;
        }

        async Task<string> PullAsync(string query, string key = "polls")
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, cluster.Api(0, $"/pullCompleted?{query}"));
            request.Headers.Add(JobEndpoints.KeyHeader, key);
            using HttpResponseMessage answer = await cluster.Http.SendAsync(request);
            string text = (await answer.Content.ReadAsStringAsync()).TrimEnd();
            Assert.True(answer.IsSuccessStatusCode, text);
            return text;
        }
    }

    [Fact]
    public void The_node_to_update_is_named()
    {
        Assert.Equal("", new[] { new Member { Protocol = LogProtocol.Current } }.FindOutdated());
        var old = new Member { Protocol = 2, Version = "0.5.0", Address = "10.0.0.2:5001", ApiAddress = "10.0.0.2:5000" };
        Assert.Equal(
            "10.0.0.2:5000, which runs jobnode 0.5.0", new[] { new Member { Protocol = LogProtocol.Current }, old }.FindOutdated());
    }

    [Fact]
    public async Task Leases_and_proofs_are_refused_until_all_nodes_are_known_to_understand_them()
    {
        await using var cluster = new ClusterUnderTest(3);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Work";
        await cluster.StartAsync();
        HttpResponseMessage answer = new();
        foreach ((HttpMethod method, string call) in (IEnumerable<(HttpMethod, string)>)[
            (HttpMethod.Post, "/pullCompleted?top=1&lease=9s"), (HttpMethod.Put, "/enqueue?iterations=3&proof=true")])
        {
            // Only the leader knows the others here, and it may change.
            await ClusterUnderTest.UntilAsync(
                async () => (answer = await SendAsync(method, call)).StatusCode != HttpStatusCode.ServiceUnavailable,
                () => "the leader knows the others");
            await OneNode.AssertProblemAsync(answer, 501, "node-outdated", "which has not reported its version yet");
        }

        cluster.Network.BrokenPath = null;
        await ClusterUnderTest.UntilAsync(
            async () => (await SendAsync(HttpMethod.Post, "/pullCompleted?top=1&lease=9s")).IsSuccessStatusCode,
            () => "leases work");

        async Task<HttpResponseMessage> SendAsync(HttpMethod method, string call)
        {
            using var request = new HttpRequestMessage(method, cluster.Api(await cluster.WaitForLeaderAsync(), call))
            {
                Content = new StringContent("x"),
            };
            return await cluster.Http.SendAsync(request);
        }
    }

    /// <param name="nodes">The protocols of voters, or of another node after its name.</param>
    private static Report ReportOf(string nodes) => new()
    {
        Totals = new Totals(),
        Members =
        {
            nodes.Split(' ').Select(node => node.Split(':')).Select(words => new Member
            {
                Protocol = uint.Parse(words[^1], CultureInfo.InvariantCulture),
                IsVoter = words.Length == 1,
                VoterName = $"http://{words[0]}/",
            }),
        },
    };
}
