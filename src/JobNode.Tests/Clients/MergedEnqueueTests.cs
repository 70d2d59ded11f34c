using System.Collections.Concurrent;
using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using JobNode.Client;
using JobNode.Client.Api;
using JobNode.Tests.Support;
using Microsoft.AspNetCore.Http;

namespace JobNode.Tests.Clients;

/// <summary>Concurrent calls of <c>EnqueueAsync</c>, through a proxy. A slot times out only if the test says so.</summary>
public sealed class MergedEnqueueTests(OneNode node) : IClassFixture<OneNode>, IAsyncLifetime
{
    private readonly string _batch = $"merged {Guid.NewGuid():N}";
    private readonly TaskCompletionSource _release = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly SlotClock _clock = new();
    private ScriptedProxy _proxy = null!;
    private JobNodeClient _client = null!;

    private int[] Sizes => [.. _proxy.Requests.Where(request => request.IsEnqueue).Select(SizeOf)];

    public async ValueTask InitializeAsync()
    {
        _proxy = await ScriptedProxy.StartAsync(node.Http);
        _client = CreateClient();
    }

    public ValueTask DisposeAsync()
    {
        _release.TrySetResult();
        _client.Dispose();
        return _proxy.DisposeAsync();
    }

    [Fact]
    public async Task Waiting_calls_share_a_request_but_keep_their_settings_errors_cancellations_and_traces()
    {
        ConcurrentQueue<Activity> activities = new();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == JobNodeClient.ActivitySourceName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStarted = activities.Enqueue,
        };
        ActivitySource.AddActivityListener(listener);
        using var cancel = new CancellationTokenSource();
        Task holding = await HoldBothSlotsAsync();
        Task<string>[] invalid = [.. Enumerable.Range(0, 12).Select(_ => EnqueueAsync("bad", new() { Priority = 10 }))];
        Task<string> cancelled = EnqueueAsync("cancelled", cancellation: cancel.Token);
        Task<string> plain = EnqueueAsync("plain");
        var options = new EnqueueOptions { Priority = 7, Hash = HashAlgorithmKind.Sha256, WithProof = true };
        Task<string> special = EnqueueAsync("special", options);
        await cancel.CancelAsync();
        Assert.NotNull((await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled)).GetIdempotencyKey());
        _release.SetResult();
        await holding;

        await Assert.AllAsync(invalid, async call => Assert.Equal(
            "priority-invalid", (await Assert.ThrowsAsync<JobNodeException>(() => call)).Kind));
        Assert.Equal(("plain", 0, "sha512", false), await DescribeAsync(plain));
        Assert.Equal(("special", 7, "sha256", true), await DescribeAsync(special));
        Assert.Equal([14], Sizes.Where(size => size > 1));
        Assert.DoesNotContain(_proxy.Requests, request => request.Body.Contains("cancelled"));
        ActivityContext[] calls =
            [.. activities.Where(call => call.Tags.Any(tag => tag.Value == _batch)).Select(call => call.Context)];
        Activity merged = Assert.Single(activities, each => each.Links.Any(link => calls.Contains(link.Context)));
        Assert.Equal((17, 14, null), (calls.Length, merged.Links.Count(), merged.Parent));
    }

    [Fact]
    public async Task Stuck_requests_hold_up_later_calls_only_until_their_slots_time_out()
    {
        Task holding = await HoldBothSlotsAsync();
        Task later = Task.WhenAll(EnqueueAsync("a"), EnqueueAsync("b"));
        _clock.ExpireOldestSlot();
        await later;

        Assert.False(holding.IsCompleted);
        Assert.Equal([1, 1, 2], Sizes);
    }

    [Fact]
    public async Task A_call_that_is_cancelled_while_its_request_looks_for_the_nodes_is_left_out()
    {
        using var cancel = new CancellationTokenSource();
        using var started = new SemaphoreSlim(0);

        // A listener hears the whole process, so this test's calls get a trace of their own.
        using Activity test = new Activity("test").SetParentId(ActivityTraceId.CreateRandom(), ActivitySpanId.CreateRandom());
        test.Start();
        using var listener = new ActivityListener
        {
            ShouldListenTo = source => source.Name == JobNodeClient.ActivitySourceName,
            Sample = (ref _) => ActivitySamplingResult.AllData,
            ActivityStarted = activity =>
                _ = activity.Links.Any(link => link.Context.TraceId == test.TraceId) ? started.Release() : 0,
        };
        ActivitySource.AddActivityListener(listener);
        _proxy.Script = request => request.IsStatus ? Faults.HeldUntil(_release.Task) : null;
        Task others = Task.WhenAll(EnqueueAsync("a"), EnqueueAsync("b"), EnqueueAsync("c"));
        Task cancelled = EnqueueAsync("cancelled", cancellation: cancel.Token);
        _clock.ExpireOldestSlot();
        await started.WaitAsync();
        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => cancelled);
        _release.SetResult();
        await others;

        Assert.Equal([1, 1, 1], Sizes);
    }

    /// <summary>Over a link of 200 ms, 40 requests begin before the first response arrives.</summary>
    [Fact]
    public async Task Calls_to_a_distant_node_are_merged_and_sent_within_five_milliseconds()
    {
        const int Requests = 40;
        List<Task> calls = [await HoldBothSlotsAsync()];
        for (int request = 1; request <= Requests; request++)
        {
            calls.AddRange(EnqueueAsync("held a"), EnqueueAsync("held b"));
            Assert.InRange(_clock.ExpireOldestSlot().TotalMilliseconds, 0, 5);
            await Wait.UntilAsync(() => Sizes.Sum() == 2 + (2 * request), "both jobs have arrived");
        }

        _release.SetResult();
        await Task.WhenAll(calls);

        Assert.Equal([1, 1, .. Enumerable.Repeat(2, Requests)], Sizes);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_shared_request_is_aborted_only_once_all_its_calls_are_cancelled(bool cancelsBoth)
    {
        using var cancel = new CancellationTokenSource();
        var arrived = new TaskCompletionSource<Task>(TaskCreationOptions.RunContinuationsAsynchronously);
        Task holding = await HoldBothSlotsAsync();
        _proxy.Script = request => SizeOf(request) == 2 ? HoldAsync : null;
        Task first = EnqueueAsync("first", cancellation: cancel.Token);
        Task second = EnqueueAsync("second", cancellation: cancelsBoth ? cancel.Token : default);
        _clock.ExpireOldestSlot();
        Task shared = await arrived.Task;

        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first);
        await Wait.UntilAsync(() => shared.IsCanceled == cancelsBoth, "the request is aborted");
        _release.SetResult();
        await Task.WhenAll(holding, second).ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

        Assert.Equal(cancelsBoth ? TaskStatus.Canceled : TaskStatus.RanToCompletion, second.Status);
        Assert.Equal([1, 1, 2], Sizes);
        Assert.Equal(cancelsBoth ? 2 : 4, (await _client.WaitForBatchAsync(_batch)).Count);

        Task HoldAsync(HttpContext http, Func<Task<byte[]>> forward)
        {
            Task held = Faults.HeldUntil(_release.Task)(http, forward);
            arrived.SetResult(held);
            return held;
        }
    }

    /// <summary>The calls' own attempts outlast the retry timeout, so they are the last.</summary>
    [Fact]
    public async Task The_retry_timeout_of_a_call_begins_when_its_shared_request_fails()
    {
        Task holding = await HoldBothSlotsAsync();
        Fault refuse = Faults.Problem(429, "client-quota", "Pull some results.");
        Fault refuseLate = async (http, forward) =>
        {
            await _release.Task;
            await refuse(http, forward);
        };
        _proxy.Script = request => SizeOf(request) switch { 2 => refuse, 1 => refuseLate, _ => null };
        Task[] calls = [EnqueueAsync("a"), EnqueueAsync("b")];
        _clock.ExpireOldestSlot();
        await Wait.UntilAsync(() => Sizes.Length == 5, "each call sends its job alone");
        _proxy.Script = _ => null;
        _clock.Skipped = TimeSpan.FromHours(1);
        _release.SetResult();
        await holding;

        await Assert.AllAsync(calls, async call => Assert.Equal(
            "client-quota", (await Assert.ThrowsAsync<JobNodeException>(() => call)).Kind));
    }

    [Theory]
    [InlineData(null, 1)]
    [InlineData(true, 5)]
    public async Task Calls_through_the_users_own_HttpClient_are_merged_only_on_request(bool? merges, int largest)
    {
        using var http = new HttpClient();
        _client.Dispose();
        _client = CreateClient(http, merges);
        Task holding = await HoldBothSlotsAsync();
        Task later = Task.WhenAll(Enumerable.Range(0, 5).Select(job => EnqueueAsync($"{job}")));
        _release.SetResult();
        await Task.WhenAll(holding, later);

        Assert.Equal(largest, Sizes.Max());
    }

    [Theory]
    [Seeds(20, quick: 2)]
    public async Task Every_call_gets_its_own_job_exactly_once_despite_faults(int seed)
    {
        const int Callers = 40;
        const int CallsEach = 8;
        Fault[] faults =
        [
            Faults.Reset, Faults.LostResponse, Faults.TruncatedResponse, Faults.GatewayTimeout,
            Faults.Problem(429, "client-quota", "Pull some results."), Faults.Problem(503, "no-quorum", "Wait."),
        ];
        var random = new Random(seed);
        int maxSize = random.Next(2) == 0 ? 6 : int.MaxValue;
        _proxy.Script = request =>
        {
            lock (random)
            {
                return !request.IsEnqueue ? null
                    : SizeOf(request) > maxSize ? Faults.ErrorPage(413)
                    : random.Next(8) == 0 ? faults[random.Next(faults.Length)]
                    : null;
            }
        };
        ConcurrentDictionary<string, string> names = new();
        await Task.WhenAll(Enumerable.Range(0, Callers).Select(caller => Task.Run(async () =>
        {
            for (int call = 0; call < CallsEach; call++)
            {
                names[await EnqueueAsync($"{caller}.{call}")] = $"{caller}.{call}";
            }
        })));

        IReadOnlyList<JobResult> results = await _client.WaitForBatchAsync(_batch);
        Assert.Equal((Callers * CallsEach, Callers * CallsEach), (names.Count, results.Count));
        Assert.All(results, result => Assert.Equal(
            (names[result.Id], Convert.ToHexStringLower(SHA512.HashData(Encoding.UTF8.GetBytes(names[result.Id])))),
            (result.Name, result.Result)));
        Assert.Contains(Sizes, size => size > 1);
    }

    private static int SizeOf(ProxiedRequest request) => request.Body.Count('\n');

    private JobNodeClient CreateClient(HttpClient? http = null, bool? merges = null) => new(new JobNodeClientOptions
    {
        Nodes = _proxy.Address,
        Token = "",
        OnWarning = _ => { },
        TimeProvider = _clock,
        HttpClient = http,
        MergeEnqueues = merges,
    });

    private Task<string> EnqueueAsync(string name, EnqueueOptions? options = null, CancellationToken cancellation = default) =>
        _client.EnqueueAsync(
            Encoding.UTF8.GetBytes(name), 1, (options ?? new()) with { Name = name, Batch = _batch }, cancellation);

    private async Task<(string?, int, string, bool)> DescribeAsync(Task<string> call)
    {
        JobView job = await node.ReadAsync(await call);
        return (job.Name, job.Priority, job.Hash, job.Proof);
    }

    /// <returns>The two calls, which end after <see cref="_release"/>.</returns>
    private async Task<Task> HoldBothSlotsAsync()
    {
        _proxy.Script = request => request.Body.Contains("held") ? Faults.HeldUntil(_release.Task) : null;
        Task holding = Task.WhenAll(EnqueueAsync("held 1"), EnqueueAsync("held 2"));
        await Wait.UntilAsync(() => Sizes.Length == 2, "both requests have arrived");
        return holding;
    }

    private sealed class SlotClock : TimeProvider
    {
        private readonly LenientClock _others = new();
        private readonly ConcurrentQueue<(ITimer Timer, TimeSpan DueTime)> _slots = new();

        public TimeSpan Skipped { get; set; }

        /// <returns>How long the slot would have lasted.</returns>
        public TimeSpan ExpireOldestSlot()
        {
            Assert.True(_slots.TryDequeue(out (ITimer Timer, TimeSpan DueTime) slot));
            slot.Timer.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);
            return slot.DueTime;
        }

        public override long GetTimestamp() => base.GetTimestamp() + (long)(Skipped.TotalSeconds * TimestampFrequency);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            // Delays and timeouts pass a state.
            if (state is not null)
            {
                return _others.CreateTimer(callback, state, dueTime, period);
            }

            ITimer slot = base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
            _slots.Enqueue((slot, dueTime));
            return slot;
        }
    }
}
