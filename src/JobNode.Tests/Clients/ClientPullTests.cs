using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest("python3", "node")]
public sealed class ClientPullTests
{
    private const string Python = """
        PYTHONPATH=clients/python python3 -c '
        import jobnode
        cluster = jobnode.Cluster("NODE")
        try: cluster.pull(1)
        except jobnode.Refused as error: print(error.key)
        for batch in ("other", "", ""): print(cluster.pull(1, batch=batch)[0].id)'
        """;

    private const string JavaScript = $$"""
        {{ClientProgram.RunJavaScript}} '
        import { Cluster } from "./clients/javascript/jobnode.mjs";
        const cluster = new Cluster("NODE");
        await cluster.pull(1).catch(error => console.log(error.key));
        for (const batch of ["other", "", ""]) console.log((await cluster.pull(1, { batch }))[0].id);'
        """;

    [Theory]
    [InlineData(Python)]
    [InlineData(JavaScript)]
    public async Task The_results_of_a_pull_that_failed_are_returned_by_the_next_one_of_its_batch(string program)
    {
        var results = new FakeResults(3);
        List<string> keys = [];
        await using FakeNode node = await FakeNode.StartAsync(http =>
        {
            keys.Add(http.Request.Headers["Idempotency-Key"]!);
            string response = results.Answer(http);
            http.Response.StatusCode = keys.Count == 1 ? 409 : 200;
            return keys.Count == 1 ? FakeNode.ProblemOf("conflict", 409) : response;
        });

        string output = await Shell.RunAsync(program.Replace("NODE", node.Address, StringComparison.Ordinal));

        Assert.Equal($"{keys[0]}\n2\n1\n3\n", output);
        Assert.All(keys, key => Assert.StartsWith("once:", key));
    }
}
