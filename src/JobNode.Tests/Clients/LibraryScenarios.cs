using JobNode.Harness;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>The last part of the list of network scenarios: concurrency, which only the libraries offer.</summary>
public abstract class LibraryScenarios(OneNode node) : NetworkScenarios(node)
{
    /// <summary>What a node allows one address by default.</summary>
    private const int MaxConnections = 1024;

    /// <summary>The proxy holds the enqueues, and then the polls, until no more arrive. Each needs a connection.</summary>
    [Fact]
    public async Task More_calls_at_once_than_a_node_has_connections_share_one_discovery_and_take_turns()
    {
        const int Calls = MaxConnections + 50;
        var enqueues = new TaskCompletionSource();
        var polls = new TaskCompletionSource();
        int heldPolls = 0;
        Fault holdPoll = async (http, forward) =>
        {
            Interlocked.Increment(ref heldPolls);
            await polls.Task.WaitAsync(http.RequestAborted).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            Interlocked.Decrement(ref heldPolls);
            await Faults.HeldUntil(polls.Task)(http, forward);
        };
        Given.Script = request => request.IsEnqueue ? Faults.HeldUntil(enqueues.Task) : null;

        Task<ClientOutcome> run = RunAsync(new ClientOperation.ManyAtOnce(Calls, Batch));
        await UntilAsync(run, () => Given.WorkRequests > 0, "the first job is sent");
        await UntilSteadyAsync(() => Given.WorkRequests);
        int heldEnqueues = Given.WorkRequests;
        int discoveries = Given.Requests.TakeWhile(request => request.IsStatus).Count();
        Given.Script = request => request.IsLongPoll ? holdPoll : null;
        enqueues.SetResult();
        int JobsOf(ProxiedRequest request) => request.IsEnqueue ? Math.Max(1, request.Body.Count('\n')) : 0;
        await UntilAsync(run, () => Given.Requests.Sum(JobsOf) >= Calls, "every job is sent");
        await UntilBatchHasAsync("total", Calls);

        // A wait without a connection of its own looks now and then, so the other requests never stop.
        await UntilSteadyAsync(() => heldPolls);
        int openPolls = heldPolls;
        (await Node.Http.PostAsync($"/jobs/cancel?batch={Batch}", null)).EnsureSuccessStatusCode().Dispose();
        polls.SetResult();

        await AssertSucceedsAsync(run);
        Assert.Equal(1, discoveries);
        Assert.InRange(heldEnqueues + openPolls, 2, MaxConnections);
    }

    [Fact]
    public async Task Handlers_run_concurrently_beside_a_slow_one_and_their_results_are_acknowledged_in_batches()
    {
        const int Results = 200;
        const int Concurrency = 4;
        using var jobs = new StringContent(string.Concat(Enumerable.Repeat("{\"text\":\"x\"}\n", Results)));
        (await Node.Http.PostAsync($"/jobs?iterations=1&batch={Batch}", jobs)).EnsureSuccessStatusCode().Dispose();
        var slow = new TaskCompletionSource<bool>();
        var others = new TaskCompletionSource<bool>();
        int calls = 0;
        await using ScriptedHandler handler =
            await ScriptedHandler.StartAsync(_ => Interlocked.Increment(ref calls) == 1 ? slow.Task : others.Task);

        Task<ClientOutcome> run = RunAsync(new ClientOperation.Handle(Results, Batch, handler.Url, Concurrency: Concurrency));
        await UntilAsync(run, () => calls >= Concurrency, "all handlers run");
        await UntilSteadyAsync(() => Given.WorkRequests);
        int callsAtOnce = calls;
        int earlyAcknowledgements = Acknowledgements();
        others.SetResult(true);
        await UntilBatchHasAsync("pulled", Results - 1);
        slow.SetResult(true);

        await AssertSucceedsAsync(run);
        Assert.Equal((Concurrency, 0), (callsAtOnce, earlyAcknowledgements));
        Assert.Equal((Results, Results), (handler.Calls.Count, handler.Calls.Distinct().Count()));
        Assert.Equal(Results, (int?)(await ReadBatchAsync())["pulled"]);
        Assert.InRange(Acknowledgements(), 2, Results / 2);

        int Acknowledgements() => Given.Requests.Count(request => request.Path == "/ack");
    }

    /// <summary>If the repeat failed again after a healthy poll, that time would count towards the retry timeout.</summary>
    [Fact]
    public async Task A_poll_that_has_failed_is_repeated_without_waiting()
    {
        await EnqueueToBatchAsync();
        Fault outage = Faults.Problem(503, "no-quorum", "There is no leader.");
        Given.Script = request => request.IsPull && request.IsFirstOfItsKind ? outage : null;

        await AssertSucceedsAsync(RunAsync(new ClientOperation.Consume(1, Batch)));

        Assert.Equal([true, false], Given.Requests.Where(request => request.IsPull).Take(2).Select(pull => pull.IsLongPoll));
    }

    /// <summary>A busy machine may seem quiet too early, which only makes a scenario less strict.</summary>
    private static async Task UntilSteadyAsync(Func<int> countRequests)
    {
        int requests;
        do
        {
            requests = countRequests();
            await RealTime.DelayAsync(1000);
        }
        while (countRequests() > requests);
    }
}
