using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>The rounds of <c>make upgrade</c>: one node after the other gets the new binary, and in each mixed state, a node of
/// each version leads.</summary>
internal static class Upgrade
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(90);

    /// <summary>Longer than a lease, so that each leader also ends those that the last one granted.</summary>
    private static readonly TimeSpan TermMin = TimeSpan.FromSeconds(6);

    public static IEnumerable<Fault[]> Plan(ChaosOptions options, Random random)
    {
        var upgraded = new HashSet<Host>();
        Fault earlierLeads = new("earlier-leads", FaultGroup.Alone, scene => LeadAsync(scene, host => !IsUpgraded(host)));
        Fault newLeads = new("new-leads", FaultGroup.Alone, scene => LeadAsync(scene, IsUpgraded));
        yield return [earlierLeads];
        for (int left = options.Nodes - 1; left >= 0; left--)
        {
            yield return [new("upgrade", FaultGroup.Alone, UpgradeAsync)];

            // Leadership goes both ways. The version that has it last decides whether the next node is upgraded as the leader.
            Fault[] terms = left == 0 ? [newLeads]
                : random.Next(2) == 0 ? [earlierLeads, newLeads, earlierLeads]
                : [newLeads, earlierLeads, newLeads];
            foreach (Fault term in terms)
            {
                yield return [term];
            }
        }

        bool IsUpgraded(Host host) => upgraded.Contains(host);

        async Task UpgradeAsync(FaultScene scene)
        {
            Host leader = await scene.LeaderAsync();
            Host host = (await scene.ChooseAsync(scene.Hosts.Count)).Prepend(leader).First(host => !IsUpgraded(host));
            scene.Report.Say($"  {host.Name}{(host == leader ? ", the leader," : "")} is restarted with {options.Binary}");
            if (!await host.HoldAsync(Posix.Terminate))
            {
                scene.Report.Find(Finding.Other, $"{host.Name} ignored SIGTERM");
            }

            host.Binary = options.Binary;
            upgraded.Add(host);
            host.Release();
        }
    }

    /// <summary>Lets a voter of one version lead, until the poller has got results at every node in its term.</summary>
    private static async Task LeadAsync(FaultScene scene, Func<Host, bool> hasVersion)
    {
        if (!(await scene.Cluster.FindVotersAsync()).Any(hasVersion))
        {
            scene.Report.Say("  only workers have that version");
            return;
        }

        string missing = "";
        if (!await Poll.UntilAsync(Limit, TryAsync, pauseMs: 1_000))
        {
            scene.Report.Find(Finding.Other, $"after {Limit.TotalSeconds} s, {missing}");
        }

        async Task<bool> TryAsync()
        {
            Host leader = await scene.LeaderAsync();
            if (!hasVersion(leader) || await leader.AskStatusAsync() is not { Role: "leader" } before)
            {
                missing = "no voter of that version has become the leader";
                Host next = (await scene.ChooseAsync(scene.Hosts.Count)).First(hasVersion);
                scene.Report.Say($"  transfer from {leader.Name} to {next.Name}: {await leader.TransferAsync(next)}");
                return false;
            }

            int[] polled = scene.Load.Poller.Successes;
            await Task.Delay(TermMin);
            if (!await Poll.UntilAsync(Limit, () => Task.FromResult(!FindStarved().Any())))
            {
                missing = $"no polled key has got results after an empty answer at {string.Join(' ', FindStarved())}";
                return false;
            }

            missing = "no leader of that version has stayed in office";
            if ((await leader.AskStatusAsync())?.Term != before.Term)
            {
                return false;
            }

            scene.Report.Say($"  {leader.Name}, version {before.Version}, has led; polled keys got results at every node");
            return true;

            IEnumerable<string> FindStarved() =>
                scene.Hosts.Where((_, i) => scene.Load.Poller.Successes[i] == polled[i]).Select(host => host.Name);
        }
    }
}
