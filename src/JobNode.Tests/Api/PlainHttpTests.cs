using System.Net;
using JobNode.Tests.Cli;
using JobNode.Tests.Enrollment;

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
            using var request = new HttpRequestMessage(HttpMethod.Get, "/jobs?batch=a%20b") { Headers = { Host = host } };
            using HttpResponseMessage response = await http.SendAsync(request);
            Assert.Equal(HttpStatusCode.TemporaryRedirect, response.StatusCode);
            Assert.Equal($"https://{target}/jobs?batch=a%20b", response.Headers.Location!.OriginalString);
            Assert.Contains($"use https://{target}", await response.Content.ReadAsStringAsync());
        }

        HttpRequestMessage[] refused =
        [
            new(HttpMethod.Get, "/status") { Headers = { Authorization = new("Bearer", token) } },
            new(HttpMethod.Get, "/") { Content = new StringContent("data") },
            new(HttpMethod.Get, "/") { Headers = { { "X-Forwarded-Proto", "https" } } },
            new(HttpMethod.Get, "/readyz"),
            new(HttpMethod.Put, "/enqueue?iterations=1") { Content = new StringContent("data") },
            new(HttpMethod.Post, "/pullCompleted?top=1"),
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
}
