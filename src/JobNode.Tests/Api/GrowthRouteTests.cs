using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed class GrowthRouteTests(OneNode node) : IClassFixture<OneNode>
{
    [Fact]
    public async Task The_growth_benchmark_drives_every_route() =>
        Assert.Empty(GrowthRequest.FindMissingRoutes(await node.Http.GetStringAsync("/openapi.json")));
}
