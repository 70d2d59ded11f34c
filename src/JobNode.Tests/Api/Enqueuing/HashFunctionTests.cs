using System.Net.Http.Headers;
using System.Text;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Hashing;
using JobNode.Settings;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Enqueuing;

/// <summary>The parameter "hash". The node has no hash threads, so these jobs have one iteration.</summary>
public sealed class HashFunctionTests(OneNode node) : IClassFixture<OneNode>
{
    private static readonly string Large = new('x', 2 << 20);

    [Theory]
    [InlineData("iterations=1&hash=NAME", null, false)]
    [InlineData("iterations=1&hash=TITLE", null, true)]
    [InlineData("", "hash iterations data", true)]
    [InlineData("", "data iterations hash", true)]
    [InlineData("iterations=1", "hash data", true)]
    [InlineData("iterations=1", "data hash", false)]
    public async Task The_function_comes_from_the_query_or_from_a_form(string query, string? order, bool isLarge)
    {
        string data = isLarge ? Large : "abc";
        foreach (HashFunction function in HashFunction.All)
        {
            string filled = query.Replace("NAME", function.Name).Replace("TITLE", function.Title);
            foreach ((string path, HttpContent body) in BodiesOf(function.Name, data, order))
            {
                string id = (await node.Http.PostAsync($"{path}?{filled}", body)).Read(ApiJson.Default.EnqueuedJob).Id;
                JobView job = await node.ReadAsync(id);
                Assert.Equal((function.Name, Iterate(function.Name, data, 1)), (job.Hash, job.Result));
            }
        }
    }

    [Fact]
    public async Task A_function_that_follows_a_large_file_and_its_iterations_is_refused()
    {
        foreach ((string path, HttpContent body) in BodiesOf("sha256", Large, "iterations data hash"))
        {
            await OneNode.AssertProblemAsync(await node.Http.PostAsync(path, body), 400, "hash-invalid", "put it first");
        }
    }

    [Fact]
    public async Task Each_line_may_have_its_own_function_and_results_name_it()
    {
        const string Lines = """
            {"text":"a"}
            {"text":"a","hash":"sha512"}
            {"text":"a","hash":"md5"}
            """;
        using HttpResponseMessage response =
            await node.Http.PostAsync("/jobs?iterations=1&hash=sha256&batch=lines", new StringContent(Lines));
        Assert.Contains(HashSetting.Choices, await response.Content.ReadAsStringAsync(), StringComparison.Ordinal);
        Assert.Equal(
            [("sha256", Iterate("sha256", "a", 1)), ("sha512", Iterate("sha512", "a", 1))],
            (await node.Http.PostAsync("/pullCompleted?top=9&batch=lines", null)).Read(ApiJson.Default.ListPulledJob)
                .Select(job => (job.Hash, job.Result)));
    }

    [Fact]
    public async Task A_key_cannot_be_reused_for_another_function()
    {
        await node.EnqueueAsync("a", "iterations=3", "function");
        await OneNode.AssertProblemAsync(
            await node.PutAsync(new StringContent("a"), "iterations=3&hash=sha256", "function"), 422, "idempotency-key-reused");
    }

    [Fact]
    public async Task Two_nodes_compute_spot_check_and_prove_chains_of_all_functions()
    {
        await using var cluster = new ClusterUnderTest(2, adapt: (options, _) => options with { Threads = 1, VerifyShare = 1 });
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        var ids = new List<string>();
        string HashOf(int job) => HashFunction.All[job % HashFunction.Count].Name;
        for (int job = 0; job < 40; job++)
        {
            string query = $"iterations={1_000 + job}&proof=true&hash={HashOf(job)}";
            using HttpResponseMessage response =
                await cluster.Http.PutAsync(cluster.Api(job % 2, $"/enqueue?{query}"), new StringContent($"{job}"));
            ids.Add(response.Read(ApiJson.Default.EnqueuedJob).Id);
        }

        for (int job = 0; job < ids.Count; job++)
        {
            (string hash, int iterations) = (HashOf(job), 1_000 + job);
            (await cluster.Http.GetAsync(cluster.Api(0, $"/jobs/{ids[job]}?wait=60s"))).Dispose();
            Assert.Equal(
                $"jobnode-proof 1 {hash}\n1 {Iterate(hash, $"{job}", 1)}\n{iterations} {Iterate(hash, $"{job}", iterations)}\n",
                await cluster.Http.GetStringAsync(cluster.Api(1, $"/jobs/{ids[job]}/proof")));
        }

        Assert.All((await cluster.StatusAsync(0)).Nodes, member => Assert.Null(member.Quarantine));
    }

    private static string Iterate(string hash, string data, int iterations) =>
        Convert.ToHexStringLower(TestChain.Iterate(hash, Encoding.UTF8.GetBytes(data), iterations));

    /// <summary>Returns the raw data if there is no order, or else each kind of form with its fields in that order.</summary>
    private static IEnumerable<(string Path, HttpContent Body)> BodiesOf(string hash, string data, string? order)
    {
        if (order is null)
        {
            yield return ("/enqueue", new StringContent(data));
            yield break;
        }

        (string Name, string Value)[] fields =
            [.. order.Split(' ').Select(name => (name, name == "data" ? data : name == "hash" ? hash : "1"))];
        yield return ("/enqueue", new StringContent(
            string.Join('&', fields.Select(field => $"{field.Name}={field.Value}")),
            new MediaTypeHeaderValue("application/x-www-form-urlencoded")));
        foreach (string path in (string[])["/enqueue", "/jobs"])
        {
            var form = new MultipartFormDataContent();
            Array.ForEach(fields, field => form.Add(new StringContent(field.Value), field.Name));
            yield return (path, form);
        }
    }
}
