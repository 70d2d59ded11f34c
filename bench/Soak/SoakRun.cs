using System.Diagnostics;
using JobNode.Api;
using JobNode.Tests.Processes;

namespace JobNode.Bench.Soak;

/// <summary>
/// <c>make soak</c>: three small voters take jobs at the highest rate that the manual calls sustainable, which in an hour is five
/// times as many as fit. Meanwhile an operator pauses, backs up and restarts them.
/// </summary>
internal sealed class SoakRun(string binary, PublishedCluster cluster, SoakClient client, int minutes)
{
    private const string Root = "artifacts/soak";
    private const int Voters = 3;

    /// <summary>The first third of the run must fill the queue, which takes ten minutes, and compact the log.</summary>
    private const int MinMinutesToLevelOff = 45;

    private const double MaxGrowth = 1.25;

    private static readonly Sizing Voter = new(ContainerBytes: 512 << 20);
    private static readonly TimeSpan SampleInterval = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan PauseTime = TimeSpan.FromSeconds(10);

    private readonly Stopwatch _watch = Stopwatch.StartNew();
    private readonly List<Usage> _samples = [];

    /// <returns>The exit code.</returns>
    public static async Task<int> RunAsync(string binary, int minutes)
    {
        string directory = Directory.CreateDirectory(Root).FullName;
        Directory.Delete(directory, recursive: true);
        int jobs = (int)Math.Ceiling(Voter.NamedRate * 60 * minutes);
        Console.WriteLine(
            $"soak: {jobs:N0} jobs in {minutes} min, {Voter.NamedRate:N0} a second, for voters of {Voter.ContainerBytes >> 20} "
            + $"MiB that hold {Voter.NamedJobs:N0}");
        PublishedCluster cluster = await PublishedCluster.StartAsync(
            binary, directory, Voters, new() { ["DOTNET_GCHeapHardLimit"] = $"{Voter.HeapBytes:x}", ["JOBNODE_THREADS"] = "1" });
        using var client = new SoakClient(cluster.Urls, jobs, Voter.NamedRate);
        try
        {
            await new SoakRun(binary, cluster, client, minutes).RunAsync();
            Console.WriteLine($"soak: {client.Received:N0} results arrived once each, and no job was refused");
            cluster.Dispose();
            return 0;
        }
        catch (Exception error) when (error is SoakException or InvalidOperationException)
        {
            Console.WriteLine($"soak: FAILED: {error.Message}\nThe nodes' data and logs are in {Root}.");
            return 1;
        }
        finally
        {
            ServerProcess.KillAll();
        }
    }

    private async Task RunAsync()
    {
        await foreach (Task finished in Task.WhenEach(client.ProduceAsync(), client.ConsumeAsync(), OperateAsync()))
        {
            await finished;
        }

        string? restart = cluster.ReadLog().FirstOrDefault(line => line.Contains("Starting over", StringComparison.Ordinal));
        SoakException.ThrowIf(restart is not null, $"a node has failed: {restart}");
        if (minutes < MinMinutesToLevelOff)
        {
            Console.WriteLine($"soak: it takes {MinMinutesToLevelOff} minutes to see whether the resources level off");
            return;
        }

        RequireLevel("memory (MiB)", usage => usage.Memory >> 20);
        RequireLevel("disk (MiB)", usage => usage.Disk >> 20);
        RequireLevel("descriptors", usage => usage.Descriptors);
    }

    private async Task OperateAsync()
    {
        for (int minute = 1; minute <= minutes; minute++)
        {
            do
            {
                await Task.Delay(SampleInterval);
                _samples.Add(Measure());
            }
            while (_watch.Elapsed.TotalMinutes < minute);

            QueueStatus queue = (await cluster.ReadStatusAsync(0)).Queue;
            Usage usage = _samples[^1];
            Console.WriteLine(
                $"{minute,3} min: {client.Received,9:N0} results, queue {queue.MemoryBytes >> 20} of {queue.RoomBytes >> 20} "
                + $"MiB, history {queue.HistorySeconds:0} s, memory {usage.Memory >> 20} MiB, disk {usage.Disk >> 20} MiB, "
                + $"{usage.Descriptors} descriptors; {await MaintainAsync(minute)}");
        }
    }

    /// <returns>What was done.</returns>
    private async Task<string> MaintainAsync(int minute)
    {
        // A restart would hide a leak, so there is none in the second half.
        if (minute == minutes / 4 || minute == minutes / 2)
        {
            for (int node = 0; node < Voters; node++)
            {
                await RunCliAsync(node, "drain");
                await cluster.Servers[node].WaitForExitAsync();
                cluster.Restart(node);
                await cluster.ReadAsync(node, "/readyz/voter");
            }

            return "restarted each voter";
        }

        if (minute % 2 == 0)
        {
            await RunCliAsync(minute % Voters, $"backup {Root} --keep 1");
            return "saved a backup";
        }

        await RunCliAsync(minute % Voters, "pause --client 127.0.0.1 --yes");
        await Task.Delay(PauseTime);
        await RunCliAsync(minute % Voters, "resume --client 127.0.0.1 --yes");
        return "paused and resumed";
    }

    private Task<string> RunCliAsync(int node, string command) =>
        Machine.RunAsync(binary, [.. command.Split(' '), "--node", $"{cluster.Api(node)}"]);

    private Usage Measure() => new(
        _watch.Elapsed,
        cluster.Servers.Max(server => server.ResidentBytes),
        Directory.GetDirectories(Root).Max(SizeOf),
        cluster.Servers.Max(server => Directory.GetFileSystemEntries($"/proc/{server.Id}/fd").Length));

    /// <summary>A node may delete a file after it is listed.</summary>
    private static long SizeOf(string directory) => Directory.GetFiles(directory, "*", SearchOption.AllDirectories)
        .Select(path => new FileInfo(path)).Where(file => file.Exists).Sum(file => file.Length);

    /// <summary>Compares means, because a snapshot briefly doubles the disk space.</summary>
    private void RequireLevel(string resource, Func<Usage, long> read)
    {
        ILookup<int, long> thirds = _samples.ToLookup(usage => (int)(3 * usage.At.TotalMinutes / minutes), read);
        (double middle, double last) = (thirds[1].Average(), thirds[2].Average());
        Console.WriteLine($"soak: {resource}: {middle:0} in the second third, {last:0} in the last, peak {_samples.Max(read)}");
        SoakException.ThrowIf(last > MaxGrowth * middle, $"{resource} does not level off");
    }

    /// <summary>The most that any voter uses.</summary>
    private sealed record Usage(TimeSpan At, long Memory, long Disk, int Descriptors);
}
