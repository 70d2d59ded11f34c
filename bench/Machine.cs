using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics.Arm;
using System.Runtime.Intrinsics.X86;
using JobNode.Harness;
using JobNode.Storage;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Bench;

/// <summary>Describes the host, and measures its disk.</summary>
internal static partial class Machine
{
    /// <summary>The widest vector extension for which jobnode has kernels.</summary>
    public static string InstructionSet =>
        Avx512F.IsSupported ? "AVX-512" : Avx2.IsSupported ? "AVX2" : AdvSimd.IsSupported ? "NEON" : "no usable SIMD";

    /// <param name="page">The results page. Changes to it do not mark the commit as dirty.</param>
    public static async Task<string> DescribeAsync(string page) =>
        $"Measured on {DateTime.UtcNow:yyyy-MM-dd} at {await DescribeCommitAsync(page)}, "
        + $"on {Environment.ProcessorCount} cores of {DescribeCpu()}, {InstructionSet}.";

    private static async Task<string> DescribeCommitAsync(string page)
    {
        try
        {
            string commit = await Subprocess.RunAsync("git", "rev-parse", "--short", "HEAD");
            string changed = await Subprocess.RunAsync("git", "diff", "--name-only", "HEAD");
            return changed.Length == 0 || changed == page ? $"commit {commit}" : $"commit {commit}-dirty";
        }
        catch (Exception error) when (error is Win32Exception or InvalidOperationException)
        {
            // The source may have come as an archive, to a machine without git.
            await Console.Error.WriteLineAsync($"bench: the commit is unknown. {error.Message.Trim()}");
            return "an unknown commit";
        }
    }

    /// <summary>Includes the model numbers, because a hypervisor may report only a brand name, and Arm reports none.</summary>
    private static string DescribeCpu()
    {
        if (!File.Exists("/proc/cpuinfo"))
        {
            return $"{RuntimeInformation.OSArchitecture}, under {RuntimeInformation.OSDescription}";
        }

        Dictionary<string, string> fields = File.ReadLines("/proc/cpuinfo").TakeWhile(line => line.Length > 0)
            .Select(line => line.Split(':', 2, StringSplitOptions.TrimEntries))
            .ToDictionary(field => field[0], field => field[^1]);
        string name = fields.GetValueOrDefault("model name", $"{RuntimeInformation.OSArchitecture}");
        if (!int.TryParse(fields.GetValueOrDefault("cpu family"), out int family)
            || !int.TryParse(fields.GetValueOrDefault("model"), out int model))
        {
            return $"{name}, implementer {fields.GetValueOrDefault("CPU implementer")} "
                + $"part {fields.GetValueOrDefault("CPU part")}";
        }

        // Server parts only: Rome, Milan, Genoa and Turin.
        string generation = (fields.GetValueOrDefault("vendor_id"), family, model) switch
        {
            ("AuthenticAMD", 23, 49) => " (Zen 2)",
            ("AuthenticAMD", 25, 1) => " (Zen 3)",
            ("AuthenticAMD", 25, 17) => " (Zen 4)",
            ("AuthenticAMD", 26, 2) => " (Zen 5)",
            _ => "",
        };
        return $"{name}, family {family} model {model}{generation}";
    }

    /// <summary>Measures the lower bound for persisting a log entry: overwriting a preallocated file, then fdatasync.</summary>
    /// <returns>The median latency in milliseconds.</returns>
    public static async Task<double> MeasureWriteMsAsync(string directory, TimeSpan duration)
    {
        byte[] entry = new byte[300];
        byte[] zeros = new byte[1000 * entry.Length];
        using SafeFileHandle file = File.OpenHandle(Path.Combine(directory, "entries"), FileMode.CreateNew, FileAccess.Write);
        RandomAccess.Write(file, zeros, 0);
        DurableFile.Sync(file, directory);
        Array.Fill(entry, (byte)1);
        long position = 0;
        LoadReport report = await LoadDriver.RunAsync(1, duration, _ =>
        {
            RandomAccess.Write(file, entry, position);
            position = (position + entry.Length) % zeros.Length;
            return Fdatasync(file) == 0 ? Task.CompletedTask : throw new IOException("fdatasync failed");
        });
        return report.MedianMs;
    }

    [LibraryImport("libc", EntryPoint = "fdatasync")]
    private static partial int Fdatasync(SafeFileHandle file);
}
