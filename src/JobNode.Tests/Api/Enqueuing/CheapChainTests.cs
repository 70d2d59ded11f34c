using System.Security.Cryptography;
using JobNode.Api.Enqueuing;
using JobNode.Api.Parsing;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Raft;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Enqueuing;

[SystemTest]
public sealed class CheapChainTests
{
    [Theory]
    [InlineData("sha512", 2)]
    [InlineData("sha256", CheapChains.MaxIterations)]
    public async Task A_short_chain_has_its_result_when_the_enqueue_returns(string hash, int iterations)
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 1, threads: 1, verifyShare: 1);
        string expected = Convert.ToHexStringLower(Enumerable.Range(0, iterations).Aggregate(
            "x"u8.ToArray(), (data, _) => hash == "sha512" ? SHA512.HashData(data) : SHA256.HashData(data)));
        string path = $"/jobs?iterations={iterations}&hash={hash}";

        Assert.Matches("""^{"id":"[-0-9a-f]{36}"}\n$""", await PostAsync(cluster, path, wantsResults: false));
        Assert.Equal(expected, Assert.Single(await cluster.PullAsync(0, top: 9)).Result);
        Assert.EndsWith($",\"result\":\"{expected}\"}}\n", await PostAsync(cluster, path, wantsResults: true));
    }

    [Theory]
    [InlineData(0, 3, false)]
    [InlineData(1, 3, true)]
    [InlineData(1, CheapChains.MaxIterations + 1, false)]
    public async Task Any_other_job_is_left_to_the_scheduler(int threads, int count, bool hasProof)
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 1, threads, verifyShare: 0);
        var rows = new JobRow[1];
        cluster.Get<CheapChains>(0).TryFinish([new(new JobSettings { Iterations = (ulong)count, HasProof = hasProof })], rows);
        Assert.False(rows[0].HasResult);
    }

    [Fact]
    public async Task Jobs_that_share_lanes_keep_their_own_function_and_count()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 1, threads: 1, verifyShare: 0);
        NewJob[] jobs = [.. Enumerable.Range(0, 200).Select(i =>
            new NewJob(new JobSettings { Hash = HashFunction.All[i / 70 % 2].Kind, Iterations = (ulong)(2 + (i / 45)) })
            {
                Digest = HashFunction.All[i / 70 % 2].Hash([(byte)i]),
            })];
        var rows = new JobRow[jobs.Length];

        cluster.Get<CheapChains>(0).TryFinish(jobs, rows);

        Assert.All(jobs.Select(job => job.Settings), (job, i) => Assert.Equal(
            Convert.ToHexStringLower(TestChain.Iterate(HashFunction.NameOf(job.Hash), [(byte)i], (int)job.Iterations)),
            HashFunction.Of(job.Hash).Format(rows[i].Result)));
    }

    [Fact]
    public async Task Other_nodes_recompute_the_share_that_is_to_be_verified_and_all_iterations_are_counted()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3, threads: 1, verifyShare: 0.25);
        await SendAsync(cluster, jobs: 2_000);

        long ChainsOf(int node) => cluster.Get<CheapChains>(node).Iterations / 2;
        Assert.Equal(2_000, ChainsOf(0));

        // The standard deviation is 19.
        Assert.InRange(ChainsOf(1) + ChainsOf(2), 380, 620);
        Assert.Empty(FindQuarantined(cluster));
    }

    [Theory]
    [InlineData(3, 0, "", true)]
    [InlineData(3, 0, "&batch=b&source=folder", true)]
    [InlineData(3, 0, "", false)]
    [InlineData(3, 1, "", true)]
    [InlineData(2, 0, "", true)]
    [InlineData(2, 1, "", true)]
    public async Task A_faulty_receiver_or_witness_is_quarantined_and_its_results_are_not_stored(
        int nodes, int faulty, string query, bool hasWitnesses)
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes, threads: 1, verifyShare: 0.5, faulty);
        cluster.Network.BrokenPath = hasWitnesses ? null : "/jobnode.Nodes/Recompute";

        // A faulty witness is found once it is the first to be asked.
        int sent = 0;
        for (; sent < 1_600 && FindQuarantined(cluster).Length == 0; sent += 40)
        {
            await SendAsync(cluster, jobs: 40, query);
        }

        Quarantine quarantine = Assert.Single(FindQuarantined(cluster));
        Assert.Equal(cluster.Get<DataDirectory>(faulty).NodeId, quarantine.Node);
        Assert.Contains(hasWitnesses ? "agree on another" : "reference implementation computes", quarantine.Reason);
        await AssertResultsAsync(cluster, sent);
    }

    [Fact]
    public async Task A_sound_node_keeps_its_results_if_the_others_are_too_old_to_check_them()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 3, threads: 1, verifyShare: 1);
        cluster.Network.BrokenPath = "/jobnode.Nodes/Recompute";
        foreach (HashFunction function in HashFunction.All)
        {
            string path = $"/jobs?iterations=32&hash={function.Name}";
            Assert.Contains("\"result\"", await PostAsync(cluster, path, wantsResults: true));
        }

        Assert.Empty(FindQuarantined(cluster));
    }

    private static Quarantine[] FindQuarantined(ClusterUnderTest cluster) =>
        cluster.JobsOf(cluster.Leader()).Read(tables => tables.Quarantines.All.ToArray());

    /// <summary>Sends node 0 jobs of three iterations, which all have the same result.</summary>
    private static async Task SendAsync(ClusterUnderTest cluster, int jobs, string query = "")
    {
        using var lines = new StringContent(
            string.Concat(Enumerable.Range(0, jobs).Select(i => $"{{\"text\":\"x\",\"name\":\"{i}\"}}\n")));
        using HttpResponseMessage response = await cluster.Http.PostAsync(cluster.Api(0, $"/jobs?iterations=3{query}"), lines);
        Assert.StartsWith("{\"id\"", await response.Content.ReadAsStringAsync());
    }

    private static async Task AssertResultsAsync(ClusterUnderTest cluster, int jobs)
    {
        List<PulledJob> results = [];
        await Wait.UntilAsync(
            async () =>
            {
                results.AddRange(await cluster.PullAsync(0, top: 100));
                return results.Count == jobs;
            },
            () => "all jobs are completed");
        string expected = Convert.ToHexStringLower(SHA512.HashData(SHA512.HashData(SHA512.HashData("x"u8))));
        Assert.All(results, job => Assert.Equal(expected, job.Result));
    }

    private static async Task<ClusterUnderTest> StartAsync(int nodes, int threads, double verifyShare, int? faulty = null)
    {
        var cluster = new ClusterUnderTest(
            nodes, adapt: (options, _) => options with { Threads = threads, VerifyShare = verifyShare })
        {
            FaultyNode = faulty,
        };
        await cluster.StartAsync();
        await Wait.UntilAsync(
            () => cluster.Get<VoterSet>(0).Supports(LogProtocol.Current)
                && cluster.Get<ClusterView>(0).Report?.Members.Count(node => node.Version.Length > 0) == nodes,
            "node 0 knows all nodes");
        return cluster;
    }

    private static async Task<string> PostAsync(ClusterUnderTest cluster, string path, bool wantsResults)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, cluster.Api(0, path));
        request.Content = new StringContent("""{"text":"x"}""");
        request.Headers.Add("Prefer", wantsResults ? "return=representation" : "own-jobs");
        using HttpResponseMessage response = await cluster.Http.SendAsync(request);
        return await response.Content.ReadAsStringAsync();
    }
}
