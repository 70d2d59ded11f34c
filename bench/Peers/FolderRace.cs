using System.Diagnostics;
using JobNode.Tests.Processes;

namespace JobNode.Bench.Peers;

/// <summary>Times the README's folder command against a hashlib script and parallel sha512sum.</summary>
internal static class FolderRace
{
    private const string Script = "hashlib script";
    private const string Sha512Sum = "parallel sha512sum";

    public static async Task<string> RunAsync(BenchRun run)
    {
        int scale = run.IsQuick ? 20 : 1;
        string photos = MakeFolder($"{run.Directory}/photos", 6_000 / scale, 100_000);
        string tiny = MakeFolder($"{run.Directory}/tiny", 100_000 / scale, 100);
        await Machine.RunAsync("sync");
        (string Row, string Folder, int Iterations)[] cases =
        [
            ($"{6_000 / scale:N0} files of 100 KB with 3 iterations", photos, 3),
            ($"{6_000 / scale:N0} files of 100 KB with 10,000 iterations", photos, 10_000),
            ($"{100_000 / scale:N0} files of 100 bytes with 3 iterations", tiny, 3),
        ];
        Dictionary<string, string> expected = [];
        string results = await run.MeasureAsync(
            """
            `jobnode enqueue DIR --iterations N --wait`, at a running node on the same machine, from the start of the command to
            its last line. The files are in the page cache. A ratio above 1 means that jobnode is faster.
            """,
            [.. run.Binaries.Keys, Script, Sha512Sum],
            async (target, runDir, emit) =>
            {
                Uri? node = run.Binaries.TryGetValue(target, out string? binary)
                    ? (await PublishedCluster.StartAsync(binary, runDir, voters: 1)).Urls[0]
                    : null;
                if (node is not null)
                {
                    // A node is ready for jobs up to a second before it computes them.
                    await Machine.RunAsync(binary!, "enqueue", $"{tiny}/000000.bin", "-i", "2", "-w", "-n", node.Authority);
                }

                foreach ((string row, string folder, int iterations) in cases)
                {
                    string command = target switch
                    {
                        Script => $"/usr/bin/python3 bench/Peers/folder_script.py '{folder}' {iterations}",
                        Sha512Sum => $"find '{folder}' -type f -print0 | xargs -0 -n 500 -P $(nproc) sha512sum",
                        _ => $"'{binary}' enqueue '{folder}' --iterations {iterations} --wait --node {node!.Authority}",
                    };
                    long startedAt = Stopwatch.GetTimestamp();
                    await Machine.RunAsync("sh", "-c", $"{command} >'{runDir}/sums'");
                    double seconds = Stopwatch.GetElapsedTime(startedAt).TotalSeconds;
                    string sums = await File.ReadAllTextAsync($"{runDir}/sums");
                    if (target != Sha512Sum && !expected.TryAdd(row, sums) && expected[row] != sums)
                    {
                        throw new InvalidOperationException($"The results for {row} differ.");
                    }

                    // It cannot iterate, so it is only compared where the iterations cost next to nothing.
                    if (target != Sha512Sum || iterations <= 3)
                    {
                        emit($"files per second for {row}", sums.AsSpan().Count('\n') / seconds);
                    }
                }
            });
        Directory.Delete(photos, recursive: true);
        Directory.Delete(tiny, recursive: true);
        return results + $"""

            - jobnode: default settings, so every job and result is fsynced. Its output must equal the script's.
            - {Script}: `bench/Peers/folder_script.py`, with a process per core.
            - {Sha512Sum}: `find | xargs -P`, with a process per core. It computes only the first iteration, and cannot iterate.
            """;
    }

    private static string MakeFolder(string path, int files, int bytes)
    {
        Directory.CreateDirectory(path);
        byte[] content = new byte[bytes];
        var random = new Random(1);
        for (int i = 0; i < files; i++)
        {
            random.NextBytes(content);
            File.WriteAllBytes($"{path}/{i:D6}.bin", content);
        }

        return path;
    }
}
