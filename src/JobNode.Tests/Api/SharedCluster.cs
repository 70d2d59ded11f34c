using System.Net.Http.Headers;
using System.Net.ServerSentEvents;
using System.Text.Json.Serialization.Metadata;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Raft;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

/// <summary>A cluster without hash threads, with a token for each of several people. Requests go through a follower.</summary>
internal sealed class SharedCluster : IAsyncDisposable
{
    /// <summary>The scopes of each token. "production" and "dev" once shared a hash bucket.</summary>
    private static readonly Dictionary<string, string> Scopes = new()
    {
        ["op"] = "admin",
        ["production"] = "enqueue,pull",
        ["dev"] = "enqueue,pull",
        ["consumer"] = "pull",
        ["guest"] = "enqueue,pull,own",
        ["visitor"] = "enqueue,pull,own",
    };

    private readonly TempPath _file = TempPath.CreateFile();
    private int _node;

    private SharedCluster(int nodes)
    {
        File.WriteAllLines(_file, Scopes.Select(token => $"{TokenOf(token.Key)} {token.Value} {token.Key}"));
        Cluster = new(nodes, adapt: (options, _) => options with { ApiTokenFile = _file });
    }

    public ClusterUnderTest Cluster { get; }

    public static async Task<SharedCluster> StartAsync(int nodes = 1)
    {
        var shared = new SharedCluster(nodes);
        await shared.Cluster.StartAsync();
        shared._node = (await shared.Cluster.WaitForLeaderAsync() + 1) % nodes;

        await Wait.UntilAsync(
            () => shared.Cluster.Running.All(node => shared.Cluster.Get<VoterSet>(node).Supports(LogProtocol.Current)),
            "the voters have agreed on the protocol");
        return shared;
    }

    /// <param name="caller">The token's name.</param>
    /// <param name="request">The method and the path, such as "GET /jobs".</param>
    /// <param name="body">The request body.</param>
    /// <param name="headers">Such as "Prefer: own-jobs".</param>
    public async Task<HttpResponseMessage> SendAsync(string caller, string request, string body = "", params string[] headers)
    {
        string[] words = request.Split(' ', 2);
        using var message = new HttpRequestMessage(new HttpMethod(words[0]), Cluster.Api(_node, words[1]))
        {
            Content = body.Length == 0 ? null : new StringContent(body),
        };
        message.Headers.Authorization = new AuthenticationHeaderValue("Bearer", TokenOf(caller));
        Array.ForEach(headers, header => message.Headers.Add(header.Split(": ")[0], header.Split(": ")[1]));
        return await Cluster.Http.SendAsync(message);
    }

    public async Task<T> ReadAsync<T>(string caller, string request, JsonTypeInfo<T> type, params string[] headers) =>
        (await SendAsync(caller, request, "", headers)).Read(type);

    /// <summary>Returns the data of the first server-sent event of <c>GET /events</c>.</summary>
    public async Task<string> ReadStatusEventAsync(string caller)
    {
        using var message = new HttpRequestMessage(HttpMethod.Get, Cluster.Api(_node, "/events"));
        message.Headers.Authorization = new AuthenticationHeaderValue("Bearer", TokenOf(caller));
        message.Headers.Accept.ParseAdd("text/event-stream");
        using HttpResponseMessage response = await Cluster.Http.SendAsync(message, HttpCompletionOption.ResponseHeadersRead);
        return (await SseParser.Create(await response.Content.ReadAsStreamAsync()).EnumerateAsync().FirstAsync()).Data;
    }

    public async Task<string> EnqueueAsync(string caller, string query = "iterations=9") =>
        (await SendAsync(caller, $"PUT /enqueue?{query}", "data")).Read(ApiJson.Default.EnqueuedJob).Id;

    public Task<ChangedJobs> ChangeAsync(string caller, string call, params string[] headers) =>
        ReadAsync(caller, $"POST /jobs/{call}", ApiJson.Default.ChangedJobs, headers);

    public async Task<IReadOnlyList<JobView>> ListAsync(string caller, string query = "", params string[] headers) =>
        (await ReadAsync(caller, $"GET /jobs?limit=1000&{query}", ApiJson.Default.JobPage, headers)).Jobs;

    public async Task<string[]> PullAsync(string caller, string query = "", params string[] headers) =>
    [
        .. (await ReadAsync(caller, $"POST /pullCompleted?top=100&{query}", ApiJson.Default.ListPulledJob, headers))
            .Select(job => job.Id),
    ];

    public async ValueTask DisposeAsync()
    {
        await Cluster.DisposeAsync();
        _file.Dispose();
    }

    private static string TokenOf(string name) => $"{name}-0123456789abcdef";
}
