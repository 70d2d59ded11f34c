using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Disk failures and data corruption.</summary>
internal static class DiskFaults
{
    /// <summary>Kills hosts and drops a random subset of their unsynced pages.</summary>
    public static async Task CutPowerAsync(FaultContext context, int count)
    {
        Host[] hosts = await context.ChooseAsync(count);

        // Slow the disks first, so that writes are pending when the power fails. Otherwise there is almost nothing to lose.
        Array.ForEach(hosts, host => host.Disk.SetFaults(syncDelayMs: 30));
        await Task.Delay(context.Random.Next(300, 1_000));
        await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        int lost = hosts.Sum(host => host.Disk.LoseUnsynced(context.Random));
        context.Log($"power failure ({lost} pages lost) on", hosts);
        Array.ForEach(hosts, host => host.Disk.Heal());
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.AllowStart());
    }

    public static async Task SlowAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(context.Random.Next(1, context.Hosts.Count + 1));
        int delayMs = context.Random.Next(100, 401);
        context.Log($"every sync takes {delayMs} ms on", hosts);
        Array.ForEach(hosts, host => host.Disk.SetFaults(syncDelayMs: delayMs));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.Disk.Heal());
    }

    public static async Task FillAsync(FaultContext context, int count)
    {
        Host[] hosts = await context.ChooseAsync(count);
        long free = context.Random.Next(3) == 0 ? context.Random.Next(1 << 21) : 0;
        context.Log($"disk full ({free >> 10} KiB free) on", hosts);
        Array.ForEach(hosts, host => host.Disk.Fill(free));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.Disk.Heal());
    }

    /// <summary>Fails one sync. The power failure that follows loses the pages that it did not write.</summary>
    public static Task FailOneSyncAsync(FaultContext context) => FailSyncsAsync(context, 1, isPowerLost: true);

    /// <summary>Fails all syncs for a while, as a dying disk or a full thin pool does.</summary>
    public static Task FailSyncsAsync(FaultContext context) =>
        FailSyncsAsync(context, long.MaxValue, isPowerLost: context.Random.Next(2) == 0);

    private static async Task FailSyncsAsync(FaultContext context, long count, bool isPowerLost)
    {
        Host[] hosts = await context.ChooseMinorityAsync();
        bool isFull = context.Random.Next(2) == 0;
        string error = isFull ? "no space left" : "input/output error";
        context.Log($"{(count == 1 ? "one sync fails" : "all syncs fail")} ({error}) on", hosts);
        Array.ForEach(hosts, host => host.Disk.SetFaults(
            failingSyncs: count, syncError: isFull ? Posix.NoSpaceLeft : Posix.InputOutputError));
        await context.WaitAsync();
        if (isPowerLost)
        {
            await Task.WhenAll(hosts.Select(host => host.StopAsync()));
            int lost = hosts.Sum(host => host.Disk.LoseUnsynced(context.Random));
            context.Log($"then the power fails ({lost} pages lost) on", hosts);
            Array.ForEach(hosts, host => host.AllowStart());
        }

        Array.ForEach(hosts, host => host.Disk.Heal());
    }

    /// <summary>
    /// Fails syncs on f voters (the most that may fail) just before all hosts lose power. Another f have slow disks, so a job
    /// survives only if the failing disks did not count toward its quorum. The up-to-date hosts restart last.
    /// </summary>
    public static async Task FailSyncsAndPowerAsync(FaultContext context)
    {
        (Host[] failing, Host[] lagging, Host[] upToDate) = await context.SplitAsync();
        Array.ForEach(lagging, host => host.Disk.SetFaults(syncDelayMs: 500));
        await Task.Delay(context.Random.Next(100, 500));
        long failures = context.Random.Next(2) == 0 ? 1 : long.MaxValue;
        Array.ForEach(failing, host => host.Disk.SetFaults(failingSyncs: failures));
        for (int ms = 0; ms < 1_000 && failing.Any(host => host.Disk.FailingSyncs == failures); ms++)
        {
            await Task.Delay(1);
        }

        await Task.Delay(context.Random.Next(200));
        await Task.WhenAll(context.Hosts.Select(host => host.StopAsync()));
        int lost = context.Hosts.Sum(host => host.Disk.LoseUnsynced(context.Random));
        context.Log($"power failure ({lost} pages lost) on all hosts, just after a sync failed on", failing);
        Array.ForEach([.. context.Hosts], host => host.Disk.Heal());
        Array.ForEach([.. failing, .. lagging], host => host.AllowStart());
        await context.WaitAsync();
        Array.ForEach(upToDate, host => host.AllowStart());
    }

    /// <summary>Flips a bit in the data of stopped hosts, or of running hosts, which detect it on their next start.</summary>
    public static Task FlipBitsAsync(FaultContext context) =>
        CorruptAsync(context, context.Random.Next(2) == 0, disk => disk.FlipBit(context.Random));

    public static Task LoseFilesAsync(FaultContext context) =>
        CorruptAsync(context, isRunning: false, disk => disk.LoseFiles(context.Random));

    /// <summary>
    /// Corrupts the log of f voters (the most that may fail) while another f lag, and keeps the up-to-date hosts down. The
    /// cluster must wait for those: the corrupt voters have lost track of their votes and of the entries that they acknowledged.
    /// </summary>
    public static async Task CorruptWhileLaggingAsync(FaultContext context)
    {
        (Host[] corrupted, Host[] lagging, Host[] upToDate) = await context.SplitAsync();
        context.Cluster.Network.Degrade(lagging, context.Hosts, LinkFault.Cut);
        await Task.Delay(context.Random.Next(1_000, 4_000));
        await Task.WhenAll(corrupted.Concat(upToDate).Select(host => host.StopAsync()));
        bool isMissing = context.Random.Next(2) == 0;
        foreach (Host host in corrupted)
        {
            string description = isMissing
                ? host.Disk.LoseFiles(context.Random, "journal")
                : host.Disk.FlipBit(context.Random, "journal");
            context.Log($"{description} on {host.Name}; lagging: {Names(lagging)}; down: {Names(upToDate)}");
        }

        context.Cluster.Network.Heal();
        Array.ForEach(corrupted, host => host.AllowStart());
        await context.WaitAsync();
        Array.ForEach(upToDate, host => host.AllowStart());

        static string Names(Host[] hosts) => string.Join(' ', hosts.Select(host => host.Name));
    }

    private static async Task CorruptAsync(FaultContext context, bool isRunning, Func<Disk, string> corrupt)
    {
        Host[] hosts = await context.ChooseMinorityAsync();
        if (!isRunning)
        {
            await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        }

        foreach (Host host in hosts)
        {
            context.Log($"{corrupt(host.Disk)} on the disk of {(isRunning ? "the running" : "the stopped")}", host);
        }

        if (isRunning)
        {
            await context.WaitAsync();
            await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        }

        Array.ForEach(hosts, host => host.AllowStart());
        await context.WaitAsync();
    }
}
