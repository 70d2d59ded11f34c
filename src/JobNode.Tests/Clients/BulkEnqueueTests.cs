using System.Text.Json.Nodes;
using JobNode.Harness;
using JobNode.Tests.Processes;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>Tests the client libraries' enqueue_many and enqueueMany.</summary>
[SystemTest("python3", "node")]
public sealed class BulkEnqueueTests
{
    [Theory]
    [InlineData("python", """
        import hashlib, pathlib
        file = pathlib.Path("LICENSE")
        jobs = [("", b""), ("a \"b\"; ü/☃", b"x"), ("large", bytes(2 << 20))] + [(f"{i}", bytes(20 * i)) for i in range(1100)]
        try:
            cluster.enqueue_many([*jobs, pathlib.Path("missing")], 1, key="k")
        except jobnode.EnqueueError as error:
            assert isinstance(error.__cause__, FileNotFoundError) and error.ids[-1] is None
            early = error.ids[:1000]
        ids = cluster.enqueue_many([*jobs, file], 1, key="k")
        assert ids[:1000] == early
        for job, (name, data) in zip(ids, [*jobs, ("LICENSE", file.read_bytes())]):
            found = cluster.wait(job)
            assert (found.name or "", found.result) == (name, hashlib.sha512(data).hexdigest()), found
        print(len(set(ids)))
        """)]
    [InlineData("javascript", """
        const [{ createHash }, { readFileSync }, { pathToFileURL }, { deepEqual }] =
          await Promise.all(["crypto", "fs", "url", "assert"].map(name => import(name)));
        const jobs = [["", ""], ["a \"b\"; ü/☃", "x"], ["large", new Uint8Array(2 << 20)],
          ...Array.from({ length: 1100 }, (_, i) => [`${i}`, new Uint8Array(20 * i)])];
        const error = await cluster.enqueueMany([...jobs, pathToFileURL("missing")], 1, { key: "k" }).catch(error => error);
        deepEqual([error.cause.code, error.ids.at(-1)], ["ENOENT", null]);
        const ids = await cluster.enqueueMany([...jobs, pathToFileURL("LICENSE")], 1, { key: "k" });
        deepEqual(ids.slice(0, 1000), error.ids.slice(0, 1000));
        for (const [i, [name, data]] of [...jobs, ["LICENSE", readFileSync("LICENSE")]].entries()) {
          const found = await cluster.wait(ids[i]);
          deepEqual([found.name ?? "", found.result], [name, createHash("sha512").update(data).digest("hex")]);
        }
        console.log(new Set(ids).size);
        """)]
    [BinaryTest]
    public async Task Jobs_keep_their_order_and_names_and_a_second_run_adds_only_the_missing_ones(string language, string code)
    {
        using PublishedCluster cluster = await PublishedCluster.StartAsync(1);
        Assert.Equal("1104\n", await RunAsync(language, $"{cluster.Api(0)}", code));
    }

    [Theory]
    [InlineData("python", 503, "a b", 2)]
    [InlineData("javascript", 503, "a b", 2)]
    [InlineData("python", 409, "a - 409", 1)]
    [InlineData("javascript", 409, "a - 409", 1)]
    [InlineData("python", 413, "a a", 3)]
    [InlineData("javascript", 413, "a a", 3)]
    public async Task A_problem_in_a_request_leads_to_a_retry_an_error_or_smaller_requests(
        string language, int status, string output, int requests)
    {
        List<string> bodies = [];
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            bodies.Add(new StreamReader(http.Request.Body).ReadToEnd());
            string problem = FakeNode.ProblemOf("problem", status);
            http.Response.StatusCode = bodies.Count == 1 && status == 413 ? 413 : 200;
            return http.Response.StatusCode == 413 ? problem
                : $"[{{\"id\":\"a\"}},{(bodies.Count == 1 ? problem : "{\"id\":\"b\"}")}]";
        });
        string code = language == "python" ? """
            try: print(*cluster.enqueue_many(["x", "y"], 1))
            except jobnode.EnqueueError as error: print(*(job or "-" for job in error.ids), error.__cause__.status)
            """ : """
            const describe = error => [...error.ids.map(job => job ?? "-"), error.cause.status];
            console.log((await cluster.enqueueMany(["x", "y"], 1).catch(describe)).join(" "));
            """;
        Assert.Equal($"{output}\n", await RunAsync(language, node.Address, code));
        Assert.Equal(requests, bodies.Count);
        Assert.Equal(2, bodies.SelectMany(body => JsonNode.Parse(body)!.AsArray()).Select(line => $"{line}").Distinct().Count());
    }

    private static Task<string> RunAsync(string language, string node, string code) => Shell.RunAsync(language == "python"
        ? $"PYTHONPATH=clients/python python3 -c 'import jobnode\ncluster = jobnode.Cluster(\"{node}\")\n{code}'"
        : "node --input-type=module -e 'import { Cluster } from \"./clients/javascript/jobnode.mjs\";\n"
            + $"const cluster = new Cluster(\"{node}\");\n{code}'");
}
