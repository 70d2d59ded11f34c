using JobNode.Chaos.Hosts;

namespace JobNode.Chaos;

/// <summary>Planned maintenance while a voter is dead. The cluster must go on accepting jobs.</summary>
internal static class MaintenanceFaults
{
    /// <summary>Long enough for the leader to miss a voter, but shorter than <see cref="Host.ReplaceAfter"/>.</summary>
    private static readonly TimeSpan DetectionTime = TimeSpan.FromSeconds(4);

    private static readonly TimeSpan RecoveryTimeout = TimeSpan.FromSeconds(30);

    /// <summary>Restarts a voter gracefully. If there are five, a second one then dies.</summary>
    public static async Task RestartBesideDeadAsync(FaultContext context)
    {
        Host[] voters = await KillOneAsync(context);
        Host restarted = voters[0];
        context.Report.Log($"  SIGTERM and restart of {restarted.Name}");
        await restarted.RestartAsync(Posix.Terminate, TimeSpan.FromSeconds(1));
        await Poll.UntilAsync(RecoveryTimeout, restarted.IsReadyAsync);
        if (context.Cluster.MaxFailures > 1)
        {
            context.Report.Log($"  kill -9 of {voters[1].Name}");
            await voters[1].StopAsync();
        }

        await RequireAcceptedAsync(context, voters[^1], $"the restart of {restarted.Name}");
    }

    /// <summary>Asks a voter to leave. It refuses if the others need it.</summary>
    public static async Task LeaveBesideDeadAsync(FaultContext context)
    {
        Host[] voters = await KillOneAsync(context);
        context.Report.Log($"  drain --leave of {voters[0].Name}: {await voters[0].LeaveAsync()}");
        await RequireAcceptedAsync(context, voters[^1], $"drain --leave of {voters[0].Name}");
    }

    /// <returns>The other voters, in random order.</returns>
    private static async Task<Host[]> KillOneAsync(FaultContext context)
    {
        Host[] voters = await context.ChooseAsync((2 * context.Cluster.MaxFailures) + 1);
        context.Random.Shuffle(voters);
        context.Report.Log($"  kill -9 of {voters[0].Name}");
        await voters[0].StopAsync();
        await Task.Delay(DetectionTime);
        return voters[1..];
    }

    private static async Task RequireAcceptedAsync(FaultContext context, Host witness, string maintenance)
    {
        if (!await Poll.UntilAsync(RecoveryTimeout, () => context.Load.NewClient([witness]).TryEnqueueAsync(witness.Api)))
        {
            context.Report.Fail(Anomaly.Other, $"no job is accepted after {maintenance} beside a dead voter");
        }
    }
}
