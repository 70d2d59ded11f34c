using JobNode.Chaos.Hosts;
using JobNode.Chaos.Load;

namespace JobNode.Chaos;

/// <summary>
/// A second cluster takes over the address of a stopped voter, lists this cluster in its <c>--peers</c>, or both. Neither cluster
/// may lose or archive its data, or receive the other's. The history detects jobs that leak in either direction.
/// </summary>
internal static class ForeignFault
{
    private static readonly TimeSpan EnqueueTimeout = TimeSpan.FromSeconds(30);

    public static async Task RunAsync(FaultContext context)
    {
        Host host = (await context.ChooseAsync(1))[0];
        Host[] others = [.. context.Hosts.Where(other => other != host)];
        (bool takesAddress, bool hasOurPeers, int nodes) = context.Random.Next(4) switch
        {
            0 => (false, true, 1),
            1 => (true, true, 1),
            2 => (true, false, 1),
            _ => (true, false, 3),
        };
        bool isRestored = context.Random.Next(2) == 0;
        await using var foreign = new ForeignCluster(host, context.Report.OutputDir);
        await foreign.PrepareAsync(isRestored);
        string[] before = FindArchives();
        string[] addresses = [.. Enumerable.Range(0, nodes).Select(foreign.PrivateAddress)];
        if (takesAddress)
        {
            await host.StopAsync();
            addresses[0] = host.ClusterAddress;
        }

        context.Log($"a foreign cluster of {nodes}, {(isRestored ? "restored" : "with its own data")}, "
            + $"{(hasOurPeers ? "with our --peers, " : "")}{(takesAddress ? "at the address of" : "beside")}", host);
        string? peers = hasOurPeers ? context.Cluster.FormatPeers() : nodes > 1 ? string.Join(',', addresses) : null;
        for (int node = 0; node < nodes; node++)
        {
            foreign.Start(node, addresses[node], peers);
        }

        // A node without a leader probes every address that it knows. Only a voter can tell which cluster is its own.
        await Task.Delay(2_000);
        if (context.Random.Next(2) == 0)
        {
            await context.RestartAsync((await context.ChooseAsync(2)).First(others.Contains), "a voter");
        }

        await context.WaitAsync();

        // The foreign cluster has at most one of our addresses among its voters, which is too few to stop ours.
        LoadClient client = context.Load.NewClient(others);
        if (!await Poll.UntilAsync(EnqueueTimeout, () => client.TryEnqueueAsync(others[0].Api)))
        {
            context.Report.Fail(Anomaly.Other, $"{others[0].Name} accepts no jobs while a foreign cluster is running");
        }

        if (await foreign.FindProblemAsync() is { } problem)
        {
            context.Report.Fail(Anomaly.Lost, $"the foreign cluster {problem}");
        }

        foreach (string archive in FindArchives().Except(before))
        {
            context.Report.Fail(Anomaly.Lost, $"a node archived its data while a foreign cluster was running: {archive}");
        }

        string[] FindArchives() => [.. context.Hosts.SelectMany(member => Disk.FindArchives(member.Disk.DataDir))];
    }
}
