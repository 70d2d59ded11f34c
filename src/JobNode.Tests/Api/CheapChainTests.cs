using System.Security.Cryptography;
using JobNode.Api.Endpoints;
using JobNode.Api.Parsing;
using JobNode.Hashing;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Api;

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
    [InlineData(1, 0, 0.0, 3, false)]
    [InlineData(1, 1, 0.0, 3, true)]
    [InlineData(1, 1, 0.0, CheapChains.MaxIterations + 1, false)]
    [InlineData(3, 1, 1.0, 3, false)]
    public async Task Any_other_job_is_left_to_the_scheduler(int nodes, int threads, double verifyShare, int count, bool hasProof)
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes, threads, verifyShare);
        var rows = new JobRow[1];
        cluster.Get<CheapChains>(0).TryFinish([new(new Job { Iterations = (ulong)count, HasProof = hasProof })], rows);
        Assert.False(rows[0].HasResult);
    }

    [Fact]
    public async Task Jobs_that_share_lanes_keep_their_own_function_and_count()
    {
        await using ClusterUnderTest cluster = await StartAsync(nodes: 1, threads: 1, verifyShare: 0);
        NewJob[] jobs = [.. Enumerable.Range(0, 200).Select(i =>
            new NewJob(new Job { Hash = HashFunction.All[i / 70 % 2].Kind, Iterations = (ulong)(2 + (i / 45)) })
            {
                Digest = HashFunction.All[i / 70 % 2].Hash([(byte)i]),
            })];
        var rows = new JobRow[jobs.Length];

        cluster.Get<CheapChains>(0).TryFinish(jobs, rows);

        Assert.All(jobs.Select(job => job.Settings), (job, i) => Assert.Equal(
            Convert.ToHexStringLower(Cli.TestChain.Iterate(HashFunction.NameOf(job.Hash), [(byte)i], (int)job.Iterations)),
            HashFunction.Of(job.Hash).Format(rows[i].Result)));
    }

    private static async Task<ClusterUnderTest> StartAsync(int nodes, int threads, double verifyShare)
    {
        var cluster = new ClusterUnderTest(
            nodes, adapt: (options, _) => options with { Threads = threads, VerifyShare = verifyShare });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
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
