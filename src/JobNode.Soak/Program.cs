using System.CommandLine;
using System.Net;
using System.Runtime.InteropServices;
using JobNode.Harness;
using JobNode.Settings;
using JobNode.Soak;

// .NET would send even requests for loopback to the proxy that http_proxy names.
HttpClient.DefaultProxy = new WebProxy();

var binary = new Option<string>("--binary") { Description = "The binary to test.", Required = true };
var time = new Option<string>("--time") { Description = "How long to run, such as 20m or 2h.", Required = true };
var seed = new Option<int>("--seed") { Description = "Chooses the load.", Required = true };
var directory = new Option<string>("--directory") { Description = "Where the voters' disks are mounted.", Required = true };
var memory = new Option<long>("--memory")
{
    Description = "The size of each voter's container, in MiB.",
    DefaultValueFactory = _ => SoakPlan.Voter.ContainerBytes >> 20,
};
var root = new RootCommand("Keep three small voters at their limits. Start it with scripts/soak.sh.")
{
    binary, time, seed, directory, memory,
};
root.SetAction(async parsed =>
{
    if (!InputParser.TryParseDuration(parsed.GetRequiredValue(time), needsUnit: true, out TimeSpan duration, out _)
        || duration.TotalMinutes < 1)
    {
        await Console.Error.WriteLineAsync("soak: the time must be at least a minute, such as 10m or 2h.");
        return 2;
    }

    return await SoakRun.RunAsync(
        Path.GetFullPath(parsed.GetRequiredValue(binary)),
        Path.GetFullPath(parsed.GetRequiredValue(directory)),
        new Sizing(parsed.GetValue(memory) << 20),
        new SoakPlan(parsed.GetValue(seed), (int)duration.TotalMinutes));
});

// Environment.Exit raises ProcessExit, whose handler kills the nodes.
using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => Environment.Exit(130));
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Environment.Exit(143));
return await root.Parse(args).InvokeAsync(new InvocationConfiguration { ProcessTerminationTimeout = null });
