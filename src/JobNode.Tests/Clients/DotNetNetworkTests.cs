using System.Collections.Concurrent;
using JobNode.Client;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

[SystemTest]
public sealed class DotNetNetworkTests(OneNode node) : LibraryScenarios(node)
{
    private protected override ClientDriver Driver => CallAsync;

    private static async Task<ClientOutcome> CallAsync(ClientSetup setup, ClientOperation operation)
    {
        var messages = new ConcurrentQueue<string>();
        using var client = new JobNodeClient(new JobNodeClientOptions
        {
            Nodes = setup.Nodes,
            TokenFile = setup.TokenFile,
            OnWarning = messages.Enqueue,
            TimeProvider = setup.Clock,
        });
        Task call = operation switch
        {
            ClientOperation.EnqueueFolder folder => client.EnqueueManyAsync(
                Directory.GetFiles(folder.Path).Select(path => JobInput.FromFile(path)), 1, new() { Batch = folder.Batch }),
            ClientOperation.EnqueueOne one => client.EnqueueAsync(JobInput.FromFile(one.Path), 1, new() { Batch = one.Batch }),
            ClientOperation.Wait wait => client.WaitAsync(wait.Id),
            ClientOperation.Consume consume => ConsumeAsync(client, consume),
            ClientOperation.Handle handle => HandleAsync(client, handle),
            ClientOperation.ManyAtOnce many => Task.WhenAll(Enumerable.Range(0, many.Count).Select(async _ =>
                await client.WaitAsync(await client.EnqueueAsync("x"u8.ToArray(), 1_000_000, new() { Batch = many.Batch })))),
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

    private static async Task HandleAsync(JobNodeClient client, ClientOperation.Handle handle)
    {
        using var http = new HttpClient();
        var time = TimeSpan.FromSeconds(handle.Seconds);
        var options = new ProcessOptions
        {
            Count = handle.Count,
            Batch = handle.Batch,
            Concurrency = handle.Concurrency,
            Lease = time,
            RetryDelay = time,
        };
        await client.ProcessAsync((result, token) => http.GetStringAsync(handle.Handler + result.Id, token), options);
    }

    private static async Task ConsumeAsync(JobNodeClient client, ClientOperation.Consume consume)
    {
        await foreach (Delivery delivery in client.ConsumeAsync(new() { Batch = consume.Batch }).Take(consume.Count))
        {
            await delivery.AcknowledgeAsync();
        }
    }
}
