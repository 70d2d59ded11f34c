using DotNext.IO.Log;
using JobNode.Forwarding;
using JobNode.Hashing;
using JobNode.Health;
using JobNode.Membership;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;
using JobNode.Worker;

namespace JobNode.Hosting;

/// <summary>Runs a node until it is told to stop, and restarts it within the process where that fixes a problem.</summary>
internal static partial class NodeHost
{
    private static readonly TimeSpan PauseBetweenRuns = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan LeaveTimeoutMin = TimeSpan.FromSeconds(1);

    public static async Task<int> RunAsync(NodeOptions options, CancellationToken stop)
    {
        DurableFile.KeepNewFilesPrivate();
        using var signals = new StopSignals(stop);
        Inheritance.RequireLimits();
        using var folder = new DataFolder(options.DataFolder);
        Ports.RequireUsable(options);

        // The last block that fits into a file of the log may be large.
        long fileBytesMax = Inheritance.LimitOf("Max file size") / 4;
        options = options with { BytesPerLogFile = Math.Min(options.BytesPerLogFile, fileBytesMax) };
        ChainKernel kernel = ChainKernel.Create(
            options.Isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));
        bool isFirstRun = true;
        string? failure = null;
        while (!signals.Stop.IsCancellationRequested)
        {
            await using WebApplication app = NodeApp.Create(options, folder, kernel);
            var life = app.Services.GetRequiredService<NodeLife>();
            var time = app.Services.GetRequiredService<TimeProvider>();
            life.Failure = failure;
            bool isAlone = options.Peers.All(peer => peer == (options.Advertise ?? options.ClusterListen));
            try
            {
                folder.RequireIntactVoters();
                await app.StartAsync(CancellationToken.None);
            }
            catch (LogFailedException error) when (isAlone && error.InnerException is NotSyncedException)
            {
                life.Refuse(
                    $"{error.Message} This node runs alone, so it has stopped. No accepted job is lost. Repair the disk ('dmesg' "
                    + "may say more) or free some space behind it, and start the node again.");
            }
            catch (LogFailedException error)
            {
                life.StartOver($"{NodeLife.LogFailed}: {error.Message}", setLogAside: false);
            }
            catch (Exception damage) when (damage is InvalidDataException or IntegrityException)
            {
                LogMeters.Damages++;
                if (isAlone)
                {
                    life.Refuse(
                        $"The data in {folder.Root} is damaged: {damage.Message.TrimEnd('.')}. There are no --peers to copy it "
                        + "from. Start from a backup with 'jobnode restore', or see which jobs are left: jobnode recover "
                        + $"--data-dir {Values.ForShell(folder.Root)}");
                }
                else
                {
                    life.StartOver(
                        $"the data is damaged ({damage.Message}), and will be copied from the other nodes", setLogAside: true);
                }
            }

            if (isFirstRun && life.Refusal is null)
            {
                Banner.Write(app.Services, kernel);
                WarnOfDisabledKernels(kernel, app.Services.GetRequiredService<ILogger<ChainKernel>>());
                isFirstRun = false;
            }

            using (signals.Stop.Register(() => life.End(signals.Reason)))
            using (app.Lifetime.ApplicationStopping.Register(() =>
            {
                Exception? error = FindFailure(app.Services);
                life.StartOver(error?.Message ?? "a part of the node stopped it", setLogAside: false, error);
            }))
            {
                await Task.Delay(Timeout.Infinite, life.Ending).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            if (!life.StartsOver && life.Refusal is null)
            {
                await DrainAsync(app.Services);
            }

            // A part may fail again here, or take too long. Then it is disposed of.
            await app.StopAsync(CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (life.Refusal is { } refusal)
            {
                throw new IOException(refusal);
            }

            if (!life.StartsOver)
            {
                return 0;
            }

            if (life.SetsLogAside)
            {
                await SetAsideAsync(folder, life, time, signals.Stop);
            }

            failure = life.Failure;
            await Task.Delay(PauseBetweenRuns, time, signals.Stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return 0;
    }

    internal static void WarnOfDisabledKernels(ChainKernel kernel, ILogger logger)
    {
        foreach (string warning in kernel.Warnings)
        {
            LogKernelDisabled(logger, warning, kernel.Best.Name);
        }
    }

    /// <summary>Sets the log aside. If the disk is full, waits until there is space for a new one.</summary>
    private static async Task SetAsideAsync(DataFolder folder, NodeLife life, TimeProvider time, CancellationToken stop)
    {
        for (bool hasSaid = false; !stop.IsCancellationRequested; hasSaid = true)
        {
            try
            {
                folder.SetAside();
                return;
            }
            catch (IOException error)
            {
                if (!hasSaid)
                {
                    life.Warn(
                        $"This node waits until it can write to {folder.Root}: {error.Message.TrimEnd('.')}. Free some space.");
                }

                await Task.Delay(PauseBetweenRuns, time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Returns the exception with which a background service has stopped the node, or null.</summary>
    internal static Exception? FindFailure(IServiceProvider node) => node.GetServices<IHostedService>()
        .OfType<BackgroundService>()
        .Where(part => part.ExecuteTask is { IsCompleted: true, IsCompletedSuccessfully: false })
        .Select(part => (Part: part.GetType().Name, Error: part.ExecuteTask!.Exception?.InnerException))
        .OrderBy(failed => failed.Error is null)
        .Select(failed => new InvalidOperationException(
            $"{failed.Part} failed: {failed.Error?.Message ?? "it was cancelled"}", failed.Error))
        .FirstOrDefault();

    /// <summary>
    /// Hands over leadership, then the vote if the others need that to keep a majority, then the work. If the others do not
    /// respond (they may be stopping, too), the node stops anyway.
    /// </summary>
    private static async Task DrainAsync(IServiceProvider node)
    {
        var time = node.GetRequiredService<TimeProvider>();
        long began = time.GetTimestamp();
        using var patience = new CancellationTokenSource(DrainTimeout, time);
        var condition = node.GetRequiredService<NodeCondition>();
        var formation = node.GetRequiredService<Formation>();
        var leaders = node.GetRequiredService<LeaderFinder>();
        var worker = node.GetRequiredService<WorkerService>();
        var roster = node.GetRequiredService<Roster>();
        condition.IsDraining = true;
        if (formation is { IsVoter: true, Voters.Count: > 1 })
        {
            await node.GetRequiredService<Handover>().StandByAsync();
            await WaitAsync(() => leaders.Current is not null && !leaders.IsSelf, time, patience.Token);

            // With two voters, the other one can continue only as the sole voter.
            condition.IsLeaving |= formation.Voters.Count == 2;
            if (condition.IsLeaving)
            {
                string self = node.GetRequiredService<NodeAddress>().Cluster;
                await WaitAsync(
                    () => roster.Report?.Members.Any(member => member.Address == self && member.IsVoter) == false,
                    time,
                    patience.Token);
            }
        }

        // The next leader must hear why this node is gone, and may need a moment until it can.
        node.GetRequiredService<HashPool>().Stop();
        TimeSpan left = DrainTimeout - time.GetElapsedTime(began);
        await worker.LeaveAsync(left > LeaveTimeoutMin ? left : LeaveTimeoutMin);
    }

    private static async Task WaitAsync(Func<bool> isSo, TimeProvider time, CancellationToken patience)
    {
        while (!isSo() && !patience.IsCancellationRequested)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(50), time, CancellationToken.None);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "The {Problem}. This node uses {Kernel} instead. 'jobnode burnin' tests its processor.",
        EventName = "LogKernelDisabled")]
    private static partial void LogKernelDisabled(ILogger logger, string problem, string kernel);
}
