using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>The rounds of <c>make upgrade</c>: one node after the other gets the new binary, and in each mixed state, a node of
/// each version leads.</summary>
internal static class Upgrade
{
    private static readonly TimeSpan StepTimeout = TimeSpan.FromSeconds(90);

    /// <summary>Longer than a lease, so that each leader also ends those that the last one granted.</summary>
    private static readonly TimeSpan MinTermLength = TimeSpan.FromSeconds(6);

    public static IEnumerable<Fault[]> Plan(ChaosOptions options, Random random)
    {
        var upgraded = new HashSet<Host>();
        Fault oldLeads = new("earlier-leads", FaultGroup.Exclusive, context => LeadAsync(context, host => !IsUpgraded(host)));
        Fault newLeads = new("new-leads", FaultGroup.Exclusive, context => LeadAsync(context, IsUpgraded));
        yield return [oldLeads];
        for (int left = options.Nodes - 1; left >= 0; left--)
        {
            yield return [new("upgrade", FaultGroup.Exclusive, UpgradeAsync)];

            // Leadership goes both ways. The version that has it last decides whether the next node is upgraded as the leader.
            Fault[] terms = left == 0 ? [newLeads]
                : random.Next(2) == 0 ? [oldLeads, newLeads, oldLeads]
                : [newLeads, oldLeads, newLeads];
            foreach (Fault term in terms)
            {
                yield return [term];
            }
        }

        bool IsUpgraded(Host host) => upgraded.Contains(host);

        async Task UpgradeAsync(FaultContext context)
        {
            Host leader = await context.GetLeaderAsync();
            Host host = (await context.ChooseAsync(context.Hosts.Count)).Prepend(leader).First(host => !IsUpgraded(host));
            context.Report.Log($"  {host.Name}{(host == leader ? ", the leader," : "")} is restarted with {options.Binary}");
            if (!await host.StopAsync(Posix.Terminate))
            {
                context.Report.Fail(Anomaly.Other, $"{host.Name} ignored SIGTERM");
            }

            host.Binary = options.Binary;
            upgraded.Add(host);
            host.AllowStart();
        }
    }

    /// <summary>Lets a voter of one version lead, until the poller has got results at every node in its term.</summary>
    private static async Task LeadAsync(FaultContext context, Func<Host, bool> hasVersion)
    {
        if (!(await context.Cluster.FindVotersAsync()).Any(hasVersion))
        {
            context.Report.Log("  only workers have that version");
            return;
        }

        string reason = "";
        if (!await Poll.UntilAsync(StepTimeout, TryAsync, intervalMs: 1_000))
        {
            context.Report.Fail(Anomaly.Other, $"after {StepTimeout.TotalSeconds} s, {reason}");
        }

        async Task<bool> TryAsync()
        {
            Host leader = await context.GetLeaderAsync();
            if (!hasVersion(leader) || await leader.GetStatusAsync() is not { Role: "leader" } before)
            {
                reason = "no voter of that version has become the leader";
                Host next = (await context.ChooseAsync(context.Hosts.Count)).First(hasVersion);
                context.Report.Log($"  transfer from {leader.Name} to {next.Name}: {await leader.TransferAsync(next)}");
                return false;
            }

            int[] baseline = context.Load.Poller.Successes;
            await Task.Delay(MinTermLength);
            if (!await Poll.UntilAsync(StepTimeout, () => Task.FromResult(!FindStarved().Any())))
            {
                reason = $"no polled key has got results after an empty answer at {string.Join(' ', FindStarved())}";
                return false;
            }

            reason = "no leader of that version has stayed in office";
            if ((await leader.GetStatusAsync())?.Term != before.Term)
            {
                return false;
            }

            context.Report.Log($"  {leader.Name}, version {before.Version}, has led; polled keys got results at every node");
            return true;

            IEnumerable<string> FindStarved() =>
                context.Hosts.Where((_, i) => context.Load.Poller.Successes[i] == baseline[i]).Select(host => host.Name);
        }
    }
}
