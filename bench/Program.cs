using System.CommandLine;
using System.Globalization;
using System.Runtime.InteropServices;
using BenchmarkDotNet.Running;
using JobNode.Bench;
using JobNode.Bench.Micro;

if (args is not ["run" or "load", ..])
{
    // As .NET developers know it: --list flat, --filter '*Kernel*', --exporters json, and so on.
    BenchmarkSwitcher.FromAssembly(typeof(MicroBenchmarks).Assembly).Run([.. args, "--inProcess"]);
    return 0;
}

var root = new RootCommand("Benchmarks of jobnode.") { CreateRunCommand(), CreateLoadCommand() };

// Exit normally, so that the servers are stopped, too.
using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => Environment.Exit(130));
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Environment.Exit(143));
return await root.Parse(args).InvokeAsync(new InvocationConfiguration { ProcessTerminationTimeout = null });

static Command CreateRunCommand()
{
    var binary = Option("--binary", "artifacts/jobnode", "The binary to measure.");
    var versus = new Option<string?>("--versus") { Description = "Another binary to compare it with." };
    var peer = new Option<string?>("--peer")
    {
        Description = "The command that starts another job server on 127.0.0.1:{port}, to compare whole jobs with it.",
    };
    var quick = new Option<bool>("--quick") { Description = "Use short runs, only to check that the benchmarks work." };
    var only = Option<string[]>("--only", [], "Run only these benchmarks.");
    only.AllowMultipleArgumentsPerToken = true;
    only.AcceptOnlyFromAmong(
        "whole", "order", "multibuffer", "enqueue", "jobs", "lanes", "failover", "slowdisk", "spread", "workers", "hash",
        "peers", "estimates", "micro");
    var kills = new Option<int?>("--kills") { Description = "How many leaders to kill in each round." };
    var rounds = new Option<int?>("--rounds") { Description = "How many times to measure everything." };
    var page = Option("--page", "bench/RESULTS.md", "The Markdown file to write.");
    var command = new Command("run", "Run the benchmarks and write the results.")
    {
        binary, versus, peer, quick, only, kills, rounds, page,
    };
    command.SetAction(parsed => BenchmarkSuite.RunAsync(
        Path.GetFullPath(parsed.GetRequiredValue(binary)),
        parsed.GetValue(versus) is { } other ? Path.GetFullPath(other) : null,
        parsed.GetValue(peer),
        parsed.GetValue(quick),
        parsed.GetRequiredValue(only),
        parsed.GetValue(kills),
        parsed.GetValue(rounds),
        parsed.GetRequiredValue(page)));
    return command;
}

static Command CreateLoadCommand()
{
    var nodes = Option<string[]>("--nodes", ["http://127.0.0.1:5000"], "API addresses.");
    nodes.AllowMultipleArgumentsPerToken = true;
    var mode = Option("--mode", "enqueue", "enqueue: only enqueue; jobs: also wait for the results; idle: one job at a time.");
    mode.AcceptOnlyFromAmong("enqueue", "jobs", "idle");
    var callers = Option("--callers", 64, "Number of parallel calls.");
    var seconds = Option("--seconds", 10.0, "How long to measure.");
    var iterations = Option("--iterations", 1000UL, "Iterations per job, except for enqueue.");
    var command = new Command("load", "Send load to running nodes.")
    {
        nodes, mode, callers, seconds, iterations,
    };
    command.SetAction(async parsed =>
    {
        using var client = new JobClient([.. parsed.GetRequiredValue(nodes).Select(node => new Uri(node))]);
        var duration = TimeSpan.FromSeconds(parsed.GetValue(seconds));
        int count = parsed.GetValue(callers);
        ulong jobIterations = parsed.GetValue(iterations);
        LoadReport report = parsed.GetValue(mode) switch
        {
            "jobs" => await client.RunEndToEndAsync(count, duration, new byte[1000], jobIterations),
            "idle" => await LoadDriver.RunAsync(1, duration, _ => client.RunOneJobAsync(new byte[1000], jobIterations)),
            _ => await LoadDriver.RunAsync(count, duration, caller => client.EnqueueAsync(caller, new byte[100], 1)),
        };
        Console.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{report.Rate:N0} per second, median {report.MedianMs:0.00} ms, p99 {report.P99Ms:0.00} ms"));
    });
    return command;
}

static Option<T> Option<T>(string name, T defaultValue, string description) =>
    new(name) { Description = description, DefaultValueFactory = _ => defaultValue };
