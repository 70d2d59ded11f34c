using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>Faults of different groups may be combined, except with those in <see cref="Alone"/>.</summary>
internal enum FaultGroup
{
    Alone = 0,
    Process = 1,
    Network = 2,
    Disk = 3,
}

/// <summary>A kind of fault. It lasts until its task ends.</summary>
/// <param name="Name">Its name in FAULTS.</param>
/// <param name="Group">What it disturbs.</param>
/// <param name="RunAsync">Injects it.</param>
/// <param name="LosesData">Whether nodes may lose what they had stored. Only one such fault is possible at a time, because the
/// data of most voters must stay whole.</param>
internal sealed record Fault(string Name, FaultGroup Group, Func<FaultScene, Task> RunAsync, bool LosesData = false);

/// <summary>What a fault has to work with.</summary>
internal sealed record FaultScene(Cluster Cluster, LoadGenerator Load, Report Report, Random Random, TimeSpan Duration)
{
    public IReadOnlyList<Host> Hosts => Cluster.Hosts;

    /// <summary>Chooses random hosts, voters first. Every second time, the leader is among them.</summary>
    public async Task<Host[]> ChooseAsync(int count)
    {
        Host? leader = Random.Next(2) == 0 ? await Cluster.FindLeaderAsync() : null;
        Host[] voters = [.. await Cluster.FindVotersAsync()];
        Random.Shuffle(voters);
        return [.. voters.OrderByDescending(host => host == leader).Concat(Hosts).Distinct().Take(count)];
    }

    /// <summary>Chooses so few hosts that most voters are not among them.</summary>
    public Task<Host[]> ChooseMinorityAsync() => ChooseAsync(Random.Next(1, Cluster.Expendable + 1));

    /// <summary>Chooses as many voters as may fail, and as many others. Neither are a majority, but together they are.</summary>
    /// <returns>Both, and the remaining hosts.</returns>
    public async Task<(Host[] Some, Host[] Others, Host[] Remaining)> SplitAsync()
    {
        int count = Cluster.Expendable;
        Host[] voters = await ChooseAsync((2 * count) + 1);
        Random.Shuffle(voters);
        return (voters[..count], voters[count..(2 * count)], [.. Hosts.Except(voters[..(2 * count)])]);
    }

    public void Say(string what, params Host[] hosts) =>
        Report.Say($"  {what} {string.Join(' ', hosts.Select(host => host.Name))}, {Duration.TotalSeconds:F1} s");

    public Task LastAsync() => Task.Delay(Duration);

    /// <summary>Returns the leader, or any voter if there is none.</summary>
    public async Task<Host> LeaderAsync() => await Cluster.FindLeaderAsync() ?? (await ChooseAsync(1))[0];

    /// <summary>Kills a node or stops it gracefully, and lets it start again within a second.</summary>
    public Task RestartAsync(Host host, string role)
    {
        bool isKilled = Random.Next(2) == 0;
        Report.Say($"  {(isKilled ? "kill -9" : "SIGTERM")} and restart of {role}, {host.Name}");
        return host.RestartAsync(isKilled ? Posix.Kill : Posix.Terminate, TimeSpan.FromSeconds(Random.NextDouble()));
    }
}

internal static class Faults
{
    private const int LeadersKilled = 3;

    private static readonly TimeSpan WholeAgain = TimeSpan.FromSeconds(60);

    public static readonly IReadOnlyList<Fault> All =
    [
        new("kill-leader", FaultGroup.Alone, KillLeadersAsync),
        new("kill-one", FaultGroup.Process, scene => KillAsync(scene, 1)),
        new("kill-two", FaultGroup.Process, scene => KillAsync(scene, 2)),
        new("kill-all", FaultGroup.Process, scene => KillAsync(scene, scene.Hosts.Count)),
        new("absent", FaultGroup.Alone, LeaveAloneAsync),
        new("power-one", FaultGroup.Alone, scene => DiskFaults.CutPowerAsync(scene, 1)),
        new("power-all", FaultGroup.Alone, scene => DiskFaults.CutPowerAsync(scene, scene.Hosts.Count)),
        new("pause", FaultGroup.Process, PauseAsync),
        new("restart", FaultGroup.Process, RestartAsync),
        new("transfer", FaultGroup.Process, TransferAsync),
        new("cut", FaultGroup.Network, CutAsync),
        new("cut-one-way", FaultGroup.Network, CutOneWayAsync),
        new("isolate", FaultGroup.Network, scene => BreakAllAsync(scene, "all hosts are isolated", Trouble.Cut)),
        new("loss", FaultGroup.Network, scene => BreakAllAsync(
            scene, "packets get lost", new Trouble { Loss = scene.Random.Next(1, 20) / 100.0 })),
        new("delay", FaultGroup.Network, scene => BreakAllAsync(
            scene, "packets are delayed", new Trouble { DelayMs = scene.Random.Next(5, 150), JitterMs = scene.Random.Next(50) })),
        new("wipe", FaultGroup.Process, WipeAsync, LosesData: true),
        new("move", FaultGroup.Process, MoveAsync),
        new("disk-slow", FaultGroup.Disk, DiskFaults.SlowAsync),
        new("clock", FaultGroup.Disk, ClockFaults.SetAsync),
        new("disk-full-one", FaultGroup.Disk, scene => DiskFaults.FillAsync(scene, 1)),
        new("disk-full-two", FaultGroup.Disk, scene => DiskFaults.FillAsync(scene, 2)),
        new("sync-error", FaultGroup.Disk, DiskFaults.FailOneSyncAsync, LosesData: true),
        new("sync-errors", FaultGroup.Disk, DiskFaults.FailSyncsAsync, LosesData: true),
        new("sync-error-power", FaultGroup.Alone, DiskFaults.FailSyncsAndPowerAsync),
        new("bit-flip", FaultGroup.Process, DiskFaults.FlipBitsAsync, LosesData: true),
        new("data-missing", FaultGroup.Process, DiskFaults.LosePartsAsync, LosesData: true),
        new("damage-lag", FaultGroup.Alone, DiskFaults.DamageLastToKnowAsync),
        new("disk-hang", FaultGroup.Alone, HungDisks.HangMinorityAsync),
        new("disk-hang-most", FaultGroup.Alone, HungDisks.HangMajorityAsync),
        new("bandwidth", FaultGroup.Network, SlowLinks.LimitAllAsync),
        new("bandwidth-lag", FaultGroup.Alone, SlowLinks.CatchUpAsync),
        new("late-delivery", FaultGroup.Network, DeliverLateAsync),
        new("join", FaultGroup.Alone, JoinFaults.RejoinAsync),
        new("join-second", FaultGroup.Alone, JoinFaults.RegrowAsync),
        new("foreign", FaultGroup.Alone, ForeignFault.RunAsync),
        new("clock-restart", FaultGroup.Alone, ClockFaults.JumpAndRestartAsync),
    ];

    /// <summary>
    /// Kills several leaders in a row, with as many other voters as the cluster can spare every second time, and measures the
    /// time until the next job is accepted.
    /// </summary>
    private static async Task KillLeadersAsync(FaultScene scene)
    {
        for (int i = 0; i < LeadersKilled; i++)
        {
            if (await scene.Cluster.FindLeaderAsync() is not { } leader)
            {
                scene.Report.Say("  there is no leader");
                return;
            }

            IEnumerable<Host> others = (await scene.Cluster.FindVotersAsync()).Where(host => host != leader);
            Host[] dead = [leader, .. others.Take(i % 2 == 0 ? 0 : scene.Cluster.Expendable - 1)];

            // At first, the dying process may still accept calls. Its connections are only closed when its last thread ends,
            // which can take seconds because hash threads have the lowest priority.
            long killedAt = Stopwatch.GetTimestamp();
            Task dying = Task.WhenAll(dead.Select(host => host.HoldAsync()));
            await Task.Delay(100);
            TimeSpan time = await scene.Load.TimeToNextJobAsync([.. scene.Hosts.Except(dead)], killedAt);
            await dying;
            scene.Report.Takeovers.Add(time);
            scene.Report.Say($"  kill -9 of the leader, {string.Join(" and ", dead.Select(host => host.Name))}: "
                + $"next job accepted after {time.TotalMilliseconds:F0} ms");
            Array.ForEach(dead, host => host.Release());
            await scene.Cluster.WaitUntilWholeAsync(WholeAgain);
        }
    }

    private static async Task KillAsync(FaultScene scene, int count)
    {
        Host[] hosts = await scene.ChooseAsync(count);
        scene.Say("kill -9 of", hosts);
        await Task.WhenAll(hosts.Select(host => host.HoldAsync()));
        await scene.LastAsync();
        Array.ForEach(hosts, host => host.Release());
    }

    /// <summary>Kills a voter for long enough to be replaced, if there is another node.</summary>
    private static async Task LeaveAloneAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(1);
        scene.Report.Say($"  kill -9 of {hosts[0].Name} for {Host.ReplaceAfter + scene.Duration}");
        await hosts[0].HoldAsync();
        await Task.Delay(Host.ReplaceAfter + scene.Duration);
        hosts[0].Release();
    }

    private static async Task PauseAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(scene.Random.Next(1, 3));
        scene.Say("SIGSTOP of", hosts);
        Array.ForEach(hosts, host => host.Signal(Posix.Stop));
        await scene.LastAsync();
        Array.ForEach(hosts, host => host.Signal(Posix.Continue));
    }

    /// <summary>Restarts all nodes one by one, as for an upgrade.</summary>
    private static async Task RestartAsync(FaultScene scene)
    {
        scene.Say("rolling restart of", [.. scene.Hosts]);
        foreach (Host host in scene.Hosts)
        {
            scene.Report.Count(await host.HoldAsync(Posix.Terminate) ? "stopped on SIGTERM" : "killed, it ignored SIGTERM");
            host.Release();
            await scene.Cluster.WaitUntilWholeAsync(scene.Duration);
        }
    }

    private static async Task TransferAsync(FaultScene scene)
    {
        scene.Say("leadership is transferred, twice");
        scene.Report.Say($"  {await scene.Hosts[0].TransferAsync()}");
        await scene.LastAsync();
        scene.Report.Say($"  {await scene.Hosts[^1].TransferAsync()}");
    }

    private static async Task CutAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(1);
        scene.Say("disconnected from the others:", hosts);
        scene.Cluster.Network.Break(hosts, scene.Hosts, Trouble.Cut);
        await scene.LastAsync();
        scene.Cluster.Network.Heal();
    }

    private static async Task CutOneWayAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(1);
        bool isDeaf = scene.Random.Next(2) == 0;
        scene.Say(isDeaf ? "can send but not receive:" : "can receive but not send:", hosts);
        scene.Cluster.Network.BreakOneWay(isDeaf ? scene.Hosts : hosts, isDeaf ? hosts : scene.Hosts);
        await scene.LastAsync();
        scene.Cluster.Network.Heal();
    }

    private static async Task BreakAllAsync(FaultScene scene, string what, Trouble trouble)
    {
        scene.Say($"{what} ({trouble.Loss:P0} lost, {trouble.DelayMs} to {trouble.DelayMs + trouble.JitterMs} ms late):");
        scene.Cluster.Network.Break(scene.Hosts, scene.Hosts, trouble);
        await scene.LastAsync();
        scene.Cluster.Network.Heal();
    }

    /// <summary>Empties a disk. If there is another fault, it disturbs the snapshot that the leader sends.</summary>
    private static async Task WipeAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(1);
        scene.Say("killed, and restarted with an empty disk:", hosts);
        await hosts[0].HoldAsync();
        hosts[0].Disk.Wipe();
        hosts[0].Release();
        await scene.LastAsync();
    }

    /// <summary>Kills hosts, and restarts them with other addresses. Those that keep running are not told.</summary>
    private static async Task MoveAsync(FaultScene scene)
    {
        Host[] hosts = await scene.ChooseAsync(scene.Random.Next(1, scene.Hosts.Count + 1));
        await Task.WhenAll(hosts.Select(host => host.HoldAsync()));
        Array.ForEach(hosts, host => host.Move(scene.Random.Next(5_001, 5_100)));
        scene.Say("killed, and restarted at other addresses:", hosts);
        Array.ForEach(hosts, host => host.Release());
        await scene.LastAsync();
    }

    private static async Task DeliverLateAsync(FaultScene scene)
    {
        scene.Say("a proxy loses connections of clients, and delivers their calls seconds later");
        Task delivered = scene.Load.Proxy.DisturbAsync(scene.Duration);
        await Task.WhenAll(delivered, scene.Load.NewClient().PauseAndResumeAsync(delivered), PullAsync(), PullAsync());

        // Eager consumers, so that many of the late copies are of pulls that have found nothing.
        async Task PullAsync()
        {
            Consumer consumer = scene.Load.NewClient().Consumer;
            for (Task lasted = scene.LastAsync(); !lasted.IsCompleted; await Task.Delay(20))
            {
                await consumer.PullNowAsync();
            }
        }
    }
}
