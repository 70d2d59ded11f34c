using JobNode.Health;
using JobNode.Jobs;
using JobNode.Membership.Addresses;
using JobNode.Membership.Joining;
using JobNode.Raft.DotNext;
using JobNode.Runtime;
using JobNode.Security.Enrollment;
using JobNode.Settings;
using JobNode.Storage;
using JobNode.Transport;

namespace JobNode.Hosting;

/// <summary>One instance of a node, from its start to a shutdown or a restart. The caller disposes of the application.</summary>
internal sealed class NodeInstance(WebApplication app, CancellationToken stop)
{
    private static readonly TimeSpan RestartDelay = TimeSpan.FromSeconds(1);

    private readonly NodeOptions _options = app.Services.GetRequiredService<NodeOptions>();
    private readonly DataDirectory _directory = app.Services.GetRequiredService<DataDirectory>();
    private readonly TimeProvider _time = app.Services.GetRequiredService<TimeProvider>();

    public NodeLifetime Lifetime { get; } = app.Services.GetRequiredService<NodeLifetime>();

    private bool IsAlone => !Get<OwnAddresses>().HasPeers && _directory.Voters.Names.Count <= 1;

    /// <summary>Returns the exception of the background service that stopped the node, or null.</summary>
    public static Exception? FindFailure(IServiceProvider node) => node.GetServices<IHostedService>()
        .OfType<BackgroundService>()
        .Where(service => service.ExecuteTask is { IsCompleted: true, IsCompletedSuccessfully: false })
        .Select(service => (Service: service.GetType().Name, Error: service.ExecuteTask!.Exception?.InnerException))
        .OrderBy(failed => failed.Error is null)
        .Select(failed => new InvalidOperationException(
            $"{failed.Service} failed: {failed.Error?.Message ?? "it was cancelled"}", failed.Error))
        .FirstOrDefault();

    /// <summary>
    /// The order of a start. If the data or the disk prevents it, <see cref="Lifetime"/> says whether the node exits or restarts.
    /// </summary>
    /// <exception cref="IOException">This node must not run beside the nodes that it has found.</exception>
    public async Task StartAsync(bool isFirstInstance)
    {
        Get<AddressLearner>().ChooseFirst();
        if (isFirstInstance)
        {
            await Get<AdvertiseConflict>().RequireUnusedAsync();
            await new OldPeers(app.Services).RequireNoneAsync();
            RecordNode();
            WarnOfLeftovers();
        }

        try
        {
            foreach (IFaultSource source in app.Services.GetServices<IFaultSource>())
            {
                source.DeclareFaults(Get<NodeConditions>());
            }

            await Get<RaftStartup>().ReadVotersAsync();

            // This opens both ports and starts all services at once. It ends when RaftStartup has read the log and started raft.
            await app.StartAsync(CancellationToken.None);

            // A node with corrupt data must halt before the joiner stops reporting that it is loading.
            Get<Rejoiner>().Begin();
            Get<ClusterJoiner>().Begin();
        }
        catch (Exception error) when (error.GetBaseException() is NewerDataException newer)
        {
            Lifetime.Fail(DataDirectory.Explain(_directory.Root, newer).Message);
        }
        catch (LogFailedException error) when (IsAlone && error.InnerException is SyncFailedException)
        {
            Lifetime.Fail(
                $"{error.Message} This node has no peers, so it has stopped. No accepted job is lost. Repair the disk (see "
                + "'dmesg') or free space on its backing storage, and start the node again.");
        }
        catch (LogFailedException error)
        {
            Lifetime.RestartForLog(error);
        }
        catch (OutOfMemoryException)
        {
            Lifetime.Fail(
                $"The jobs in {_directory.Root} do not fit into this node's memory. They are intact. Give its machine or "
                + "container more memory, and start it again.");
        }
    }

    /// <summary>Waits until a signal, a request or a failure ends this instance.</summary>
    public async Task WaitUntilStoppingAsync(Func<string> describeStop)
    {
        using (stop.Register(() => Lifetime.Stop(describeStop())))
        using (app.Lifetime.ApplicationStopping.Register(OnServiceStopped))
        {
            await Task.Delay(Timeout.InfiniteTimeSpan, _time, Lifetime.Stopping)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Stops the services. Before an orderly shutdown, the node is drained.</summary>
    /// <exception cref="IOException">The instance has ended with a fatal error.</exception>
    public async Task StopAsync()
    {
        if (!Lifetime.WillRestart && Lifetime.FatalError is null)
        {
            await NodeDrain.RunAsync(app.Services);
        }

        // A service may fail again or time out while stopping. It is disposed either way.
        await app.StopAsync(CancellationToken.None).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (Lifetime.FatalError is { } fatalError)
        {
            throw new IOException(fatalError);
        }
    }

    /// <summary>Archives the log if the node is to return as a new one, and waits before the next instance.</summary>
    /// <exception cref="IOException">The data directory is gone, so the next instance would start a new cluster.</exception>
    public async Task PrepareRestartAsync()
    {
        bool hasSavedBackup = Get<Rescue>().Saved is not null;
        if (Lifetime.PendingRejoin is { } rejoin && rejoin.IsStillSafe())
        {
            // Windows cannot move a directory with open files.
            await app.DisposeAsync();
            DeleteSupersededData(rejoin);
            await ArchiveAsync(rejoin);
        }

        await PauseAsync();
        if (stop.IsCancellationRequested)
        {
            return;
        }

        if (!_options.ComputeOnly && _directory.FindLostFile() is { } lost)
        {
            throw new IOException($"{lost} was deleted or replaced while this node was restarting, so it has stopped.");
        }

        // The files are back, so the node will outlive its backup. Only one that is newer than the record is ever offered.
        if (hasSavedBackup)
        {
            RecordNode();
        }
    }

    private T Get<T>()
        where T : notnull => app.Services.GetRequiredService<T>();

    private void RecordNode()
    {
        if (MachineRecordWriter.Save(_options) is { } warning)
        {
            Lifetime.Warn(warning);
        }
    }

    private void WarnOfLeftovers()
    {
        foreach (string leftovers in new RescueFiles(_options.StateFolders, _directory.Root).DescribeLeftovers())
        {
            Lifetime.Warn(leftovers);
        }
    }

    private void OnServiceStopped()
    {
        Exception? error = FindFailure(app.Services);
        Lifetime.Restart(error?.Message ?? "a service stopped the node", error);
    }

    private void DeleteSupersededData(Rejoin rejoin)
    {
        try
        {
            SetAsideData.DeleteSuperseded(_directory, rejoin.Reason);
        }
        catch (Exception error) when (error is IOException or UnauthorizedAccessException)
        {
            Lifetime.Warn($"Cannot delete the data that this node set aside at an earlier restart: {error.Message}");
        }
    }

    /// <summary>Archives the log. If the disk is full, retries until there is room for a new one.</summary>
    private async Task ArchiveAsync(Rejoin rejoin)
    {
        bool hasLogged = false;
        while (!stop.IsCancellationRequested)
        {
            try
            {
                _directory.StartOver(rejoin.Reason, rejoin.KnownVoters, rejoin.KeepsLog);
                return;
            }
            catch (IOException error)
            {
                if (!hasLogged)
                {
                    Lifetime.Warn(
                        $"Waiting until this node can write to {_directory.Root}: {error.Message.TrimEnd('.')}. Free some "
                        + "space.");
                    hasLogged = true;
                }

                await PauseAsync();
            }
        }
    }

    private async Task PauseAsync() =>
        await Task.Delay(RestartDelay, _time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
