using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Restarts that interrupt a node's promotion to voter.</summary>
internal static class JoinFaults
{
    private static readonly TimeSpan PromotionTimeout = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StageTimeout = TimeSpan.FromSeconds(8);

    /// <summary>A voter loses its disk and rejoins.</summary>
    public static async Task RejoinAsync(FaultContext context)
    {
        Host joiner = (await context.ChooseAsync(1))[0];
        context.Report.Log($"  {joiner.Name} is killed, and joins with an empty disk");
        await joiner.StopAsync();
        joiner.Disk.Wipe();
        joiner.AllowStart();
        await InterruptJoinAsync(context, joiner);
    }

    /// <summary>All nodes but one leave the cluster. One rejoins as the second voter, and then the rest follow.</summary>
    public static async Task ShrinkAndRegrowAsync(FaultContext context)
    {
        // If the first three nodes were all empty, they would bootstrap a new cluster.
        Host survivor = context.Hosts[context.Random.Next(3)];
        Host[] others = [.. context.Hosts.Where(host => host != survivor)];
        context.Random.Shuffle(others);
        context.Report.Log($"  all but {survivor.Name} leave the cluster, and {others[0].Name} joins it with an empty disk");
        foreach (Host host in others)
        {
            await host.LeaveAsync();
            if (!await Poll.UntilAsync(StageTimeout, async () =>
                await survivor.GetStatusAsync() is { State: "ready" } status && !status.Voters.Contains(host.ClusterAddress)))
            {
                // A node that cannot leave the voter set in time stops as a voter, and the cluster may still need its data.
                context.Report.Log($"  {host.Name} is still a voter");
                return;
            }
        }

        if (!await HasVotersAsync(survivor, 1) || !await context.Load.NewClient([survivor]).TryEnqueueAsync(survivor.Api))
        {
            context.Report.Log($"  {survivor.Name} is not serving as the only voter");
            return;
        }

        Array.ForEach(others, host => host.Disk.Wipe());
        others[0].AllowStart();
        await InterruptJoinAsync(context, others[0]);
        if (await AwaitPromotionAsync("during the join"))
        {
            await context.RestartAsync(others[0], "the second voter");
            await AwaitPromotionAsync("after the join");
        }

        async Task<bool> AwaitPromotionAsync(string when)
        {
            bool isVoter = await Poll.UntilAsync(
                PromotionTimeout, async () => await HasVotersAsync(survivor, 2) && await HasVotersAsync(others[0], 2));
            if (!isVoter)
            {
                context.Report.Fail(Anomaly.Other, $"{others[0].Name} is not the second voter {PromotionTimeout.TotalSeconds} s "
                    + $"after a restart {when}");
            }

            return isVoter;
        }
    }

    private static async Task<bool> HasVotersAsync(Host host, int count) =>
        await host.GetStatusAsync() is { State: "ready", Role: not "worker" } status && status.Voters.Count == count;

    /// <summary>
    /// Restarts the joining node or the leader up to three times, each at a random stage: once the node knows the leader, has
    /// applied part of the log, or is a voter.
    /// </summary>
    private static async Task InterruptJoinAsync(FaultContext context, Host joiner)
    {
        for (int left = context.Random.Next(1, 4); left > 0; left--)
        {
            int stage = context.Random.Next(3);
            await Poll.UntilAsync(StageTimeout, intervalMs: 20, condition: async () => await joiner.GetStatusAsync() is { } status
                && stage switch
                {
                    0 => status.Leader is not null,
                    1 => status.AppliedIndex > 0,
                    _ => status.Role != "worker",
                });
            await Task.Delay(context.Random.Next(stage == 0 ? 1_000 : 100));
            await (context.Random.Next(3) == 0
                ? context.RestartAsync(await context.GetLeaderAsync(), "the leader")
                : context.RestartAsync(joiner, "the joining node"));
        }
    }
}
