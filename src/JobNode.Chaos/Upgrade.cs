using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>
/// The rounds of <c>make upgrade</c>: a rolling upgrade in which, at every mixed-version stage, a node of each version takes a
/// turn as leader.
/// </summary>
internal static class Upgrade
{
    private static readonly TimeSpan StepTimeout = TimeSpan.FromSeconds(90);

    /// <summary>Longer than a lease, so that each leader also expires the leases that its predecessor granted.</summary>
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

            // Transfer leadership in both directions. The version that leads last decides whether the next node is upgraded while
            // it is the leader.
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

    /// <summary>
    /// Makes a voter of one version the leader, until the poller has received results from every node in its term.
    /// </summary>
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
                reason = $"no polled key returned results after an empty response on {string.Join(' ', FindStarved())}";
                return false;
            }

            reason = "no leader of that version kept its leadership";
            if ((await leader.GetStatusAsync())?.Term != before.Term)
            {
                return false;
            }

            context.Report.Log($"  {leader.Name}, version {before.Version}, was the leader; polling succeeded on every node");
            return true;

            IEnumerable<string> FindStarved() =>
                context.Hosts.Where((_, i) => context.Load.Poller.Successes[i] == baseline[i]).Select(host => host.Name);
        }
    }
}
