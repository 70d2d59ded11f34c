using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>Faults of different groups may run concurrently. <see cref="Exclusive"/> faults always run alone.</summary>
internal enum FaultGroup
{
    Exclusive = 0,
    Process = 1,
    Network = 2,
    Disk = 3,
}

/// <summary>A kind of fault, which lasts until its task completes.</summary>
/// <param name="Name">Its name in FAULTS.</param>
/// <param name="Group">The resource that it affects.</param>
/// <param name="RunAsync">Injects the fault.</param>
/// <param name="LosesData">Whether nodes may lose persisted data. At most one such fault runs at a time, because a majority of
/// voters must keep their data intact.</param>
/// <param name="MinNodes">The number of nodes that it needs.</param>
internal sealed record Fault(
    string Name, FaultGroup Group, Func<FaultContext, Task> RunAsync, bool LosesData = false, int MinNodes = 3);

/// <summary>The cluster, load and parameters of one fault injection.</summary>
internal sealed record FaultContext(Cluster Cluster, LoadGenerator Load, Report Report, Random Random, TimeSpan Duration)
{
    public IReadOnlyList<Host> Hosts => Cluster.Hosts;

    /// <summary>Chooses random hosts, voters first. Half of the time, the leader is guaranteed to be among them.</summary>
    public async Task<Host[]> ChooseAsync(int count)
    {
        Host? leader = Random.Next(2) == 0 ? await Cluster.FindLeaderAsync() : null;
        Host[] voters = [.. await Cluster.FindVotersAsync()];
        Random.Shuffle(voters);
        return [.. voters.OrderByDescending(host => host == leader).Concat(Hosts).Distinct().Take(count)];
    }

    /// <summary>Chooses a minority of the voters.</summary>
    public Task<Host[]> ChooseMinorityAsync() => ChooseAsync(Random.Next(1, Cluster.MaxFailures + 1));

    /// <summary>
    /// Chooses two disjoint groups of f voters, where f is the most that may fail. Only together are they a majority.
    /// </summary>
    /// <returns>The two groups and the remaining hosts.</returns>
    public async Task<(Host[] Some, Host[] Others, Host[] Remaining)> SplitAsync()
    {
        int count = Cluster.MaxFailures;
        Host[] voters = await ChooseAsync((2 * count) + 1);
        Random.Shuffle(voters);
        return (voters[..count], voters[count..(2 * count)], [.. Hosts.Except(voters[..(2 * count)])]);
    }

    public void Log(string message, params Host[] hosts) =>
        Report.Log($"  {message} {string.Join(' ', hosts.Select(host => host.Name))}, {Duration.TotalSeconds:F1} s");

    public Task WaitAsync() => Task.Delay(Duration);

    /// <summary>Returns the leader, or any voter if there is none.</summary>
    public async Task<Host> GetLeaderAsync() => await Cluster.FindLeaderAsync() ?? (await ChooseAsync(1))[0];

    /// <summary>Stops a node gracefully, and keeps it down until <see cref="Host.AllowStart"/>.</summary>
    public async Task TerminateAsync(Host host)
    {
        if (!await host.StopAsync(Posix.Terminate))
        {
            Report.Fail(Anomaly.Other, $"{host.Name} ignored SIGTERM");
        }
    }

    /// <summary>Kills a node or stops it gracefully, and allows it to restart within a second.</summary>
    public Task RestartAsync(Host host, string role)
    {
        bool isKilled = Random.Next(2) == 0;
        Report.Log($"  {(isKilled ? "kill -9" : "SIGTERM")} and restart of {role}, {host.Name}");
        return host.RestartAsync(isKilled ? Posix.Kill : Posix.Terminate, TimeSpan.FromSeconds(Random.NextDouble()));
    }
}

internal static class Faults
{
    private const int LeaderKills = 3;

    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromSeconds(60);

    public static readonly IReadOnlyList<Fault> All =
    [
        new("kill-leader", FaultGroup.Exclusive, KillLeadersAsync),
        new("kill-one", FaultGroup.Process, context => KillAsync(context, 1)),
        new("kill-two", FaultGroup.Process, context => KillAsync(context, 2)),
        new("kill-all", FaultGroup.Process, context => KillAsync(context, context.Hosts.Count)),
        new("absent", FaultGroup.Exclusive, KillUntilReplacedAsync),
        new("power-one", FaultGroup.Exclusive, context => DiskFaults.CutPowerAsync(context, 1)),
        new("power-all", FaultGroup.Exclusive, context => DiskFaults.CutPowerAsync(context, context.Hosts.Count)),
        new("pause", FaultGroup.Process, PauseAsync),
        new("restart", FaultGroup.Process, RollingRestartAsync),
        new("transfer", FaultGroup.Process, TransferAsync),
        new("cut", FaultGroup.Network, PartitionAsync),
        new("cut-one-way", FaultGroup.Network, PartitionOneWayAsync),
        new("port-blocked", FaultGroup.Exclusive, UselessVoterFaults.BlockPortAsync),
        new("isolate", FaultGroup.Network, context => DegradeAllAsync(context, "all hosts are isolated", LinkFault.Cut)),
        new("loss", FaultGroup.Network, context => DegradeAllAsync(
            context, "packet loss", new LinkFault { Loss = context.Random.Next(1, 20) / 100.0 })),
        new("delay", FaultGroup.Network, context => DegradeAllAsync(
            context,
            "packet delay",
            new LinkFault { DelayMs = context.Random.Next(5, 150), JitterMs = context.Random.Next(50) })),
        new("wipe", FaultGroup.Process, WipeAsync, LosesData: true),
        new("move", FaultGroup.Process, ChangeAddressesAsync),
        new("disk-slow", FaultGroup.Disk, DiskFaults.SlowAsync),
        new("clock", FaultGroup.Disk, ClockFaults.SkewAsync),
        new("disk-full-one", FaultGroup.Disk, context => DiskFaults.FillAsync(context, 1)),
        new("disk-full-two", FaultGroup.Disk, context => DiskFaults.FillAsync(context, 2)),
        new("disk-stays-full", FaultGroup.Exclusive, UselessVoterFaults.KeepDiskFullAsync),
        new("sync-error", FaultGroup.Disk, DiskFaults.FailOneSyncAsync, LosesData: true),
        new("sync-errors", FaultGroup.Disk, DiskFaults.FailSyncsAsync, LosesData: true),
        new("sync-error-power", FaultGroup.Exclusive, DiskFaults.FailSyncsAndPowerAsync),
        new("bit-flip", FaultGroup.Process, DiskFaults.FlipBitsAsync, LosesData: true),
        new("data-missing", FaultGroup.Process, DiskFaults.LoseFilesAsync, LosesData: true),
        new("damage-lag", FaultGroup.Exclusive, DiskFaults.CorruptWhileLaggingAsync),
        new("disk-hang", FaultGroup.Exclusive, DiskHangFaults.HangMinorityAsync),
        new("disk-hang-most", FaultGroup.Exclusive, DiskHangFaults.HangMajorityAsync),
        new("bandwidth", FaultGroup.Network, BandwidthFaults.ThrottleAllAsync),
        new("bandwidth-lag", FaultGroup.Exclusive, BandwidthFaults.CatchUpAsync),
        new("late-delivery", FaultGroup.Network, DeliverLateAsync),
        new("join", FaultGroup.Exclusive, JoinFaults.RejoinAsync),
        new("join-second", FaultGroup.Exclusive, JoinFaults.ShrinkAndRegrowAsync),
        new("resize", FaultGroup.Exclusive, ResizeFault.RunAsync, MinNodes: 5),
        new("restart-beside-dead", FaultGroup.Exclusive, MaintenanceFaults.RestartBesideDeadAsync),
        new("leave-beside-dead", FaultGroup.Exclusive, MaintenanceFaults.LeaveBesideDeadAsync),
        new("foreign", FaultGroup.Exclusive, ForeignFault.RunAsync),
        new("clock-restart", FaultGroup.Exclusive, ClockFaults.JumpAndRestartAsync),
    ];

    /// <summary>
    /// Kills several leaders in a row and measures the time until the next job is accepted. Every other kill also takes down as
    /// many other voters as the cluster can tolerate.
    /// </summary>
    private static async Task KillLeadersAsync(FaultContext context)
    {
        for (int i = 0; i < LeaderKills; i++)
        {
            if (await context.Cluster.FindLeaderAsync() is not { } leader)
            {
                context.Report.Log("  there is no leader");
                return;
            }

            IEnumerable<Host> others = (await context.Cluster.FindVotersAsync()).Where(host => host != leader);
            Host[] victims = [leader, .. others.Take(i % 2 == 0 ? 0 : context.Cluster.MaxFailures - 1)];

            // The dying process may still accept requests at first. Its connections close only when its last thread exits, which
            // can take seconds because hash threads run at the lowest priority.
            long killedAt = Stopwatch.GetTimestamp();
            Task killing = Task.WhenAll(victims.Select(host => host.StopAsync()));
            await Task.Delay(100);
            TimeSpan failover = await context.Load.MeasureFailoverAsync([.. context.Hosts.Except(victims)], killedAt);
            await killing;
            context.Report.Failovers.Add(failover);
            context.Report.Log($"  kill -9 of the leader, {string.Join(" and ", victims.Select(host => host.Name))}: "
                + $"next job accepted after {failover.TotalMilliseconds:F0} ms");
            Array.ForEach(victims, host => host.AllowStart());
            await context.Cluster.WaitUntilHealthyAsync(RecoveryTimeout);
        }
    }

    private static async Task KillAsync(FaultContext context, int count)
    {
        Host[] hosts = await context.ChooseAsync(count);
        context.Log("kill -9 of", hosts);
        await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.AllowStart());
    }

    /// <summary>Keeps a voter down long enough to be replaced, if there is a spare node.</summary>
    private static async Task KillUntilReplacedAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        context.Report.Log($"  kill -9 of {hosts[0].Name} for {Host.ReplaceAfter + context.Duration}");
        await hosts[0].StopAsync();
        await Task.Delay(Host.ReplaceAfter + context.Duration);
        hosts[0].AllowStart();
    }

    private static async Task PauseAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(context.Random.Next(1, 3));
        context.Log("SIGSTOP of", hosts);
        Array.ForEach(hosts, host => host.Signal(Posix.Stop));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.Signal(Posix.Continue));
    }

    private static async Task RollingRestartAsync(FaultContext context)
    {
        context.Log("rolling restart of", [.. context.Hosts]);
        foreach (Host host in context.Hosts)
        {
            context.Report.Count(await host.StopAsync(Posix.Terminate) ? "stopped on SIGTERM" : "killed after ignoring SIGTERM");
            host.AllowStart();
            await context.Cluster.WaitUntilHealthyAsync(context.Duration);
        }
    }

    private static async Task TransferAsync(FaultContext context)
    {
        context.Log("two leadership transfers");
        context.Report.Log($"  {await context.Hosts[0].TransferAsync()}");
        await context.WaitAsync();
        context.Report.Log($"  {await context.Hosts[^1].TransferAsync()}");
    }

    private static async Task PartitionAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        context.Log("partitioned from the others:", hosts);
        context.Cluster.Network.Degrade(hosts, context.Hosts, LinkFault.Cut);
        await context.WaitAsync();
        context.Cluster.Network.Heal();
    }

    private static async Task PartitionOneWayAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        bool isInbound = context.Random.Next(2) == 0;
        context.Log(isInbound ? "can send but not receive:" : "can receive but not send:", hosts);
        context.Cluster.Network.CutOneWay(isInbound ? context.Hosts : hosts, isInbound ? hosts : context.Hosts);
        await context.WaitAsync();
        context.Cluster.Network.Heal();
    }

    private static async Task DegradeAllAsync(FaultContext context, string message, LinkFault fault)
    {
        context.Log($"{message} ({fault.Loss:P0} lost, {fault.DelayMs} to {fault.DelayMs + fault.JitterMs} ms delay):");
        context.Cluster.Network.Degrade(context.Hosts, context.Hosts, fault);
        await context.WaitAsync();
        context.Cluster.Network.Heal();
    }

    /// <summary>Wipes a disk. A concurrent fault then interferes with the snapshot transfer from the leader.</summary>
    private static async Task WipeAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        context.Log("killed, and restarted with an empty disk:", hosts);
        await hosts[0].StopAsync();
        hosts[0].Disk.Wipe();
        hosts[0].AllowStart();
        await context.WaitAsync();
    }

    /// <summary>Kills hosts and restarts them at new addresses, without reconfiguring the others.</summary>
    private static async Task ChangeAddressesAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(context.Random.Next(1, context.Hosts.Count + 1));
        await Task.WhenAll(hosts.Select(host => host.StopAsync()));
        Array.ForEach(hosts, host => host.ChangePort(context.Random.Next(5_001, 5_100)));
        context.Log("killed, and restarted at other addresses:", hosts);
        Array.ForEach(hosts, host => host.AllowStart());
        await context.WaitAsync();
    }

    private static async Task DeliverLateAsync(FaultContext context)
    {
        context.Log("a proxy drops client connections and delivers their requests seconds later");
        Task delivered = context.Load.Proxy.InjectDelaysAsync(context.Duration);
        await Task.WhenAll(delivered, context.Load.NewClient().PauseAndResumeAsync(delivered), PullAsync(), PullAsync());

        // Poll eagerly, so that many of the late duplicates belong to pulls that returned nothing.
        async Task PullAsync()
        {
            Consumer consumer = context.Load.NewClient().Consumer;
            for (Task elapsed = context.WaitAsync(); !elapsed.IsCompleted; await Task.Delay(20))
            {
                await consumer.PullNowAsync();
            }
        }
    }
}
