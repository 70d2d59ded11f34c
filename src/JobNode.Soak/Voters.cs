using System.Diagnostics;
using JobNode.Api;
using JobNode.Client.Api;
using JobNode.Harness;

namespace JobNode.Soak;

/// <summary>The most that any voter uses. Memory is what a container could not reclaim, and the disk includes ballast.</summary>
internal sealed record Usage(long MemoryBytes, long DiskBytes, int Descriptors);

/// <summary>The nodes under test, as their operator sees them.</summary>
internal sealed class Voters(string binary, string directory, Sizing size, PublishedCluster cluster)
{
    public const int Count = 3;
    public const long MinFreeDiskBytes = 32 << 20;

    private const string SlowDiskTrigger = "slow";

    /// <summary>Compaction keeps two segments of 64 MiB, and the next snapshot is due after about one more.</summary>
    private const long MaxJournalBytes = 200 << 20;
    private const long MaxSmallFileBytes = 1 << 20;

    /// <summary>What a log may not contain, and what it means.</summary>
    private static readonly (string Text, string Meaning)[] Symptoms =
    [
        ("OutOfMemory", "ran out of memory"),
        ("Out of memory", "ran out of memory"),
        ("Insufficient memory", "ran out of memory"),
        ("do not fit into this node's memory", "ran out of memory"),
        ("Starting over", "restarted by itself"),
        ("Halted.", "halted"),
    ];

    /// <summary>When the last planned restart ended. During one, this is in the future.</summary>
    private long _restartedAt;

    public IReadOnlyList<Uri> Urls { get; } = cluster.Urls;

    /// <summary>As of the last <see cref="CheckAsync"/>.</summary>
    public QueueStatus Queue { get; private set; } = QueueStatus.Unknown;

    /// <summary>The part of its room that the queue takes.</summary>
    public double Fill => Queue.RoomBytes is { } room ? (double)Queue.MemoryBytes / room : 0;

    /// <summary>Where scripts/soak.sh mounts the disks.</summary>
    public IEnumerable<string> Disks => Enumerable.Range(0, Count).Select(node => Path.Combine(directory, $"node{node}", "data"));

    /// <summary>Switches slow-disk.c.</summary>
    public bool AreDisksSlow
    {
        get => File.Exists(PathOf(SlowDiskTrigger));
        set
        {
            File.Delete(PathOf(SlowDiskTrigger));
            if (value)
            {
                File.WriteAllText(PathOf(SlowDiskTrigger), "");
            }
        }
    }

    public static async Task<Voters> StartAsync(string binary, string directory, Sizing size, TimeSpan retention)
    {
        var variables = new Dictionary<string, string>
        {
            ["DOTNET_GCHeapHardLimit"] = $"{size.HeapBytes:x}",
            ["LD_PRELOAD"] = Path.Combine(directory, "slow-disk.so"),
            ["SOAK_SLOW_DISK"] = Path.Combine(directory, SlowDiskTrigger),
            ["JOBNODE_THREADS"] = "1",
            ["JOBNODE_MIN_FREE_DISK"] = $"{MinFreeDiskBytes >> 20}MiB",
            ["JOBNODE_RETENTION"] = $"{retention.TotalMinutes}m",
        };
        return new Voters(binary, directory, size, await PublishedCluster.StartAsync(binary, directory, Count, variables));
    }

    public string PathOf(string name) => Path.Combine(directory, name);

    /// <summary>Runs the CLI against any voter, and returns its output.</summary>
    public Task<string> RunCommandAsync(params string[] arguments) =>
        Subprocess.RunAsync(binary, [.. arguments, "--node", $"{cluster.Api(Random.Shared.Next(Count))}"]);

    public bool WereRestartedSince(long timestamp) => Volatile.Read(ref _restartedAt) > timestamp;

    public async Task RestartEachAsync()
    {
        Volatile.Write(ref _restartedAt, long.MaxValue);
        for (int node = 0; node < Count; node++)
        {
            await Subprocess.RunAsync(binary, "drain", "--node", $"{cluster.Api(node)}");
            await cluster.Servers[node].WaitForExitAsync();
            cluster.Restart(node);
            await cluster.ReadAsync(node, "/readyz/voter");
        }

        await cluster.WaitUntilReadyAsync();
        Volatile.Write(ref _restartedAt, Stopwatch.GetTimestamp());
    }

    /// <summary>Takes a backup and restores it, which verifies its checksum. Only an election excuses a failure.</summary>
    public async Task BackUpAsync()
    {
        long term = (await cluster.ReadStatusAsync(0)).Term;
        try
        {
            await RunCommandAsync("backup", directory, "--keep", "1");
        }
        catch (InvalidOperationException)
        {
            if ((await cluster.ReadStatusAsync(0)).Term == term)
            {
                throw;
            }

            Console.WriteLine("         an election has interrupted the backup");
            return;
        }

        await Subprocess.RunAsync(binary, "restore", directory, "--data-dir", PathOf("restored"));
        Directory.Delete(PathOf("restored"), recursive: true);
    }

    /// <summary>Describes a disk that holds more than a compacted journal and one snapshot, or returns null.</summary>
    /// <param name="maxQueueBytes">No snapshot is larger than its queue.</param>
    public string? FindOvergrownDisk(long maxQueueBytes)
    {
        foreach (string disk in Disks)
        {
            long journal = SizesIn(Path.Combine(disk, "journal")).Sum();
            long snapshot = SizesIn(Path.Combine(disk, "snapshots")).DefaultIfEmpty().Max();

            // This includes files that are deleted, but still open.
            long other = UsedBytesOf(disk) - journal - snapshot;
            if (journal > MaxJournalBytes || snapshot > maxQueueBytes || other > MaxSmallFileBytes)
            {
                return $"{disk} has {journal >> 20} MiB of journal, a snapshot of {snapshot >> 20} MiB, and {other >> 20} more";
            }
        }

        return null;

        static IEnumerable<long> SizesIn(string path) =>
            new DirectoryInfo(path).EnumerateFiles().Where(file => file.Exists).Select(file => file.Length);
    }

    /// <summary>Throws if a node has failed. Do not call this during a planned restart.</summary>
    public async Task<Usage> CheckAsync()
    {
        if (FindFailureInLogs() is { } failure)
        {
            throw new SoakException(failure);
        }

        foreach ((int node, ServerProcess server) in cluster.Servers.Index())
        {
            SoakException.ThrowIf(server.ExitCode is not null, $"node {node} exited with the code {server.ExitCode}");
        }

        ClusterStatus status = await cluster.ReadStatusAsync(Random.Shared.Next(Count));
        Queue = status.Queue;
        foreach (MemberStatus node in status.Nodes)
        {
            SoakException.ThrowIf(node.Failure is not null, $"{node.ApiAddress} restarted by itself: {node.Failure}");
            SoakException.ThrowIf(node.Differs is not null, $"{node.ApiAddress} differs from the others: {node.Differs}");
        }

        // The limit of the heap does not cover native memory, but a container's does.
        var usage = new Usage(
            cluster.Servers.Max(ReadAnonymousBytes),
            Disks.Max(UsedBytesOf),
            cluster.Servers.Max(server => Directory.GetFileSystemEntries($"/proc/{server.Id}/fd").Length));
        SoakException.ThrowIf(
            usage.MemoryBytes > size.ContainerBytes,
            $"a node ran out of memory: it takes {usage.MemoryBytes >> 20} MiB, which is more than its container has");
        return usage;
    }

    public string? FindFailureInLogs()
    {
        string[] lines = cluster.ReadOutput();
        foreach ((string text, string meaning) in Symptoms)
        {
            if (Array.Find(lines, line => line.Contains(text, StringComparison.OrdinalIgnoreCase)) is { } found)
            {
                return $"a node {meaning}: {found}";
            }
        }

        return null;
    }

    private static long UsedBytesOf(string path)
    {
        var disk = new DriveInfo(path);
        return disk.TotalSize - disk.AvailableFreeSpace;
    }

    /// <summary>A process that has just exited has none.</summary>
    private static long ReadAnonymousBytes(ServerProcess server) => File.ReadLines($"/proc/{server.Id}/status")
        .Where(line => line.StartsWith("RssAnon:", StringComparison.Ordinal))
        .Sum(line => long.Parse(line["RssAnon:".Length..^"kB".Length]) << 10);
}
