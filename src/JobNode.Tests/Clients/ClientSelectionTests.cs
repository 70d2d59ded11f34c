using System.Text.Json;
using JobNode.Client.Api;
using JobNode.Tests.Cluster;
using JobNode.Tests.Support;
using static JobNode.Tests.Clients.ClientProgram;

namespace JobNode.Tests.Clients;

/// <summary>Tests how the client libraries select jobs: batches, clients and bulk actions. Also their proofs.</summary>
[SystemTest("python3", "node")]
public sealed class ClientSelectionTests
{
    [Theory]
    [InlineData(Python, """
        ana, bob = (jobnode.Cluster("NODE", token=name * 8) for name in ("ana", "bob"))
        mine = ana.enqueue_many(["x"] * 150, "1e12", batch="a/ü")
        bob.enqueue("x", "1e12", batch="a/ü")
        print(ana.batch("a/ü").total, ana.batch("a/ü", all_clients=True).total, *ana.batches()[0].owners)
        print(len(list(bob.jobs())), ana.prioritize_jobs(9, ids=mine).jobs, ana.pause_jobs(batch="a/ü").jobs)
        print(ana.batch("a/ü").state, bob.batch("a/ü").state, ana.resume_jobs(batch="a/ü").jobs)
        plan = ana.cancel_jobs(ids=mine[:120], dry_run=True)
        print(plan.jobs, ana.cancel_jobs(ids=mine[:120], dry_run_id=plan.dry_run_id).jobs)
        plan = ana.cancel_jobs(batch="a/ü", dry_run=True)
        ana.enqueue("late", "1e12", batch="a/ü")
        print(plan.jobs, ana.cancel_jobs(batch="a/ü", dry_run_id=plan.dry_run_id).jobs)
        print(ana.cancel_jobs(batch="a/ü", all_clients=True).jobs, bob.wait_batch("a/ü").state)
        for client in (ana, bob):
            client.enqueue_many([(client.client_name(), "x")], 1, batch=".", proof=True)
            client.wait_batch(".")
        bob.process(lambda result: print(ana.pull(batch=".", client="bob")[0].name, result.name), count=1, client="ana")
        ana.enqueue("x", "1e12", batch="late")
        seen = []
        def join(batch):
            seen.append(batch.pending)
            bob.enqueue("x", 1, batch="late") if len(seen) == 1 else ana.cancel_jobs(batch="late")
        bob.wait_batch("late", on_progress=join)
        print(*seen)
        for job in (next(ana.jobs(batch=".")).id, ana.enqueue("x", 1, proof=True)):
            print(ana.proof(ana.wait(job).id).split("\n")[0])
        """)]
    [InlineData(JavaScript, """
        const [ana, bob] = ["ana", "bob"].map(name => new Cluster("NODE", { token: name.repeat(8) }));
        const log = async (...values) => console.log(values.join(" "));
        const all = async items => { const found = []; for await (const item of items) found.push(item); return found; };
        const batch = "a/ü";
        const mine = await ana.enqueueMany(Array(150).fill("x"), "1e12", { batch });
        await bob.enqueue("x", "1e12", { batch });
        log((await ana.batch(batch)).total, (await ana.batch(batch, { allClients: true })).total,
            ...(await ana.batches())[0].owners);
        log((await all(bob.jobs())).length, (await ana.prioritizeJobs(9, { ids: mine })).jobs,
            (await ana.pauseJobs({ batch })).jobs);
        log((await ana.batch(batch)).state, (await bob.batch(batch)).state, (await ana.resumeJobs({ batch })).jobs);
        const ids = mine.slice(0, 120);
        let plan = await ana.cancelJobs({ ids, dryRun: true });
        log(plan.jobs, (await ana.cancelJobs({ ids, dryRunId: plan.dryRunId })).jobs);
        plan = await ana.cancelJobs({ batch, dryRun: true });
        await ana.enqueue("late", "1e12", { batch });
        log(plan.jobs, (await ana.cancelJobs({ batch, dryRunId: plan.dryRunId })).jobs);
        log((await ana.cancelJobs({ batch, allClients: true })).jobs, (await bob.waitBatch(batch)).state);
        for (const client of [ana, bob]) {
            await client.enqueueMany([[await client.clientName(), "x"]], 1, { batch: ".", proof: true });
            await client.waitBatch(".");
        }
        const [{ name }] = await ana.pull(9, { batch: ".", client: "bob" });
        await bob.process(result => log(name, result.name), { count: 1, client: "ana" });
        await ana.enqueue("x", "1e12", { batch: "late" });
        const seen = [];
        await bob.waitBatch("late", { onProgress: ({ pending }) =>
            seen.push(pending) === 1 ? bob.enqueue("x", 1, { batch: "late" }) : ana.cancelJobs({ batch: "late" }) });
        log(...seen);
        for (const job of [(await all(ana.jobs({ batch: "." })))[0].id, await ana.enqueue("x", 1, { proof: true })]) {
            log((await ana.proof((await ana.wait(job)).id)).split("\n")[0]);
        }
        """)]
    public async Task Two_clients_share_a_batch_and_each_acts_on_its_own_jobs(string program, string code)
    {
        using var tokens = TempPath.CreateFile();
        await File.WriteAllTextAsync(
            tokens, "anaanaanaanaanaanaanaana enqueue,pull ana\nbobbobbobbobbobbobbobbob enqueue,pull bob");
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ApiTokenFile = tokens });
        await cluster.StartAsync();
        string node = $"{cluster.OptionsOf(0).Listen}";
        string output = await RunAsync(program, node, code.Replace("NODE", node, StringComparison.Ordinal));
        Assert.Equal(
            """
            150 151 ana bob
            1 150 150
            paused running 150
            120 120
            30 30
            2 cancelled
            bob ana
            1 1 0
            jobnode-proof 1 sha512
            jobnode-proof 1 sha512
            """,
            output.TrimEnd());
    }

    [Theory]
    [InlineData(Python, """
        calls = [lambda: cluster.cancel_jobs(), lambda: cluster.cancel_jobs(all_clients=True),
                 lambda: cluster.cancel_jobs(batch="a", dryrun=True), lambda: cluster.batches(batch="a")]
        for empty in ("", " ", None):
            calls += [lambda name=name, empty=empty: cluster.cancel_jobs(**{"state": "pending", name: empty})
                      for name in ("ids", "batch", "client", "search", "state", "dry_run_id")]
            calls += [lambda empty=empty: cluster.pull(client=empty), lambda empty=empty: cluster.wait_batch(empty)]
        calls += [lambda: cluster.pause_jobs(ids=[], batch="a"), lambda: cluster.prioritize_jobs(None, batch="a")]
        for call in calls:
            try: print("accepted:", call())
            except (TypeError, ValueError): pass
        """)]
    [InlineData(JavaScript, """
        const calls = [cluster.cancelJobs(), cluster.cancelJobs({ allClients: true }), cluster.cancelJobs("a"),
            cluster.cancelJobs({ batch: "a", dryrun: true }), cluster.batches({ batch: "a" }), cluster.waitBatch("a", 5),
            cluster.cancel("1", { dryRun: true }), cluster.pauseJobs({ ids: [], batch: "a" }),
            cluster.prioritizeJobs(null, { batch: "a" })];
        for (const empty of ["", " ", null, undefined]) {
            calls.push(cluster.pull(1, { client: empty }), cluster.waitBatch(empty));
            for (const name of ["ids", "batch", "client", "search", "state", "dryRunId"]) {
                calls.push(cluster.cancelJobs({ state: "pending", [name]: empty }));
            }
        }
        for (const call of await Promise.allSettled(calls)) if (!(call.reason instanceof TypeError)) console.log(call);
        """)]
    public async Task An_empty_filter_or_an_unknown_option_is_rejected_before_any_request(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{\"jobs\":1,\"detail\":\"\"}");
        Assert.Equal("", await RunAsync(program, node.Address, code));
        Assert.Empty(node.Calls);
    }

    [Theory]
    [InlineData(Python, """
        ana, op = (jobnode.Cluster("NODE", token=name * 12) for name in ("ana", "op"))
        ana.enqueue("x", "1e12", batch="b")
        change = op.cancel_jobs(state="pending")
        print(change.jobs, "all_clients" in change.detail)
        try: op.cancel_jobs(batch="b")
        except jobnode.Refused as error: print(error.kind)
        print(op.cancel_jobs(batch="b", client="op").jobs, op.pause_jobs(batch="b", all_clients=True).jobs,
              op.resume_jobs(batch="b").jobs)
        """)]
    [InlineData(JavaScript, """
        const [ana, op] = ["ana", "op"].map(name => new Cluster("NODE", { token: name.repeat(12) }));
        const batch = "b";
        await ana.enqueue("x", "1e12", { batch });
        const change = await op.cancelJobs({ state: "pending" });
        console.log(`${change.jobs} ${change.detail.includes("allClients") && "True"}`);
        await op.cancelJobs({ batch }).catch(error => console.log(error.kind));
        console.log([await op.cancelJobs({ batch, client: "op" }), await op.pauseJobs({ batch, allClients: true }),
            await op.resumeJobs({ batch })].map(({ jobs }) => jobs).join(" "));
        """)]
    public async Task An_operator_without_jobs_changes_those_of_others_only_on_request(string program, string code)
    {
        using var tokens = TempPath.CreateFile();
        await File.WriteAllTextAsync(
            tokens, "anaanaanaanaanaanaanaanaanaanaanaana enqueue,pull ana\nopopopopopopopopopopopop admin op");
        await using var cluster = new ClusterUnderTest(1, adapt: (options, _) => options with { ApiTokenFile = tokens });
        await cluster.StartAsync();
        string node = $"{cluster.OptionsOf(0).Listen}";
        string output = await RunAsync(program, node, code.Replace("NODE", node, StringComparison.Ordinal));
        Assert.Equal("0 True\njobs-of-others\n0 1 1\n", output);
    }

    [Fact]
    public async Task Each_javascript_method_names_an_unknown_option_and_sends_nothing()
    {
        const string Code = """
            const options = { patience: 1 };
            const calls = [(async () => new Cluster("NODE", options))(), cluster.enqueue("x", 1, options),
                cluster.enqueueMany(["x"], 1, options), cluster.enqueueFiles(".", 1, options), cluster.pull(1, options),
                cluster.process(() => {}, options), cluster.results(1, options).next(), cluster.wait("1", options),
                cluster.proof("1", options)];
            for (const { reason } of await Promise.allSettled(calls)) console.log(`${reason}`);
            """;
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");

        string output = await RunAsync(JavaScript, node.Address, Code);

        Assert.Matches(@"^(TypeError: \w+ has no option ""patience""\. Its options are: .+\n){9}$", output);
        Assert.Empty(node.Calls);
    }

    [Theory]
    [InlineData(Python, """cluster.wait_batch("b")""", "batch b")]
    [InlineData(Python, """cluster.wait("1")""", "job 1")]
    [InlineData(JavaScript, """await cluster.waitBatch("b");""", "batch b")]
    [InlineData(JavaScript, """await cluster.wait("1");""", "job 1")]
    public async Task A_wait_says_once_that_the_work_is_paused(string program, string code, string subject)
    {
        int polls = 0;
        await using FakeNode node = await FakeNode.StartAsync(http => (http.Request.Path == "/jobs/1", ++polls < 3) switch
        {
            (true, true) => """{"state":"pending","paused":true}""",
            (true, false) => """{"state":"completed"}""",
            (false, bool isPaused) => BatchOf(pending: isPaused ? 1 : 0),
        });
        string output = await RunAsync(program, node.Address, code);
        Assert.Equal($"jobnode: {subject} is paused. Waiting until it is resumed.\n", output);
    }

    [Theory]
    [InlineData(Python, """
        for call in lambda: cluster.enqueue("x", 1), lambda: cluster.cancel_jobs(batch="b"), cluster.pull:
            try: call()
            except jobnode.Refused as error: print(error.kind, error)
        print(cluster.status()["nodes"][0]["version"])
        """)]
    [InlineData(JavaScript, """
        const calls = [cluster.enqueue("x", 1), cluster.cancelJobs({ batch: "b" }), cluster.pull()];
        for (const { reason } of await Promise.allSettled(calls)) console.log(reason.kind, reason.message);
        console.log((await cluster.status()).nodes[0].version);
        """)]
    public async Task A_cluster_below_the_floor_gets_no_request_and_its_user_the_advice_to_upgrade(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => "{}");
        node.Status = node.Status with { Nodes = [node.Status.Nodes[0] with { ApiAddress = node.Address, Version = "0.34.0" }] };
        string advice = $"node-outdated {node.Address} runs jobnode 0.34.0, and this library needs 0.35 or later. "
            + "Stop all nodes and start them with this library's version, or upgrade the cluster to 0.35.\n";
        Assert.Equal($"{advice}{advice}{advice}0.34.0\n", await RunAsync(program, node.Address, code));
        Assert.Empty(node.Calls);
    }

    [Theory]
    [InlineData(Python, """print(cluster.enqueue("x", 1))""")]
    [InlineData(JavaScript, """console.log(await cluster.enqueue("x", 1));""")]
    public async Task The_floor_is_supported_and_an_older_node_that_is_down_does_not_matter(string program, string code)
    {
        await using FakeNode node = await FakeNode.StartAsync(_ => """{"id":"1"}""");
        MemberStatus member = node.Status.Nodes[0] with { Version = "0.35.0" };
        node.Status = node.Status with { Nodes = [member, member with { Version = "0.9.0", Alive = false }] };
        Assert.Equal("1\n", await RunAsync(program, node.Address, code));
    }

    [Fact]
    public async Task The_examples_fetch_a_proof_and_cancel_a_batch()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        string node = $"{cluster.OptionsOf(0).Listen}";
        await RunAsync(Python, node, """cluster.enqueue_many(["x", "y"], "1e12", batch="b")""");
        string output = await Shell.RunAsync($"""
            echo y | PYTHONPATH=clients/python python3 examples/cancel_batch.py {node} b
            PYTHONPATH=clients/python python3 examples/cancel_batch.py {node}
            node examples/prove.mjs text 1 {node} | python3 examples/verify.py <(printf text) 1 /dev/stdin
            """);
        Assert.Contains("b: cancelled, 0 of 2 jobs unfinished", output);
    }

    /// <summary>A batch of one job. If the job is pending, it is paused.</summary>
    private static string BatchOf(int pending) => JsonSerializer.Serialize(
        new BatchView("b", pending, 1 - pending, 0, 0, 0, pending, Owners: [], Senders: [])
        {
            State = pending > 0 ? "paused" : "done",
        },
        JsonSerializerOptions.Web);
}
