using System.Net;
using JobNode.Tests.Cluster;

namespace JobNode.Tests.Api;

public sealed class BackpressureTests
{
    [Theory]
    [InlineData("--min-free-disk", 507, "disk-low", "GET /status")]
    [InlineData("--max-memory", 507, "memory-low", "memory")]
    [InlineData("--max-jobs", 429, "too-many-jobs", "--max-jobs)")]
    [InlineData("--max-jobs-per-client", 429, "too-many-jobs", "--max-jobs-per-client)")]
    public async Task New_jobs_are_refused_when_one_of_the_limits_is_reached(string flag, int status, string type, string hint)
    {
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => flag switch
        {
            "--min-free-disk" => options with { MinFreeDiskBytes = long.MaxValue },
            "--max-memory" => options with { MaxMemoryBytes = 1 },
            "--max-jobs" => options with { MaxJobs = 3, MaxClientJobs = 100 },
            _ => options with { MaxClientJobs = 3 },
        });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();

        // The numbers of the whole cluster are known a moment later.
        HttpResponseMessage answer = null!;
        await ClusterUnderTest.UntilAsync(
            async () => !(answer = await SendAsync()).IsSuccessStatusCode, () => "a job is refused");

        await OneNode.AssertProblemAsync(answer, status, type, hint);
        string headline = (await cluster.StatusAsync(0)).Verdict.Headline;
        Assert.Equal(flag != "--max-jobs-per-client", headline.StartsWith("New jobs are refused", StringComparison.Ordinal));
        Assert.Equal(HttpStatusCode.OK, (await cluster.Http.PostAsync(cluster.Api(0, "/pullCompleted?top=1"), null)).StatusCode);

        Task<HttpResponseMessage> SendAsync() =>
            cluster.Http.PutAsync(cluster.Api(0, "/enqueue?iterations=3"), new StringContent("x"));
    }

    [Fact]
    public async Task A_batch_is_not_read_to_its_end_once_its_client_has_reached_the_limit()
    {
        const int Limit = 3;
        const int Lines = 10_000;
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { MaxClientJobs = Limit });
        await cluster.StartAsync();
        await cluster.WaitForLeaderAsync();

        string lines = string.Concat(Enumerable.Repeat("{\"text\":\"x\",\"iterations\":2}\n", Lines));
        HttpResponseMessage answer = await cluster.Http.PostAsync(cluster.Api(0, "/jobs"), new StringContent(lines));
        string[] answers = (await answer.Content.ReadAsStringAsync()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(Limit, answers.Count(line => line.Contains("\"id\"")));
        Assert.Contains("too-many-jobs", answers[^1]);
        Assert.InRange(answers.Length, Limit + 1, Lines / 10);
    }
}
