using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Membership.Reports;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;

namespace JobNode.Tests.Api.Queries;

/// <summary>Selects the running jobs on a new leader, before the worker that computes one has reconnected.</summary>
[SystemTest]
public sealed class RunningListFailoverTests : IAsyncDisposable
{
    private const int Worker = 3;
    private const ulong Endless = 1_000_000_000_000;

    private readonly TaskCompletionSource _mayReconnect = new(TaskCreationOptions.RunContinuationsAsynchronously);

    private readonly ClusterUnderTest _cluster = new(
        4, adapt: (options, node) => options with { Peers = [.. options.Peers.Take(Worker)], Threads = node == Worker ? 1 : 0 });

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task A_list_and_a_change_wait_for_the_runners_but_not_for_the_dead_leader()
    {
        (int leader, string running) = await FailOverAsync();

        Task<JobPage> list = ListAsync(leader, "running");
        Task<ChangedJobs> change =
            _cluster.RequestAsync(HttpMethod.Post, leader, "/jobs/pause?state=running&dryRun=true", ApiJson.Default.ChangedJobs);
        Assert.Equal(2, (await ListAsync(leader, "pending")).Jobs.Count);
        _mayReconnect.SetResult();

        Assert.Equal(running, Assert.Single((await list).Jobs).Id);
        Assert.Equal(1, (await change).Jobs);
    }

    [Fact]
    public async Task A_list_stops_waiting_for_runners_that_never_reconnect()
    {
        (int leader, _) = await FailOverAsync();

        Task<JobPage> list = ListAsync(leader, "running");
        _cluster.UseRealTimeouts();
        await _cluster.SkipUntilAsync(() => Task.FromResult(list.IsCompleted), () => "the list is returned");

        Assert.Empty((await list).Jobs);
    }

    /// <summary>Crashes the leader while one job runs and another waits, and keeps the runners from its successor.</summary>
    private async Task<(int Leader, string Running)> FailOverAsync()
    {
        await _cluster.StartAsync();
        int first = await _cluster.WaitForLeaderAsync();
        string running = await _cluster.EnqueueAsync(first, Endless);
        await Wait.UntilAsync(
            () => _cluster.Running.All(node => _cluster.Get<ClusterView>(node).Report is { Running: 1, Totals.Workers: 1 }),
            "all nodes know of the worker and its job");
        await _cluster.EnqueueAsync(first, 2 * Endless);

        _cluster.Network.Hold = request =>
            request.RequestUri!.AbsolutePath == "/jobnode.Nodes/Work" ? _mayReconnect.Task : Task.CompletedTask;
        await _cluster.CrashAsync(first);
        return (await _cluster.WaitForLeaderAsync(), running);
    }

    private Task<JobPage> ListAsync(int node, string state) =>
        _cluster.RequestAsync(HttpMethod.Get, node, $"/jobs?state={state}", ApiJson.Default.JobPage);
}
