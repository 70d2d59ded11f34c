using JobNode.Hosting;
using JobNode.Runtime;
using JobNode.Storage;
using JobNode.Tests.Storage;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace JobNode.Tests.Cluster;

/// <summary>One process of a <see cref="ClusterUnderTest"/>. It runs the product's <see cref="RestartLoop"/>.</summary>
/// <param name="directory">It is unlocked when the node exits.</param>
/// <param name="disk">The directory's disk.</param>
/// <param name="createApp">Builds the application for each run.</param>
/// <param name="onIncident">Hears of each restart or exit that the test has not caused by a kill or a power failure.</param>
internal sealed class NodeUnderTest(
    DataDirectory directory, SimulatedDisk disk, Func<WebApplication> createApp, Action<string> onIncident) : IDisposable
{
    private const string Killed = "the test has stopped it";

    private readonly CancellationTokenSource _stop = new();
    private readonly TaskCompletionSource _started = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _exited = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Keeps a run from beginning unnoticed while the node is killed.</summary>
    private readonly Lock _lock = new();
    private volatile Run[] _runs = [];
    private volatile bool _isKilled;

    public SimulatedDisk Disk => disk;

    /// <exception cref="ObjectDisposedException">The node has exited, or is between two runs.</exception>
    public IServiceProvider Services =>
        _runs is [.., var run] && !HasExited ? run.Services : throw new ObjectDisposedException("node", Error);

    /// <summary>Whether the services of a run after the first have started.</summary>
    public bool HasRestarted => _runs is [_, .., var run] && run.Started.IsCancellationRequested;

    /// <summary>Whether a run has decided to set its data aside, even if the restart is still to come.</summary>
    public bool HasGivenUpData => _runs.Any(run => run.Lifetime.PendingRejoin is not null);

    public bool HasExited => _exited.Task.IsCompleted;

    /// <summary>What the process would print before it exits with 1; null if it runs, or has ended normally.</summary>
    public string? Error { get; private set; }

    /// <summary>Returns once the first run has started, or the node has exited.</summary>
    public async Task StartAsync()
    {
        _ = RunAsync();
        await await Task.WhenAny(_started.Task, _exited.Task);
    }

    /// <summary>Ends the node as a fatal error does: it is not drained, so the others get no notice.</summary>
    public async Task KillAsync()
    {
        disk.Release();
        lock (_lock)
        {
            _isKilled = true;
            try
            {
                _runs.LastOrDefault()?.Lifetime.Fail(Killed);
            }
            catch (ObjectDisposedException)
            {
                // That run is over, and the loop starts no other.
            }
        }

        await _stop.CancelAsync();
        await _exited.Task;
    }

    public void Dispose()
    {
        disk.Dispose();
        _stop.Dispose();
    }

    private async Task RunAsync()
    {
        try
        {
            using (directory)
            {
                await new RestartLoop(BeginRun, _ => _started.SetResult()).RunAsync(() => Killed, _stop.Token);
            }
        }
        catch (IOException error)
        {
            Error = error.Message == Killed ? null : error.Message;
            if (_runs.LastOrDefault()?.Lifetime.FatalError is null)
            {
                // No service has ended the run, but a check before or after it.
                Report($"has exited: {Error}");
            }
        }
        catch (Exception error)
        {
            _exited.SetException(error);
        }

        _exited.TrySetResult();
    }

    private WebApplication BeginRun()
    {
        WebApplication app = createApp();
        var run = new Run(app.Services, app.Services.GetRequiredService<NodeLifetime>(), app.Lifetime.ApplicationStarted);
        run.Lifetime.Stopping.Register(() => OnStopping(run));
        using Lock.Scope scope = _lock.EnterScope();
        _runs = [.. _runs, run];
        if (_isKilled)
        {
            run.Lifetime.Fail(Killed);
        }

        return app;
    }

    private void OnStopping(Run run)
    {
        NodeLifetime lifetime = run.Lifetime;
        if (!lifetime.WillRestart)
        {
            Report($"has exited: {lifetime.FatalError ?? Incidents.ShutDown}");
            return;
        }

        Exception? failure = lifetime.PendingRejoin is null ? NodeInstance.FindFailure(run.Services) : null;
        if (!IsPreVoteToRemovedVoter(failure))
        {
            Report($"has restarted: {lifetime.PendingRejoin?.Reason ?? lifetime.Failure} {failure}");
        }
    }

    private void Report(string incident)
    {
        if (!_isKilled && disk.HasPower)
        {
            onIncident(incident);
        }
    }

    /// <summary>
    /// DotNext gives up for good if it asks a voter for a pre-vote just as that voter is removed, so any test that removes one
    /// may see this restart. The disposed object is the voter's HTTP client or any of its handlers, depending on the timing.
    /// </summary>
    private static bool IsPreVoteToRemovedVoter(Exception? failure) =>
        failure?.GetBaseException() is ObjectDisposedException { StackTrace: { } stack }
        && stack.Contains("PreVoteAsync", StringComparison.Ordinal);

    private sealed record Run(IServiceProvider Services, NodeLifetime Lifetime, CancellationToken Started);
}
