using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Wall clock jumps. All are far shorter than <c>--retention</c>, so no job may expire.</summary>
internal static class ClockFaults
{
    /// <summary>Skews clocks by more than a minute, because nodes treat smaller steps as corrections.</summary>
    public static async Task SkewAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(context.Random.Next(1, 4));
        TimeSpan skew = TimeSpan.FromSeconds(context.Random.Next(70, 7_200)) * (context.Random.Next(2) == 0 ? 1 : -1);
        context.Log($"clock skewed by {skew} on", hosts);
        Array.ForEach(hosts, host => host.Disk.SetFaults(clockOffset: skew));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.Disk.Heal());
    }

    /// <summary>
    /// Steps clocks and later steps them back. Restarts the leader in between and, half of the time, again afterward.
    /// </summary>
    public static async Task JumpAndRestartAsync(FaultContext context)
    {
        Random random = context.Random;
        Host leader = await context.GetLeaderAsync();
        Host[] others = [.. context.Hosts.Where(host => host != leader)];
        random.Shuffle(others);
        Host[] hosts = random.Next(5) switch
        {
            0 => [leader],
            1 => [others[0]],
            2 => others,
            3 => [leader, others[0]],
            _ => [leader, .. others],
        };

        // Nodes accept a jump once it has persisted for ten seconds.
        int durationMs = random.Next(4) == 0 ? random.Next(11_000, 15_000) : random.Next(300, 4_000);
        TimeSpan sharedJump = RandomJump(random);
        bool isShared = random.Next(3) > 0;
        foreach (Host host in hosts)
        {
            TimeSpan jump = isShared ? sharedJump : RandomJump(random);
            context.Report.Log($"  the clock of {host.Name} jumps by {jump} for {durationMs / 1000.0:F1} s");
            host.Disk.SetFaults(clockOffset: jump);
        }

        Task jumpedBack = JumpBackAsync();
        await Task.Delay(random.Next(durationMs));
        Host[] alsoRestarted = random.Next(4) switch
        {
            0 => others,
            1 => [.. hosts.Where(host => host != leader).Take(1)],
            _ => [],
        };
        await Task.WhenAll(
            alsoRestarted.Prepend(leader).Select(host => context.RestartAsync(host, host == leader ? "the leader" : "a node")));
        await jumpedBack;
        if (random.Next(2) == 0)
        {
            await Task.Delay(random.Next(2_000));
            await context.RestartAsync(await context.GetLeaderAsync(), "the leader");
        }

        async Task JumpBackAsync()
        {
            await Task.Delay(durationMs);
            Array.ForEach(hosts, host => host.Disk.Heal());
        }
    }

    /// <summary>
    /// A few seconds, under a minute, or up to two hours. Biased forward, the direction that can shorten a lease.
    /// </summary>
    private static TimeSpan RandomJump(Random random) =>
        (random.Next(3) == 0 ? -1 : 1) * TimeSpan.FromSeconds(random.Next(3) switch
        {
            0 => random.Next(1, 10),
            1 => random.Next(10, 60),
            _ => random.Next(61, 7_200),
        });
}
