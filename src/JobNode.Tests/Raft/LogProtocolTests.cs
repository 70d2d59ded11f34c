using System.Globalization;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Hashing;
using JobNode.Tests.Support;
using JobNode.Transport;
using static JobNode.Tests.Jobs.RandomCommands;

namespace JobNode.Tests.Raft;

/// <summary>Tests feature gating in clusters of mixed versions.</summary>
public sealed class LogProtocolTests
{
    [Theory]
    [InlineData("19 19 19", 19)]
    [InlineData("19 19 18", 18)]
    [InlineData("19 19 19 worker:18", 19)]
    [InlineData("19 19 19 joining:18", 18)]
    [InlineData("joining:19", 19)]
    [InlineData("worker:19", 0)]
    public void The_negotiated_protocol_is_the_lowest_of_the_voters_and_the_learner(string nodes, uint common)
    {
        Report report = ReportOf(nodes);
        LogProtocol.Negotiate(report, "joining", required: 0);
        Assert.Equal(common, report.Totals.Protocol);

        // If the state already uses a protocol, all voters must support it.
        LogProtocol.Negotiate(report, "joining", required: LogProtocol.Current);
        Assert.Equal(LogProtocol.Current, report.Totals.Protocol);
    }

    [Theory]
    [InlineData("19 19 17", 18)]
    [InlineData("19 19 0", 18)] // The third voter has never reported.
    [InlineData("19 17 17", 17)]
    [InlineData("18 18 8 8", 8)]
    public void A_majority_does_not_wait_for_a_voter_that_can_only_return_upgraded(string nodes, uint common)
    {
        Report report = ReportOf(nodes);
        LogProtocol.Negotiate(report, learner: null, required: 0);
        Assert.Equal(common, report.Totals.Protocol);
    }

    [Theory]
    [InlineData("3 3 3", 2, false)]
    [InlineData("3 3 0", 2, false)] // The log may use protocol 3, even though the unknown voter blocks new features.
    [InlineData("3 3 2", 2, true)]
    [InlineData("3 3 2", 1, false)]
    public void Only_a_node_that_supports_the_whole_log_is_promoted(string voters, uint protocol, bool mayJoin) =>
        Assert.Equal(mayJoin, LogProtocol.MayJoin(new Member { Protocol = protocol }, ReportOf(voters).Members));

    [Fact]
    public void The_protocols_of_the_voters_survive_a_restart()
    {
        using var root = TempPath.CreateDirectory();
        using var directory = new DataDirectory(root);
        directory.ResolveVoterName(new Uri("http://10.0.0.1:5001/"));
        directory.KnownVoters = ["node-a 10.0.0.2:5001", "10.0.0.3:5001"];
        var self = new OwnAddresses("10.0.0.1:5001", "10.0.0.1:5001", "10.0.0.1:5000", []);
        var addresses = new AddressBook(directory, self);
        Assert.Equal(0U, addresses.ProtocolOf("node-a"));

        addresses.LearnProtocols([new() { VoterName = "http://node-a/", Protocol = 2 }, new() { Address = "10.0.0.3:5001" }]);
        addresses.LearnProtocols([new() { VoterName = "http://node-a/" }]);

        addresses = new AddressBook(directory, self);
        Assert.Equal((2U, 0U), (addresses.ProtocolOf("node-a"), addresses.ProtocolOf("10.0.0.3:5001")));
        Assert.Equal(["10.0.0.2:5001", "10.0.0.3:5001"], addresses.VoterAddresses.Order());

        // Older versions read only the first and last words of each line.
        Assert.Contains("node-a 2 10.0.0.2:5001", directory.KnownVoters);
    }

    [Fact]
    [SystemTest]
    public async Task After_a_power_failure_two_of_three_voters_serve_leases_and_keyed_pulls()
    {
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { Threads = 1 });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        await Task.WhenAll(cluster.Running.Select(UntilProtocolsAreSavedAsync));
        await cluster.CrashAsync(0, 1, 2);
        cluster.Network.Heal();
        await Task.WhenAll(cluster.StartAsync(0), cluster.StartAsync(1));
        await cluster.WaitForLeaderAsync();

        Assert.Equal("[]", await PullAsync("top=1"));
        string id = await cluster.EnqueueAsync(0);
        string found = "[]";
        await Wait.UntilAsync(
            async () => (found = await PullAsync("top=1")) != "[]", () => "the key that found nothing finds the result");
        Assert.Contains(id, found, StringComparison.Ordinal);
        Assert.Equal("[]", await PullAsync("top=1&lease=9s", key: "leases"));

        async Task UntilProtocolsAreSavedAsync(int node)
        {
            await Wait.UntilAsync(
                () => cluster.Get<VoterSet>(node).Names.All(voter => cluster.Get<AddressBook>(node).ProtocolOf(voter) > 0),
                "the protocols are known");

            // The writer is FIFO, so this completes after all earlier writes.
            var written = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            cluster.Get<BackgroundWriter>(node).Post(written, written.SetResult);
            await written.Task;
        }

        async Task<string> PullAsync(string query, string key = "polls")
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, cluster.Api(0, $"/pullCompleted?{query}"));
            request.Headers.Add(ApiHeaders.IdempotencyKey, key);
            using HttpResponseMessage response = await cluster.Http.SendAsync(request);
            string text = (await response.Content.ReadAsStringAsync()).TrimEnd();
            Assert.True(response.IsSuccessStatusCode, text);
            return text;
        }
    }

    /// <summary>A released protocol never gains a function: a voter that has it would halt at the first such job.</summary>
    [Theory]
    [InlineData(6, "sha512")]
    [InlineData(7, "sha512 sha256")]
    [InlineData(8, "sha512 sha256")]
    public void A_new_function_needs_a_new_protocol(uint released, string functions) =>
        Assert.Equal(functions, string.Join(' ', HashFunction.All.Where(function => function.Protocol <= released)));

    [Theory]
    [EachFunction]
    public void A_job_and_a_state_that_holds_it_require_the_protocol_of_its_function(string name)
    {
        HashFunction function = HashFunction.Find(name)!;
        var job = new Job { Id = Number(1), Digest = Digest(0), Iterations = 2, Hash = function.Kind };
        var machine = new JobStateMachine();
        machine.Apply(new Entry { TimeMs = 1, Commands = { new Command { EnqueueWithHash = job } } });
        Assert.Equal(function.Protocol, LogProtocol.RequiredBy(job));
        Assert.Equal(function.Protocol, LogProtocol.RequiredBy(machine.Tables));
        Assert.InRange(function.Protocol, 0U, LogProtocol.Current);
    }

    [Theory]
    [EachFunction]
    public void An_enqueue_names_the_protocol_of_its_job(string name)
    {
        Job job = new() { Hash = HashFunction.Find(name)!.Kind };
        Assert.All(
            (Job[])[job, new(job) { HasProof = true }, new(job) { SourceKey = 1 }],
            job => Assert.Equal(LogProtocol.RequiredBy(job), LogProtocol.ToEnqueue(job).Protocol));
    }

    [Fact]
    public void A_voter_halts_at_a_job_of_a_newer_protocol_instead_of_ignoring_its_fields()
    {
        var machine = new JobStateMachine();
        machine.Apply(EntryOf(id: 1, LogProtocol.Current));
        Assert.Throws<NewerDataException>(() => machine.Apply(EntryOf(id: 2, LogProtocol.Current + 1)));
        Assert.Equal(1, machine.Tables.Jobs.Count);

        static Entry EntryOf(int id, uint protocol) => new()
        {
            TimeMs = 1,
            Commands =
            {
                new Command { Enqueue = new() { Id = Number(id), Digest = Digest(0), Iterations = 2 }, Protocol = protocol },
            },
        };
    }

    [Fact]
    public void The_outdated_node_is_named()
    {
        Assert.Equal("", new[] { new Member { Protocol = LogProtocol.Current } }.FindOutdated());
        var old = new Member { Protocol = 2, Version = "0.5.0", Address = "10.0.0.2:5001", ApiAddress = "10.0.0.2:5000" };
        Assert.Equal(
            "10.0.0.2:5000, which runs jobnode 0.5.0",
            new[] { new Member { Protocol = LogProtocol.Current }, old }.FindOutdated());
    }

    /// <param name="nodes">One word per node: a voter's protocol, or name:protocol for a non-voter.</param>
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
