using System.Net;
using JobNode.Tests.Enrollment;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed class PlainHttpTests
{
    [Fact]
    public async Task Plain_HTTP_leads_to_HTTPS_and_is_served_only_with_the_flag()
    {
        await using SecureCluster cluster = await SecureCluster.StartAsync(voters: 1);
        string api = cluster.ApiOf(0);
        string token = cluster.CredentialsOf(0).ReadLocalToken();
        using var http = new HttpClient(new SocketsHttpHandler { AllowAutoRedirect = false });
        http.BaseAddress = new Uri($"http://{api}");
        foreach ((string host, string target) in new[] { (api, api), ("nat.example", "nat.example:80"), ("[::1]:7", "[::1]:7") })
        {
            using HttpRequestMessage request = FromBrowser(HttpMethod.Get, "/jobs?batch=a%20b", ("Host", host));
            using HttpResponseMessage response = await http.SendAsync(request);
            Assert.Equal(HttpStatusCode.TemporaryRedirect, response.StatusCode);
            Assert.Equal($"https://{target}/jobs?batch=a%20b", response.Headers.Location!.OriginalString);
            Assert.Contains($"use https://{target}", await response.Content.ReadAsStringAsync());
        }

        HttpRequestMessage[] probes =
        [
            new(HttpMethod.Get, "/livez"),
            new(HttpMethod.Head, "/livez"),
            new(HttpMethod.Get, "/LIVEZ/?now") { Headers = { { "Accept", "*/*" }, { "Via", "1.1 proxy" } } },
        ];
        foreach (HttpRequestMessage probe in probes)
        {
            using HttpResponseMessage response = await http.SendAsync(probe);
            Assert.Equal($"https://{api}{probe.RequestUri!.PathAndQuery}", response.Headers.Location?.OriginalString);
        }

        Assert.Equal(0, (await CliRun.OfAsync($"healthcheck --listen {api}")).Code);
        HttpRequestMessage[] refused =
        [
            new(HttpMethod.Get, "/readyz"),
            new(HttpMethod.Get, "/livez/more"),
            new(HttpMethod.Options, "/livez"),
            new(HttpMethod.Get, "/livez") { Headers = { { "Accept", "application/json" } } },
            FromBrowser(HttpMethod.Get, "/livez", ("X-Forwarded-Proto", "https")),
            FromBrowser(HttpMethod.Get, "/livez", ("Authorization", $"Bearer {token}")),
            FromBrowser(HttpMethod.Get, "/status", ("Authorization", $"Bearer {token}")),
            FromBrowser(HttpMethod.Get, "/", ("X-Forwarded-Proto", "https")),
            FromBrowser(HttpMethod.Get, "/", ("X-Forwarded-For", "10.0.0.9")),
            FromBrowser(HttpMethod.Get, "/", ("Forwarded", "proto=https")),
            FromBrowser(HttpMethod.Get, "/", ("Via", "1.1 proxy")),
            FromBrowser(HttpMethod.Post, "/pullCompleted?top=1"),
            new(HttpMethod.Get, "/") { Content = new StringContent("data"), Headers = { { "Accept", "text/html" } } },
            new(HttpMethod.Get, "/backup") { Headers = { { "Accept", "*/*" } } },
            new(HttpMethod.Get, "/backup") { Headers = { { "Accept", "text/html;q=0, text/*" } } },
            FromBrowser(HttpMethod.Get, "/readyz"),
            new(HttpMethod.Put, "/enqueue?iterations=1") { Content = new StringContent("data") },
        ];
        foreach (HttpRequestMessage request in refused)
        {
            await OneNode.AssertProblemAsync(await http.SendAsync(request), 400, "https-required", $"use https://{api}");
        }

        CliRun run = await CliRun.OfAsync($"status --node {api}");
        Assert.Contains("serves only HTTPS", run.Errors);
        Assert.Equal(3, run.Code);
        Assert.Contains("sent unencrypted", (await CliRun.OfAsync($"status --node {api}", ("JOBNODE_TOKEN", token))).Errors);

        await cluster.Nodes.StopAsync(0);
        await cluster.ServeAsync(0, "--api-http");
        Assert.Equal("alive\n", await http.GetStringAsync("/livez"));
    }

    private static HttpRequestMessage FromBrowser(HttpMethod method, string path, params (string Name, string Value)[] headers)
    {
        var request = new HttpRequestMessage(method, path) { Headers = { { "Accept", "text/html,*/*;q=0.8" } } };
        Array.ForEach(headers, header => request.Headers.Add(header.Name, header.Value));
        return request;
    }
}
