using System.Net;
using System.Text.RegularExpressions;
using JobNode.Hosting;
using JobNode.Security;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Routing;
using static JobNode.Tests.Security.AccessCluster;

namespace JobNode.Tests.Security;

/// <summary>Calls every endpoint of the running router as every kind of caller, and compares with the <see cref="AccessTable"/>.
/// </summary>
[Collection(OneNode.Metrics)]
public sealed partial class AccessTests(AccessCluster cluster) : IClassFixture<AccessCluster>
{
    private static readonly string[] Callers = [.. AccessTable.Clients, .. AccessTable.Nodes];

    /// <summary>Ways to spell a path, given another one as a decoy. If a router accepts one, it means the first path.</summary>
    private static readonly Func<string, string, Random, string>[] Spellings =
    [
        (path, _, _) => path.ToUpperInvariant(),
        (path, _, _) => path.ToLowerInvariant(),
        (path, _, random) => string.Concat(path.Select(c => char.IsLetter(c) && random.Next(3) == 0 ? $"%{(int)c:X2}" : $"{c}")),
        (path, _, _) => $"{path}/",
        (path, _, _) => $"{path}/.",
        (path, _, _) => $"/{path}",
        (path, _, _) => $"/.{path}",
        (path, _, _) => $"/..{path}",
        (path, _, _) => $"/%2e%2E{path}",
        (path, _, _) => $"/api/..{path}",
        (path, decoy, _) => $"{decoy}{Up(decoy)}{path}",
        (path, decoy, _) => $"{decoy}#{Up(decoy)}{path}",
        (path, decoy, _) => $"/..{decoy}#{Up(decoy)}{path}",
        (path, decoy, _) => $"/x\\..{decoy.Replace('/', '\\')}#/..{path}",
    ];

    [Fact]
    public void The_table_lists_exactly_the_endpoints_of_the_router() =>
        Assert.Equal(AccessTable.Endpoints.Order(), EndpointsOf(cluster.Cluster.Nodes).Order());

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Every_endpoint_serves_exactly_the_callers_in_the_table(bool isLeader)
    {
        int node = isLeader ? cluster.Leader : cluster.Follower;
        List<string> differences = [];
        foreach ((string caller, Entrance entrance) in Callers.SelectMany(_ => Enum.GetValues<Entrance>(), ValueTuple.Create))
        {
            // A connection that fails does so before any path is sent.
            bool connects = await cluster.CallAsync(caller, node, entrance, "GET", "/livez") != NoConnection;
            foreach (string endpoint in EndpointsOf(cluster.Cluster.Nodes))
            {
                (string method, string path, string query) = RequestFor(endpoint);
                string outcome = connects ? await cluster.CallAsync(caller, node, entrance, method, path + query) : NoConnection;
                if ((outcome == Served) != AccessTable.Allows(caller, entrance, endpoint))
                {
                    differences.Add($"{caller} at {entrance}, {endpoint}: {outcome}");
                }
            }
        }

        Assert.Equal("", string.Join('\n', differences));
    }

    [Theory]
    [Seeds(6, quick: 2)]
    public async Task No_other_spelling_gets_more_than_the_plain_one_and_a_follower_answers_as_the_leader_does(int seed)
    {
        var random = new Random(seed);
        string[] endpoints = [.. EndpointsOf(cluster.Cluster.Nodes).Order(StringComparer.Ordinal)];
        for (int i = 0; i < 400; i++)
        {
            string endpoint = Pick(endpoints);
            bool isAtApi = random.Next(4) > 0;
            string caller = Pick(isAtApi ? AccessTable.Clients : AccessTable.Nodes);
            Entrance entrance = isAtApi ? Entrance.Api : Entrance.Cluster;
            (string method, string path, string query) = RequestFor(endpoint);
            string target = Pick(Spellings)(path, RequestFor(Pick(endpoints)).Path, random) + query;

            string atLeader = await cluster.CallAsync(caller, cluster.Leader, entrance, method, target);
            string atFollower = await cluster.CallAsync(caller, cluster.Follower, entrance, method, target);

            string call = $"{caller} at {entrance}, {method} {target}";
            Assert.True(atLeader != Served || AccessTable.Allows(caller, entrance, endpoint), $"{call} is served");
            Assert.True(atLeader == atFollower, $"{call}: {atLeader} at the leader, but {atFollower} at a follower");
        }

        T Pick<T>(T[] items) => items[random.Next(items.Length)];
    }

    [Fact]
    public async Task Without_the_join_token_the_cluster_port_serves_nothing()
    {
        string token = Path.Combine(cluster.Cluster.Home, "join-token");
        await File.WriteAllTextAsync(token, "the-join-token-of-this-test");
        await using var nodes = new ClusterUnderTest(1, adapt: (options, _) => options with { JoinTokenFile = token });
        await nodes.StartAsync();
        foreach (string endpoint in EndpointsOf(nodes))
        {
            (string method, string path, _) = RequestFor(endpoint);
            string prefix = AccessTable.Allows("voter", Entrance.Cluster, endpoint) ? "" : "/api";
            using HttpResponseMessage response = await SendAsync(nodes, new(new(method), prefix + path));
            Assert.Equal((endpoint, HttpStatusCode.Forbidden), (endpoint, response.StatusCode));
        }
    }

    [Theory]
    [InlineData("/jobnode.Nodes/ReadReport", "a client of an older node")]
    [InlineData("/jobnode.Nodes/MethodOfALaterVersion", null)]
    public async Task A_node_finds_no_method_for_a_forwarded_request_or_an_unknown_name(string path, string? caller)
    {
        await using var nodes = new ClusterUnderTest(1);
        await nodes.StartAsync();
        using var request = new HttpRequestMessage(HttpMethod.Post, path)
        {
            Content = new ByteArrayContent(new byte[5]) { Headers = { ContentType = new("application/grpc") } },
        };
        if (caller is not null)
        {
            request.Headers.Add("Jobnode-Caller", caller);
        }

        await OneNode.AssertProblemAsync(await SendAsync(nodes, request), 404, "path-unknown");
    }

    [Fact]
    public async Task An_endpoint_without_an_audience_stops_the_start()
    {
        await using WebApplication app = WebApplication.CreateSlimBuilder().Build();
        app.MapGet("/declared", _ => Task.CompletedTask).Allow(Audience.Public);
        app.RequireAudiences();
        app.MapGet("/forgotten", _ => Task.CompletedTask);

        Assert.Contains("/forgotten", Assert.Throws<InvalidOperationException>(app.RequireAudiences).Message);
    }

    /// <summary>HEAD is served as GET. An endpoint that takes any method is called with POST, except for the metrics.</summary>
    private static IEnumerable<string> EndpointsOf(ClusterUnderTest nodes) =>
        from route in nodes.Get<EndpointDataSource>(0).Endpoints.Cast<RouteEndpoint>()
        let path = $"/{route.RoutePattern.RawText!.TrimStart('/')}"
        from method in route.Metadata.GetMetadata<HttpMethodMetadata>()?.HttpMethods ?? [path == "/metrics" ? "GET" : "POST"]
        where method != "HEAD"
        select $"{method} {path}";

    /// <summary>A request that changes nothing: it names things that do not exist, or has a parameter that is refused.</summary>
    private static (string Method, string Path, string Query) RequestFor(string endpoint)
    {
        string[] words = endpoint.Split(' ');
        string path = Parameter().Replace(words[1], "forbidden");
        return (words[0], path, path is "/drain" or "/transfer" or "/logout" ? "?unknown=1" : "");
    }

    private static string Up(string path) => string.Concat(Enumerable.Repeat("/..", path.Count(c => c == '/')));

    private static Task<HttpResponseMessage> SendAsync(ClusterUnderTest nodes, HttpRequestMessage request)
    {
        request.RequestUri = new Uri($"http://{nodes.OptionsOf(0).ClusterListen}{request.RequestUri}");
        request.Version = HttpVersion.Version20;
        request.VersionPolicy = HttpVersionPolicy.RequestVersionExact;
        return nodes.Http.SendAsync(request);
    }

    [GeneratedRegex(@"\{\w+\}", RegexOptions.None, matchTimeoutMilliseconds: 60_000)]
    private static partial Regex Parameter();
}
