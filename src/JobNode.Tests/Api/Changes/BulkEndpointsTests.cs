using System.Net.Http.Headers;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Changes;

public sealed class BulkEndpointsTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Admin = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa";
    private const string Ana = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb";
    private const string Ben = "cccccccccccccccccccccccccccccccc";

    [Fact]
    public async Task List_filters_select_jobs_to_pause_resume_reprioritize_and_cancel()
    {
        string raw = await node.EnqueueAsync("a", "iterations=9&batch=many&name=raw");
        string draft = await node.EnqueueAsync("b", "iterations=9&batch=many&name=draft");
        string other = await node.EnqueueAsync("c", "iterations=9&name=raw");

        Assert.Equal(1, (await PostAsync("pause?batch=many&search=RAW&dryRun=true")).Jobs);
        Assert.False((await node.ReadAsync(raw)).Paused);
        ChangedJobs one = await PostAsync("pause?batch=many&search=RAW");
        Assert.Equal(new ChangedJobs(1, "1 job in batch many with \"RAW\" in the name paused."), one);
        Assert.True((await node.ReadAsync(raw)).Paused);
        JobPage paused = (await node.Http.GetAsync("/jobs?state=paused")).Read(ApiJson.Default.JobPage);
        Assert.Equal([raw], paused.Jobs.Select(job => job.Id));

        Assert.Equal(2, (await PostAsync("priority?batch=many&priority=7")).Jobs);
        Assert.Equal((7, 0), ((await node.ReadAsync(draft)).Priority, (await node.ReadAsync(other)).Priority));
        Assert.Equal(1, (await PostAsync("resume?state=paused")).Jobs);
        Assert.Equal(0, (await PostAsync("resume?state=paused")).Jobs);
        Assert.Equal(2, (await PostAsync("cancel?batch=many")).Jobs);
        Assert.Equal(("cancelled", "pending"), ((await node.ReadAsync(raw)).State, (await node.ReadAsync(other)).State));
    }

    [Fact]
    public async Task Jobs_added_to_a_paused_batch_stay_paused_until_it_is_resumed_and_the_status_reports_it()
    {
        await PostAsync("pause?batch=later");
        string id = await node.EnqueueAsync("a", "iterations=9&batch=later");
        Assert.True((await node.ReadAsync(id)).Paused);
        QueueStatus queue = (await node.Cluster.StatusAsync(0)).Queue;
        Assert.Equal((1, "in batch later"), (queue.Paused, queue.PausedWork));

        await PostAsync("resume?state=paused");
        Assert.False((await node.ReadAsync(id)).Paused);
        Assert.False((await node.ReadAsync(await node.EnqueueAsync("b", "iterations=9&batch=later"))).Paused);
        await PostAsync("cancel?batch=later");
    }

    [Theory]
    [InlineData("cancel", "page-invalid", "state=pending selects all")]
    [InlineData("cancel?state=completed", "page-invalid", "must be pending, running, paused")]
    [InlineData("priority?batch=a&priority=10", "priority-invalid", "from 0 to 9")]
    [InlineData("pause?batch=a&dryRun=maybe", "parameter-invalid", "must be true or false")]
    public async Task A_missing_selection_or_an_invalid_parameter_is_rejected(string call, string problem, string hint) =>
        await OneNode.AssertProblemAsync(await node.Http.PostAsync($"/jobs/{call}", null), 400, problem, hint);

    [Fact]
    public async Task Only_an_admin_token_can_change_the_jobs_of_other_clients()
    {
        using var file = TempPath.CreateFile();
        await File.WriteAllLinesAsync(file, [$"{Admin} admin operator", $"{Ana} enqueue ana", $"{Ben} enqueue ben"]);
        await using var cluster = new ClusterUnderTest(3, adapt: (options, _) => options with { ApiTokenFile = file });
        await cluster.StartAsync();
        int leader = await cluster.WaitForLeaderAsync();
        int other = (leader + 1) % 3;
        foreach (string token in new[] { Ana, Ana, Ben })
        {
            (await SendAsync(HttpMethod.Put, "/enqueue?iterations=9", token)).EnsureSuccessStatusCode();
        }

        await OneNode.AssertProblemAsync(
            await SendAsync(HttpMethod.Post, "/jobs/cancel?client=ben", Ana), 403, "forbidden", "admin scope");
        ChangedJobs own = (await SendAsync(HttpMethod.Post, "/jobs/cancel?state=pending", Ana)).Read(ApiJson.Default.ChangedJobs);
        Assert.Equal(new ChangedJobs(2, "2 jobs of client ana cancelled."), own);
        ChangedJobs all = (await SendAsync(HttpMethod.Post, "/jobs/cancel?client=ben", Admin)).Read(ApiJson.Default.ChangedJobs);
        Assert.Equal(1, all.Jobs);

        async Task<HttpResponseMessage> SendAsync(HttpMethod method, string path, string token)
        {
            using var request = new HttpRequestMessage(method, cluster.Api(other, path)) { Content = new StringContent("x") };
            request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", token);
            return await cluster.Http.SendAsync(request);
        }
    }

    private async Task<ChangedJobs> PostAsync(string call) =>
        (await node.Http.PostAsync($"/jobs/{call}", null)).Read(ApiJson.Default.ChangedJobs);
}
