using System.Collections.Concurrent;
using JobNode.Client;
using JobNode.Tests.Api;

namespace JobNode.Tests.Clients;

public sealed class DotNetNetworkTests(OneNode node) : NetworkScenarios(node)
{
    private protected override ClientDriver Driver => CallAsync;

    private static async Task<ClientOutcome> CallAsync(ClientSetup setup, ClientOperation operation)
    {
        var messages = new ConcurrentQueue<string>();
        using var client = new JobNodeClient(new JobNodeClientOptions
        {
            Nodes = setup.Nodes,
            TokenFile = setup.TokenFile,
            RetryTimeout = TimeSpan.FromMinutes(setup.Pace == Pace.Hurried ? 120 : 4),
            OnWarning = messages.Enqueue,
            TimeProvider = new PacedClock(setup.Pace),
        });
        Task call = operation switch
        {
            ClientOperation.EnqueueFolder folder => client.EnqueueManyAsync(
                Directory.GetFiles(folder.Path).Select(path => JobInput.FromFile(path)), 1, new() { Batch = folder.Batch }),
            ClientOperation.EnqueueOne one => client.EnqueueAsync(JobInput.FromFile(one.Path), 1, new() { Batch = one.Batch }),
            ClientOperation.Wait wait => client.WaitAsync(wait.Id),
            ClientOperation.Consume consume => ConsumeAsync(client, consume),
            _ => client.GetStatusAsync(),
        };
        try
        {
            await call;
        }
        catch (JobNodeException failure)
        {
            messages.Enqueue(failure.Message);
        }

        return new ClientOutcome(call.IsCompletedSuccessfully, string.Join('\n', messages));
    }

    private static async Task ConsumeAsync(JobNodeClient client, ClientOperation.Consume consume)
    {
        await foreach (Delivery delivery in client.ConsumeAsync(new() { Batch = consume.Batch }).Take(consume.Count))
        {
            await delivery.AcknowledgeAsync();
        }
    }
}
