using DotNext.IO.Log;
using JobNode.Forwarding;
using JobNode.Hashing.Kernels;
using JobNode.Hosting.Legacy;
using JobNode.Membership;
using JobNode.Platform;
using JobNode.Raft;
using JobNode.Runner;
using JobNode.Runtime;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>Runs a node until shutdown, restarting it in process to recover from failures.</summary>
internal static partial class NodeHost
{
    /// <summary>For <c>make chaos</c>: compacts the log so often that a voter needs a snapshot after seconds of downtime.
    /// </summary>
    private const string SmallLogVariable = "JOBNODE_TEST_SMALL_LOG";

    private static readonly TimeSpan RestartDelay = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan DrainTimeout = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan MinLeaveTimeout = TimeSpan.FromSeconds(1);

    public static async Task<int> RunAsync(NodeOptions options, CancellationToken stop)
    {
        ProcessEnvironment.RestrictUmask();
        using var signals = new ShutdownSignals(stop);
        ResourceLimits.RequireEnough();
        using var directory = new DataDirectory(options.DataDirectory);
        Ports.RequireUsable(options);

        if (Environment.GetEnvironmentVariable(SmallLogVariable) == "1")
        {
            options = options with { EntriesPerSnapshot = 200, JournalSegmentBytes = 16 << 10 };
        }

        // Leave headroom: the last block of a segment may overshoot the segment size by a lot.
        long maxSegmentBytes = ResourceLimits.FileBytes / 4;
        options = options with { JournalSegmentBytes = Math.Min(options.JournalSegmentBytes, maxSegmentBytes) };
        KernelCatalog kernel = KernelCatalog.Create(
            options.Isa, KernelFault.Parse(Environment.GetEnvironmentVariable(KernelFault.Variable)));
        bool isFirstRun = true;
        string? failure = null;
        while (!signals.Stop.IsCancellationRequested)
        {
            await using WebApplication app = NodeApp.Create(options, directory, kernel, TimeProvider.System);
            var lifetime = app.Services.GetRequiredService<NodeLifetime>();
            var time = app.Services.GetRequiredService<TimeProvider>();
            lifetime.Failure = failure;
            bool isAlone = options.Peers.All(peer => peer == (options.Advertise ?? options.ClusterListen));
            if (isFirstRun)
            {
                await new OldPeers(app.Services).RequireNoneAsync();
            }

            try
            {
                await NodeApp.StartAsync(app);
            }
            catch (LogFailedException error) when (isAlone && error.InnerException is SyncFailedException)
            {
                lifetime.Fail(
                    $"{error.Message} This node has no peers, so it has stopped. No accepted job is lost. Repair the disk (see "
                    + "'dmesg') or free space on its backing storage, and start the node again.");
            }
            catch (LogFailedException error)
            {
                lifetime.Restart($"{NodeLifetime.LogFailed}: {error.Message}", archiveLog: false);
            }
            catch (OutOfMemoryException)
            {
                lifetime.Fail(
                    $"The jobs in {directory.Root} do not fit into this node's memory. They are intact. Give its machine or "
                    + "container more memory, and start it again.");
            }
            catch (Exception corruption) when (corruption is InvalidDataException or IntegrityException)
            {
                LogMetrics.Corruptions++;
                if (isAlone)
                {
                    lifetime.Fail(
                        $"The data in {directory.Root} is corrupt: {corruption.Message.TrimEnd('.')}. There are no --peers "
                        + "to copy it from. Start from a backup with 'jobnode restore', or see which jobs are left: "
                        + $"jobnode recover --data-dir {Shell.Quote(directory.Root)}");
                }
                else
                {
                    lifetime.Restart(
                        $"the data is corrupt ({corruption.Message}) and will be copied from the other nodes", archiveLog: true);
                }
            }

            if (isFirstRun && lifetime.FatalError is null)
            {
                Banner.Write(app.Services, kernel);
                WarnOfDisabledKernels(kernel, app.Services.GetRequiredService<ILogger<KernelCatalog>>());
                isFirstRun = false;
            }

            using (signals.Stop.Register(() => lifetime.Stop(signals.Reason)))
            using (app.Lifetime.ApplicationStopping.Register(() =>
            {
                Exception? error = FindFailure(app.Services);
                lifetime.Restart(error?.Message ?? "a service stopped the node", archiveLog: false, error);
            }))
            {
                await Task.Delay(Timeout.InfiniteTimeSpan, time, lifetime.Stopping)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }

            if (!lifetime.WillRestart && lifetime.FatalError is null)
            {
                await DrainAsync(app.Services);
            }

            // A service may fail again or time out while stopping. It is disposed either way.
            await app.StopAsync(CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (lifetime.FatalError is { } fatalError)
            {
                throw new IOException(fatalError);
            }

            if (!lifetime.WillRestart)
            {
                return 0;
            }

            if (lifetime.WillArchiveLog)
            {
                // Windows cannot move a directory with open files.
                await app.DisposeAsync();
                await ArchiveAsync(directory, lifetime, time, signals.Stop);
            }

            failure = lifetime.Failure;
            await Task.Delay(RestartDelay, time, signals.Stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        return 0;
    }

    internal static void WarnOfDisabledKernels(KernelCatalog kernel, ILogger logger)
    {
        foreach (string warning in kernel.Warnings)
        {
            LogKernelDisabled(logger, warning, kernel.Baseline.Name);
        }
    }

    /// <summary>Archives the log. If the disk is full, retries until there is room for a new one.</summary>
    private static async Task ArchiveAsync(
        DataDirectory directory, NodeLifetime lifetime, TimeProvider time, CancellationToken stop)
    {
        for (bool hasLogged = false; !stop.IsCancellationRequested; hasLogged = true)
        {
            try
            {
                directory.Archive();
                return;
            }
            catch (IOException error)
            {
                if (!hasLogged)
                {
                    lifetime.Warn(
                        $"Waiting until this node can write to {directory.Root}: {error.Message.TrimEnd('.')}. Free some space.");
                }

                await Task.Delay(RestartDelay, time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            }
        }
    }

    /// <summary>Returns the exception of the background service that stopped the node, or null.</summary>
    internal static Exception? FindFailure(IServiceProvider node) => node.GetServices<IHostedService>()
        .OfType<BackgroundService>()
        .Where(service => service.ExecuteTask is { IsCompleted: true, IsCompletedSuccessfully: false })
        .Select(service => (Service: service.GetType().Name, Error: service.ExecuteTask!.Exception?.InnerException))
        .OrderBy(failed => failed.Error is null)
        .Select(failed => new InvalidOperationException(
            $"{failed.Service} failed: {failed.Error?.Message ?? "it was cancelled"}", failed.Error))
        .FirstOrDefault();

    /// <summary>
    /// Transfers leadership, leaves the voters if the rest need that to keep a quorum, then hands off the work. If the peers do
    /// not respond (they may be stopping too), the node stops anyway.
    /// </summary>
    private static async Task DrainAsync(IServiceProvider node)
    {
        var time = node.GetRequiredService<TimeProvider>();
        long startedAt = time.GetTimestamp();
        using var timeout = new CancellationTokenSource(DrainTimeout, time);
        var lifetime = node.GetRequiredService<NodeLifetime>();
        var voters = node.GetRequiredService<VoterSet>();
        var discovery = node.GetRequiredService<LeaderDiscovery>();
        var runner = node.GetRequiredService<RunnerService>();
        var monitor = node.GetRequiredService<ClusterMonitor>();
        lifetime.IsDraining = true;
        if (voters is { IsVoter: true, Count: > 1 })
        {
            await node.GetRequiredService<LeadershipTransfer>().StandByAsync();
            await WaitAsync(() => discovery.Current is not null && !discovery.IsSelf, time, timeout.Token);

            // With two voters, the other keeps a quorum only if it becomes the sole voter.
            lifetime.IsLeaving |= voters.Count == 2;
            if (lifetime.IsLeaving || voters.Count > RaftSettings.BootstrapVoters)
            {
                // Once a report shows this voter as draining, every later leader knows that it may be removed in a scale-down.
                string self = node.GetRequiredService<NodeAddress>().Cluster;
                await WaitAsync(
                    () => monitor.Report?.Members.Any(member =>
                        member.Address == self && member.IsVoter && (lifetime.IsLeaving || !member.Draining)) == false,
                    time,
                    timeout.Token);
            }
        }

        // The next leader must learn why this node left, and may need a moment before it can be reached.
        node.GetRequiredService<HashPool>().Stop();
        TimeSpan left = DrainTimeout - time.GetElapsedTime(startedAt);
        await runner.LeaveAsync(left > MinLeaveTimeout ? left : MinLeaveTimeout);
    }

    private static async Task WaitAsync(Func<bool> isDone, TimeProvider time, CancellationToken timeout)
    {
        while (!isDone() && !timeout.IsCancellationRequested)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(50), time, CancellationToken.None);
        }
    }

    [LoggerMessage(1, LogLevel.Warning, "The {Problem}. This node uses {Kernel} instead. 'jobnode burnin' tests its CPU.",
        EventName = "LogKernelDisabled")]
    private static partial void LogKernelDisabled(ILogger logger, string problem, string kernel);
}
