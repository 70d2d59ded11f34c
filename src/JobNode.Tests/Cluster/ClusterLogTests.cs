using JobNode.Tests.Support;

namespace JobNode.Tests.Cluster;

public sealed class ClusterLogTests
{
    [Fact]
    public async Task A_failure_message_names_a_file_with_the_faults_and_the_logs_of_nodes_that_are_gone()
    {
        await using var cluster = new ClusterUnderTest(1);
        await cluster.StartAsync();
        await Wait.UntilAsync(() => cluster.Log.Lines.Any(line => line.Text.Contains("has started")), "it logs");
        await cluster.CrashAsync(0);

        string message = cluster.Log.SaveFailure("example", seed: 7, "a job is lost");

        string path = Repository.PathOf("artifacts/test-results/example-7.log");
        Assert.StartsWith($"SEED=7: a job is lost\nThe faults and the nodes' logs are in {path}. The seed reproduces", message);
        Assert.Matches("(?s)node 0 .*has started.*cuts the power of node 0.*a job is lost\n$", await File.ReadAllTextAsync(path));
        File.Delete(path);
    }
}
