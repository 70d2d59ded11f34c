using JobNode.Tests.Support;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

/// <summary>Tests what the shared scenarios cannot show of <c>process</c> in Python and JavaScript: how it ends.</summary>
[SystemTest("python3", "node")]
public sealed class ClientHandlerTests
{
    [Theory]
    [InlineData(Python, """
        import functools
        async def coroutine(result): pass
        def generator(result): yield
        async def both(result): yield
        class Callable:
            async def __call__(self, result): pass
        handlers = coroutine, generator, both, Callable(), functools.partial(coroutine), lambda result: coroutine(result), None
        calls = [{"handler": handler} for handler in (*handlers, lambda result: map(print, "x"))]
        calls += [{"handler": print, **bad} for bad in ({"concurrency": 0}, {"count": -1}, {"count": 0.5}, {"retry_delay": -1},
                                                        {"on_failure": coroutine}, {"client": ""}, {"lease": None},
                                                        {"batch": None})]
        for call in calls:
            try: print("accepted:", cluster.process(**{"count": 1, **call}))
            except (TypeError, ValueError): pass
        cluster.process(print, count=0)
        """)]
    [InlineData(JavaScript, """
        function* generator() {}
        const calls = [generator, async function* () {}, () => generator(), null].map(handler => [handler]);
        for (const bad of [{ concurrency: 0 }, { count: -1 }, { count: 0.5 }, { retryDelay: -1 }, { top: 1 }, { client: "" },
          { lease: null }, { batch: null }]) {
          calls.push([console.log, bad]);
        }
        for (const [handler, bad] of calls) {
          await cluster.process(handler, { count: 1, ...bad }).then(() => console.log("accepted:", handler, bad), error => {
            if (!(error instanceof TypeError || error instanceof RangeError)) throw error;
          });
        }
        await cluster.process(console.log, { count: 0 });
        """)]
    public async Task A_handler_that_would_not_run_and_senseless_options_are_refused(string program, string code)
    {
        var results = new FakeResults(20);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        Assert.Equal("", await RunAsync(program, node.Address, code));
        Assert.Empty(results.Acknowledged);
    }

    /// <summary>The client's clock is frozen, so that it prefetches on any machine.</summary>
    [Theory]
    [InlineData(Python, """
        import threading
        time.monotonic, stop = lambda: 0, threading.Event()
        cluster.process(lambda result: result.id == "5" and stop.set(), retry_delay=30, stop=stop)
        """, 5)]
    [InlineData(Python, """
        import signal
        time.monotonic = lambda: 0
        signal.signal(signal.SIGINT, signal.default_int_handler)
        try: cluster.process(lambda result: result.id == "5" and signal.raise_signal(signal.SIGINT), retry_delay=30)
        except KeyboardInterrupt: pass
        """, 4)]
    [InlineData(JavaScript, """
        performance.now = () => 0;
        const stop = new AbortController();
        await cluster.process(({ id }) => id === "5" && stop.abort(), { retryDelay: 30, signal: stop.signal });
        """, 5)]
    [InlineData(JavaScript, """
        performance.now = () => 0;
        const stop = new AbortController();
        await cluster.process(({ id }, signal) => {
          if (id === "5") stop.abort();
          signal.throwIfAborted();
        }, { retryDelay: 30, signal: stop.signal });
        """, 4)]
    public async Task Stopping_acknowledges_what_has_succeeded_and_releases_the_rest(string program, string code, int successes)
    {
        var results = new FakeResults(20);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        string output = await RunAsync(program, node.Address, code);

        Assert.DoesNotContain("failed", output);
        Assert.Equal(Enumerable.Range(1, successes), results.Acknowledged.Select(int.Parse).Order());
        results.Time.Advance(TimeSpan.FromSeconds(1));
        IReadOnlyList<FakeResults.Result> rest = results.Pull(20, "another", lease: null);
        Assert.Equal(20 - successes, rest.Count);
        Assert.Contains(node.Calls, call => call.Contains("unstarted=true"));
        Assert.All(rest, result => Assert.Equal(result.Id == "5" ? 2 : 1, result.Deliveries));
    }

    /// <summary>Each program is interrupted in several ways, the last just after an error. Then a handler fails.</summary>
    [Theory]
    [InlineData(Python, """
        import contextlib, signal, subprocess, threading
        def run_child(result): raise subprocess.CalledProcessError(-signal.SIGINT, "child")
        with contextlib.suppress(SystemExit): cluster.process(run_child, on_failure=lambda *_: sys.exit())
        stop = threading.Event()
        with contextlib.suppress(KeyboardInterrupt): cluster.process(lambda result: signal.default_int_handler(2, None))
        cluster.process(lambda result: stop.set() or 1 / 0, stop=stop)
        for result in cluster.results(2): break
        late, jobnode._STOP_GRACE_SECONDS = threading.Event(), 3600
        cluster.process(lambda result: threading.Timer(0.05, late.set).start() or 1 / 0, concurrency=2, count=1, stop=late)
        with contextlib.suppress(SystemExit): cluster.process(lambda result: 1 / 0, on_failure=lambda *_: sys.exit())
        """, 5)]
    [InlineData(JavaScript, """
        for (const error of [undefined, new Error("killed")]) {
          const stop = new AbortController();
          await cluster.process(() => { stop.abort(); throw error ?? stop.signal.reason; }, { signal: stop.signal });
        }
        for await (const result of cluster.results(2)) break;
        const late = new AbortController();
        await cluster.process(() => { setTimeout(() => late.abort(), 50); throw new Error(); }, { signal: late.signal });
        let hasWaited = false;
        const fail = () => { setTimeout(() => hasWaited = true); throw new Error(); };
        const onFailure = () => { throw new Error(hasWaited ? "late" : "at once"); };
        await cluster.process(fail, { onFailure }).catch(error => { if (error.message !== "at once") throw error; });
        """, 4)]
    public async Task Only_a_failure_before_a_stop_asks_for_a_retry_ahead_of_the_backlog(string program, string code, int stops)
    {
        var results = new FakeResults(stops + 1);
        List<string> preferences = [];
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            if (http.Request.Query.ContainsKey("delay"))
            {
                preferences.Add($"{http.Request.Headers["Prefer"]}");
            }

            return results.Answer(http);
        });

        await RunAsync(program, node.Address, code);

        Assert.Equal([.. Enumerable.Repeat("", stops), "first-retry-ahead"], preferences);
    }

    /// <summary>The node holds each long poll for as long as the client does. It stops the program through a file.</summary>
    [Theory]
    [InlineData(Python, """
        import threading
        stop = threading.Event()
        def watch():
            while os.path.exists("FILE"): time.sleep(0.05)
            stop.set()
        threading.Thread(target=watch).start()
        cluster.process(print, concurrency=3, stop=stop)
        """)]
    [InlineData(JavaScript, """
        const stop = new AbortController();
        setInterval(() => fs.existsSync("FILE") || stop.abort(), 50).unref();
        await cluster.process(console.log, { concurrency: 3, signal: stop.signal });
        """)]
    public async Task Stopping_ends_a_long_poll_and_releases_what_it_may_have_leased(string program, string code)
    {
        var results = new FakeResults(1);
        using var file = TempPath.CreateFile();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string answer = results.Answer(http);
            File.Delete(file);
            http.RequestAborted.WaitHandle.WaitOne(http.Request.Query.ContainsKey("wait") ? 240_000 : 0);
            return answer;
        });

        Assert.Equal("", await RunAsync(program, node.Address, code.Replace("FILE", file)));

        Assert.Equal(1, Assert.Single(results.Pull(1, "another", lease: null)).Deliveries);
    }

    [Theory]
    [InlineData(Python, """
        import threading
        stop = threading.Event()
        cluster.process(lambda result: stop.set(), stop=stop)
        """)]
    [InlineData(JavaScript, """
        const stop = new AbortController();
        await cluster.process(() => stop.abort(), { signal: stop.signal });
        """)]
    public async Task Stopping_during_an_outage_gives_up_with_a_warning(string program, string code)
    {
        var results = new FakeResults(1);
        await using FakeNode node = await FakeNode.StartAsync(http => http.Request.Path == "/ack" ? null : results.Answer(http));

        Assert.Contains("jobnode: could not acknowledge or release", await RunAsync(program, node.Address, code));
    }

    [Theory]
    [InlineData(Python, """
        def report(result, error):
            print(result.name, result.deliveries, error)
            if result.id == "2": raise KeyError
        def fail(result): raise OSError("no space")
        try: cluster.process(fail, retry_delay=7200, on_failure=report)
        except KeyError: print("ended")
        """)]
    [InlineData(JavaScript, """
        async function onFailure({ id, name, deliveries }, error) {
          console.log(`${name} ${deliveries} ${error.message}`);
          if (id === "2") throw new Error("ended");
        }
        await cluster.process(() => Promise.reject(new Error("no space")), { retryDelay: 7200, onFailure })
          .catch(error => console.log(error.message));
        """)]
    public async Task Failures_go_to_a_callback_which_may_end_the_call(string program, string code)
    {
        var results = new FakeResults(2);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        Assert.Equal("it's 1 1 no space\nit's 2 1 no space\nended\n", await RunAsync(program, node.Address, code));

        results.Time.Advance(TimeSpan.FromSeconds(7199));
        Assert.Empty(results.Pull(2, "early", lease: null));
        results.Time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal(2, results.Pull(2, "in time", lease: null).Count);
    }

    /// <summary>The handler of the first result runs until the pull for the second handler has been refused.</summary>
    [Theory]
    [InlineData(Python, """
        def handle(result):
            while os.path.exists("FILE"): time.sleep(0.05)
            time.sleep(0.5)
            print("handled")
        try: cluster.process(handle, concurrency=2)
        except jobnode.Refused as error: print(error.kind)
        """)]
    [InlineData(JavaScript, """
        await cluster.process(async () => {
          do await new Promise(done => setTimeout(done, 500)); while (fs.existsSync("FILE"));
          console.log("handled");
        }, { concurrency: 2 }).catch(error => console.log(error.kind));
        """)]
    public async Task A_refusal_ends_the_call_once_the_running_handlers_have_ended(string program, string code)
    {
        var results = new FakeResults(1);
        using var file = TempPath.CreateFile();
        int pulls = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            if (http.Request.Path == "/ack" || Interlocked.Increment(ref pulls) == 1)
            {
                return results.Answer(http);
            }

            File.Delete(file);
            http.Response.StatusCode = 403;
            return FakeNode.ProblemOf("forbidden", 403);
        });

        Assert.Equal("handled\nforbidden\n", await RunAsync(program, node.Address, code.Replace("FILE", file)));
        Assert.Equal(["1"], results.Acknowledged);
    }

    /// <summary>On a frozen clock, results 3 and 4 are pulled together. Another consumer takes them while 3 is handled.</summary>
    [Theory]
    [InlineData(Python, """
        real, start, time.monotonic = time.monotonic, time.monotonic(), lambda: 0
        def handle(result):
            print(result.id)
            while result.id == "3" and os.path.exists("FILE"):
                time.monotonic = lambda: real() - start
                time.sleep(0.05)
        cluster.process(handle, count=4, lease=1)
        """)]
    [InlineData(JavaScript, """
        const running = performance.now.bind(performance);
        performance.now = () => 0;
        await cluster.process(async ({ id }) => {
          console.log(id);
          while (id === "3" && fs.existsSync("FILE")) {
            performance.now = running;
            await new Promise(done => setTimeout(done, 50));
          }
        }, { count: 4, lease: 1 });
        """)]
    public async Task A_prefetched_result_whose_lease_was_lost_is_skipped(string program, string code)
    {
        var results = new FakeResults(5);
        using var file = TempPath.CreateFile();
        int renewals = 0;
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            bool isRenewal = http.Request.Query["top"] == "2" && !http.Request.Query.ContainsKey("wait");
            int renewal = isRenewal ? Interlocked.Increment(ref renewals) : 0;
            if (renewal == 1)
            {
                results.Time.Advance(TimeSpan.FromSeconds(1));
                results.Pull(2, "another", TimeSpan.FromHours(1));
            }

            if (renewal == 3)
            {
                File.Delete(file);
            }

            return isRenewal ? "[]" : results.Answer(http);
        });

        Assert.Equal("1\n2\n3\n5\n", await RunAsync(program, node.Address, code.Replace("FILE", file)));
    }

    [Theory]
    [InlineData(Python, """
        from concurrent.futures import ThreadPoolExecutor
        from multiprocessing.pool import ThreadPool
        executor, pool = ThreadPoolExecutor(), ThreadPool(1)
        fail, cyclic = lambda: executor.submit(int, "x"), [executor.submit(int, "1")]
        cyclic.append(cyclic)
        ways = [fail, lambda: [fail()], lambda: {fail(): 1}, lambda: {1: fail()}, lambda: pool.apply_async(int, "x"),
                lambda: pool.imap(int, "x"), lambda: cyclic]
        cluster.process(lambda result: ways[int(result.id) - 1](), count=1)
        """)]
    [InlineData(JavaScript, """
        await cluster.process(({ id }) => [id < "7" ? Promise.reject(new Error()) : Promise.resolve()], { count: 1 });
        """)]
    public async Task Work_that_a_handler_returns_unfinished_is_waited_for(string program, string code)
    {
        var results = new FakeResults(7);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        await RunAsync(program, node.Address, code);

        Assert.Equal(["7"], results.Acknowledged);
    }

    /// <summary>On a frozen clock, results 5 to 8 are pulled together. The first of them fails, and the second blocks.</summary>
    [Fact]
    public async Task A_javascript_handler_that_blocks_its_thread_holds_only_its_own_result()
    {
        var results = new FakeResults(10);
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);
        using var file = TempPath.CreateFile();
        Task<string> run = RunAsync(JavaScript, node.Address, $$"""
            performance.now = () => 0;
            await cluster.process(({ id, deliveries }) => {
              process.stdout.write(`${id}:${deliveries} `);
              if (id === "5") throw new Error();
              while (id === "6" && fs.existsSync("{{file}}")) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
            }, { count: 8, onFailure() {} });
            """);
        await Wait.UntilAsync(() => results.Nacks == 3, "the other three are handed back");
        Assert.Equal("7", Assert.Single(results.Pull(1, "another", lease: null)).Id);

        File.Delete(file);
        Assert.Equal("1:1 2:1 3:1 4:1 5:1 6:1 8:1 9:1 10:1", (await run).TrimEnd());
    }

    /// <summary>The handler makes the next request, which is the acknowledgement, time out at once.</summary>
    [Theory]
    [InlineData(Python, """
        import socket
        from http.client import HTTPConnection
        real = HTTPConnection.getresponse
        def time_out(self):
            HTTPConnection.getresponse = real
            raise socket.timeout("timed out")
        cluster.process(lambda result: setattr(HTTPConnection, "getresponse", time_out), count=1)
        """)]
    [InlineData(JavaScript, """
        const real = setTimeout;
        function timeOut(call, ms, ...rest) {
          if (ms !== 30000) return real(call, ms, ...rest);
          globalThis.setTimeout = real;
          call();
        }
        await cluster.process(() => { globalThis.setTimeout = timeOut; }, { count: 1 });
        """)]
    public async Task A_silent_cluster_is_reported_at_the_first_timeout(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(new FakeResults(1).Answer);

        Assert.EndsWith("Retrying.\njobnode: the cluster answers again.\n", await RunAsync(program, node.Address, code));
    }

    /// <summary>The first handler blocks before the response to the second one's pull is passed on.</summary>
    [Fact]
    public async Task A_javascript_handler_that_blocks_its_thread_does_not_hold_what_a_poll_leases_meanwhile()
    {
        var results = new FakeResults(3);
        using var file = TempPath.CreateFile();
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            string answer = results.Answer(http);
            if (http.Request.Path == "/nack" && results.Pull(1, "another", lease: null) is [{ Id: "2", Deliveries: 1 }])
            {
                File.Delete(file);
            }

            return answer;
        });

        Assert.Equal("1\n3\n", await RunAsync(JavaScript, node.Address, $$"""
            const pull = cluster.pull.bind(cluster);
            let onLeased;
            const leased = new Promise(done => { onLeased = done; });
            cluster.pull = async (top, options) => {
              const found = await pull(top, options);
              if (found[0]?.id === "2") onLeased();
              return found;
            };
            await cluster.process(async ({ id }) => {
              console.log(id);
              await leased;
              while (fs.existsSync("{{file}}")) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50);
            }, { count: 2, concurrency: 2 });
            """));
    }

    /// <summary>On a frozen clock, the handlers count as fast on any machine.</summary>
    [Theory]
    [InlineData(Python, "time.monotonic = lambda: 0\ncluster.process(id, count=3000)")]
    [InlineData(JavaScript, "performance.now = () => 0;\nawait cluster.process(() => {}, { count: 3000 });")]
    public async Task The_results_of_one_crash_begin_alone_but_soon_travel_in_bulk(string program, string code)
    {
        var results = new FakeResults(3000) { Expiries = 5 };
        await using FakeNode node = await FakeNode.StartAsync(results.Answer);

        await RunAsync(program, node.Address, code);

        // The last result may be left over, and travel alone too.
        Assert.InRange(LeasesOf(node).Count(lease => lease is >= 90 and <= 240), 16, 17);
        Assert.InRange(node.Calls.Count, 2, 300);
    }

    [Theory]
    [InlineData(Python, """
        import threading
        all_run = threading.Barrier(3)
        cluster.process(lambda result: all_run.wait(), count=3, concurrency=3, lease=40000)
        """)]
    [InlineData(JavaScript, """
        const running = [];
        await cluster.process(
          () => new Promise(end => running.push(end) === 3 && running.forEach(each => each())),
          { count: 3, concurrency: 3, lease: 40000 });
        """)]
    public async Task Results_whose_lease_has_expired_run_side_by_side_with_leases_that_nodes_accept(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(new FakeResults(3) { Expiries = 2 }.Answer);

        Assert.Equal("", await RunAsync(program, node.Address, code));
        Assert.Equal(12 * 3600, LeasesOf(node).Max());
    }

    /// <summary>A connection of sqlite3, for example, works only on the thread that has opened it.</summary>
    [Fact]
    public async Task Without_concurrency_a_python_handler_runs_on_the_calling_thread()
    {
        await using FakeNode node = await FakeNode.StartAsync(new FakeResults(1).Answer);

        Assert.Equal("MainThread\n", await RunAsync(Python, node.Address, """
            import threading
            cluster.process(lambda result: print(threading.current_thread().name), count=1)
            """));
    }

    /// <summary>The seconds that the pulls have asked for.</summary>
    private static IEnumerable<int> LeasesOf(FakeNode node) =>
        node.Calls.Where(call => call.Contains("lease=")).Select(call => int.Parse(call.Split("lease=")[1].Split('m')[0]) / 1000);
}
