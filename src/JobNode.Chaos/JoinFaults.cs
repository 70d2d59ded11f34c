using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Restarts while a node becomes a voter.</summary>
internal static class JoinFaults
{
    private static readonly TimeSpan ChangeLimit = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan StageLimit = TimeSpan.FromSeconds(8);

    /// <summary>A voter loses its disk, and joins again.</summary>
    public static async Task RejoinAsync(FaultScene scene)
    {
        Host joiner = (await scene.ChooseAsync(1))[0];
        scene.Report.Say($"  {joiner.Name} is killed, and joins with an empty disk");
        await joiner.HoldAsync();
        joiner.Disk.Wipe();
        joiner.Release();
        await DisturbAsync(scene, joiner);
    }

    /// <summary>All nodes but one leave for good. One joins it as the second voter, and then the others do.</summary>
    public static async Task RegrowAsync(FaultScene scene)
    {
        // If the first three were all empty, they would found a new cluster.
        Host first = scene.Hosts[scene.Random.Next(3)];
        Host[] others = [.. scene.Hosts.Where(host => host != first)];
        scene.Random.Shuffle(others);
        scene.Report.Say($"  all but {first.Name} leave for good, and {others[0].Name} joins it with an empty disk");
        foreach (Host host in others)
        {
            await host.LeaveAsync();
            if (!await Poll.UntilAsync(StageLimit, async () =>
                await first.AskStatusAsync() is { State: "ready" } status && !status.Voters.Contains(host.ClusterAddress)))
            {
                // A node that cannot give up its vote in time stops with it. The cluster may need its data.
                scene.Report.Say($"  {host.Name} has kept its vote");
                return;
            }
        }

        if (!await HasVotersAsync(first, 1) || !await scene.Load.NewClient([first]).TryEnqueueAsync(first.Api))
        {
            scene.Report.Say($"  {first.Name} is not on its own");
            return;
        }

        Array.ForEach(others, host => host.Disk.Wipe());
        others[0].Release();
        await DisturbAsync(scene, others[0]);
        if (await AwaitVoteAsync("while it joined"))
        {
            await scene.RestartAsync(others[0], "the second voter");
            await AwaitVoteAsync("once it had joined");
        }

        async Task<bool> AwaitVoteAsync(string when)
        {
            bool votes = await Poll.UntilAsync(
                ChangeLimit, async () => await HasVotersAsync(first, 2) && await HasVotersAsync(others[0], 2));
            if (!votes)
            {
                scene.Report.Find(Finding.Other, $"{others[0].Name} is not the second voter {ChangeLimit.TotalSeconds} s "
                    + $"after a restart {when}");
            }

            return votes;
        }
    }

    private static async Task<bool> HasVotersAsync(Host host, int count) =>
        await host.AskStatusAsync() is { State: "ready", Role: not "worker" } status && status.Voters.Count == count;

    /// <summary>Restarts the joining node or the leader a few times: once the node knows the leader, has a part of the log, or
    /// votes.</summary>
    private static async Task DisturbAsync(FaultScene scene, Host joiner)
    {
        for (int left = scene.Random.Next(1, 4); left > 0; left--)
        {
            int stage = scene.Random.Next(3);
            await Poll.UntilAsync(StageLimit, pauseMs: 20, condition: async () => await joiner.AskStatusAsync() is { } status
                && stage switch
                {
                    0 => status.Leader is not null,
                    1 => status.AppliedIndex > 0,
                    _ => status.Role != "worker",
                });
            await Task.Delay(scene.Random.Next(stage == 0 ? 1_000 : 100));
            await (scene.Random.Next(3) == 0
                ? scene.RestartAsync(await scene.LeaderAsync(), "the leader")
                : scene.RestartAsync(joiner, "the joining node"));
        }
    }
}
