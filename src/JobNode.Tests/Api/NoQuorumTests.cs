using JobNode.Runtime;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api;

public sealed class NoQuorumTests
{
    [Fact]
    public async Task A_job_request_refers_to_the_status_for_the_advice_that_the_probe_still_gives()
    {
        await using var cluster = new ClusterUnderTest(3);
        await cluster.StartIdleAsync();
        await cluster.CrashAsync(1, 2);
        await cluster.SkipUntilAsync(
            () => Task.FromResult(cluster.Get<NodeConditions>(0).Current.Kind == ConditionKind.NoQuorum), cluster.Describe);

        Task<HttpResponseMessage>[] requests =
        [
            cluster.Http.GetAsync(cluster.Api(0, "/jobs")),
            cluster.Http.PostAsync(cluster.Api(0, "/pullCompleted?top=1"), null),
            cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=1"), new StringContent("a")),
        ];
        await cluster.SkipUntilAsync(() => Task.FromResult(requests.All(request => request.IsCompleted)), cluster.Describe);

        foreach (HttpResponseMessage response in await Task.WhenAll(requests))
        {
            await OneNode.AssertProblemAsync(response, 503, "no-quorum", "another node. 'jobnode status' has the remedy.");
        }

        await OneNode.AssertProblemAsync(await cluster.Http.GetAsync(cluster.Api(0, "/readyz")), 503, "not-ready", "--peers");
        await cluster.UntilSaysAsync(0, "Stopped");
        Assert.Contains("--peers", await cluster.Http.GetStringAsync(cluster.Api(0, "/status")));
    }
}
