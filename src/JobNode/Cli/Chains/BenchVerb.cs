using System.CommandLine;
using System.Globalization;
using System.Text.Json;
using JobNode.Cli.Output;
using JobNode.Hashing;
using JobNode.Hashing.Diagnostics;
using JobNode.Hashing.Gpus;
using JobNode.Hashing.Kernels;
using JobNode.Platform;
using JobNode.Settings.Text;
using Spectre.Console;

namespace JobNode.Cli.Chains;

/// <summary><c>jobnode bench</c>: measures the hash rate of each kernel on this machine.</summary>
internal static class BenchVerb
{
    public static Verb Create() => new("bench", "Benchmark this machine.", "jobnode bench hash") { CreateHash() };

    private static Verb CreateHash()
    {
        var verb = new Verb(
            "hash",
            "Measure this machine's hash rate.",
            "jobnode bench hash --seconds 2",
            "jobnode bench hash --json --threads 4");
        Option<int?> seconds = verb.Define(Flags.Seconds("--seconds", "Seconds per kernel (default 1).", 3600));
        Option<int?> threads = verb.Define(Flags.Number("--threads", "Number of threads (default 1).", 1, 4096));
        var gpu = GpuFlag.DefineForTest(verb);
        verb.DefineJson("Print a line of JSON.");
        return verb.WithAction(async (parsed, cancellation) =>
        {
            using GpuPool gpus = gpu.Open(parsed, usesCluster: false, cancellation);
            var duration = TimeSpan.FromSeconds(parsed.GetValue(seconds) ?? 1);
            await RunAsync(parsed, duration, parsed.GetValue(threads) ?? 1, gpus, cancellation);
        });
    }

    private static async Task RunAsync(
        ParseResult parsed, TimeSpan duration, int threads, GpuPool gpus, CancellationToken cancellation)
    {
        HashBenchmarkReport report = await Task
            .Run(() => HashBenchmark.Run(KernelCatalog.Create(null), duration, threads, parsed.Error.WriteLine), cancellation)
            .WaitAsync(cancellation);
        report = report with { Devices = await GpuBenchmark.RunAsync(gpus, duration, parsed.Error.WriteLine) };
        if (parsed.AsJson)
        {
            await parsed.Out.WriteLineAsync(
                JsonSerializer.Serialize(report, CliJson.Default.HashBenchmarkReport), CancellationToken.None);
            return;
        }

        await parsed.Out.WriteLineAsync(
            $"{report.Machine}, {HumanFormat.Count(report.Threads, "thread")}, all figures per core", CancellationToken.None);
        foreach (HashFunction function in HashFunction.All)
        {
            await parsed.Out.WriteLineAsync($"\n{function.Title}", CancellationToken.None);
            Terminal.Open(parsed.Out).Write(CreateTable(report.RowsOf(function)));
        }

        foreach ((GpuInfo info, BenchmarkedDevice device) in gpus.Devices.Zip(report.Devices))
        {
            string remark = gpus.Choice.Includes(info) ? "" : $": to measure it, add --gpu {info.Number}";
            await parsed.Out.WriteLineAsync($"\n{info}{remark}", CancellationToken.None);
            if (device.Rows.Count > 0)
            {
                Terminal.Open(parsed.Out).Write(CreateTable(device.Rows));
            }
        }

        if (gpus.Devices.Count == 0 && gpus.Choice != GpuChoice.Off && gpus.ListingFailure is null)
        {
            await parsed.Out.WriteLineAsync(
                Terminal.Format(parsed.Out, "", $"No GPU was found. {OpenClLoader.FindMissingStep()}"), CancellationToken.None);
        }
    }

    private static ResponsiveTable CreateTable(IEnumerable<GpuBenchmarkRow> rows)
    {
        var table = new ResponsiveTable("HASH", "KERNEL", ">LANES", ">HASHES/S", "~NOTE");
        foreach (GpuBenchmarkRow row in rows)
        {
            table.AddRow(Style.Plain, row.Hash, row.Kernel, $"{row.Lanes}", FormatRate(row.IterationsPerSecond), row.Note);
        }

        return table;
    }

    private static ResponsiveTable CreateTable(IEnumerable<HashBenchmarkRow> rows)
    {
        // ">" and "~" are layout markers of ResponsiveTable, and are not printed.
        var table = new ResponsiveTable("KERNEL", ">LANES", ">HASHES/S", ">TO OPENSSL", ">OF LIMIT", ">GB/S", "~NOTE");
        foreach (HashBenchmarkRow row in rows)
        {
            table.AddRow(
                Style.Plain,
                row.Path,
                $"{row.Lanes}",
                FormatRate(row.IterationsPerSecond),
                Format(row.RatioToOpenSsl, "0.00"),
                Format(row.ShareOfLimit, "P0"),
                Format(row.BytesPerSecond / 1e9, "0.00"),
                row.Note);
        }

        return table;
    }

    private static string FormatRate(double? rate) => rate is null ? "-" : HumanFormat.Compact(rate.Value);

    private static string Format(double? value, string format) =>
        value?.ToString(format, CultureInfo.InvariantCulture) ?? "-";
}
