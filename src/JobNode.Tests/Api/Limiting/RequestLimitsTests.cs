using System.Net;
using JobNode.Api.Limiting;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Limiting;

public sealed class RequestLimitsTests(OneNode node) : IClassFixture<OneNode>
{
    [Theory]
    [InlineData("/jobs?search=", RequestLimits.MaxUrlBytes + 1)]
    [InlineData("/enqueue?iterations=3&name=", 60_000)]
    [InlineData("/jobs/", 200_000)]
    public async Task A_URL_that_is_too_long_gets_a_problem_with_the_limit(string start, int length) =>
        await OneNode.AssertProblemAsync(
            await node.Http.GetAsync(start.PadRight(length, 'a')), 414, "url-too-long", $"{length} bytes, and the limit is 8192");

    [Fact]
    public async Task The_longest_URL_is_served()
    {
        string url = "/jobs?state=pending".PadRight(RequestLimits.MaxUrlBytes, '&');
        using HttpResponseMessage response = await node.Http.GetAsync(url);
        Assert.Equal(HttpStatusCode.OK, response.StatusCode);
    }

    [Theory]
    [InlineData(1, 100_000)]
    [InlineData(10, 4000)]
    public async Task Headers_that_are_too_large_get_a_problem_with_the_limit(int count, int length)
    {
        using var request = new HttpRequestMessage(HttpMethod.Get, "/status");
        for (int i = 0; i < count; i++)
        {
            request.Headers.Add($"X-Filler-{i}", new string('a', length));
        }

        await OneNode.AssertProblemAsync(await node.Http.SendAsync(request), 431, "headers-too-large", "the limit is 32768");
    }
}
