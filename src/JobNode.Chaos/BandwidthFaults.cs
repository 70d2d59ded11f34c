using System.Diagnostics;
using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Faults that throttle the links between hosts.</summary>
internal static class BandwidthFaults
{
    private const int BytesPerMbit = 125_000;

    /// <summary>A throttled link is kept fast enough for a voter to catch up in this time, however large the state is.</summary>
    private const int MaxTransferSeconds = 15;

    /// <summary>
    /// Below this rate a link counts as idle: several times the load's traffic, under half the slowest link's rate.
    /// </summary>
    private const int IdleBytesPerSecond = 400 << 10;

    /// <summary>Each leader change may restart the transfer.</summary>
    private const int MaxTransfers = 4;

    private static readonly TimeSpan IdleTimeout = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan CatchUpTimeout = TimeSpan.FromSeconds(4 * MaxTransferSeconds);

    public static async Task ThrottleAllAsync(FaultContext context)
    {
        int mbits = context.Random.Next(2, 20);
        context.Log($"all links throttled to {mbits} Mbit/s");
        context.Cluster.Network.Degrade(context.Hosts, context.Hosts, new LinkFault { BytesPerSecond = mbits * BytesPerMbit });
        await context.WaitAsync();
        context.Cluster.Network.Heal();
    }

    /// <summary>
    /// A voter that missed megabytes of entries, or lost its disk, must catch up over a slow link. Afterward the leader must stop
    /// sending them.
    /// </summary>
    public static async Task CatchUpAsync(FaultContext context)
    {
        Host slow = (await context.ChooseAsync(1))[0];
        Host[] others = [.. context.Hosts.Where(host => host != slow)];
        bool isWiped = context.Random.Next(3) == 0;
        await slow.StopAsync();
        long bytes;
        if (isWiped)
        {
            slow.Disk.Wipe();
            bytes = others.Max(host => host.Disk.SizeOf("journal"));
        }
        else
        {
            bytes = context.Random.Next(4 << 20, 10 << 20);
            await context.Load.NewClient(others).PadLogAsync((int)bytes);
        }

        bytes += others.Max(host => host.Disk.SizeOf("snapshots"));
        long rate = Math.Max(context.Random.Next(8, 40) * BytesPerMbit, bytes / MaxTransferSeconds);
        long index = (await Task.WhenAll(others.Select(host => host.GetStatusAsync()))).Max(status => status?.AppliedIndex) ?? 0;
        string subject = $"{slow.Name}, which {(isWiped ? "has an empty disk" : "has missed entries")} and needs up to "
            + $"{bytes >> 20} MiB over {rate / BytesPerMbit} Mbit/s";
        context.Report.Log($"  restart of {subject}");
        context.Cluster.Network.Degrade([slow], others, new LinkFault { BytesPerSecond = rate });
        long bytesBefore = context.Cluster.Network.ThrottledBytes(slow);
        slow.AllowStart();

        // With more nodes than voters, a worker may be promoted in its place. It then needs no log.
        long begin = Stopwatch.GetTimestamp();
        if (!await Poll.UntilAsync(CatchUpTimeout, intervalMs: 500, condition: async () =>
            await slow.GetStatusAsync() is { } status
            && (status.AppliedIndex >= index || (status.Role == "worker" && context.Cluster.HasAllVoters(status, except: slow)))))
        {
            context.Report.Fail(Anomaly.Other, $"{subject}, did not catch up within {CatchUpTimeout.TotalSeconds} s");
            return;
        }

        context.Report.Log($"  caught up after {Stopwatch.GetElapsedTime(begin).TotalSeconds:F1} s");
        long currentRate = 0;
        bool isIdle = await Poll.UntilAsync(IdleTimeout, intervalMs: 0, condition: IsIdleAsync);
        long total = context.Cluster.Network.ThrottledBytes(slow) - bytesBefore;
        string traffic = $"received {total >> 20} MiB and is now receiving {currentRate >> 10} KiB/s";
        if (isIdle && total < (MaxTransfers * bytes) + (IdleBytesPerSecond * Stopwatch.GetElapsedTime(begin).TotalSeconds))
        {
            context.Report.Log($"  it {traffic}");
        }
        else
        {
            context.Report.Fail(Anomaly.Other, $"{subject}, {traffic}");
        }

        async Task<bool> IsIdleAsync()
        {
            const int Seconds = 3;
            long before = context.Cluster.Network.ThrottledBytes(slow);
            await Task.Delay(TimeSpan.FromSeconds(Seconds));
            currentRate = (context.Cluster.Network.ThrottledBytes(slow) - before) / Seconds;
            return currentRate < IdleBytesPerSecond;
        }
    }
}
