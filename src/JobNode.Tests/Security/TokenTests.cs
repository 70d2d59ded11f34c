using System.Net;
using System.Net.Http.Headers;
using System.Text;
using JobNode.Api;
using JobNode.Api.Proxying;
using JobNode.Client.Api;
using JobNode.Harness;
using JobNode.Membership.Reports;
using JobNode.Protocol;
using JobNode.Security;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Testing;
using Microsoft.Extensions.Time.Testing;

namespace JobNode.Tests.Security;

public sealed class TokenTests : IDisposable
{
    private readonly TempPath _file = TempPath.CreateFile();
    private readonly TempPath _data = TempPath.CreateDirectory();
    private readonly FakeTimeProvider _time = new();
    private readonly FakeLogCollector _log = new();
    private readonly PeerAuthFailures _authFailures = new(TimeProvider.System);

    [Theory]
    [InlineData("/open", "nobody unknown enqueue pull admin")]
    [InlineData("/read", "enqueue pull admin")]
    [InlineData("/enqueue", "enqueue admin")]
    [InlineData("/admin", "admin")]
    public async Task An_endpoint_accepts_exactly_the_tokens_with_its_scope(string path, string allowed)
    {
        await File.WriteAllTextAsync(
            _file,
            """
            # who may do what
            the-token-of-enqueue enqueue the web shop

            the-token-of-pull    pull
            the-token-of-admin   admin
            """);
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "", ApiTokenFile = _file });
        foreach (string caller in (string[])["nobody", "unknown", "enqueue", "pull", "admin"])
        {
            HttpStatusCode expected = allowed.Split(' ').Contains(caller) ? HttpStatusCode.OK
                : caller is "nobody" or "unknown" ? HttpStatusCode.Unauthorized : HttpStatusCode.Forbidden;
            using HttpResponseMessage response = await CallAsync(
                node, path, caller == "nobody" ? null : $"the-token-of-{caller}");
            Assert.True(expected == response.StatusCode, $"{path} by {caller}: {response.StatusCode}, expected {expected}");
        }
    }

    [Theory]
    [InlineData("* enqueue\nthe-token-of-the-shop enqueue the shop", null, "127.0.0.1", "enqueue")]
    [InlineData("* pull\nthe-token-of-the-shop enqueue the shop", "the-token-of-the-shop", "the shop", "enqueue cancel")]
    [InlineData("the-token-of-the-shop admin", "the-token-of-the-shop", "token-e2c90d3359c5", "enqueue cancel pull admin")]
    [InlineData(null, null, "127.0.0.1", "enqueue cancel pull admin")]
    public async Task Callers_are_told_who_they_are_and_what_they_may_do(string? file, string? token, string name, string may)
    {
        await File.WriteAllTextAsync(_file, file);
        await using WebApplication node = await StartAsync(
            new NodeOptions { DataDirectory = "", ApiTokenFile = file is null ? null : _file.FullName });
        CallerView caller = (await CallAsync(node, "/caller", token)).Read(ApiJson.Default.CallerView);
        Assert.Equal((name, may), (caller.Name, string.Join(' ', caller.May)));
    }

    [Theory]
    [InlineData("/read", null, null, HttpStatusCode.OK)]
    [InlineData("/enqueue", null, null, HttpStatusCode.OK)]
    [InlineData("/cancel", null, null, HttpStatusCode.Unauthorized)]
    [InlineData("/admin", null, null, HttpStatusCode.Unauthorized)]
    [InlineData("/enqueue", "not-a-token-of-the-file", null, HttpStatusCode.Unauthorized)]
    [InlineData("/cancel", "the-token-of-the-shop", null, HttpStatusCode.OK)]
    [InlineData("/enqueue", null, "evil.example", HttpStatusCode.Forbidden)]
    [InlineData("/enqueue", "the-token-of-the-shop", "jobs.example", HttpStatusCode.OK)]
    public async Task A_wildcard_line_grants_scopes_to_anonymous_callers(
        string path, string? token, string? host, HttpStatusCode expected)
    {
        await File.WriteAllTextAsync(_file, "* enqueue,pull\nthe-token-of-the-shop enqueue the shop");
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "", ApiTokenFile = _file });
        using HttpResponseMessage response = await CallAsync(node, path, token, host);
        Assert.Equal(expected, response.StatusCode);
        Assert.Equal("the-token-of-the-shop", new TokenFile(_file, hasScopes: false).First);
    }

    [Fact]
    public async Task A_changed_file_takes_effect_without_a_restart_unless_it_is_invalid()
    {
        await File.WriteAllTextAsync(_file, "the-first-of-the-tokens pull");
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "", ApiTokenFile = _file });
        Assert.Equal(HttpStatusCode.OK, (await CallAsync(node, "/read", "the-first-of-the-tokens")).StatusCode);

        await File.WriteAllTextAsync(_file, "the-second-of-the-tokens everything");
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(HttpStatusCode.OK, (await CallAsync(node, "/read", "the-first-of-the-tokens")).StatusCode);
        Assert.Contains("line 1: expected TOKEN SCOPE", Assert.Single(_log.Lines));

        await File.WriteAllTextAsync(_file, "the-second-of-the-tokens pull");
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(HttpStatusCode.OK, (await CallAsync(node, "/read", "the-second-of-the-tokens")).StatusCode);
        using HttpResponseMessage old = await CallAsync(node, "/read", "the-first-of-the-tokens");
        Assert.Equal(HttpStatusCode.Unauthorized, old.StatusCode);
    }

    [Theory]
    [InlineData("mv")]
    [InlineData("cp --preserve=timestamps")]
    public async Task A_replaced_file_takes_effect_even_if_its_mtime_is_unchanged(string command)
    {
        Needs.Linux();
        await File.WriteAllTextAsync(_file, "the-first-of-the-tokens pull");
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "", ApiTokenFile = _file });
        using var next = TempPath.CreateFile();
        await File.WriteAllTextAsync(next, "the-other-of-the-tokens pull");
        File.SetLastWriteTimeUtc(next, File.GetLastWriteTimeUtc(_file));
        await Subprocess.RunAsync("bash", "-c", $"{command} {next} {_file}");

        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal(HttpStatusCode.OK, (await CallAsync(node, "/read", "the-other-of-the-tokens")).StatusCode);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_request_is_aborted_once_its_token_is_removed_from_the_file(bool isJoinToken)
    {
        await File.WriteAllTextAsync(_file, "the-first-of-the-tokens pull");
        await using WebApplication node = await StartAsync(isJoinToken
            ? new() { DataDirectory = "", JoinTokenFile = _file }
            : new() { DataDirectory = "", ApiTokenFile = _file });
        using var client = new HttpClient();
        client.DefaultRequestHeaders.Add("Jobnode-Token", "the-first-of-the-tokens");
        client.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", "the-first-of-the-tokens");
        await using Stream response = await client.GetStreamAsync($"{node.Urls.Single()}/endless");
        Task<int> end = response.ReadAsync(new byte[1]).AsTask();

        await File.WriteAllTextAsync(_file, "the-second-of-the-tokens pull\nthe-first-of-the-tokens pull");
        _time.Advance(TimeSpan.FromSeconds(2));
        Assert.Contains("Reloaded the", Assert.Single(_log.Lines));
        Assert.False(end.IsCompleted);

        await File.WriteAllTextAsync(_file, "the-second-of-the-tokens pull");
        _time.Advance(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<IOException>(() => end);
    }

    [Theory]
    [InlineData("127.0.0.1:5000", null, HttpStatusCode.OK)]
    [InlineData("localhost:5000", "http://localhost:5000", HttpStatusCode.OK)]
    [InlineData("127.0.0.1:5000", "https://evil.example", HttpStatusCode.Forbidden)]
    [InlineData("evil.example:5000", null, HttpStatusCode.Forbidden)]
    public async Task Without_tokens_pages_of_other_sites_cannot_use_a_node(
        string host, string? origin, HttpStatusCode expected)
    {
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "" });
        using HttpResponseMessage response = await CallAsync(node, "/admin", null, host, origin);
        Assert.Equal(expected, response.StatusCode);
        Assert.Equal(expected, (await CallAsync(node, "/enqueue", null, host, origin)).StatusCode);
        Assert.Equal(expected, (await CallAsync(node, "/read", null, host, origin)).StatusCode);
        Assert.Equal(HttpStatusCode.OK, (await CallAsync(node, "/open", null, host, origin)).StatusCode);
    }

    [Fact]
    public async Task Browsers_may_use_host_names_that_the_operator_allows()
    {
        await using WebApplication node = await StartAsync(
            new NodeOptions { DataDirectory = "", AllowedHosts = ["jobs.example.com"] });
        Assert.Equal(
            HttpStatusCode.OK,
            (await CallAsync(node, "/read", null, "Jobs.example.com", "https://jobs.example.com")).StatusCode);
    }

    [Theory]
    [InlineData("https://jobs.example.com:8443", true, true)]
    [InlineData("https://jobs.example.com", false, true)]
    [InlineData("https://evil.example", false, false)]
    [InlineData("https://evil.example", true, false)]
    public async Task Cross_origin_requests_are_allowed_only_from_allowed_hosts(string origin, bool hasTokens, bool isAllowed)
    {
        await File.WriteAllTextAsync(_file, "the-token-of-the-page pull");
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with
        {
            AllowedHosts = ["jobs.example.com"],
            ApiTokenFile = hasTokens ? _file.FullName : null,
        });
        await cluster.StartAsync();
        using var preflight = new HttpRequestMessage(HttpMethod.Options, cluster.Api(0, "/enqueue?iterations=3"));
        preflight.Headers.Add("Origin", origin);
        preflight.Headers.Add("Access-Control-Request-Method", "PUT");
        preflight.Headers.Add("Access-Control-Request-Headers", "authorization,idempotency-key");
        using HttpResponseMessage response = await cluster.Http.SendAsync(preflight);
        Assert.Equal(HttpStatusCode.NoContent, response.StatusCode);
        Assert.Equal(isAllowed, response.Headers.Contains("Access-Control-Allow-Origin"));
        Assert.Equal(isAllowed, response.Headers.Contains("Access-Control-Allow-Headers"));

        using var request = new HttpRequestMessage(HttpMethod.Get, cluster.Api(0, "/status"));
        request.Headers.Add("Origin", origin);
        using HttpResponseMessage status = await cluster.Http.SendAsync(request);
        Assert.Equal(isAllowed, status.Headers.TryGetValues("Access-Control-Allow-Origin", out IEnumerable<string>? allowed)
            && allowed.Single() == origin);
    }

    [Theory]
    [InlineData("TOKEN enqueue pull shop", "enqueue", "join the scopes with commas: enqueue,pull")]
    [InlineData("TOKEN enqueue,pull own shop", "enqueue pull", "enqueue,pull,own")]
    [InlineData("TOKEN enqueue shop\nTOKEN pull", "enqueue pull", "line 2: an earlier line has the same token")]
    [InlineData("TOKEN admin,own", "admin own", "no effect")]
    [InlineData("TOKEN admin admin", "admin", null)]
    [InlineData("TOKEN pull pull service", "pull", null)]
    public void A_line_that_is_probably_a_mistake_gets_a_warning(string text, string scopes, string? warning)
    {
        const string Token = "the-token-of-the-shop";
        File.WriteAllText(_file, text.Replace("TOKEN", Token, StringComparison.Ordinal));
        var file = new TokenFile(_file, hasScopes: true);
        Assert.Equal(scopes, string.Join(' ', file.Find(Token)!.Scopes));
        Assert.Equal(warning is null ? 0 : 1, file.Warnings.Count);
        Assert.All(file.Warnings, found => Assert.Contains(warning!, found, StringComparison.Ordinal));
    }

    [Fact]
    public void Clients_are_identified_by_the_name_of_their_token_or_by_their_address()
    {
        Assert.Equal(Of("10.0.0.1", token: "shop"), Of("10.0.0.2", token: "shop"));
        Assert.NotEqual(Of("10.0.0.1", token: "shop"), Of("10.0.0.1", token: "lab"));
        Assert.Equal(Of("::ffff:10.0.0.1"), Of("10.0.0.1"));
        Assert.NotEqual(Of("10.0.0.2"), Of("10.0.0.1"));
        Assert.Equal(Of("2001:db8::1"), Of("2001:db8::2"));
        Assert.NotEqual(Of("2001:db8:0:1::1"), Of("2001:db8::1"));

        static string Of(string address, string? token = null)
        {
            Caller caller = Caller.Of(IPAddress.Parse(address));
            return (token is null ? caller : caller.WithToken(new TokenFile.Token("secret", [], token))).Name;
        }
    }

    [Theory]
    [InlineData("the-token-of-the-shop admin the shop", "the shop")]
    [InlineData("# tokens\nthe-token-of-the-shop admin", "token-e2c90d3359c5")]
    [InlineData(null, "10.0.0.2")]
    public async Task The_log_names_callers_by_token_or_address_but_shows_no_secret(string? file, string name)
    {
        await File.WriteAllTextAsync(_file, file);
        var http = new DefaultHttpContext { Connection = { RemoteIpAddress = IPAddress.Parse("::ffff:10.0.0.2") } };
        http.SetEndpoint(new Endpoint(null, new EndpointMetadataCollection(), null));
        http.Request.Headers.Authorization = "Bearer the-token-of-the-shop";
        var options = new NodeOptions { DataDirectory = "", ApiTokenFile = file is null ? null : _file.FullName };

        await TokensOf(options).CheckAsync(http, _ => Task.CompletedTask);

        Assert.Equal(name, Caller.Of(http).Name);
    }

    [Theory]
    [InlineData(false, true, "10.0.0.2:5001", 403)]
    [InlineData(false, true, "10.0.0.3:5001", 200, "10.0.0.2")]
    [InlineData(true, true, "10.0.0.3:5001", 200)]
    [InlineData(true, false, "10.0.0.2:5001", 200)]
    [InlineData(true, false, "[::ffff:10.0.0.2]:5001", 200)]
    [InlineData(true, false, "10.0.0.3:5001", 403)]
    public async Task Without_tokens_the_leader_trusts_requests_forwarded_from_member_addresses(
        bool isForwarded, bool hasJoinToken, string node, int expected, string self = "10.0.0.1")
    {
        var http = new DefaultHttpContext
        {
            Connection = { RemoteIpAddress = IPAddress.Parse("10.0.0.2"), LocalIpAddress = IPAddress.Parse(self) },
        };
        http.SetEndpoint(new Endpoint(null, new(new AllowAttribute(Audience.Client) { Scope = "admin" }), null));
        if (isForwarded)
        {
            LeaderProxy.AcceptForwarded(http, "/backup");
        }

        var options = new NodeOptions { DataDirectory = "", JoinTokenFile = hasJoinToken ? "token" : null };
        NodeInfo[] nodes = [new NodeInfo(new Member { Address = node }, TimeSpan.Zero)];
        ApiTokens tokens = TokensOf(options, nodes);
        await tokens.CheckAsync(http, _ => Task.CompletedTask);
        Assert.Equal(expected, http.Response.StatusCode);
    }

    [Fact]
    public async Task The_cluster_port_gives_no_right_that_the_token_does_not_have()
    {
        await File.WriteAllTextAsync(_file, "the-token-of-pull pull");
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ApiTokenFile = _file });
        await cluster.StartAsync();
        using var client = new HttpClient
        {
            DefaultRequestVersion = HttpVersion.Version20,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        string nodes = $"http://{cluster.OptionsOf(0).ClusterListen}/api";
        Assert.Equal(HttpStatusCode.Unauthorized, (await client.GetAsync($"{nodes}/jobs")).StatusCode);
        Assert.Equal(HttpStatusCode.Unauthorized, (await client.PostAsync($"{nodes}/drain", null)).StatusCode);
        client.DefaultRequestHeaders.Authorization = new AuthenticationHeaderValue("Bearer", "the-token-of-pull");
        Assert.Equal(HttpStatusCode.OK, (await client.GetAsync($"{nodes}/jobs")).StatusCode);
        Assert.Equal(HttpStatusCode.Forbidden, (await client.PostAsync($"{nodes}/drain", null)).StatusCode);
    }

    [Theory]
    [InlineData("", "contains no tokens")]
    [InlineData("token-that-may-pull", "line 1: expected TOKEN SCOPE")]
    [InlineData("token-that-may-pull pull,", "line 1: expected TOKEN SCOPE")]
    [InlineData("\nshort pull", "line 2: a token must have 16 to 256 letters")]
    [InlineData("token-that-may-pull pull,read-only", "line 1: expected TOKEN SCOPE")]
    [InlineData("* admin", "line 1: callers without a token cannot have the scope admin")]
    [InlineData("token-that-may-pull\"and-more pull", "line 1: a token must have 16 to 256 letters")]
    public void An_invalid_line_is_reported_without_revealing_its_token(string text, string reason)
    {
        File.WriteAllText(_file, text);
        string message = Assert.Throws<IOException>(() => new TokenFile(_file, hasScopes: true)).Message;
        Assert.Contains(reason, message);
        Assert.DoesNotContain("token-that", message);
    }

    [Theory]
    [InlineData("the-token-of-the-shop enqueue,pull the shop\r\n")]
    [InlineData("\uFEFF# clients\r\n\r\nthe-token-of-the-shop\tEnqueue, Pull  the  shop  # since 2026\r\n")]
    [InlineData("\"the-token-of-the-shop enqueue ; pull the shop\"")]
    [InlineData("'the-token-of-the-shop' enqueue,pull the shop")]
    [InlineData("Authorization: Bearer the-token-of-the-shop enqueue,pull the shop")]
    public void Tokens_are_read_however_they_were_saved(string text)
    {
        foreach (Encoding encoding in new[] { new UTF8Encoding(), Encoding.UTF8, Encoding.Unicode, Encoding.BigEndianUnicode })
        {
            File.WriteAllText(_file, text, encoding);
            TokenFile.Token token = new TokenFile(_file, hasScopes: true).Find("the-token-of-the-shop")!;
            Assert.Equal(["enqueue", "pull"], token.Scopes);
            Assert.Equal("the shop", token.Name);
            Assert.Equal("the-token-of-the-shop", new TokenFile(_file, hasScopes: false).First);
        }
    }

    [Theory]
    [InlineData("latin1", "the-token-of-the-shop pull café", true)]
    [InlineData("latin1", "the-token-of-the-shop\u00a0", false)]
    [InlineData("utf-16", "the-token-of-the-shop pull", true)]
    public void A_token_file_that_would_be_misread_must_be_saved_as_UTF8(string encoding, string text, bool hasScopes)
    {
        File.WriteAllBytes(_file, Encoding.GetEncoding(encoding).GetBytes(text));
        string message = Assert.ThrowsAny<IOException>(() => new TokenFile(_file, hasScopes)).Message;
        Assert.Matches("line 1.* save (it|the file) as UTF-8", message);
        Assert.DoesNotContain("the-token", message);
    }

    [Fact]
    public void A_comment_in_a_code_page_leaves_the_names_as_they_are()
    {
        File.WriteAllBytes(_file, [.. Encoding.Latin1.GetBytes("# für alle\n"), .. "the-token-of-the-shop pull café"u8]);
        Assert.Equal("café", new TokenFile(_file, hasScopes: true).Find("the-token-of-the-shop")!.Name);
    }

    [Theory]
    [InlineData("pull Shop, Berlin", "pull", "Shop, Berlin")]
    [InlineData("pull shop #1", "pull", "shop #1")]
    [InlineData("admin", "admin", "token-e2c90d3359c5")]
    public void A_name_may_have_commas_and_numbers(string text, string scope, string name)
    {
        File.WriteAllText(_file, $"the-token-of-the-shop {text}");
        TokenFile.Token token = new TokenFile(_file, hasScopes: true).Find("the-token-of-the-shop")!;
        Assert.Equal((scope, name), (Assert.Single(token.Scopes), token.Name));
    }

    [Fact]
    public void A_file_that_cannot_be_read_is_named_with_the_remedy()
    {
        Assert.Contains("/nowhere does not exist", Assert.Throws<IOException>(() => new TokenFile("/nowhere", false)).Message);
        Assert.Contains("specify a file in it", Assert.Throws<IOException>(() => new TokenFile("/tmp", false)).Message);
    }

    [Fact]
    public async Task Nodes_accept_all_join_tokens_of_the_file()
    {
        await File.WriteAllTextAsync(_file, "the-old-join-token\nthe-new-join-token\n");
        await using WebApplication node = await StartAsync(new NodeOptions { DataDirectory = "", JoinTokenFile = _file });
        Assert.Equal(HttpStatusCode.OK, await JoinAsync("the-new-join-token"));
        Assert.Equal(HttpStatusCode.Forbidden, await JoinAsync("the-token-of-another-cluster"));
        Assert.Contains("it sent a different join token", Assert.Single(_log.Lines));

        async Task<HttpStatusCode> JoinAsync(string token)
        {
            using var client = new HttpClient();
            using var request = new HttpRequestMessage(HttpMethod.Get, $"{node.Urls.Single()}/open");
            JoinToken.AddTo(request, token);
            using HttpResponseMessage response = await client.SendAsync(request);
            return response.StatusCode;
        }
    }

    public void Dispose()
    {
        _file.Dispose();
        _data.Dispose();
    }

    private static async Task<HttpResponseMessage> CallAsync(
        WebApplication node, string path, string? token, string? host = null, string? origin = null)
    {
        using var client = new HttpClient();
        using var request = new HttpRequestMessage(HttpMethod.Get, node.Urls.Single() + path);
        request.Headers.Host = host;
        request.Headers.Authorization = token is null ? null : new AuthenticationHeaderValue("Bearer", token);
        if (origin is not null)
        {
            request.Headers.Add("Origin", origin);
        }

        return await client.SendAsync(request);
    }

    private ApiTokens TokensOf(NodeOptions options, params NodeInfo[] nodes)
    {
        using var directory = new DataDirectory(_data.FullName);
        var config = new KnownConfig(directory, new EffectiveSettings(options), new BackgroundWriter());
        var accepted = new AcceptedTokens(options, new ApiTokenFile(options, _time, _log.For<ApiTokenFile>()), config);
        return new(options, accepted, _ => Task.FromResult(true), () => nodes, _time);
    }

    private Task<WebApplication> StartAsync(NodeOptions options) => LocalServer.StartAsync(app =>
    {
        ApiTokens tokens = TokensOf(options);
        app.Use(tokens.CheckAsync);
        tokens.MapCaller(app);
        app.Use(new JoinToken(options, _authFailures, _time, _log.For<JoinToken>()).CheckAsync);
        app.MapGet("/open", () => Results.Ok()).Allow(Audience.Public);
        app.MapGet("/read", () => Results.Ok());
        app.MapGet("/endless", async (HttpContext http) =>
        {
            await http.Response.Body.FlushAsync();
            await RealTime.DelayAsync(Timeout.Infinite, http.RequestAborted);
        });
        app.MapGet("/enqueue", () => Results.Ok()).RequireScope("enqueue");
        app.MapGet("/cancel", () => Results.Ok()).RequireScope("enqueue", needsToken: true);
        app.MapGet("/admin", () => Results.Ok()).RequireScope("admin");
    });
}
