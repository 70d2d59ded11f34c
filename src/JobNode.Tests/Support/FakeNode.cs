using System.Text;
using System.Text.Json;
using Google.Protobuf;
using JobNode.Api;
using JobNode.Cli.Output;
using JobNode.Client.Api;
using JobNode.Protocol;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Support;

/// <summary>A loopback API with scripted responses. By default it is healthy.</summary>
internal sealed class FakeNode : IAsyncDisposable
{
    public const string NewId = "019b6000-0000-7000-8000-000000000001";

    /// <summary>A line of a bulk enqueue's response.</summary>
    public const string Accepted = $"{{\"id\":\"{NewId}\"}}\n";

    /// <summary>Scripted response: abort the connection mid-body.</summary>
    public const string BreaksOff = "breaks off";

    private WebApplication _app = null!;

    public string Address => new Uri(_app.Urls.Single()).Authority;

    public ClusterStatus Status { get; set; } = TestStatus.StatusOf(TestStatus.Node("a", "leader"));

    /// <summary>The items of the caller's "may", as JSON.</summary>
    public string Permissions { get; set; } = "";

    /// <summary>Every scripted request, as <c>METHOD PATH key</c>.</summary>
    public List<string> Calls { get; } = [];

    /// <summary>The calls that change something.</summary>
    public List<string> Changes => Calls.FindAll(call => !call.StartsWith("GET ", StringComparison.Ordinal));

    /// <param name="respond">Returns the JSON response to a request, or null for "no leader".</param>
    public static async Task<FakeNode> StartAsync(Func<HttpContext, string?> respond)
    {
        var node = new FakeNode();
        node._app = await LocalServer.StartAsync(app => app.Run(async http =>
        {
            http.Request.EnableBuffering();
            await http.Request.Body.CopyToAsync(Stream.Null);
            http.Request.Body.Position = 0;
            if (http.Request.Path == "/status")
            {
                await http.Response.WriteAsync(JsonSerializer.Serialize(node.Status, ApiJson.Default.ClusterStatus));
                return;
            }

            if (http.Request.Path == "/caller")
            {
                await http.Response.WriteAsync($"{{\"name\":\"ana\",\"may\":[{node.Permissions}]}}");
                return;
            }

            // The question whose jobs a command is about. A refusal leaves the scripted requests as they were typed.
            if (http.Request.Path == "/jobs" && !http.Request.Query.ContainsKey("state") && http.Request.Query["limit"] == "1")
            {
                http.Response.StatusCode = 404;
                return;
            }

            lock (node.Calls)
            {
                node.Calls.Add(
                    $"{http.Request.Method} {http.Request.Path}{http.Request.QueryString} "
                    + http.Request.Headers["Idempotency-Key"]);
            }

            string? json = respond(http);
            if (json == BreaksOff)
            {
                http.Response.ContentLength = 100;
                await http.Response.WriteAsync("[");
                await http.Response.Body.FlushAsync();
                http.Abort();
                return;
            }

            http.Response.StatusCode = json is null ? 503 : http.Response.StatusCode;
            await http.Response.WriteAsync(json ?? ProblemOf("no-quorum", 503));
        }));
        return node;
    }

    /// <summary>Ends with a newline, like a node's. Without one, a bulk response counts as cut off.</summary>
    public static string ProblemOf(string type, int status) => JsonSerializer.Serialize(
        new ProblemView($"/problems/{type}", "Title", status, "Detail.", "a"), ApiJson.Default.ProblemView) + "\n";

    /// <summary>Returns a backup that looks whole, and is all ASCII. Its records are copies of a short text.</summary>
    public static string BackupOf(string text, int copies = 1)
    {
        byte[] header = new SnapshotHeader { Jobs = 1, Digest = ByteString.CopyFromUtf8("sixteen letters.") }.ToByteArray();
        return string.Concat(Enumerable.Repeat(text, copies).Prepend(Encoding.ASCII.GetString(header))
            .Select(record => (char)record.Length + record));
    }

    public Task<CliRun> RunAsync(string line) => CliRun.OfAsync(line, ("JOBNODE_NODE", Address));

    public ValueTask DisposeAsync() => _app.DisposeAsync();
}
