using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest]
public sealed class CliNetworkTests(OneNode node) : NetworkScenarios(node)
{
    private protected override ClientDriver Driver => RunCommandAsync;

    private static async Task<ClientOutcome> RunCommandAsync(ClientSetup setup, ClientOperation operation)
    {
        if (operation is ClientOperation.Handle)
        {
            Needs.Unix();
        }

        string[] words = operation switch
        {
            ClientOperation.EnqueueFolder folder => ["enqueue", folder.Path, "--iterations=1", $"--batch={folder.Batch}"],
            ClientOperation.EnqueueOne one => ["enqueue", one.Path, "--iterations=1", $"--batch={one.Batch}"],
            ClientOperation.Wait wait => ["wait", wait.Id],
            ClientOperation.Consume all => ["pull", "--follow", $"--count={all.Count}", $"--batch={all.Batch}", "--exec=exit 0"],
            ClientOperation.Handle each =>
            [
                "pull", "--follow", $"--count={each.Count}", $"--batch={each.Batch}", $"--lease={each.Seconds}",
                $"--exec=curl -fs --noproxy 127.0.0.1 {each.Handler}$JOB_ID",
            ],
            _ => ["status"],
        };
        CliRun run = await CliRun.OfAsync(
            setup.Clock, words, ("JOBNODE_NODE", setup.Nodes), ("JOBNODE_TOKEN_FILE", setup.TokenFile));
        return new ClientOutcome(run.Code == 0, run.Errors);
    }
}
