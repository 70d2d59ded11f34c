using System.Collections.Concurrent;
using System.Diagnostics;
using System.Text;
using System.Text.Json.Nodes;
using JobNode.Client.Api;
using JobNode.Settings;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace JobNode.Tests.Clients;

/// <summary>A node, as a proxy's status describes it.</summary>
/// <param name="Id">Its node ID.</param>
/// <param name="ApiAddress">The address that it advertises.</param>
/// <param name="Version">Null for the current one.</param>
internal sealed record Member(string Id, string ApiAddress, string? Version = null);

/// <summary>A request that has reached a <see cref="ScriptedProxy"/>.</summary>
internal sealed record ProxiedRequest(string Method, string Path, string Body)
{
    public required string Connection { get; init; }

    public required string Key { get; init; }

    public required string Authorization { get; init; }

    public required bool IsLongPoll { get; init; }

    /// <summary>The lease that it asks for, or zero.</summary>
    public required TimeSpan Lease { get; init; }

    /// <summary>The delay of a nack, or zero.</summary>
    public required TimeSpan Delay { get; init; }

    /// <summary>How many earlier requests to this proxy had the same method and path.</summary>
    public required int EarlierOfItsKind { get; init; }

    public bool IsFirstOfItsKind => EarlierOfItsKind == 0;

    public long Timestamp { get; } = Stopwatch.GetTimestamp();

    public bool IsStatus => Path == "/status";

    public bool IsLivez => Path == "/livez";

    public bool IsProbe => IsStatus || IsLivez;

    public bool IsPull => Path == "/pullCompleted";

    public bool IsNack => Path == "/nack";

    public bool IsChange => Method != "GET";

    public bool IsEnqueue => IsChange && Path is "/jobs" or "/enqueue";
}

/// <summary>
/// Stands for one address: a load balancer, a tunnel or a node. It forwards to a real node unless its script has a fault. It also
/// rewrites the nodes in the status, so that one real node can play any number of nodes and clusters.
/// </summary>
internal sealed class ScriptedProxy : IAsyncDisposable
{
    private static readonly string[] RequestHeaders = ["Accept", "Prefer", "Idempotency-Key"];

    private readonly ConcurrentQueue<ProxiedRequest> _requests = new();
    private readonly ConcurrentDictionary<string, int> _kinds = new();
    private readonly HttpClient _node;
    private WebApplication _server = null!;

    private ScriptedProxy(HttpClient node) => _node = node;

    public string Address => new Uri(_server.Urls.Single()).Authority;

    /// <summary>The nodes of its cluster. The first is the one that responds.</summary>
    public IReadOnlyList<Member> Members { get; set; } = [];

    /// <summary>The lowest node ID stands for that of the founder.</summary>
    private string ClusterId => Members.Select(member => member.Id).Min(StringComparer.Ordinal)!;

    /// <summary>Returns null to forward the request.</summary>
    public Func<ProxiedRequest, Fault?> Script { get; set; } = _ => null;

    public IReadOnlyList<ProxiedRequest> Requests => [.. _requests];

    /// <summary>Counts the requests that are neither for discovery nor probes.</summary>
    public int WorkRequests => _requests.Count(request => !request.IsProbe);

    /// <param name="node">A client whose base address is the real node.</param>
    public static async Task<ScriptedProxy> StartAsync(HttpClient node)
    {
        var proxy = new ScriptedProxy(node);
        proxy._server = await LocalServer.StartAsync(app => app.Run(proxy.HandleAsync));
        proxy.Members = [new Member("00000000000000a1", proxy.Address)];
        return proxy;
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    private static TimeSpan DurationOf(HttpContext http, string parameter) =>
        InputParser.TryParseDuration($"{http.Request.Query[parameter]}", needsUnit: false, out TimeSpan time, out _)
            ? time
            : TimeSpan.Zero;

    private async Task HandleAsync(HttpContext http)
    {
        using var body = new MemoryStream();
        await http.Request.Body.CopyToAsync(body, http.RequestAborted);
        var request = new ProxiedRequest(http.Request.Method, $"{http.Request.Path}", Encoding.UTF8.GetString(body.ToArray()))
        {
            Connection = http.Connection.Id,
            Key = $"{http.Request.Headers["Idempotency-Key"]}",
            Authorization = $"{http.Request.Headers.Authorization}",
            IsLongPoll = DurationOf(http, "wait") > TimeSpan.Zero,
            Lease = DurationOf(http, "lease"),
            Delay = DurationOf(http, "delay"),
            EarlierOfItsKind = _kinds.AddOrUpdate($"{http.Request.Method} {http.Request.Path}", 0, (_, count) => count + 1),
        };
        Fault? fault = Script(request);
        _requests.Enqueue(request);
        if (fault is not null)
        {
            await fault(http, () => ForwardAsync(http, body.ToArray()));
            return;
        }

        await http.Response.Body.WriteAsync(await ForwardAsync(http, body.ToArray()), http.RequestAborted);
    }

    /// <summary>Sets the status and the headers of the response, and returns its body.</summary>
    private async Task<byte[]> ForwardAsync(HttpContext http, byte[] body)
    {
        // Long polls end early, so that a client soon meets a change of the script.
        var query = QueryString.Create(http.Request.Query.Select(
            parameter => parameter.Key == "wait" ? KeyValuePair.Create("wait", new StringValues("50ms")) : parameter));
        using var request = new HttpRequestMessage(new HttpMethod(http.Request.Method), $"{http.Request.Path}{query}");
        foreach (string header in RequestHeaders.Where(http.Request.Headers.ContainsKey))
        {
            request.Headers.TryAddWithoutValidation(header, $"{http.Request.Headers[header]}");
        }

        if (http.Request.ContentType is { } type)
        {
            request.Content = new ByteArrayContent(body);
            request.Content.Headers.TryAddWithoutValidation("Content-Type", type);
        }

        using HttpResponseMessage response = await _node.SendAsync(request, http.RequestAborted);
        http.Response.StatusCode = (int)response.StatusCode;
        foreach ((string name, IEnumerable<string> values) in response.Headers.Concat(response.Content.Headers))
        {
            if (name is not ("Transfer-Encoding" or "Content-Length"))
            {
                http.Response.Headers[name] = values.ToArray();
            }
        }

        if (response.Headers.Contains(ApiHeaders.Cluster))
        {
            http.Response.Headers[ApiHeaders.Cluster] = ClusterId;
        }

        byte[] content = await response.Content.ReadAsByteArrayAsync(http.RequestAborted);
        return http.Request.Path == "/status" ? RewriteStatus(content) : content;
    }

    private byte[] RewriteStatus(byte[] content)
    {
        IReadOnlyList<Member> members = Members;
        JsonNode status = JsonNode.Parse(content)!;
        JsonNode real = status["nodes"]![0]!;
        status["node"] = Describe(members[0], status["node"]!);
        status["nodes"] = new JsonArray([.. members.Select(member => Describe(member, real))]);
        status["clusterId"] = ClusterId;
        status["leader"] = members[0].ApiAddress;
        return Encoding.UTF8.GetBytes(status.ToJsonString());
    }

    private static JsonNode Describe(Member member, JsonNode real)
    {
        JsonNode node = real.DeepClone();
        node["id"] = member.Id;
        node["apiAddress"] = member.ApiAddress;
        node["version"] = member.Version ?? $"{real["version"]}";
        return node;
    }
}
