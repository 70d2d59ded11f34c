using System.Text.Json;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Forwarding;
using JobNode.Harness;
using JobNode.Jobs;
using JobNode.Protocol;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Support;

/// <summary>A single-node fixture with no hash threads; tests complete its jobs themselves.</summary>
public sealed class OneNode : IAsyncLifetime
{
    /// <summary>
    /// The xunit collection for tests that read metrics. Metrics are process-wide, so these tests run serially.
    /// </summary>
    public const string Metrics = "metrics";

    internal const long MaxBodyBytes = 200 << 20;

    public OneNode()
        : this(threads: 0)
    {
    }

    /// <summary>For a test that needs the node to compute.</summary>
    internal OneNode(int threads) =>
        Cluster = new(1, adapt: (options, _) => options with { MaxBodyBytes = MaxBodyBytes, Threads = threads });

    internal ClusterUnderTest Cluster { get; }

    internal HttpClient Http { get; private set; } = null!;

    internal string Url => Cluster.Api(0, "").ToString().TrimEnd('/');

    public async ValueTask InitializeAsync()
    {
        await Cluster.StartIdleAsync();
        Http = new HttpClient { BaseAddress = Cluster.Api(0, "/") };
    }

    public async ValueTask DisposeAsync()
    {
        Http.Dispose();
        await Cluster.DisposeAsync();
    }

    internal async Task<HttpResponseMessage> PutAsync(HttpContent body, string query = "iterations=3", string? key = null)
    {
        using var request = new HttpRequestMessage(HttpMethod.Put, $"/enqueue?{query}") { Content = body };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        return await Http.SendAsync(request);
    }

    internal async Task<string> EnqueueAsync(string body, string query = "iterations=3", string? key = null)
    {
        using HttpResponseMessage response = await PutAsync(new StringContent(body), query, key);
        Assert.True(response.IsSuccessStatusCode, await response.Content.ReadAsStringAsync());
        return (await response.Content.ReadFromJsonAsync(ApiJson.Default.EnqueuedJob))!.Id;
    }

    internal async Task<JobView> ReadAsync(string id, string query = "") =>
        (await Http.GetFromJsonAsync($"/jobs/{id}{query}", ApiJson.Default.JobView))!;

    internal async Task<List<PulledJob>> PullAsync(string query, string? key = null) =>
        (await PostAsync($"/pullCompleted?{query}", key, body: "")).Read(ApiJson.Default.ListPulledJob);

    internal Task<HttpResponseMessage> NackAsync(string query, string key, params string[] ids) =>
        PostAsync($"/nack?{query}", key, JsonSerializer.Serialize([.. ids], ApiJson.Default.ListString));

    internal async Task CompleteAsync(string id)
    {
        Assert.True(JobId.TryParse(id, out JobId job));
        await Cluster.Get<CommandRouter>(0).SendAsync(
            new Command { Complete = new() { Id = job.ToBytes(), Digest = ByteString.CopyFrom(new byte[64]) } }, default);
    }

    internal async Task CheckpointAsync(string id, ulong done)
    {
        Assert.True(JobId.TryParse(id, out JobId job));
        var progress = new ChainState { Id = job.ToBytes(), Digest = ByteString.CopyFrom(new byte[64]), Done = done };
        await Cluster.Get<CommandRouter>(0).SendAsync(new Command { Checkpoint = progress }, default);
    }

    internal static async Task AssertProblemAsync(HttpResponseMessage response, int status, string type, string hint = "")
    {
        string text = await response.Content.ReadAsStringAsync();
        Assert.True(response.Content.Headers.ContentType?.MediaType == "application/problem+json", text);
        ProblemView problem = JsonSerializer.Deserialize(text, ApiJson.Default.ProblemView)!;
        Assert.Equal(($"/problems/{type}", status), (problem.Type, problem.Status));
        Assert.Equal(status, (int)response.StatusCode);
        Assert.Contains(hint, problem.Detail, StringComparison.Ordinal);
        response.Dispose();
    }

    internal static async Task<string> CurlAsync(params string[] arguments)
    {
        Subprocess curl = await Subprocess.TryAsync(Needs.Program("curl"), ["-sS", "--max-time", "240", .. arguments]);
        Assert.True(curl.Code == 0, $"curl ended with {curl.Code}: {curl.Errors}{curl.Output}");
        return curl.Output;
    }

    private async Task<HttpResponseMessage> PostAsync(string path, string? key, string body)
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = new StringContent(body) };
        if (key is not null)
        {
            request.Headers.Add("Idempotency-Key", key);
        }

        return await Http.SendAsync(request);
    }
}

internal static class ResponseAssertions
{
    /// <summary>Asserts success and deserializes the response.</summary>
    public static T Read<T>(this HttpResponseMessage response, System.Text.Json.Serialization.Metadata.JsonTypeInfo<T> type)
    {
        using (response)
        {
            string text = new StreamReader(response.Content.ReadAsStream()).ReadToEnd();
            Assert.True(response.IsSuccessStatusCode, text);
            return JsonSerializer.Deserialize(text, type)!;
        }
    }
}
