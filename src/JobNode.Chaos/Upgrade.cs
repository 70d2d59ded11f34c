using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>
/// The rounds of <c>make upgrade</c>: a rolling upgrade in which, at every mixed-version stage, a node of each version takes a
/// turn as leader. It is rolled back before and after the last voter, and by a backup. The earlier binary must be 0.35 or
/// later.
/// </summary>
internal static class Upgrade
{
    private static readonly TimeSpan StepTimeout = TimeSpan.FromSeconds(90);

    /// <summary>Longer than a lease, so that each leader also expires the leases that its predecessor granted.</summary>
    private static readonly TimeSpan MinTermLength = TimeSpan.FromSeconds(6);

    /// <summary>The kinds of request that must have succeeded by the end, as the report counts them.</summary>
    private static readonly string[] RequiredRequests =
    [
        .. from verb in (string[])["cancel", "pause", "resume", "priority"]
           from selector in (string[])["id", "batch", "client", "client-and-batch"]
           select $"{verb}-by-{selector}",
        "delete-batch", "cancel", "lease", "ack", "proof", "digests", "files", "sender-begin", "sender-renew", "sender-finish",
        "run-finish", "nack",
    ];

    public static IEnumerable<Fault[]> Plan(ChaosOptions options, Random random)
    {
        string earlier = options.UpgradeFrom!;
        var upgraded = new HashSet<Host>();
        Fault oldLeads = new("earlier-leads", FaultGroup.Exclusive, context => TakeTurnAsync(context, isNew: false));
        Fault newLeads = new("new-leads", FaultGroup.Exclusive, context => TakeTurnAsync(context, isNew: true));
        var data = new UpgradeData(options);
        var rollback = new Rollback(options, data);
        yield return [oldLeads];
        for (int left = options.Nodes - 1; left >= 0; left--)
        {
            // Voters are upgraded before workers, so the next node is the last old voter.
            if (upgraded.Count == options.Voters - 1)
            {
                foreach (Fault step in PlanEarlyRollback())
                {
                    yield return [step];
                }
            }

            yield return [new("upgrade", FaultGroup.Exclusive, UpgradeAsync)];
            if (left == options.Nodes - 1)
            {
                yield return [new("earlier-nodes-write", FaultGroup.Exclusive, WriteDataAsync)];
            }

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

        yield return [new("every-request", FaultGroup.Exclusive, AwaitRequestsAsync)];
        yield return [new("rollback-by-backup", FaultGroup.Exclusive, rollback.RestoreBackupAsync)];
        yield return [new("new-nodes-write", FaultGroup.Exclusive, PrepareRollbackAsync)];
        yield return [new("late-rollback-one", FaultGroup.Exclusive, context => RollBackLateAsync(context, 1))];
        yield return [new("late-rollback-all", FaultGroup.Exclusive, context => RollBackLateAsync(context, options.Voters))];
        yield return [new("restore", FaultGroup.Exclusive, data.VerifyAsync)];

        bool IsUpgraded(Host host) => upgraded.Contains(host);

        Task TakeTurnAsync(FaultContext context, bool isNew) => LeadAsync(context, host => IsUpgraded(host) == isNew);

        IEnumerable<Fault> PlanEarlyRollback()
        {
            yield return new("new-nodes-write", FaultGroup.Exclusive, PrepareRollbackAsync);
            foreach (Host host in upgraded)
            {
                yield return new("rollback", FaultGroup.Exclusive, context => rollback.SwitchAsync(context, host, earlier));
            }

            foreach (Host host in upgraded)
            {
                yield return new("forward", FaultGroup.Exclusive, context => rollback.SwitchAsync(context, host, options.Binary));
            }
        }

        // It is the leader that chooses the commands for a folder.
        async Task PrepareRollbackAsync(FaultContext context)
        {
            if (!IsUpgraded(await context.GetLeaderAsync()))
            {
                await TakeTurnAsync(context, isNew: true);
            }

            await rollback.PrepareAsync(context, (await context.Cluster.FindVotersAsync()).Where(IsUpgraded));
        }

        async Task RollBackLateAsync(FaultContext context, int voters) =>
            await rollback.TryTooLateAsync(context, await context.ChooseAsync(voters));

        // Only a leader writes backups, so an old node must take over to write one with the new leader's commands.
        async Task WriteDataAsync(FaultContext context)
        {
            await TakeTurnAsync(context, isNew: true);
            Host[] old = [.. (await context.Cluster.FindVotersAsync()).Except(upgraded)];
            await data.HoldJobsAsync(context);
            await data.SaveSnapshotsAsync(context, old);
            await data.SaveBackupAsync(context, old[0]);
            await TakeTurnAsync(context, isNew: false);
            await data.SaveBackupAsync(context, old[0]);
        }

        async Task UpgradeAsync(FaultContext context)
        {
            Host leader = await context.GetLeaderAsync();
            Host host = (await context.ChooseAsync(context.Hosts.Count)).Prepend(leader).First(host => !IsUpgraded(host));
            context.Report.Log($"  {host.Name}{(host == leader ? ", the leader," : "")} is restarted with {options.Binary}");
            await context.TerminateAsync(host);
            host.Binary = options.Binary;
            upgraded.Add(host);
            host.AllowStart();
        }
    }

    private static async Task AwaitRequestsAsync(FaultContext context)
    {
        IEnumerable<string> missing = RequiredRequests.Where(request => context.Report.CountOf($"{request} done") == 0);
        if (!await Poll.UntilAsync(StepTimeout, () => Task.FromResult(!missing.Any())))
        {
            context.Report.Fail(Anomaly.Other, $"these requests never succeeded: {string.Join(' ', missing)}");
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
