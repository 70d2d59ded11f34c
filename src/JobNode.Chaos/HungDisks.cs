using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>Disks that stop answering. Meanwhile, jobs are sent to every node, and it is asked how it is.</summary>
internal static class HungDisks
{
    private const int PauseMs = 500;

    /// <summary>For this long, a healthy majority may accept no job, and a node that accepts none may say that it can.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(18);

    /// <summary>A node may look ready for a moment after each election.</summary>
    private static readonly TimeSpan Moment = TimeSpan.FromSeconds(3);

    public static async Task HangMinorityAsync(FaultScene scene)
    {
        Host[] hung = await scene.ChooseMinorityAsync();
        await HangAsync(scene, hung, mustAccept: [.. scene.Hosts.Except(hung)]);
        if (scene.Random.Next(3) == 0)
        {
            await Task.WhenAll(hung.Select(host => host.HoldAsync()));
            scene.Report.Say($"  then their power fails ({hung.Sum(host => host.Disk.LoseUnsynced(scene.Random))} pages lost)");
        }
    }

    public static async Task HangMajorityAsync(FaultScene scene)
    {
        int count = scene.Random.Next(scene.Cluster.Expendable + 1, (2 * scene.Cluster.Expendable) + 2);
        await HangAsync(scene, await scene.ChooseAsync(count), mustAccept: []);
    }

    private static async Task HangAsync(FaultScene scene, Host[] hung, Host[] mustAccept)
    {
        scene = scene with { Duration = Grace + Moment + (scene.Duration / 3) };
        Hang hang = scene.Random.Next(2) == 0 ? Hang.Syncs : Hang.SyncsAndWrites;
        Host leader = await scene.LeaderAsync();
        scene.Say($"{leader.Name} leads; {(hang == Hang.Syncs ? "syncs" : "syncs and writes")} hang at", hung);
        Array.ForEach(hung, host => host.Disk.SetFaults(hang: hang));
        await Task.WhenAll(scene.Hosts.Select(host => WatchAsync(scene, host, mustAccept.Contains(host))));
    }

    private static async Task WatchAsync(FaultScene scene, Host host, bool mustAccept)
    {
        Client client = scene.Load.NewClient([host]);
        long begin = Stopwatch.GetTimestamp();
        long accepted = begin;

        // When it last did not claim to be ready or well.
        long doubted = begin;
        var problems = new HashSet<string>();
        for (; Stopwatch.GetElapsedTime(begin) < scene.Duration; await Task.Delay(PauseMs))
        {
            _ = SendAsync();
            Task<NodeStatus?> status = host.AskStatusAsync();
            (bool isReady, bool isWell) = (await host.IsReadyAsync(), await status is { IsAllWell: true });
            doubted = isReady || isWell ? doubted : Stopwatch.GetTimestamp();
            if (Stopwatch.GetElapsedTime(Volatile.Read(ref accepted)) <= Grace)
            {
                continue;
            }

            if (mustAccept)
            {
                Find("although it and most voters have healthy disks");
            }

            if (Stopwatch.GetElapsedTime(doubted) > Moment)
            {
                Find(isReady ? "but /readyz says that it is ready" : "but its status says that all is well");
            }
        }

        async Task SendAsync()
        {
            if (await client.TryEnqueueAsync(host.Api))
            {
                Volatile.Write(ref accepted, Stopwatch.GetTimestamp());
            }
        }

        void Find(string problem)
        {
            if (problems.Add(problem))
            {
                scene.Report.Find(Finding.Other, $"{host.Name} has accepted no job for {Grace.TotalSeconds} s, {problem}");
            }
        }
    }
}
