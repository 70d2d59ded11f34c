using System.Diagnostics;
using JobNode.Harness;

namespace JobNode.Bench.Peers;

/// <summary>Times the README's folder command against a hashlib script and parallel sha512sum.</summary>
internal static class FolderRace
{
    private const string Script = "hashlib script";
    private const string Sha512Sum = "parallel sha512sum";

    /// <summary>Reads a folder, since some hosts evict idle files, and may then drop it from the cache without privileges.
    /// </summary>
    private const string PrepareCache = """
        import os, sys
        for entry in os.scandir(sys.argv[1]):
            with open(entry, "rb") as file:
                file.read()
                if sys.argv[2] == "cold":
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        """;

    private static readonly TimeSpan RoundTrip = TimeSpan.FromMilliseconds(20);

    public static async Task<string> RunAsync(BenchRun run)
    {
        int scale = run.IsQuick ? 20 : 1;
        Folder photos = MakeFolder($"{run.Directory}/photos", 6_000 / scale, 100_000, "100 KB");
        Folder tiny = MakeFolder($"{run.Directory}/tiny", 100_000 / scale, 100, "100 bytes");
        Folder large = MakeFolder($"{run.Directory}/large", 100 / scale, 10_000_000, "10 MB");
        await Subprocess.RunAsync("sync");
        Case[] cases =
        [
            new(photos),
            new(photos) { IsDistant = true },
            new(photos) { IsCold = true },
            new(photos) { Iterations = 10_000 },
            new(tiny),
            new(tiny) { IsDistant = true },
            new(large),
            new(large) { IsCold = true },
            new(photos) { Nodes = 3 },
            new(tiny) { Nodes = 3 },
        ];
        Dictionary<(Folder, int), string> expected = [];

        // Two builds differ by less than the machine's noise, so they must take turns quickly, without the slow peers between.
        string[] peers = run.ComparesBuilds ? [] : [Script, Sha512Sum];
        string results = await run.MeasureAsync(
            """
            Files per second of `jobnode enqueue DIR --iterations N --batch B --wait`, from the start of the command to its last
            line. Unless a row says otherwise, N is 3, the files are in the page cache, and one node runs on the same machine. A
            ratio above 1 means that jobnode is faster.
            """,
            [.. run.Binaries.Keys, .. peers],
            async (target, runDir, emit) =>
            {
                foreach (IGrouping<int, Case> group in cases.GroupBy(each => each.Nodes))
                {
                    using PublishedCluster? cluster = run.Binaries.TryGetValue(target, out string? binary)
                        ? await StartAsync(binary, $"{runDir}/{group.Key}", group.Key, $"{tiny.Path}/000000.bin")
                        : null;

                    // sha512sum cannot iterate, so it is only compared where the iterations cost next to nothing.
                    foreach ((int index, Case each) in group.Where(each => target != Sha512Sum || each.Iterations <= 3).Index())
                    {
                        using DistantLink? link = cluster is not null && each.IsDistant ? new(cluster.Api(0), RoundTrip) : null;
                        (string sums, double seconds) = await TimeAsync(each, $"{runDir}/sums", target switch
                        {
                            Script => $"/usr/bin/python3 bench/Peers/folder_script.py '{each.Folder.Path}' {each.Iterations}",
                            Sha512Sum => $"find '{each.Folder.Path}' -type f -print0 "
                                + $"| xargs -0 -n {Math.Clamp(each.Folder.Files / 10, 1, 500)} -P $(nproc) sha512sum",
                            _ => $"'{binary}' enqueue '{each.Folder.Path}' --iterations {each.Iterations} --batch {index} --wait "
                                + $"--node {link?.Address ?? $"{cluster!.Api(0)}"}",
                        });
                        if (target != Sha512Sum && !expected.TryAdd((each.Folder, each.Iterations), sums)
                            && expected[(each.Folder, each.Iterations)] != sums)
                        {
                            throw new InvalidOperationException($"The results for {each.Row} differ.");
                        }

                        emit(each.Row, sums.AsSpan().Count('\n') / seconds);
                    }
                }
            });
        Array.ForEach([photos, tiny, large], folder => Directory.Delete(folder.Path, recursive: true));
        if (run.ComparesBuilds)
        {
            return results;
        }

        return results + $"""

            - jobnode: default settings, so every job and result is fsynced. Its output must equal the script's.
              A relay adds the 20 ms to every round trip.
            - {Script}: `bench/Peers/folder_script.py` on Python {await PeerVersions.OfPythonAsync()}, with a process per core.
            - {Sha512Sum}: version {await PeerVersions.OfProgramAsync("sha512sum")} under `find | xargs -P`,
              with a process per core. It computes only the first iteration, and cannot iterate.
            """;
    }

    private static async Task<PublishedCluster> StartAsync(string binary, string directory, int nodes, string anyFile)
    {
        Directory.CreateDirectory(directory);
        PublishedCluster cluster = await PublishedCluster.StartAsync(binary, directory, nodes);

        // A node is ready for jobs up to a second before it computes them.
        await Subprocess.RunAsync(binary, "enqueue", anyFile, "-i", "1000", "-w", "-n", $"{cluster.Api(0)}");
        return cluster;
    }

    private static async Task<(string Sums, double Seconds)> TimeAsync(Case timed, string output, string command)
    {
        await Subprocess.RunAsync("/usr/bin/python3", "-c", PrepareCache, timed.Folder.Path, timed.IsCold ? "cold" : "warm");
        long startedAt = Stopwatch.GetTimestamp();
        await Subprocess.RunAsync("sh", "-c", $"{command} >'{output}'");
        double seconds = Stopwatch.GetElapsedTime(startedAt).TotalSeconds;
        return (await File.ReadAllTextAsync(output), seconds);
    }

    private static Folder MakeFolder(string path, int files, int bytes, string size)
    {
        Directory.CreateDirectory(path);
        byte[] content = new byte[bytes];
        var random = new Random(1);
        for (int i = 0; i < files; i++)
        {
            random.NextBytes(content);
            File.WriteAllBytes($"{path}/{i:D6}.bin", content);
        }

        return new Folder(path, files, size);
    }

    private sealed record Folder(string Path, int Files, string Size);

    private sealed record Case(Folder Folder)
    {
        public int Iterations { get; init; } = 3;

        public int Nodes { get; init; } = 1;

        public bool IsDistant { get; init; }

        public bool IsCold { get; init; }

        public string Row => $"{Folder.Files:N0} files of {Folder.Size}"
            + (Iterations != 3 ? $", {Iterations:N0} iterations" : "")
            + (Nodes > 1 ? $", {Nodes} nodes that share the CLI's cores" : "")
            + (IsDistant ? $", node {RoundTrip.TotalMilliseconds} ms away" : "")
            + (IsCold ? ", cold cache" : "");
    }
}
