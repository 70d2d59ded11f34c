using System.CommandLine;
using System.Globalization;
using System.Net;
using System.Runtime.InteropServices;
using JobNode.Bench;
using JobNode.Bench.Micro;

if (args is not ["run" or "load", ..])
{
    // Everything else is BenchmarkDotNet's command line: --list flat, --filter '*Kernel*', --exporters json.
    return MicroBenchmarks.RunCommandLine(args) ? 0 : 1;
}

// .NET would send even requests for loopback to the proxy that http_proxy names.
HttpClient.DefaultProxy = new WebProxy();

var root = new RootCommand("Benchmarks for jobnode.") { CreateRunCommand(), CreateLoadCommand() };

// Environment.Exit raises ProcessExit, whose handler kills the servers.
using var interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, _ => Environment.Exit(130));
using var terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, _ => Environment.Exit(143));
return await root.Parse(args).InvokeAsync(new InvocationConfiguration { ProcessTerminationTimeout = null });

static Command CreateRunCommand()
{
    var binary = Option("--binary", "artifacts/jobnode", "The binary to measure.");
    var versus = new Option<string?>("--versus") { Description = "Another build to compare with. Results are not saved." };
    var peer = new Option<string?>("--peer")
    {
        Description = "A command that starts another job server on 127.0.0.1:{port}, for the benchmark 'whole'.",
    };
    var quick = new Option<bool>("--quick") { Description = "Run a short smoke test. Its figures are meaningless." };
    var only = Option<string[]>("--only", [], "Run only these benchmarks.");
    only.AllowMultipleArgumentsPerToken = true;
    only.AcceptOnlyFromAmong(BenchmarkSuite.Names);
    var kills = new Option<int?>("--kills") { Description = "Leader kills per round of the benchmark 'failover'." };
    var rounds = new Option<int?>("--rounds") { Description = "Number of rounds. The default depends on the benchmark." };
    var page = Option("--page", "bench/RESULTS.md", "The Markdown file to update.");
    var command = new Command("run", "Run the benchmarks and update the results page.")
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
    var mode = Option("--mode", "enqueue", "enqueue: enqueue only; jobs: also await the results; idle: one job at a time.");
    mode.AcceptOnlyFromAmong("enqueue", "jobs", "idle");
    var callers = Option("--callers", 64, "Number of concurrent clients.");
    var seconds = Option("--seconds", 10.0, "How long to measure.");
    var iterations = Option("--iterations", 1000UL, "Iterations per job. The mode 'enqueue' always uses 1.");
    var command = new Command("load", "Generate load against running nodes.")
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
            _ => await LoadDriver.RunAsync(count, duration, index => client.EnqueueAsync(index, new byte[100], 1)),
        };
        Console.WriteLine(string.Create(
            CultureInfo.InvariantCulture,
            $"{report.Rate:N0} per second, median {report.MedianMs:0.00} ms, p99 {report.P99Ms:0.00} ms"));
    });
    return command;
}

static Option<T> Option<T>(string name, T defaultValue, string description) =>
    new(name) { Description = description, DefaultValueFactory = _ => defaultValue };
