using System.Runtime;
using JobNode.Cli;
using JobNode.Cli.Http;
using JobNode.Client.Platform;
using JobNode.Hashing.Gpus;
using JobNode.Hosting;
using JobNode.Platform;

if (args is [DriverServer.Argument, string requests, string replies])
{
    DriverServer.Run(requests, replies);
}

ProcessEnvironment.Normalize();
StandardOutput.Install(throwOnError: args is not ["serve", ..]);
if (ConnectionFlags.MoveAfterCommand(args) is ["enqueue", ..])
{
    // A background collection only helps latency, and takes a tenth of the time of a short run.
    GCSettings.LatencyMode = GCLatencyMode.Batch;
}

return await new CommandLine(NodeHost.RunAsync) { StateFolders = StateFolders.OfProcess() }.RunAsync(args);
