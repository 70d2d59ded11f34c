using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>
/// Another cluster appears at the address of a voter that is down, or has this cluster in its <c>--peers</c>, or both. Neither
/// may lose data, set it aside, or get that of the other. The ledger notices jobs that went to the other cluster or came from it.
/// </summary>
internal static class ForeignFault
{
    public static async Task RunAsync(FaultScene scene)
    {
        Host host = (await scene.ChooseAsync(1))[0];
        Host[] others = [.. scene.Hosts.Where(other => other != host)];
        (bool takesAddress, bool knowsUs, int nodes) = scene.Random.Next(4) switch
        {
            0 => (false, true, 1),
            1 => (true, true, 1),
            2 => (true, false, 1),
            _ => (true, false, 3),
        };
        bool isRestored = scene.Random.Next(2) == 0;
        await using var foreign = new ForeignCluster(host, scene.Report.Folder);
        await foreign.PrepareAsync(isRestored);
        string[] before = FindSetAside();
        string[] addresses = [.. Enumerable.Range(0, nodes).Select(foreign.PrivateAddress)];
        if (takesAddress)
        {
            await host.HoldAsync();
            addresses[0] = host.ClusterAddress;
        }

        scene.Say($"a foreign cluster of {nodes}, {(isRestored ? "restored" : "with its own data")}, "
            + $"{(knowsUs ? "with our --peers, " : "")}{(takesAddress ? "at the address of" : "beside")}", host);
        string? peers = knowsUs ? scene.Cluster.FindPeers() : nodes > 1 ? string.Join(',', addresses) : null;
        for (int node = 0; node < nodes; node++)
        {
            foreign.Start(node, addresses[node], peers);
        }

        // A node without a leader asks all addresses that it knows. Only a voter can tell which cluster is its own.
        await Task.Delay(2_000);
        if (scene.Random.Next(2) == 0)
        {
            await scene.RestartAsync((await scene.ChooseAsync(2)).First(others.Contains), "a voter");
        }

        await scene.LastAsync();
        if (await foreign.FindDamageAsync() is { } damage)
        {
            scene.Report.Find(Finding.Lost, $"the foreign cluster {damage}");
        }

        foreach (string folder in FindSetAside().Except(before))
        {
            scene.Report.Find(Finding.Lost, $"a node has set its data aside while there was a foreign cluster: {folder}");
        }

        string[] FindSetAside() => [.. scene.Hosts.SelectMany(own => Disk.FindSetAside(own.Disk.DataFolder))];
    }
}
