using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Jumps of the wall clocks. All stay far below <c>--retention</c>, so no job may be forgotten.</summary>
internal static class ClockFaults
{
    /// <summary>Sets clocks wrong by more than a minute, because nodes take smaller steps for corrections.</summary>
    public static async Task SkewAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(context.Random.Next(1, 4));
        TimeSpan skew = TimeSpan.FromSeconds(context.Random.Next(70, 7_200)) * (context.Random.Next(2) == 0 ? 1 : -1);
        context.Log($"the clock is wrong by {skew} at", hosts);
        Array.ForEach(hosts, host => host.Disk.SetFaults(clockOffset: skew));
        await context.WaitAsync();
        Array.ForEach(hosts, host => host.Disk.Heal());
    }

    /// <summary>Lets clocks jump, and jump back. Meanwhile, the leader is restarted, and every second time again
    /// afterwards.</summary>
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

        // Nodes believe a jump that has lasted for ten seconds.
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

    /// <summary>Seconds, less than a minute, or up to two hours. More go forward, which is what can shorten a lease.</summary>
    private static TimeSpan RandomJump(Random random) => (random.Next(3) == 0 ? -1 : 1) * TimeSpan.FromSeconds(random.Next(3) switch
    {
        0 => random.Next(1, 10),
        1 => random.Next(10, 60),
        _ => random.Next(61, 7_200),
    });
}
