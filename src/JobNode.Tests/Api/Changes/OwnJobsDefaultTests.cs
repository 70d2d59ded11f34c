using JobNode.Client.Api;
using static JobNode.Tests.Support.OneNode;

namespace JobNode.Tests.Api.Changes;

public sealed class OwnJobsDefaultTests
{
    private const string Own = "Prefer: own-jobs";

    [Theory]
    [InlineData("cancel?state=pending")]
    [InlineData("pause?state=pending")]
    [InlineData("resume?state=paused")]
    [InlineData("priority?priority=3&state=pending")]
    public async Task A_caller_without_jobs_changes_nobodys_and_learns_how_to(string call)
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        await shared.ChangeAsync("dev", "pause?batch=b");

        ChangedJobs changed = await shared.ChangeAsync("op", call, Own);
        Assert.Equal(0, changed.Jobs);
        Assert.Contains("Only other clients' jobs match. To include other clients' jobs, add --all-clients", changed.Detail);
        Assert.Contains("admin scope", (await shared.ChangeAsync("production", call, Own)).Detail);
        Assert.DoesNotContain("other clients", (await shared.ChangeAsync("guest", call, Own)).Detail);
        Assert.DoesNotContain("other clients", (await shared.ChangeAsync("op", $"{call}&search=none", Own)).Detail);
        await AssertProblemAsync(
            await shared.SendAsync("op", $"POST /jobs/{call}&batch=b", "", Own), 409, "jobs-of-others", "--all-clients");

        Assert.Equal(1, (await shared.ChangeAsync("op", $"{call}&allClients=true", Own)).Jobs);
    }

    [Fact]
    public async Task A_refused_pause_does_not_hold_the_callers_later_jobs()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        await AssertProblemAsync(await shared.SendAsync("op", "POST /jobs/pause?batch=b", "", Own), 409, "jobs-of-others");
        await shared.EnqueueAsync("op", "iterations=9&batch=b");
        Assert.Empty(await shared.ListAsync("op", "state=paused"));
    }

    [Fact]
    public async Task Cancelling_ones_part_of_a_shared_batch_can_be_repeated()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        await shared.EnqueueAsync("op", "iterations=9&batch=b");
        Assert.Equal(1, (await shared.ChangeAsync("op", "cancel?batch=b", Own)).Jobs);
        Assert.Contains("Only other clients' jobs match.", (await shared.ChangeAsync("op", "cancel?batch=b", Own)).Detail);
    }

    [Fact]
    public async Task A_batch_without_jobs_is_paused_for_the_caller_only_who_can_resume_it_beside_the_jobs_of_others()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        Assert.Contains("--all-clients", (await shared.ChangeAsync("op", "pause?batch=b", Own)).Detail);
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        await shared.ChangeAsync("op", "resume?batch=b", Own);
        await shared.EnqueueAsync("op", "iterations=9&batch=b");
        Assert.Empty(await shared.ListAsync("op", "state=paused"));
    }

    [Fact]
    public async Task Only_a_resume_that_names_the_batch_lifts_its_pause_for_all_clients()
    {
        await using SharedCluster shared = await SharedCluster.StartAsync();
        string kept = await shared.EnqueueAsync("dev");
        await shared.ChangeAsync("dev", $"pause?id={kept}");
        await shared.ChangeAsync("op", "pause?batch=b&allClients=true", Own);
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        await shared.EnqueueAsync("op", "iterations=9&batch=b");

        ChangedJobs own = await shared.ChangeAsync("op", "resume?state=paused", Own);
        Assert.Equal(1, own.Jobs);
        Assert.Contains("still paused for all clients", own.Detail);

        Assert.Equal(1, (await shared.ChangeAsync("op", "resume?batch=b", Own)).Jobs);
        await shared.EnqueueAsync("dev", "iterations=9&batch=b");
        Assert.Equal([kept], (await shared.ListAsync("op", "state=paused")).Select(job => job.Id));
    }
}
