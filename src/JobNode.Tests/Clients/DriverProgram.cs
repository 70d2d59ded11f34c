using System.Text.Json.Nodes;
using JobNode.Tests.Support;

namespace JobNode.Tests.Clients;

/// <summary>Runs a driver that is written in another language. It reads its task from the environment.</summary>
internal static class DriverProgram
{
    public static async Task<ClientOutcome> RunAsync(
        string interpreter, string program, ClientSetup setup, ClientOperation operation)
    {
        JsonObject arguments = operation switch
        {
            ClientOperation.EnqueueFolder folder => new() { ["Path"] = folder.Path, ["Batch"] = folder.Batch },
            ClientOperation.EnqueueOne one => new() { ["Path"] = one.Path, ["Batch"] = one.Batch },
            ClientOperation.Wait wait => new() { ["Id"] = wait.Id },
            ClientOperation.Consume consume => new() { ["Count"] = consume.Count, ["Batch"] = consume.Batch },
            ClientOperation.ManyAtOnce many => new() { ["Count"] = many.Count, ["Batch"] = many.Batch },
            ClientOperation.Handle handle => new()
            {
                ["Count"] = handle.Count,
                ["Batch"] = handle.Batch,
                ["Handler"] = handle.Handler,
                ["Seconds"] = handle.Seconds,
                ["Concurrency"] = handle.Concurrency,
            },
            _ => [],
        };
        Shell run = await Shell.TryAsync(
            $"{interpreter} \"$PROGRAM\"",
            ("PROGRAM", program),
            ("JOBNODE_NODE", setup.Nodes),
            ("JOBNODE_TOKEN_FILE", setup.TokenFile),
            ("PACE", $"{setup.Clock.Pace}"),
            ("SKIP_FILE", setup.Clock.SkipFile),
            ("KIND", operation.GetType().Name),
            ("OPERATION", arguments.ToJsonString()));
        return new ClientOutcome(run.Code == 0, run.Output);
    }
}
