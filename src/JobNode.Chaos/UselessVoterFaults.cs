using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>A voter keeps running, but cannot do its part for longer than <see cref="Host.ReplaceAfter"/>.</summary>
internal static class UselessVoterFaults
{
    private const int PollIntervalMs = 500;

    /// <summary>How long the other nodes may take to notice the fault, and to elect another leader.</summary>
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(25);

    private static readonly TimeSpan ReplacementTimeout = TimeSpan.FromSeconds(60);

    public static async Task BlockPortAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        Host? spare = await FindSpareAsync(context);
        bool isInbound = context.Random.Next(3) > 0;
        context = context with { Duration = Grace + context.Duration };
        string fault = isInbound ? "nobody can call the cluster port of" : "no cluster port can be called by";
        context.Log($"{(await context.GetLeaderAsync()).Name} is the leader; {fault}", hosts);
        context.Cluster.Network.BlockCalls(isInbound ? context.Hosts : hosts, isInbound ? hosts : context.Hosts);
        await context.WaitAsync();
        await CheckAsync(context, hosts[0], spare);
    }

    public static async Task KeepDiskFullAsync(FaultContext context)
    {
        Host[] hosts = await context.ChooseAsync(1);
        Host? spare = await FindSpareAsync(context);
        context = context with { Duration = Grace + context.Duration };
        context.Log($"{(await context.GetLeaderAsync()).Name} is the leader; the disk stays full on", hosts);
        hosts[0].Disk.Fill(free: 0);
        await context.WaitAsync();

        // A voter that still has room in its journal's file is of use, and stays.
        Host other = context.Hosts.First(host => host != hosts[0]);
        bool isFailing = await other.GetStatusAsync() is { } status && !status.Storing.Contains(hosts[0].ClusterAddress);
        await CheckAsync(context, hosts[0], isFailing ? spare : null);
    }

    private static async Task<Host?> FindSpareAsync(FaultContext context) =>
        context.Hosts.Except(await context.Cluster.FindVotersAsync()).FirstOrDefault();

    /// <summary>Every other node must accept jobs. A spare must replace the voter; until then, not all is well.</summary>
    private static async Task CheckAsync(FaultContext context, Host useless, Host? spare)
    {
        Host[] others = [.. context.Hosts.Where(host => host != useless)];
        foreach (Host host in others)
        {
            LoadClient client = context.Load.NewClient([host]);
            if (!await Poll.UntilAsync(Grace, () => client.TryEnqueueAsync(host.Api), PollIntervalMs))
            {
                context.Report.Fail(Anomaly.Other, $"{host.Name} accepts no job, although only {useless.Name} has a fault");
            }

            if (await host.GetStatusAsync() is { IsHealthy: true } status && status.Voters.Contains(useless.ClusterAddress))
            {
                context.Report.Fail(Anomaly.Other, $"{host.Name} says that all is well, although {useless.Name} is a voter");
            }
        }

        if (spare is null)
        {
            return;
        }

        if (await Poll.UntilAsync(ReplacementTimeout, IsReplacedAsync, PollIntervalMs))
        {
            context.Report.Count("useless voters replaced");
        }
        else
        {
            context.Report.Fail(Anomaly.Other, $"{useless.Name} was not replaced, although {spare.Name} is a healthy spare");
        }

        async Task<bool> IsReplacedAsync() =>
            await spare.GetStatusAsync() is { } status && context.Cluster.HasAllVoters(status, except: useless);
    }
}
