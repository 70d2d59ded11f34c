using System.Diagnostics;
using System.Globalization;
using System.Security.Cryptography;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using JobNode.Harness;
using JobNode.Hashing.Chains;

namespace JobNode.Bench.Peers;

/// <summary>Compares a GPU's kernels with hashcat's, and whole commands with the kernel.</summary>
internal static partial class GpuRace
{
    /// <summary>The files share this many contents, since the CPU would need an hour for the sums of distinct ones.</summary>
    private const int Contents = 8;

    private static readonly TimeSpan Timeout = TimeSpan.FromHours(1);

    /// <summary>These modes of hashcat iterate the function on a raw digest.</summary>
    private static readonly (string Hash, int Mode)[] Modes = [("sha512", 11300), ("sha256", 5200)];

    public static async Task<string> RunAsync(BenchRun run)
    {
        JsonNode[] devices = await MeasureKernelsAsync(run.Binary);
        if (devices.Length == 0)
        {
            return "This machine has no GPU, so no kernel and no command is measured. `JOBNODE_GPU=0` would choose another "
                + $"OpenCL device.\n\n{await GpuBacklog.RunAsync(run, choice: null)}";
        }

        bool hasHashcat = (await Subprocess.TryAsync("sh", ["-c", "command -v hashcat"])).Code == 0;
        (double lockSeconds, int files, int iterations) = run.IsQuick ? (5, 1000, 10_000) : (120, 100_000, 1_000_000);
        string method = $"""
            The devices are {string.Join(" and ", devices.Select(device => device["name"]))}. A kernel's rate is their sum in
            `jobnode bench hash`. {(hasHashcat ? "That of hashcat is from `hashcat -b -w 4`" : "hashcat is not installed")}.
            The lock is as long as takes {lockSeconds} s at that rate, and `verify --check` reads {files:N0} files of
            {iterations:N0} iterations, which have {Contents} different contents. Both times include the command's start.
            """;
        string commands = await run.MeasureAsync(method, [run.Binaries.Keys.First()], async (_, directory, emit) =>
        {
            JsonNode[] measured = await MeasureKernelsAsync(run.Binary);
            foreach ((string hash, int mode) in Modes)
            {
                emit($"{hash}, iterations per second", RateOf(measured, hash));
                if (hasHashcat && await TryMeasureHashcatAsync(mode) is { } peer)
                {
                    emit($"{hash}, to hashcat's mode {mode}", RateOf(measured, hash) / peer);
                }
            }

            double rate = RateOf(measured, "sha512");
            long opening = (long)Math.Max(1, lockSeconds * rate / 2 / TimeLock.ChainFunction.ReferenceRate);
            await File.WriteAllTextAsync(Path.Join(directory, "secret"), "secret");
            double seconds = await TimeAsync(
                run.Binary, directory, "lock", "secret", $"--for={opening}s", "--progress-file=progress", "--output=lock.json");
            emit("lock, to the kernel", 2 * opening * TimeLock.ChainFunction.ReferenceRate / seconds / rate);

            WriteFiles(directory, files, iterations);
            seconds = await TimeAsync(run.Binary, directory, "verify", "--check", "sums", $"--iterations={iterations}");
            emit("verify --check, to the kernel", (double)files * iterations / seconds / rate);
        });
        return $"{commands}\n{await GpuBacklog.RunAsync(run, string.Join(',', devices.Select(device => device["number"])))}";
    }

    private static async Task<JsonNode[]> MeasureKernelsAsync(string binary)
    {
        Subprocess bench = await RunAsync(binary, directory: null, "bench", "hash", "--json");
        return [.. JsonNode.Parse(bench.Output)!["devices"]!.AsArray().OfType<JsonNode>().Where(device => RowsOf(device).Any())];
    }

    private static IEnumerable<JsonNode> RowsOf(JsonNode device) =>
        device["rows"]!.AsArray().OfType<JsonNode>().Where(row => row["iterationsPerSecond"] is not null);

    private static double RateOf(JsonNode[] devices, string hash) => devices.Sum(
        device => RowsOf(device).Where(row => $"{row["hash"]}" == hash).Max(row => (double)row["iterationsPerSecond"]!));

    /// <returns>The iterations per second of all devices, or null if hashcat finds none that it can use.</returns>
    private static async Task<double?> TryMeasureHashcatAsync(int mode)
    {
        Subprocess run = await Subprocess.TryAsync("hashcat", ["-b", "-w", "4", "-m", $"{mode}"], timeout: Timeout);

        // With several devices, the last line has their sum.
        if (SpeedRegex().Matches(run.Output) is not [.., var speed])
        {
            Console.WriteLine($"hashcat has no result for mode {mode}: {run.Errors.Trim()}");
            return null;
        }

        double prefix = Math.Pow(1000, " kMG".IndexOf(speed.Groups["prefix"].Value, StringComparison.Ordinal));
        return ToNumber(speed.Groups["rate"]) * prefix * ToNumber(IterationsRegex().Match(run.Output).Groups["count"]);

        static double ToNumber(Group digits) => double.Parse(digits.Value, CultureInfo.InvariantCulture);
    }

    private static void WriteFiles(string directory, int files, int iterations)
    {
        string[] sums = [.. Enumerable.Range(0, Contents).Select(content => Convert.ToHexStringLower(
            Enumerable.Range(0, iterations).Aggregate((byte[])[(byte)content], (bytes, _) => SHA512.HashData(bytes))))];
        for (int file = 0; file < files; file++)
        {
            File.WriteAllBytes(Path.Join(directory, $"{file}"), [(byte)(file % Contents)]);
        }

        File.WriteAllLines(
            Path.Join(directory, "sums"), Enumerable.Range(0, files).Select(file => $"{sums[file % Contents]}  {file}"));
    }

    private static async Task<double> TimeAsync(string binary, string directory, params string[] arguments)
    {
        var clock = Stopwatch.StartNew();
        await RunAsync(binary, directory, arguments);
        return clock.Elapsed.TotalSeconds;
    }

    private static async Task<Subprocess> RunAsync(string binary, string? directory, params string[] arguments)
    {
        Subprocess run = await Subprocess.TryAsync(Path.GetFullPath(binary), arguments, directory, timeout: Timeout);
        return run.Code == 0 ? run : throw new InvalidOperationException(run.Errors);
    }

    [GeneratedRegex(@"^Speed\.#\S+: +(?<rate>[\d.]+) (?<prefix>[kMG]?)H/s", RegexOptions.Multiline, 1000)]
    private static partial Regex SpeedRegex();

    [GeneratedRegex(@"\[Iterations: (?<count>\d+)\]", RegexOptions.None, 1000)]
    private static partial Regex IterationsRegex();
}
