using System.Collections.Concurrent;
using JobNode.Client.Api;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>The second part of the list of network scenarios: handlers that fail, are slow or hang.</summary>
public abstract class HandlerScenarios(OneNode node) : SendingScenarios(node)
{
    private const int LeaseSeconds = 600;

    /// <summary>Pulls of quick results double in size, so the last eight of this many usually travel together.</summary>
    private const int QuickResults = 16;

    private static readonly TimeSpan FirstBackoff = TimeSpan.FromSeconds(LeaseSeconds);

    /// <summary>A program has died with one of the two failing results, so its first failure here is its second.</summary>
    [Fact]
    public async Task A_results_backoff_depends_only_on_its_own_deliveries()
    {
        string[] ids = await EnqueueToBatchAsync(QuickResults);
        await Node.PullAsync($"top=1&order=newest&lease=1s&batch={Batch}");
        Node.Cluster.Clock.Skip(TimeSpan.FromSeconds(2));
        string[] failing = ids[^2..];
        await using ScriptedHandler handler = await ScriptedHandler.StartAsync(id => Task.FromResult(!failing.Contains(id)));

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(ids.Length, Batch, handler.Url, LeaseSeconds));
        await UntilBatchHasAsync("pulled", ids.Length - 2);
        await UntilAsync(run, () => Given.Requests.Count(request => request.Delay > TimeSpan.Zero) == 2, "both have failed");
        string[] replacements = await EnqueueToBatchAsync(2);

        ClientOutcome outcome = await AssertSucceedsAsync(run);
        Assert.Contains(ids[^1], outcome.Messages);
        Assert.Equal([.. ids, .. replacements], handler.Calls);
        Assert.Equal(
            [(FirstBackoff, $"[\"{ids[^2]}\"]"), (2 * FirstBackoff, $"[\"{ids[^1]}\"]")],
            Given.Requests.Where(request => request.Delay > TimeSpan.Zero).Select(nack => (nack.Delay, nack.Body)).Order());
    }

    /// <summary>Each delay passes before the next pull.</summary>
    [Fact]
    public async Task A_first_retry_goes_ahead_of_the_backlog_and_a_later_one_waits_behind_it_and_says_so()
    {
        string[] ids = await EnqueueToBatchAsync(2);
        int attempts = 0;
        TaskCompletionSource[] delays = [new(), new()];
        await using ScriptedHandler handler =
            await ScriptedHandler.StartAsync(id => Task.FromResult(id != ids[0] || Interlocked.Increment(ref attempts) > 2));
        Given.Script = request => request.IsPull && Volatile.Read(ref attempts) is (1 or 2) and var failures
            ? Faults.HeldUntil(delays[failures - 1].Task)
            : null;

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(2, Batch, handler.Url, LeaseSeconds));
        for (int delivery = 1; delivery <= delays.Length; delivery++)
        {
            await Wait.UntilAsync(
                async () => (await Node.Http.GetStringAsync($"/jobs/{ids[0]}/history")).Contains($"{delivery} has failed"),
                () => "the first result is handed back");
            Node.Cluster.Clock.Skip(delivery * FirstBackoff);
            delays[delivery - 1].SetResult();
        }

        ClientOutcome outcome = await AssertSucceedsAsync(run);
        Assert.Equal([ids[0], ids[0], ids[1], ids[0]], handler.Calls);
        Assert.Equal(2, outcome.Messages.Split("or later if other results are waiting").Length);
    }

    /// <summary>The consumer is busy, with pulls of several results, when the lease of a dead one expires.</summary>
    [Fact]
    public async Task Results_whose_lease_has_expired_are_leased_one_by_one_and_for_different_times()
    {
        string[] orphans = await EnqueueToBatchAsync(3);
        await Node.PullAsync($"top=3&lease=30s&batch={Batch}");
        string[] others = await EnqueueToBatchAsync(QuickResults);
        var leased = new ConcurrentDictionary<string, int>();
        await using ScriptedHandler handler = await ScriptedHandler.StartAsync(async id =>
        {
            if (id == others[5])
            {
                Node.Cluster.Clock.Skip(TimeSpan.FromSeconds(31));
            }

            if (orphans.Contains(id))
            {
                string[] later = [.. orphans.SkipWhile(orphan => orphan != id)];
                string[] histories = await Task.WhenAll(later.Select(job => Node.Http.GetStringAsync($"/jobs/{job}/history")));
                leased[id] = histories.Count(history => history.Contains("unless"));
            }

            return true;
        });

        await AssertSucceedsAsync(RunAsync(new ClientOperation.Handle(3 + QuickResults, Batch, handler.Url, LeaseSeconds)));

        Assert.Equal([1, 1, 1], orphans.Select(id => leased[id]));
        ProxiedRequest[] longer = [.. Given.Requests.Where(request => request.Lease > FirstBackoff).DistinctBy(pull => pull.Key)];
        Assert.Equal(3, longer.Length);
        Assert.All(longer, pull => Assert.InRange(pull.Lease - (2 * FirstBackoff), 0.5 * FirstBackoff, 3 * FirstBackoff));
        Assert.Contains(longer, pull => pull.Lease != longer[0].Lease);
    }

    [Fact]
    public async Task An_idle_consumer_says_once_that_results_await_a_retry()
    {
        string id = await EnqueueToBatchAsync();
        string key = $"once:{Batch}";
        await SendAsync($"/pullCompleted?top=1&lease=1h&batch={Batch}", "");
        await SendAsync("/nack?delay=1h", $"[\"{id}\"]");
        await using ScriptedHandler handler = await ScriptedHandler.StartAsync(_ => Task.FromResult(true));

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(1, Batch, handler.Url, LeaseSeconds));
        await UntilAsync(run, () => Given.Requests.Any(request => request.Path.Contains("/batches/")), "it counts them");
        int pulls = Given.Requests.Count(request => request.IsPull);
        await UntilAsync(run, () => Given.Requests.Count(request => request.IsPull) > pulls + 2, "it goes on polling");
        Assert.Equal(1, (int?)(await ReadBatchAsync())["awaitingRetry"]);
        await EnqueueToBatchAsync();

        Assert.Equal(2, (await AssertSucceedsAsync(run)).Messages.Split("1 failed result awaits a retry").Length);

        async Task SendAsync(string path, string body)
        {
            using var request = new HttpRequestMessage(HttpMethod.Post, path) { Content = new StringContent(body) };
            request.Headers.Add("Idempotency-Key", key);
            (await Node.Http.SendAsync(request)).EnsureSuccessStatusCode();
        }
    }

    [Fact]
    public async Task The_results_behind_a_hung_handler_go_to_another_worker_and_are_not_counted()
    {
        const int Hung = 10;
        string[] ids = await EnqueueToBatchAsync(QuickResults);
        var hung = new TaskCompletionSource<bool>();
        await using ScriptedHandler handler =
            await ScriptedHandler.StartAsync(id => id == ids[Hung] ? hung.Task : Task.FromResult(true));
        Given.Script = request => request.IsNack && request.IsFirstOfItsKind ? Faults.LostResponse : null;

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(ids.Length, Batch, handler.Url, LeaseSeconds));
        await UntilAsync(run, () => handler.Calls.Count > Hung, "a handler hangs");
        Clock.Skip(2);
        string[] behind = ids[(Hung + 1)..];
        List<PulledJob> others = [];
        await Wait.UntilAsync(
            async () =>
            {
                others.AddRange(await Node.PullAsync($"top=100&lease=1h&batch={Batch}"));
                return others.Count >= behind.Length;
            },
            () => "another worker has the rest");
        string[] replacements = await EnqueueToBatchAsync(behind.Length);
        hung.SetResult(true);

        await AssertSucceedsAsync(run);
        Assert.All(others, result => Assert.Equal(1U, result.Deliveries));
        Assert.Equal([.. ids.Except(behind), .. replacements], handler.Calls);
    }

    [Fact]
    public async Task A_slow_handlers_lease_is_renewed_and_its_result_is_acknowledged_only_once_it_has_returned()
    {
        await EnqueueToBatchAsync();
        var outcome = new TaskCompletionSource<bool>();
        await using ScriptedHandler handler = await ScriptedHandler.StartAsync(_ => outcome.Task);

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(1, Batch, handler.Url, Seconds: 2));
        await UntilAsync(run, () => handler.Calls.Count > 0, "the handler runs");
        await UntilAsync(run, () => Given.Requests.Count(request => request.IsPull) > 4, "the lease is renewed four times");
        ProxiedRequest[] changes = [.. Given.Requests.Where(request => request.IsChange)];
        outcome.SetResult(true);

        await AssertSucceedsAsync(run);
        Assert.All(changes, change => Assert.Equal((changes[0].Key, TimeSpan.FromSeconds(2)), (change.Key, change.Lease)));
        Assert.Single(handler.Calls);
        Assert.Equal(1, (int?)(await ReadBatchAsync())["pulled"]);
    }

    private protected Task<string> EnqueueToBatchAsync() => Node.EnqueueAsync("x", $"iterations=1&batch={Batch}");

    private protected Task UntilBatchHasAsync(string figure, int count) => Wait.UntilAsync(
        async () => await BatchExistsAsync() && (int?)(await ReadBatchAsync())[figure] == count,
        () => $"the batch's {figure} is {count}");

    private async Task<bool> BatchExistsAsync()
    {
        using HttpResponseMessage response = await Node.Http.GetAsync($"/batches/{Batch}");
        return response.IsSuccessStatusCode;
    }

    private async Task<string[]> EnqueueToBatchAsync(int count)
    {
        string[] ids = new string[count];
        for (int i = 0; i < count; i++)
        {
            ids[i] = await EnqueueToBatchAsync();
        }

        return ids;
    }
}
