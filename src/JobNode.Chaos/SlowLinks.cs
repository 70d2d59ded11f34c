using System.Diagnostics;
using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Links between hosts with limited bandwidth.</summary>
internal static class SlowLinks
{
    private const int BytesPerMbit = 125_000;

    /// <summary>A link is fast enough to carry all that a voter may need in this time, however large the state has
    /// grown.</summary>
    private const int TransferSecondsMax = 15;

    /// <summary>Several times what the load needs, and less than half of the slowest link.</summary>
    private const int CalmBytesPerSecond = 400 << 10;

    /// <summary>Each change of leader may start a transfer anew.</summary>
    private const int CopiesMax = 4;

    private static readonly TimeSpan CalmLimit = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan CatchUpLimit = TimeSpan.FromSeconds(4 * TransferSecondsMax);

    public static async Task LimitAllAsync(FaultScene scene)
    {
        int mbits = scene.Random.Next(2, 20);
        scene.Say($"every link carries {mbits} Mbit/s");
        scene.Cluster.Network.Break(scene.Hosts, scene.Hosts, new Trouble { BytesPerSecond = mbits * BytesPerMbit });
        await scene.LastAsync();
        scene.Cluster.Network.Heal();
    }

    /// <summary>A voter that has missed megabytes of entries, or lost its disk, must catch up behind a slow link. Then
    /// the leader must stop sending them.</summary>
    public static async Task CatchUpAsync(FaultScene scene)
    {
        Host slow = (await scene.ChooseAsync(1))[0];
        Host[] others = [.. scene.Hosts.Where(host => host != slow)];
        bool isWiped = scene.Random.Next(3) == 0;
        await slow.HoldAsync();
        long bytes;
        if (isWiped)
        {
            slow.Disk.Wipe();
            bytes = others.Max(host => host.Disk.Measure("journal"));
        }
        else
        {
            bytes = scene.Random.Next(4 << 20, 10 << 20);
            await scene.Load.NewClient(others).PadLogAsync((int)bytes);
        }

        bytes += others.Max(host => host.Disk.Measure("snapshots"));
        long rate = Math.Max(scene.Random.Next(8, 40) * BytesPerMbit, bytes / TransferSecondsMax);
        long index = (await Task.WhenAll(others.Select(host => host.AskStatusAsync()))).Max(status => status?.AppliedIndex) ?? 0;
        string what = $"{slow.Name}, which {(isWiped ? "has an empty disk" : "has missed entries")} and needs up to "
            + $"{bytes >> 20} MiB over {rate / BytesPerMbit} Mbit/s";
        scene.Report.Say($"  restart of {what}");
        scene.Cluster.Network.Break([slow], others, new Trouble { BytesPerSecond = rate });
        long first = scene.Cluster.Network.CountLimitedBytes(slow);
        slow.Release();

        // If there are more nodes than voters, another one may get its vote. Then it needs no log.
        long begin = Stopwatch.GetTimestamp();
        if (!await Poll.UntilAsync(CatchUpLimit, pauseMs: 500, condition: async () => await slow.AskStatusAsync() is { } status
            && (status.AppliedIndex >= index || (status.Role == "worker" && scene.Cluster.HasAllVoters(status, but: slow)))))
        {
            scene.Report.Find(Finding.Other, $"{what}, has not caught up in {CatchUpLimit.TotalSeconds} s");
            return;
        }

        scene.Report.Say($"  it has caught up after {Stopwatch.GetElapsedTime(begin).TotalSeconds:F1} s");
        long carried = 0;
        bool isCalm = await Poll.UntilAsync(CalmLimit, pauseMs: 0, condition: IsCalmAsync);
        long total = scene.Cluster.Network.CountLimitedBytes(slow) - first;
        string traffic = $"has got {total >> 20} MiB, and now gets {carried >> 10} KiB/s";
        if (isCalm && total < (CopiesMax * bytes) + (CalmBytesPerSecond * Stopwatch.GetElapsedTime(begin).TotalSeconds))
        {
            scene.Report.Say($"  it {traffic}");
        }
        else
        {
            scene.Report.Find(Finding.Other, $"{what}, {traffic}");
        }

        async Task<bool> IsCalmAsync()
        {
            const int Seconds = 3;
            long before = scene.Cluster.Network.CountLimitedBytes(slow);
            await Task.Delay(TimeSpan.FromSeconds(Seconds));
            carried = (scene.Cluster.Network.CountLimitedBytes(slow) - before) / Seconds;
            return carried < CalmBytesPerSecond;
        }
    }
}
