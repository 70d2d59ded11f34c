using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest("python3", "node")]
public sealed class ClientListTests(OneNode node) : IClassFixture<OneNode>
{
    private const string Python = """
        PYTHONPATH=clients/python python3 -c '
        import jobnode
        cluster = jobnode.Cluster("NODE")
        for batch in ("PREFIX-monday", "PREFIX-tuesday"):
            cluster.enqueue("a", 1, batch=batch, key="PREFIX-one")
            cluster.enqueue_many(["b"], 1, batch=batch, key="PREFIX-many")
        print(cluster.pull(1, batch="PREFIX-monday")[0].batch)' 2>&1
        """;

    private const string JavaScript = $$"""
        {{ClientProgram.RunJavaScript}} '
        import { Cluster } from "./clients/javascript/jobnode.mjs";
        const cluster = new Cluster("NODE");
        for (const batch of ["PREFIX-monday", "PREFIX-tuesday"]) {
          await cluster.enqueue("a", 1, { batch, key: "PREFIX-one" });
          await cluster.enqueueMany(["b"], 1, { batch, key: "PREFIX-many" });
        }
        console.log((await cluster.pull(1, { batch: "PREFIX-monday" }))[0].batch);' 2>&1
        """;

    [Theory]
    [InlineData(Python)]
    [InlineData(JavaScript)]
    public async Task A_key_of_another_batch_is_reported_and_a_pulled_result_names_its_batch(string program)
    {
        string prefix = $"{Guid.NewGuid():N}";
        string output = await Shell.RunAsync(
            program.Replace("NODE", node.Url, StringComparison.Ordinal).Replace("PREFIX", prefix, StringComparison.Ordinal));
        Assert.Matches($"^(jobnode: job \\S+: the batch does not list this job.*\n){{2}}{prefix}-monday\n$", output);
    }
}
