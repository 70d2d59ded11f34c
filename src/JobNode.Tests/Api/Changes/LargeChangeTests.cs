using JobNode.Api;
using JobNode.Api.Changes;
using JobNode.Api.Proxying;
using JobNode.Api.Queries;
using JobNode.Jobs;
using JobNode.Jobs.Queries;
using JobNode.Jobs.Sharing;
using JobNode.Protocol;
using JobNode.Raft.Applying;
using JobNode.Raft.Proposing;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using Microsoft.Extensions.Hosting;

namespace JobNode.Tests.Api.Changes;

/// <summary>Changes that take several commands, and what happens between two of them.</summary>
[SystemTest]
public sealed class LargeChangeTests
{
    private const int Count = 3 * Limits.MaxJobsPerCommand;

    [Fact]
    public async Task A_later_change_runs_between_the_pages_of_an_earlier_one_and_ends_as_if_it_had_waited()
    {
        await using var cluster = new ClusterUnderTest(1);
        await FillAsync(cluster);
        ReplicatedJobs jobs = cluster.JobsOf(0);
        JobId[] last = [jobs.Read(tables => new JobId(tables.Jobs[Count - 1].Id))];
        var pause = new Change { Kind = ChangeKind.Pause };

        await RaceAsync(pause, new Change { Kind = ChangeKind.Resume }, last);
        Assert.Equal(last, FindWhere(job => !job.IsPaused));
        await RaceAsync(Prioritize(1), Prioritize(2), last);
        Assert.Equal(last, FindWhere(job => job.Priority != 1));

        // Each moves jobs into a queue that the other has yet to scan, or has passed.
        await RaceAsync(Prioritize(0), Prioritize(3), ids: null);
        Assert.Empty(FindWhere(job => job.Priority != 3));
        await RaceAsync(new Change { Kind = ChangeKind.Cancel }, Prioritize(9), last);
        Assert.Empty(FindWhere(job => job.State != JobState.Cancelled));

        static Change Prioritize(uint priority) => new() { Kind = ChangeKind.Priority, Priority = priority };

        JobId[] FindWhere(Func<JobRecord, bool> matches) => jobs.Read<JobId[]>(tables =>
            [.. Enumerable.Range(0, Count).Select(slot => tables.Jobs[slot]).Where(matches).Select(job => new JobId(job.Id))]);

        async Task RaceAsync(Change earlier, Change later, JobId[]? ids)
        {
            Task? second = null;
            bool hasBegun = false;
            await RunAsync(earlier, null, () => { }, () =>
            {
                Assert.Equal(second is not null, hasBegun);
                second ??= RunAsync(later, ids, () => hasBegun = true, () => { });
            });
            await second!;
        }

        Task RunAsync(Change change, JobId[]? ids, Action onBegin, Action onPage) => cluster.Get<BulkScheduler>(0).ChangeAsync(
            new BulkScan(new JobReader(new JobFilter(JobState.Pending), ids, null), change, PauseLevel.Owner),
            () => Task.Run(onBegin),
            page =>
            {
                onPage();
                var part = new Change(change) { Jobs = { page.Select(id => id.ToBytes()) } };
                return cluster.Get<Proposer>(0).ProposeAsync([new Command { Change = part }], default);
            },
            default);
    }

    [Theory]
    [InlineData("POST", "/jobs/cancel?batch=b", "cancelled", 0)]
    [InlineData("DELETE", "/batches/b", "cancelled", 1)]
    public async Task A_change_that_loses_its_quorum_halfway_says_what_it_did(string method, string path, string verb, int hops)
    {
        await using var cluster = new ClusterUnderTest(3);
        int leader = await FillAsync(cluster);
        int entry = (leader + hops) % 3;
        cluster.Incidents.Allow("a service stopped the node", entry);
        cluster.JobsOf(leader).Changed += events =>
        {
            // An entry's caller is answered before its events are raised, so those of the last enqueue may still arrive.
            if (!events.Any(change => change.Kind == JobEventKind.Finished))
            {
                return;
            }

            // Stopping ends the wait for the next leader, which otherwise takes ten seconds.
            cluster.Network.Cut(cluster.PortOf(leader));
            cluster.Get<IHostApplicationLifetime>(entry).StopApplication();
        };
        using var request = new HttpRequestMessage(new HttpMethod(method), cluster.Api(entry, path));
        await OneNode.AssertProblemAsync(
            await cluster.Http.SendAsync(request), 503, "outcome-unknown", hops == 0 ? $" jobs were {verb}" : "may not");
    }

    [Fact]
    public void The_progress_survives_a_hop_and_no_error_hides_it()
    {
        (var first, var next) = (new WriteProgress(), new WriteProgress());
        next.ReadHeader(first.ToHeader());
        Assert.Equal("no-quorum", next.Explain(Problems.NoQuorum()).Name);

        first.Add(5, "job", "paused");
        next.ReadHeader(first.ToHeader());
        next.Add(2, "job", "paused");
        Assert.Equal("outcome-unknown", next.Explain(Problems.Stopping()).Name);
        Assert.EndsWith("Before that, 7 jobs were paused.", next.Explain(Problems.DryRunExpired()).Detail);
    }

    /// <returns>The leader.</returns>
    private static async Task<int> FillAsync(ClusterUnderTest cluster)
    {
        await cluster.StartAsync();
        await cluster.UntilHealthyAsync();
        int leader = await cluster.WaitForLeaderAsync();
        using var lines = new StringContent(string.Concat(Enumerable.Repeat("{\"text\":\"x\"}\n", Count)));
        (await cluster.Http.PostAsync(cluster.Api(leader, "/jobs?iterations=9&batch=b"), lines)).EnsureSuccessStatusCode();
        return leader;
    }
}
