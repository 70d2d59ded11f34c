using System.Reflection;
using System.Security.Cryptography;
using System.Text.Json;
using System.Text.Json.Nodes;
using JobNode.Runtime;
using JobNode.Tests.Support;
using Microsoft.CodeAnalysis;
using NSwag;
using NSwag.CodeGeneration.CSharp;

namespace JobNode.Tests.Api;

/// <summary>Tests <c>/openapi.json</c> with an NSwag-generated client.</summary>
[SystemTest]
public sealed class GeneratedClientTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Program = """
        using System.IO;
        using System.Linq;
        using System.Net.Http;
        using System.Threading.Tasks;
        using Generated;

        public static class Program
        {
            public static async Task<string> RunAsync(HttpClient http)
            {
                var client = new Client(http);
                string key = System.Guid.NewGuid().ToString();
                var data = new FileParameter(new MemoryStream(new byte[] { 97 }), "data.bin");
                EnqueuedJob job = await client.EnqueueAsync("1", 3, "first", "generated", key, data);
                JobView read = await client.ReadJobAsync(job.Id, "30s");
                PulledJob pulled = (await client.PullCompletedAsync(10, null, "generated", key)).Single();
                JobPage page = await client.ListJobsAsync("pulled", "generated", null, 10, null);
                BatchView batch = (await client.ListBatchesAsync()).Single();
                string refusal = "";
                try
                {
                    await client.CancelJobAsync(job.Id);
                }
                catch (ApiException<ProblemView> error)
                {
                    refusal = error.Result.Type;
                }

                return $"{read.Name} {read.State} {pulled.Result} {page.Jobs.Count} {batch.Name} {refusal}";
            }
        }
        """;

    [Fact]
    public async Task A_generated_client_sends_a_job_and_gets_its_result()
    {
        OpenApiDocument description = await OpenApiDocument.FromJsonAsync(await node.Http.GetStringAsync("/openapi.json"));
        var settings = new CSharpClientGeneratorSettings
        {
            ClassName = "Client",

            // Code written against older versions, like the program above, must still compile when operations gain parameters.
            GenerateOptionalParameters = true,
        };
        settings.CSharpGeneratorSettings.Namespace = "Generated";
        settings.CSharpGeneratorSettings.JsonLibrary = NJsonSchema.CodeGeneration.CSharp.CSharpJsonLibrary.SystemTextJson;
        string client = new CSharpClientGenerator(description, settings).GenerateFile();

        Assembly assembly = CSharpProgram.Compile(OutputKind.DynamicallyLinkedLibrary, client, Program);
        var output = (Task<string>)assembly.GetType("Program")!.GetMethod("RunAsync")!.Invoke(null, [node.Http])!;
        string result = Convert.ToHexStringLower(SHA512.HashData("a"u8));
        Assert.Equal($"first completed {result} 1 generated /problems/already-finished", await output);
    }

    [Fact]
    public async Task The_description_has_the_version_a_title_for_each_tag_and_a_success_for_each_route()
    {
        JsonNode api = JsonNode.Parse(await node.Http.GetStringAsync("/openapi.json"))!;
        Assert.Equal(BuildInfo.Version, $"{api["info"]!["version"]}");
        JsonNode[] tags = [.. api["tags"]!.AsArray().OfType<JsonNode>()];
        Assert.All(tags, tag => Assert.EndsWith(".", $"{tag["description"]}"));

        // In a test, the program's name is not "jobnode", so two tags are general.
        Assert.Equal(tags.Length - 1, tags.Select(tag => $"{tag["x-displayName"]}").Distinct().Count());
        Assert.All(
            api["paths"]!.AsObject().SelectMany(path => path.Value!.AsObject()),
            operation => Assert.NotNull(operation.Value!["responses"]!["200"]!["content"]));

        // The shared response for errors, and a line of POST /jobs.
        Assert.Equal(2, api.ToJsonString().AsSpan().Count("#/components/schemas/ProblemView"));
    }

    [Theory]
    [InlineData("/batches", "get", "application/json", "array", "BatchPage")]
    [InlineData("/jobs", "post", "application/x-ndjson", "EnqueuedJob", "ProblemView")]
    public async Task The_description_admits_both_kinds_of_success(
        string path, string method, string type, string usual, string other)
    {
        JsonNode api = JsonNode.Parse(await node.Http.GetStringAsync("/openapi.json"))!;
        JsonArray choices = api["paths"]![path]![method]!["responses"]!["200"]!["content"]![type]!["schema"]!["oneOf"]!.AsArray();
        Assert.Equal([usual, other], choices.Select(choice => $"{choice!["$ref"] ?? choice["type"]}".Split('/')[^1]));
        Assert.NotEmpty(api["components"]!["schemas"]![other]!["required"]!.AsArray());
    }

    [Fact]
    public async Task The_servers_url_is_right_behind_a_proxy()
    {
        JsonNode api = JsonNode.Parse(await node.Http.GetStringAsync("/openapi.json"))!;
        string url = $"{Assert.Single(api["servers"]!.AsArray())!["url"]}";
        Assert.Equal("https://example.com/hashing/", $"{new Uri(new Uri("https://example.com/hashing/openapi.json"), url)}");
    }

    [Fact]
    public async Task The_description_has_bodies_required_parameters_errors_and_security()
    {
        using JsonDocument description = JsonDocument.Parse(await node.Http.GetStringAsync("/openapi.json"));
        JsonElement enqueue = description.RootElement.GetProperty("paths").GetProperty("/enqueue").GetProperty("put");
        Assert.Equal(
            "multipart/form-data",
            Assert.Single(enqueue.GetProperty("requestBody").GetProperty("content").EnumerateObject()).Name);
        Assert.Equal(["iterations"], enqueue.GetProperty("parameters").EnumerateArray()
            .Where(parameter => parameter.TryGetProperty("required", out JsonElement required) && required.GetBoolean())
            .Select(parameter => parameter.GetProperty("name").GetString()));
        Assert.Equal(
            "200 400 401 403 404 409 413 415 422 429 500 501 503 507".Split(' '),
            enqueue.GetProperty("responses").EnumerateObject().Select(response => response.Name));
        Assert.Equal("bearer", description.RootElement.GetProperty("components").GetProperty("securitySchemes")
            .GetProperty("token").GetProperty("scheme").GetString());

        // Programs compare the health with a string, so it must not become an enumeration.
        JsonElement health = description.RootElement.GetProperty("components").GetProperty("schemas").GetProperty("Verdict")
            .GetProperty("properties").GetProperty("health");
        Assert.Equal("string", health.GetProperty("type").GetString());
        Assert.False(health.TryGetProperty("enum", out _));
    }
}
