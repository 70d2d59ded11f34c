using System.Globalization;
using System.Text.Json;
using JobNode.Harness;
using JobNode.Hashing;
using JobNode.Hashing.Diagnostics;

namespace JobNode.Bench.Peers;

/// <summary>Compares jobnode's kernels on one core with OpenSSL and Intel's multi-buffer library.</summary>
internal static class MultiBuffer
{
    /// <summary>Built from ipsec-mb.c by scripts/bench.sh, if the library is installed.</summary>
    private const string Driver = "artifacts/ipsec-mb";
    private const string JobNode = "jobnode";
    private const string OpenSsl = "OpenSSL";
    private const string IpsecMb = "ipsec-mb";
    private const string Chains = "chains (iterations/s)";
    private const string OneChain = "one chain (iterations/s)";
    private const string Uploads = "uploads (GB/s)";

    public static async Task<string> RunAsync(BenchRun run)
    {
        bool hasLibrary = File.Exists(Driver);
        var experiment = new Experiment(run.Rounds, run.Directory, hasLibrary ? [JobNode, OpenSsl, IpsecMb] : [JobNode, OpenSsl]);
        HashBenchmarkReport? shared = null;
        DriverReport? library = null;
        await experiment.RunAsync(async (target, _, emit) =>
        {
            if (target == IpsecMb)
            {
                string seconds = (run.Profile.LoadTime.TotalSeconds / 3).ToString(CultureInfo.InvariantCulture);
                foreach (HashFunction function in HashFunction.All)
                {
                    DriverReport figures = await ReadAsync<DriverReport>(Driver, function.Name, seconds);
                    library ??= figures;
                    emit($"{function.Title} {Chains}", figures.IterationsPerSecond);
                    emit($"{function.Title} {Uploads}", figures.BytesPerSecond / 1e9);
                }

                return;
            }

            // One invocation interleaves jobnode and OpenSSL, so both targets of a round share its report.
            HashBenchmarkReport report = shared ?? await ReadAsync<HashBenchmarkReport>(run.Binary, "bench", "hash", "--json");
            shared = shared is null ? report : null;
            foreach (HashFunction function in HashFunction.All)
            {
                HashBenchmarkRow[] rows =
                [
                    .. report.RowsOf(function)
                        .Where(row => row.Path.StartsWith("openssl", StringComparison.Ordinal) == (target == OpenSsl)),
                ];
                HashBenchmarkRow? alone = rows.FirstOrDefault(row => row.Path is "chain" or "openssl");
                emit($"{function.Title} {Chains}", rows.Max(row => row.IterationsPerSecond) ?? double.NaN);
                emit($"{function.Title} {OneChain}", alone?.IterationsPerSecond ?? double.NaN);
                emit($"{function.Title} {Uploads}", rows.Max(row => row.BytesPerSecond) / 1e9 ?? double.NaN);
            }
        });
        string libraryNote = library is null
            ? $"{IpsecMb}: **not measured**, because " + (hasLibrary
                ? "its driver failed."
                : "the library (Debian's `libipsec-mb-dev`) is not installed. It is available only for x86-64.")
            : string.Create(CultureInfo.InvariantCulture, $"""
                {IpsecMb}: Intel's library, version {library.Version} with {library.Architecture}, through its
                  multi-buffer job API without parameter checks. `bench/Peers/ipsec-mb.c` verifies the digests and keeps all lanes
                  full, which for SHA-512 is {library.BytesPerSecond / library.OneLaneBytesPerSecond:0.0} times as fast as one
                  job at a time.
                  Uploads are 64 KB, because the job API of version 1.3 returns wrong digests at 100 KB. The library has no
                  chain primitive, so each iteration is a separate job.
                """);
        return experiment.ToMarkdown() + $"""

            - {JobNode}: the fastest rows of `jobnode bench hash`, with all lanes busy. For one chain, its row `chain`.
            - {OpenSsl}: version {PeerVersions.OfOpenSsl()}, from the same command, one message at a time.
              Its multi-buffer code is not public API.
            - {libraryNote}
            """;
    }

    private static async Task<T> ReadAsync<T>(string program, params string[] arguments) =>
        JsonSerializer.Deserialize<T>(await Subprocess.RunAsync(program, arguments), JsonSerializerOptions.Web)!;

    private sealed record DriverReport(
        string Version, string Architecture, double IterationsPerSecond, double BytesPerSecond, double OneLaneBytesPerSecond);
}
