using System.Diagnostics;
using System.Runtime.InteropServices;
using JobNode.Storage;
using Microsoft.Win32.SafeHandles;

namespace JobNode.Bench;

/// <summary>Describes and measures this machine.</summary>
internal static partial class Machine
{
    public static async Task<string> DescribeAsync(BenchProfile profile)
    {
        string cpu = DescribeCpu();
        string commit = await RunAsync("git", "describe", "--always", "--dirty");
        string rounds = profile.Rounds == 1
            ? "One round."
            : $"Medians of {profile.Rounds} rounds, with the lowest and the highest in brackets.";
        return $"""
            Measured on {DateTime.UtcNow:yyyy-MM-dd} at {commit}, on {Environment.ProcessorCount} cores of {cpu},
            shared by servers and clients. {rounds}
            """;
    }

    /// <summary>Virtual machines may give only a brand as the name, and Arm gives none, so the model's numbers follow.</summary>
    private static string DescribeCpu()
    {
        string[][] fields = [.. File.ReadLines("/proc/cpuinfo").TakeWhile(line => line.Length > 0)
            .Select(line => line.Split(':', 2, StringSplitOptions.TrimEntries))];
        string name = fields.FirstOrDefault(field => field[0] == "model name")?[1] ?? $"{RuntimeInformation.OSArchitecture}";
        IEnumerable<string> numbers = fields
            .Where(field => field[0] is "cpu family" or "model" or "CPU implementer" or "CPU part")
            .Select(field => string.Join(' ', field));
        return $"{name} ({string.Join(", ", numbers)})";
    }

    /// <summary>Measures the fastest way to write a log entry: in place, into a file that has its final size.</summary>
    /// <returns>The median in milliseconds.</returns>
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

    /// <summary>Runs a program and returns its output.</summary>
    public static async Task<string> RunAsync(string program, params string[] arguments)
    {
        var startInfo = new ProcessStartInfo(program, arguments)
        {
            UseShellExecute = false,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
        };
        using Process process = Process.Start(startInfo)!;
        Task<string> errors = process.StandardError.ReadToEndAsync();
        string output = await process.StandardOutput.ReadToEndAsync();
        await process.WaitForExitAsync();
        return process.ExitCode == 0
            ? output.Trim()
            : throw new InvalidOperationException($"{program} {string.Join(' ', arguments)}: {await errors}");
    }

    [LibraryImport("libc", EntryPoint = "fdatasync")]
    private static partial int Fdatasync(SafeFileHandle file);
}
