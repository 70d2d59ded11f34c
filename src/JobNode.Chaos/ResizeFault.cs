using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>
/// Changes the number of voters while one of them is down, and compacts those entries. The voter can then learn of the change
/// only from a snapshot, whose installation is interrupted. With five nodes the cluster shrinks to four voters; with more, it
/// grows from three to five.
/// </summary>
internal static class ResizeFault
{
    private static readonly TimeSpan StageTimeout = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromSeconds(60);

    public static async Task RunAsync(FaultContext context)
    {
        context.Report.Log("  all nodes restart with small logs");
        await RestartAllAsync(context, hasSmallLog: true);
        if (await context.Cluster.WaitUntilHealthyAsync(RecoveryTimeout) is null)
        {
            await ResizeAsync(context);
            context.Cluster.Heal();
            await context.Cluster.WaitUntilHealthyAsync(RecoveryTimeout);
        }

        await RestartAllAsync(context, hasSmallLog: false);
    }

    private static async Task ResizeAsync(FaultContext context)
    {
        // If the first three nodes were all empty, they would bootstrap a new cluster.
        Host[] voters = [.. (await context.ChooseAsync(5)).OrderByDescending(host => host.Number <= 3)];
        (Host witness, Host down) = (voters[0], voters[1]);
        bool isGrowing = context.Hosts.Count > 5;
        Host[] leaving = isGrowing ? [.. context.Hosts.Except(voters), .. voters[3..]] : [voters[^1]];
        if (isGrowing && !await LeaveAsync(context, witness, leaving, votersLeft: 3))
        {
            return;
        }

        context.Report.Log($"  {down.Name} is down while the cluster {(isGrowing ? "grows to five" : "shrinks to four")} voters");
        await down.StopAsync();
        if (isGrowing)
        {
            Array.ForEach(leaving, host => host.AllowStart());
        }

        if (isGrowing ? await UntilVotersAsync(witness, 5) : await LeaveAsync(context, witness, leaving, votersLeft: 4))
        {
            long version = witness.Disk.ReadConfiguration().Version;
            if (await Poll.UntilAsync(StageTimeout, () => Task.FromResult(witness.Disk.FindSnapshotAfter(version) is not null)))
            {
                context.Report.Count("snapshots across a resize");
            }
        }

        down.AllowStart();
        await InterruptAsync(context, down, witness);
    }

    /// <summary>Interrupts the first syncs of a voter that has just started, in one of three ways.</summary>
    private static async Task InterruptAsync(FaultContext context, Host returning, Host witness)
    {
        returning.Disk.SetFaults(syncDelayMs: 300);
        await Poll.UntilAsync(
            StageTimeout, intervalMs: 20, condition: async () => await returning.GetStatusAsync() is { Leader: not null });
        await Task.Delay(context.Random.Next(1_500));
        switch (context.Random.Next(3))
        {
            case 0:
                context.Report.Log($"  {await witness.TransferAsync()}");
                break;
            case 1:
                context.Report.Log($"  one sync fails on {returning.Name}");
                returning.Disk.SetFaults(failingSyncs: 1);
                break;
            default:
                await context.RestartAsync(returning, "the returning voter");
                break;
        }

        await Task.Delay(1_000);
    }

    /// <summary>Lets these nodes leave, and wipes them. They stay down.</summary>
    /// <returns>False if one is still a voter, so that the cluster may need its data.</returns>
    private static async Task<bool> LeaveAsync(FaultContext context, Host witness, Host[] hosts, int votersLeft)
    {
        foreach (Host host in hosts)
        {
            await host.LeaveAsync();
        }

        if (!await UntilVotersAsync(witness, votersLeft)
            || hosts.Intersect(await context.Cluster.FindVotersAsync()).Any())
        {
            context.Report.Log("  not all of those that should leave have left");
            return false;
        }

        Array.ForEach(hosts, host => host.Disk.Wipe());
        return true;
    }

    private static Task<bool> UntilVotersAsync(Host witness, int count) => Poll.UntilAsync(
        StageTimeout, async () => await witness.GetStatusAsync() is { State: "ready" } status && status.Voters.Count == count);

    private static Task RestartAllAsync(FaultContext context, bool hasSmallLog) => Task.WhenAll(context.Hosts.Select(host =>
    {
        host.HasSmallLog = hasSmallLog;
        return host.RestartAsync(Posix.Kill);
    }));
}
