using System.Diagnostics;
using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>Disks that hang. Meanwhile, every node is sent jobs and probed for its health.</summary>
internal static class DiskHangFaults
{
    private const int PollIntervalMs = 500;

    /// <summary>
    /// How long a healthy majority may go without accepting a job, and a node that accepts none may still report itself ready.
    /// </summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(18);

    /// <summary>A node may briefly report itself ready after each election.</summary>
    private static readonly TimeSpan ReadyTolerance = TimeSpan.FromSeconds(3);

    public static async Task HangMinorityAsync(FaultContext context)
    {
        Host[] hung = await context.ChooseMinorityAsync();
        await HangAsync(context, hung, mustAccept: [.. context.Hosts.Except(hung)]);
        if (context.Random.Next(3) == 0)
        {
            await Task.WhenAll(hung.Select(host => host.StopAsync()));
            int lost = hung.Sum(host => host.Disk.LoseUnsynced(context.Random));
            context.Report.Log($"  then their power fails ({lost} pages lost)");
        }
    }

    public static async Task HangMajorityAsync(FaultContext context)
    {
        int count = context.Random.Next(context.Cluster.MaxFailures + 1, (2 * context.Cluster.MaxFailures) + 2);
        await HangAsync(context, await context.ChooseAsync(count), mustAccept: []);
    }

    private static async Task HangAsync(FaultContext context, Host[] hung, Host[] mustAccept)
    {
        context = context with { Duration = Grace + ReadyTolerance + (context.Duration / 3) };
        HangMode mode = context.Random.Next(2) == 0 ? HangMode.Syncs : HangMode.SyncsAndWrites;
        Host leader = await context.GetLeaderAsync();
        context.Log($"{leader.Name} is the leader; {(mode == HangMode.Syncs ? "syncs" : "syncs and writes")} hang on", hung);
        Array.ForEach(hung, host => host.Disk.SetFaults(hang: mode));
        await Task.WhenAll(context.Hosts.Select(host => WatchAsync(context, host, mustAccept.Contains(host))));
    }

    private static async Task WatchAsync(FaultContext context, Host host, bool mustAccept)
    {
        LoadClient client = context.Load.NewClient([host]);
        long begin = Stopwatch.GetTimestamp();
        long acceptedAt = begin;

        // The last time that it reported neither ready nor healthy.
        long unhealthyAt = begin;
        var problems = new HashSet<string>();
        for (; Stopwatch.GetElapsedTime(begin) < context.Duration; await Task.Delay(PollIntervalMs))
        {
            _ = SendAsync();
            Task<NodeStatus?> status = host.GetStatusAsync();
            (bool isReady, bool isHealthy) = (await host.IsReadyAsync(), await status is { IsHealthy: true });
            unhealthyAt = isReady || isHealthy ? unhealthyAt : Stopwatch.GetTimestamp();
            if (Stopwatch.GetElapsedTime(Volatile.Read(ref acceptedAt)) <= Grace)
            {
                continue;
            }

            if (mustAccept)
            {
                FailOnce("although it and a majority of voters have healthy disks");
            }

            if (Stopwatch.GetElapsedTime(unhealthyAt) > ReadyTolerance)
            {
                FailOnce(isReady ? "but /readyz reports it ready" : "but /status reports it healthy");
            }
        }

        async Task SendAsync()
        {
            if (await client.TryEnqueueAsync(host.Api))
            {
                Volatile.Write(ref acceptedAt, Stopwatch.GetTimestamp());
            }
        }

        void FailOnce(string problem)
        {
            if (problems.Add(problem))
            {
                context.Report.Fail(Anomaly.Other, $"{host.Name} has accepted no job for {Grace.TotalSeconds} s, {problem}");
            }
        }
    }
}
